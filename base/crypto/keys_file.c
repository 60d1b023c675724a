/* keys_file - reads, creates and rotates the files with the root keys. */

#include "base/crypto/keys.h"

#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/system/rights.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>

enum { DIGITS = 2 * KEY_BYTES, FILE_BYTES_MAX = (1 + ROOTS_MAX) * (DIGITS + 1) };

static int
digit_of(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (char) tolower((unsigned char) c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static bool
parse_key(const char *digits, uint8_t root[KEY_BYTES])
{
    for (size_t i = 0; i < KEY_BYTES; i++) {
        const int high = digit_of(digits[2 * i]), low = digit_of(digits[2 * i + 1]);

        if (high < 0 || low < 0)
            return false;
        root[i] = (uint8_t) (high << 4 | low);
    }
    return true;
}

/* Parse keys of 64 digits, separated by white space. Returns the number of keys, or -1. */
static int
parse(const char *text, size_t length, uint8_t (*roots)[KEY_BYTES])
{
    int count = 0;

    for (size_t at = 0; at < length; at++) {
        if (isspace((unsigned char) text[at]))
            continue;
        if (count == ROOTS_MAX || length - at < DIGITS || !parse_key(text + at, roots[count]))
            return -1;
        at += DIGITS;
        if (at < length && !isspace((unsigned char) text[at]))
            return -1;
        count++;
    }
    return count;
}

static enum outcome
read_open(int fd, const char *file, char *text, ssize_t *got, struct report *report)
{
    struct stat found;

    if (disk->stat(fd, &found) != 0)
        return report_errno_at(report, errno, file, "cannot read the key file %.200s", file);
    if (!S_ISREG(found.st_mode))
        return report_set(report, REFUSED, CAUSE_CONFIG, "the key file %.200s is not a file", file);
    if (rights_expose_secret(&found))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "others could read the key file %.150s; %s", file,
            rights_advice_for_secret(file, &found).text);
    *got = disk_read_all(fd, text, FILE_BYTES_MAX, 0);
    if (*got < 0)
        return report_errno_at(report, errno, file, "cannot read the key file %.200s", file);
    return DONE;
}

/* Read 1 to `most` keys. */
static enum outcome
read_roots(const char *file, int most, uint8_t (*roots)[KEY_BYTES], int *count,
    struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, file, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    char text[FILE_BYTES_MAX];
    enum outcome outcome;
    ssize_t got = 0;

    *count = 0;
    if (fd < 0)
        return report_errno_at(report, errno, file, "cannot read the key file %.200s", file);
    outcome = read_open(fd, file, text, &got, report);
    disk->close(fd);
    if (outcome != DONE)
        return outcome;
    *count = parse(text, (size_t) got, roots);
    OPENSSL_cleanse(text, sizeof text);
    if (*count < 1 || *count > most)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the key file %.200s does not have %d hexadecimal digits%s", file, DIGITS,
            most > 1 ? " in each line" : "");
    return DONE;
}

/* ---- retired keys ----------------------------------------------------------------------- */

static enum outcome
read_retired(const char *file, uint8_t (*roots)[KEY_BYTES], int *count, struct report *report)
{
    char *retired = memory_print("%s.retired", file);
    enum outcome outcome = read_roots(retired, ROOTS_MAX, roots, count, report);

    free(retired);
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

enum outcome
keys_read(const char *file, struct keys **keys, struct report *report)
{
    uint8_t roots[ROOTS_MAX][KEY_BYTES];
    int count;
    enum outcome outcome = read_roots(file, 1, roots, &count, report);

    *keys = outcome == DONE ? keys_new(roots[0], KEY_LOCAL) : NULL;
    if (outcome == DONE)
        outcome = read_retired(file, roots, &count, report);
    for (int i = 0; i < count && outcome == DONE; i++)
        keys_add_retired(*keys, roots[i]);
    OPENSSL_cleanse(roots, sizeof roots);
    if (outcome != DONE)
        keys_free(keys);
    return outcome;
}

bool
keys_add_retired_text(struct keys *keys, struct view text)
{
    uint8_t roots[ROOTS_MAX][KEY_BYTES];
    const int count = parse(text.at, text.length, roots);

    for (int i = 0; i < count; i++)
        keys_add_retired(keys, roots[i]);
    OPENSSL_cleanse(roots, sizeof roots);
    return count >= 0;
}

/* ---- an operator's copy ----------------------------------------------------------------- */

/* Read a short file; from standard input only a line. False: see errno. */
static bool
read_copy(const char *file, char text[FILE_BYTES_MAX])
{
    FILE *stream;
    bool is_read;

    text[0] = '\0';
    if (strcmp(file, "-") == 0)
        return fgets(text, FILE_BYTES_MAX, stdin) || !ferror(stdin);
    stream = fopen(file, "re");
    if (!stream)
        return false;
    text[fread(text, 1, FILE_BYTES_MAX - 1, stream)] = '\0';
    is_read = !ferror(stream);
    fclose(stream);
    return is_read;
}

enum outcome
keys_parse(struct view text, const char *source, struct keys **keys, struct report *report)
{
    uint8_t roots[ROOTS_MAX][KEY_BYTES];

    *keys = parse(text.at, text.length, roots) == 1 ? keys_new(roots[0], KEY_LOCAL) : NULL;
    OPENSSL_cleanse(roots, sizeof roots);
    return *keys
        ? DONE
        : report_set(report, REFUSED, CAUSE_CONFIG,
              "%.200s is not a root key: a root key has %d hexadecimal digits", source, DIGITS);
}

enum outcome
keys_read_copy(const char *file, struct keys **keys, struct report *report)
{
    char text[FILE_BYTES_MAX], *retired = memory_print("%s.retired", file);
    enum outcome outcome;

    *keys = NULL;
    if (read_copy(file, text))
        outcome =
            keys_parse(view_of(text), strcmp(file, "-") == 0 ? "the input" : file, keys, report);
    else
        outcome = report_errno_at(report, errno, file, "cannot read the key file %.200s", file);
    if (*keys && read_copy(retired, text))
        keys_add_retired_text(*keys, view_of(text));
    OPENSSL_cleanse(text, sizeof text);
    free(retired);
    return outcome;
}

/* ---- writing ---------------------------------------------------------------------------- */

static enum outcome
write_roots(int fd, const char *file, uint8_t (*roots)[KEY_BYTES], int count, struct report *report)
{
    char text[FILE_BYTES_MAX];
    enum outcome outcome = DONE;
    size_t length = 0;

    for (int i = 0; i < count; i++) {
        hex_write(text + length, roots[i], KEY_BYTES);
        length += DIGITS;
        text[length++] = '\n';
    }
    if (disk_write_all(fd, text, length, 0) != 0 || disk->sync(fd) != 0)
        outcome = report_errno_at(report, errno, file, "cannot write the key file %.200s", file);
    OPENSSL_cleanse(text, sizeof text);
    return outcome;
}

/*
 * Create the file atomically; without `replaces`, an existing file stays. The directory is synced
 * as well: a key that a power cut removes would make all files unreadable.
 */
static enum outcome
write_in(int directory, const char *file, const char *name, uint8_t (*roots)[KEY_BYTES], int count,
    bool replaces, struct report *report)
{
    char *draft = memory_print("%s.new", name);
    const int fd =
        disk->openat(directory, draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR);
    enum outcome outcome = DONE;

    if (fd < 0) {
        outcome = report_errno_at(report, errno, file, "cannot make the key file %.200s", file);
        free(draft);
        return outcome;
    }
    outcome = write_roots(fd, file, roots, count, report);
    disk->close(fd);
    if (outcome == DONE &&
        (replaces ? disk->renameat(directory, draft, directory, name)
                  : disk->linkat(directory, draft, directory, name)) != 0)
        outcome = report_errno_at(report, errno, file, "cannot make the key file %.200s", file);
    disk->unlinkat(directory, draft, 0);
    free(draft);
    if (outcome == DONE && disk->sync(directory) != 0)
        outcome = report_errno_at(report, errno, file, "cannot write the key file %.200s", file);
    return outcome;
}

static enum outcome
write_file(const char *file, uint8_t (*roots)[KEY_BYTES], int count, bool replaces,
    struct report *report)
{
    const char *slash = strrchr(file, '/');
    char *above =
        slash ? memory_copy(file, slash > file ? (size_t) (slash - file) : 1) : memory_copy(".", 1);
    enum outcome outcome = DONE;
    int directory = -1;

    if (disk->mkdirat(AT_FDCWD, above, S_IRWXU) != 0 && errno != EEXIST)
        outcome = report_errno_at(report, errno, above, "cannot make the directory %.200s", above);
    if (outcome == DONE)
        directory = disk->openat(AT_FDCWD, above, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    if (outcome == DONE && directory < 0)
        outcome = report_errno_at(report, errno, above, "cannot open the directory %.200s", above);
    if (outcome == DONE)
        outcome =
            write_in(directory, file, slash ? slash + 1 : file, roots, count, replaces, report);
    if (directory >= 0)
        disk->close(directory);
    free(above);
    return outcome;
}

static enum outcome
write_new(const char *file, bool replaces, struct report *report)
{
    uint8_t root[1][KEY_BYTES];
    enum outcome outcome;

    if (RAND_priv_bytes(root[0], KEY_BYTES) != 1)
        return report_set(report, RETRY, CAUSE_INTERNAL,
            "cannot get random numbers from the system");
    outcome = write_file(file, root, 1, replaces, report);
    OPENSSL_cleanse(root, sizeof root);
    return outcome;
}

enum outcome
keys_make(const char *file, struct report *report)
{
    return write_new(file, false, report);
}

char *
keys_print_retired(const struct keys *keys)
{
    char *text = memory_new(FILE_BYTES_MAX), *end = text;

    for (unsigned root = 1; root < keys_count(keys); root++, end += DIGITS + 1) {
        hex_write(end, keys_root(keys, root), KEY_BYTES);
        end[DIGITS] = '\n';
    }
    return text;
}

/* Write the retired keys of both sets. So an existing key is never lost. */
static enum outcome
save_retired(const struct keys *keys, const char *file, struct report *report)
{
    struct keys *all = keys_new_of_root(keys, 0);
    char *retired = memory_print("%s.retired", file);
    uint8_t roots[ROOTS_MAX][KEY_BYTES];
    int count;
    enum outcome outcome = read_retired(file, roots, &count, report);

    for (int i = 0; i < count; i++)
        keys_add_retired(all, roots[i]);
    for (unsigned root = 1; root < keys_count(keys); root++)
        keys_add_retired(all, keys_root(keys, root));
    for (unsigned root = 1; root < keys_count(all); root++)
        memcpy(roots[root - 1], keys_root(all, root), KEY_BYTES);
    if (outcome == DONE && (int) keys_count(all) - 1 > count)
        outcome = write_file(retired, roots, (int) keys_count(all) - 1, true, report);
    OPENSSL_cleanse(roots, sizeof roots);
    keys_free(&all);
    free(retired);
    return outcome;
}

enum outcome
keys_save(const struct keys *keys, const char *file, struct report *report)
{
    uint8_t root[1][KEY_BYTES];
    int count;
    enum outcome outcome = read_roots(file, 1, root, &count, report);

    if (outcome == DONE && CRYPTO_memcmp(root[0], keys_root(keys, 0), KEY_BYTES) != 0)
        outcome = report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
            "the key file %.200s has another key", file);
    memcpy(root[0], keys_root(keys, 0), KEY_BYTES);
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND)
        outcome = write_file(file, root, 1, false, report);
    OPENSSL_cleanse(root, sizeof root);
    return outcome == DONE ? save_retired(keys, file, report) : outcome;
}

/* Retire the old key first. After a crash between the two steps, both files have the old key. */
enum outcome
keys_rotate(const char *file, struct report *report)
{
    uint8_t roots[1 + ROOTS_MAX][KEY_BYTES];
    char *retired = memory_print("%s.retired", file);
    int count = 0, old_count = 0;
    enum outcome outcome = read_roots(file, 1, roots, &count, report);

    if (outcome == DONE)
        outcome = read_retired(file, roots + 1, &old_count, report);
    /* ROOTS_MAX includes the new key */
    if (outcome == DONE && old_count >= ROOTS_MAX - 1)
        outcome = report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%.200s has %d keys already: run `" CMD "knarr key audit" CMD_END
            "`, and remove it if none is needed",
            retired, old_count);
    if (outcome == DONE)
        outcome = write_file(retired, roots, 1 + old_count, true, report);
    if (outcome == DONE)
        outcome = write_new(file, true, report);
    OPENSSL_cleanse(roots, sizeof roots);
    free(retired);
    return outcome;
}

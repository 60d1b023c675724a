#include "cli/line/exclude_options.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/names/patterns.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"
#include "base/system/nofollow.h"
#include "conf/places.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { PATTERNS_MAX = 2000, MENTION_BYTES = 400 };

static char **words, **files; /* the two options */
static char **given;          /* the patterns of both, as the user wrote them */
static char **patterns;

const struct poptOption exclude_options[] = {
    { "exclude", 0, POPT_ARG_ARGV, &words, 0,
        "leave out the files and directories that match; you can give it several times",
        "PATTERN" },
    { "exclude-from", 0, POPT_ARG_ARGV, &files, 0,
        "read such patterns from a file, one on each line; '-' is standard input", "FILE" },
    POPT_TABLEEND,
};

/* ---- reading --------------------------------------------------------------------------------- */

/* Add a pattern to `given`. Returns what is wrong with it, or NULL. */
static const char *
take_pattern(const char *text)
{
    size_t count = 0;

    if (strlen(text) >= PATH_MAX)
        return "too long for a pattern";
    if (*text == '!' || view_begins(view_of(text), "+ "))
        return "'+ ' and '!' take an exclude back, which knarr cannot do; remove it, and narrow "
               "the other patterns. For a name that begins like that, put a backslash first";
    text += view_begins(view_of(text), "- ") ? 2 : 0;
    if (!*text)
        return "the pattern is missing";
    if (!utf8_is_valid(view_of(text)))
        return "not UTF-8; write * for the other bytes";
    while (given && given[count])
        count++;
    if (count >= PATTERNS_MAX)
        return "too many patterns; at most 2,000 are possible";
    patterns_add(&given, text);
    return NULL;
}

/* Read a line that ends with LF, CR LF or CR, and cut it short if it is too long. False: the end. */
static bool
read_line(FILE *file, char line[PATH_MAX + 1], size_t *length)
{
    int byte = 0;

    for (*length = 0; *length < PATH_MAX; line[(*length)++] = (char) byte) {
        byte = getc(file);
        if (byte == EOF || byte == '\n' || byte == '\r')
            break;
    }
    line[*length] = '\0';
    if (byte == '\r') {
        const int next = getc(file);

        if (next != '\n')
            ungetc(next, file);
    }
    return byte != EOF || *length > 0;
}

/* Add the pattern of a line, if it has one. Returns what is wrong with the line, or NULL. */
static const char *
take_line(const char *line, size_t length)
{
    if (strlen(line) < length)
        return "a NUL byte; save the file as UTF-8 text";
    if (length == PATH_MAX)
        return "too long for a pattern";
    line += view_begins(view_of(line), BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
    if (*line == '#' || *line == ';' || !line[strspn(line, " \t")])
        return NULL;
    return take_pattern(line);
}

static bool
read_file(const char *name)
{
    FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "re");
    const char *flaw = NULL;
    char line[PATH_MAX + 1];
    size_t length, number = 0;
    bool is_read;

    for (; file && !flaw && read_line(file, line, &length); number++)
        flaw = take_line(line, length);
    is_read = file && !ferror(file);
    if (!is_read)
        call_failed("--exclude-from: %s cannot be read: %s", name, strerror(errno));
    else if (flaw)
        call_failed("--exclude-from: %s, line %zu: %s", name, number, flaw);
    if (file && file != stdin)
        fclose(file);
    return is_read && !flaw;
}

static bool
read_options(void)
{
    for (char **word = words; word && *word; word++) {
        const char *flaw = take_pattern(*word);

        if (flaw) {
            call_failed("--exclude %.200s: %s", shell_word(*word).text, flaw);
            return false;
        }
    }
    for (char **name = files; name && *name; name++)
        if (!read_file(*name))
            return false;
    return true;
}

/* ---- paths instead of patterns --------------------------------------------------------------- */

/* Skip the slashes and the "./" at the start of the rest of a path. */
static const char *
skip_separators(const char *rest)
{
    while (*rest == '/' || (*rest == '.' && (rest[1] == '/' || !rest[1])))
        rest++;
    return rest;
}

static bool
is_path_of(const char *path, const struct stat *top)
{
    char *absolute = places_absolute(path);
    struct stat found;
    const bool is_top = absolute && stat(absolute, &found) == 0 && found.st_dev == top->st_dev &&
        found.st_ino == top->st_ino;

    free(absolute);
    return is_top;
}

/*
 * Return true if the start of a pattern leads to the top, with or without its backslashes. Under sudo,
 * the ~ in a file of excludes is likely to mean the home of the user who wrote it.
 */
static bool
leads_to(struct view start, const struct stat *top)
{
    const char *user = getenv("SUDO_USER");
    char *path = view_dup(start), *end = path;
    char *at_users = user && *path == '~' && (path[1] == '/' || !path[1])
        ? memory_print("~%s%s", user, path + 1)
        : NULL;
    const bool is_top = is_path_of(path, top) || (at_users && is_path_of(at_users, top));
    bool is_escaped_top;

    for (const char *at = path; *at; *end++ = *at++)
        at += *at == '\\' && at[1];
    *end = '\0';
    is_escaped_top = !is_top && end < path + start.length && is_path_of(path, top);
    free(at_users);
    free(path);
    return is_top || is_escaped_top;
}

/* Return what follows the top's own path or "./" in a pattern; or NULL. `top` may be NULL. */
static const char *
find_below_top(const char *pattern, const struct stat *top)
{
    const bool is_dotted = view_begins(view_of(pattern), "./");
    const bool is_path = is_dotted || *pattern == '/' || *pattern == '~';

    for (size_t length = 1; top && length <= strlen(pattern); length++) {
        const bool ends_name =
            pattern[length] == '/' || !pattern[length] || (length == 1 && *pattern == '/');
        const char *rest = skip_separators(pattern + length);

        /* "cache/" is a name at any depth, even if the top has that name, too. */
        if (ends_name && (is_path || *rest) && leads_to((struct view){ pattern, length }, top))
            return rest;
    }
    return is_dotted ? skip_separators(pattern) : NULL;
}

/* ---- patterns that match nothing ------------------------------------------------------------- */

struct exclude {
    char *given;
    char *anchored; /* the pattern that a path stands for, if that is another one; or NULL */
    bool given_matches, anchored_matches;
};

struct search {
    struct exclude *excludes;
    size_t count, unmatched; /* of the given patterns */
};

/* Note the patterns that match an entry, and return true if there is one. */
static bool
note_matches(struct search *self, const char *path, bool is_directory)
{
    bool is_excluded = false;

    for (struct exclude *one = self->excludes; one < self->excludes + self->count; one++) {
        const bool as_given = patterns_match((char *[]){ one->given, NULL }, path, is_directory);
        const bool anchored = patterns_match((char *[]){ one->anchored, NULL }, path, is_directory);

        self->unmatched -= as_given && !one->given_matches;
        one->given_matches |= as_given;
        one->anchored_matches |= anchored;
        is_excluded |= as_given || anchored;
    }
    return is_excluded;
}

static bool
is_subdirectory(DIR *stream, const struct dirent *entry)
{
    struct stat found;

    if (entry->d_type != DT_UNKNOWN)
        return entry->d_type == DT_DIR;
    return fstatat(dirfd(stream), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISDIR(found.st_mode);
}

/*
 * Try the patterns on all names below a directory. Like the copy, this does not touch an excluded
 * directory, which may be a dead mount. The copy reports the errors.
 */
static void
search_directory(struct search *self, int take_fd, const char *prefix)
{
    DIR *stream = take_fd >= 0 ? fdopendir(take_fd) : NULL;

    for (const struct dirent *entry; stream && (entry = readdir(stream));) {
        const bool is_directory = is_subdirectory(stream, entry);
        char *path;

        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        path = memory_print("%s%s%s", prefix, *prefix ? "/" : "", entry->d_name);
        if (!note_matches(self, path, is_directory) && is_directory && self->unmatched > 0 &&
            strlen(path) < PATH_MAX)
            search_directory(self, nofollow_open(take_fd, entry->d_name, O_RDONLY | O_DIRECTORY),
                path);
        free(path);
    }
    if (stream)
        closedir(stream);
    else if (take_fd >= 0)
        close(take_fd);
}

/* A ready-made list has hundreds of such patterns. A path among them is a mistake, so it comes first. */
static void
mention_unmatched(const struct search *self, const char *directory)
{
    struct bytes names = { NULL, 0, 0 };
    size_t count = 0, named = 0;
    char more[48] = "";

    for (int wants_paths = 1; wants_paths >= 0; wants_paths--)
        for (const struct exclude *one = self->excludes; one < self->excludes + self->count;
             one++) {
            const char *pattern = one->anchored ? one->anchored : one->given;
            const bool is_path = *pattern == '/' || view_begins(view_of(pattern), "~/");

            if (one->given_matches || one->anchored_matches || is_path != wants_paths)
                continue;
            count++;
            if (names.length < MENTION_BYTES) {
                bytes_add_text(&names, named++ > 0 ? " " : "");
                bytes_add_text(&names, shell_word(pattern).text);
            }
        }
    if (named < count)
        snprintf(more, sizeof more, " and %zu more", count - named);
    if (count > 0)
        call_notice("%s no file that would be copied from %s: %.*s%s",
            count == 1 ? "this exclude matches" : "these excludes match", directory,
            VIEW(bytes_view(&names)), more);
    bytes_free(&names);
}

/* ---- the list -------------------------------------------------------------------------------- */

/* Add what the user has meant to `patterns`. False: the mistake is printed. */
static bool
settle(const struct exclude *one)
{
    const bool is_path = one->anchored && (one->anchored_matches || !one->given_matches);

    if (is_path && strcmp(one->anchored, "/") == 0) {
        call_failed("the exclude %s names the whole directory; name something in it",
            shell_word(one->given).text);
        return false;
    }
    if (!is_path || one->given_matches)
        patterns_add(&patterns, one->given);
    if (is_path) {
        patterns_add(&patterns, one->anchored);
        call_notice("the exclude %s %s %s, because patterns start at the top of the directory",
            shell_word(one->given).text, one->given_matches ? "also counts as" : "becomes",
            shell_word(one->anchored).text);
    }
    return true;
}

static bool
make_patterns(const char *directory)
{
    const int fd = directory ? nofollow_open_typed(directory, O_RDONLY | O_DIRECTORY) : -1;
    struct stat top;
    const bool has_top = fd >= 0 && fstat(fd, &top) == 0;
    struct search search = { .excludes = memory_new(PATTERNS_MAX * sizeof *search.excludes) };
    bool is_valid = true;

    for (char **pattern = given; *pattern; pattern++) {
        const char *rest = find_below_top(*pattern, has_top ? &top : NULL);
        const bool is_other = rest && (**pattern != '/' || rest != *pattern + 1);

        search.excludes[search.count++] = (struct exclude){ .given = *pattern,
            .anchored = is_other ? memory_print("/%s", rest) : NULL };
    }
    search.unmatched = search.count;
    search_directory(&search, fd, "");
    for (size_t i = 0; i < search.count && is_valid; i++)
        is_valid = settle(&search.excludes[i]);
    if (is_valid && has_top)
        mention_unmatched(&search, directory);
    for (size_t i = 0; i < search.count; i++)
        free(search.excludes[i].anchored);
    free(search.excludes);
    return is_valid;
}

bool
exclude_options_are_given(void)
{
    return words || files;
}

bool
exclude_options_read(const char *directory)
{
    static bool is_read, is_valid;

    if (!is_read)
        is_valid = read_options() && (!given || make_patterns(directory));
    is_read = true;
    return is_valid;
}

char *const *
exclude_options_patterns(void)
{
    return patterns;
}

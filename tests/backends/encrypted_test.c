/* Encrypted places: the contract, the bytes on the disk, and the data that is rejected. */

#include "tests/backends/support/contract.h"
#include "tests/backends/support/folder.h"

#include "backends/encrypted/encrypted.h"
#include "base/crypto/cipher.h"
#include "base/memory.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum { MIB = 1 << 20, LARGE = 3 * MIB + 12345, HUGE = 17 * MIB + 5 };

static const uint8_t root[KEY_BYTES] = { 1, 2, 3 };
static struct encrypted_args how = { .segments_from = 2 * MIB };
static struct subject subject = {
    .kind = "local", .place_new = folder_new_quick, .place_remove = folder_remove, .encrypted = &how
};

/* The contract moves files across the whole place, so all files belong to one account. */
static struct encrypted_args shared;
static struct subject one_account;

#define SENTENCE(name, sentence)       \
    static void name(void)             \
    {                                  \
        contract_##name(&one_account); \
    }
#include "tests/backends/support/contract.def"

static void __attribute__((constructor)) take_keys(void)
{
    how.keys = keys_new(root, KEY_LOCAL);
    how.kind = backend_kind_find("local");
    subject.wrapper = encrypted_kind(how.kind);
    shared = how;
    shared.owner = "/all/of/it";
    one_account = subject;
    one_account.encrypted = &shared;
}

/* ---- on the disk ---------------------------------------------------------------------- */

static struct bytes
stored(struct scene *scene, const char *path)
{
    char *name = memory_print("%s%s", scene->place, path);
    struct bytes bytes = { 0 };
    FILE *file = fopen(name, "rb");
    size_t got;

    check(file);
    do {
        got = fread(bytes_more(&bytes, MIB), 1, MIB, file);
        bytes.length += got;
    } while (got > 0);
    fclose(file);
    free(name);
    return bytes;
}

static void
store(struct scene *scene, const char *path, const void *bytes, size_t length)
{
    char *name = memory_print("%s%s", scene->place, path);
    FILE *file = fopen(name, "wb");

    check(file && fwrite(bytes, 1, length, file) == length && fclose(file) == 0);
    free(name);
}

static char *
content(size_t length)
{
    char *bytes = memory_resize(NULL, length);

    for (size_t i = 0; i < length; i++)
        bytes[i] = (char) (i * 11 + i / 253);
    return bytes;
}

/* Check lookup, listing, and reads at many offsets and with many lengths. */
static void
is_seen(struct scene *scene, const char *path, const char *bytes, size_t length)
{
    const size_t offsets[] = { 0, 1, 65535, 65536, MIB - 3, 2 * MIB, length - 1, length };
    char *into = memory_resize(NULL, MIB);

    check(lookup(scene, path) == DONE && scene->entry.size == length);
    for (size_t i = 0; i < sizeof offsets / sizeof *offsets; i++)
        for (size_t wanted = 1; wanted <= MIB; wanted *= 32) {
            const size_t left = offsets[i] < length ? length - offsets[i] : 0;

            check(read_at(scene, path, offsets[i], into, wanted, 0) == DONE);
            check(scene->got == (left < wanted ? left : wanted) && scene->entry.size == length);
            check(memcmp(into, bytes + (left ? offsets[i] : 0), scene->got) == 0);
        }
    free(into);
}

static void
files_are_stored_encrypted_and_read_plain(void)
{
    const struct {
        size_t length;
        bool is_known;
        enum cipher_layout layout;
    } rows[] = { { 20, true, LAYOUT_WHOLE }, { MIB, true, LAYOUT_WHOLE },
        { LARGE, true, LAYOUT_SEGMENTS }, { MIB, false, LAYOUT_WHOLE },
        { LARGE, false, LAYOUT_SEGMENTS } };
    char *bytes = content(LARGE);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const uint64_t size = rows[i].is_known ? rows[i].length : SIZE_UNKNOWN;
        struct scene scene;
        struct act act;
        struct bytes found;

        scene_begin(&scene, &subject);
        act_begin(&act, &scene,
            (struct change){ .kind = PUT, .path = "/d/f", .size = size, .mode = 0600 });
        for (size_t at = 0; at < rows[i].length; at += 400000)
            act_write(&act, bytes + at,
                rows[i].length - at < 400000 ? rows[i].length - at : 400000);
        if (!rows[i].is_known)
            act_finish(&act);
        check(act_wait(&act) == DONE);
        found = stored(&scene, "/d/f");
        check(found.length == cipher_encrypted_size(rows[i].layout, rows[i].length));
        check(found.at[4] == (char) rows[i].layout);
        is_seen(&scene, "/d/f", bytes, rows[i].length);
        bytes_free(&found);
        scene_end(&scene);
    }
    free(bytes);
}

/* OpenViking encrypts a file of any size as a whole. */
static void
a_large_file_of_openviking_is_read_in_parts(void)
{
    char *bytes = content(HUGE), flipped;
    struct bytes encrypted = { 0 };
    struct scene scene;

    scene_begin(&scene, &subject);
    check(make(&scene, "/d") == DONE);
    cipher_encrypt(how.keys, "/d/f", (struct view){ bytes, HUGE }, &encrypted);
    store(&scene, "/d/f", encrypted.at, encrypted.length);
    is_seen(&scene, "/d/f", bytes, HUGE);
    encrypted.at[encrypted.length - 20] ^= 1;
    store(&scene, "/d/g", encrypted.at, encrypted.length);
    check(read_at(&scene, "/d/g", 5, &flipped, 1, 0) == REFUSED);
    check(scene.report.cause == CAUSE_DAMAGED);
    bytes_free(&encrypted);
    free(bytes);
    scene_end(&scene);
}

/* A place that reports the same version for every file. */
static enum outcome
lying_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    enum outcome outcome;

    reading->if_version = 0;
    outcome = how.kind->read(self, fiber, reading, report);
    reading->entry.version = 1;
    return outcome;
}

static void
equal_versions_of_two_paths_share_no_cache(void)
{
    struct backend_kind liar = *how.kind;
    struct encrypted_args lying = how;
    struct subject other = subject;
    struct scene scene;

    liar.read = lying_read;
    lying.kind = &liar;
    other.encrypted = &lying;
    for (size_t kept = 0; kept < 2; kept++) { /* 0: the file is only known to be intact */
        const size_t size = kept ? MIB : HUGE;

        scene_begin(&scene, &other);
        check(make(&scene, "/d") == DONE);
        for (int i = 0; i < 2; i++) {
            struct bytes encrypted = { 0 };
            char *path = memory_print("/d/%d", i), *plain = content(size), found;

            plain[100000] = (char) ('a' + i);
            cipher_encrypt(how.keys, path, (struct view){ plain, size }, &encrypted);
            encrypted.at[encrypted.length - 20] ^= (char) i; /* damage the second file */
            store(&scene, path, encrypted.at, encrypted.length);
            check(read_at(&scene, path, 100000, &found, 1, 0) == (i ? REFUSED : DONE));
            check(i || found == 'a');
            bytes_free(&encrypted);
            free(path);
            free(plain);
        }
        scene_end(&scene);
    }
}

/* ---- from place to place ------------------------------------------------------------------ */

static struct scene
begin_plain(struct encrypted_args *plain, struct subject *other)
{
    struct scene scene;

    *plain = how;
    plain->is_plain = true;
    *other = subject;
    other->encrypted = plain;
    scene_begin(&scene, other);
    return scene;
}

/* Copy the stored bytes, as for a backup. */
static enum outcome
copy(struct scene *from, struct scene *to, const char *path, const char *to_path, int flip)
{
    char *bytes = memory_resize(NULL, 2 * LARGE);
    struct reading reading = { .path = path,
        .into = bytes,
        .length = 2 * LARGE,
        .wants_stored = true };
    struct act act;

    check(blocking_read(scene_place(from), &reading, &from->report) == DONE);
    check(reading.stored_size == reading.got);
    if (flip >= 0)
        bytes[flip] ^= 1;
    act_begin(&act, to,
        (struct change){ .kind = PUT,
            .path = to_path,
            .size = reading.got,
            .mode = 0600,
            .is_encrypted = true,
            .owner = path });
    act_write(&act, bytes, reading.got);
    free(bytes);
    return act_wait(&act);
}

static void
a_file_is_encrypted_once_for_all_places(void)
{
    char *bytes = content(LARGE);
    struct encrypted_args unencrypted;
    struct subject other;
    struct scene one, two, plain;

    scene_begin(&one, &subject);
    scene_begin(&two, &subject);
    plain = begin_plain(&unencrypted, &other);
    for (size_t length = 100; length <= LARGE; length += LARGE - 100) {
        struct bytes a, b, c;

        check(put_bytes(&one, "/d/f", bytes, length, 0600) == DONE);
        check(copy(&one, &two, "/d/f", "/d/f", -1) == DONE);
        check(copy(&one, &plain, "/d/f", "/d/f", -1) == DONE);
        a = stored(&one, "/d/f");
        b = stored(&two, "/d/f");
        c = stored(&plain, "/d/f");
        check(view_equal((struct view){ a.at, a.length }, (struct view){ b.at, b.length }));
        check(view_equal((struct view){ c.at, c.length }, (struct view){ bytes, length }));
        check(copy(&one, &plain, "/d/f", "/d/g", (int) length / 2 + 84) == REFUSED);
        check(is_nothing(&plain, "/d/g"));
        bytes_free(&a);
        bytes_free(&b);
        bytes_free(&c);
    }
    scene_end(&one);
    scene_end(&two);
    scene_end(&plain);
    free(bytes);
}

static void
a_file_moves_and_is_linked_within_its_account(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/a/f", "one") == DONE && put(&scene, "/a/g", "two") == DONE);
    check(move(&scene, "/a/f", "/a/d/h") == DONE && is_file(&scene, "/a/d/h", "one"));
    check(move(&scene, "/a/d", "/a/e") == DONE && is_file(&scene, "/a/e/h", "one"));
    check(link_file(&scene, "/a/e/h", "/a/g") == DONE && is_file(&scene, "/a/g", "one"));
    check(put(&scene, "/a/e/h", "three") == DONE && is_file(&scene, "/a/g", "one"));
    check(set_mode(&scene, "/a/g", 0600) == DONE && scene.kind->traits & STORES_MODES);
    check(names_are(&scene, "/a", "e|g|"));
    scene_end(&scene);
}

/* A file with a temporary name, and the path that owns the file. */
static void
a_file_gets_the_key_of_its_owner(void)
{
    struct scene scene;
    struct act act;
    char byte;

    scene_begin(&scene, &subject);
    act_begin(&act, &scene,
        (struct change){ .kind = PUT,
            .path = "/.knarr-stage/1",
            .size = 1,
            .mode = 0600,
            .owner = "/a/f" });
    act_write(&act, "x", 1);
    check(act_wait(&act) == DONE);
    check(read_at(&scene, "/.knarr-stage/1", 0, &byte, 1, 0) == REFUSED);
    check(scene.report.cause == CAUSE_DAMAGED);
    check(link_file(&scene, "/.knarr-stage/1", "/a/f") == DONE && is_file(&scene, "/a/f", "x"));
    scene_end(&scene);
}

static void
plain_files_are_refused_unless_allowed(void)
{
    struct encrypted_args lenient = how;
    struct subject other = subject;
    struct scene scene;
    struct bytes mark;

    lenient.allows_other = true;
    other.encrypted = &lenient;
    for (int is_wanted = 0; is_wanted < 2; is_wanted++) {
        scene_begin(&scene, is_wanted ? &other : &subject);
        check(make(&scene, "/d") == DONE);
        store(&scene, "/d/f", "planted", 7);
        if (is_wanted) {
            check(is_file(&scene, "/d/f", "planted"));
        } else {
            char bytes[7];

            check(read_at(&scene, "/d/f", 0, bytes, 7, 0) == REFUSED);
            check(scene.report.cause == CAUSE_DAMAGED);
        }
        check(put(&scene, "/.knarr-place", "an id") == DONE);
        mark = stored(&scene, "/.knarr-place");
        check(view_equal((struct view){ mark.at, mark.length }, view_of("an id")));
        bytes_free(&mark);
        scene_end(&scene);
    }
}

static const struct test tests[] = {
    { "files are stored encrypted and read plain", files_are_stored_encrypted_and_read_plain },
    { "a large file of OpenViking is read in parts", a_large_file_of_openviking_is_read_in_parts },
    { "equal versions of two paths share no cache", equal_versions_of_two_paths_share_no_cache },
    { "a file is encrypted once for all places", a_file_is_encrypted_once_for_all_places },
    { "a file moves and is linked within its account",
        a_file_moves_and_is_linked_within_its_account },
    { "a file gets the key of its owner", a_file_gets_the_key_of_its_owner },
    { "plain files are refused unless allowed", plain_files_are_refused_unless_allowed },
#define SENTENCE(name, sentence) { sentence, name },
#include "tests/backends/support/contract.def"
};

TEST_MAIN(tests)

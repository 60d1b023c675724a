/*
 * The contract, against a real service. $KNARR_S3 is the address, like "http://127.0.0.1:7480".
 * $KNARR_S3_KEY and $KNARR_S3_SECRET are the credentials. Without these variables, no test runs.
 * If the service demands a header with each upload, it is in $KNARR_S3_HEADER and $KNARR_S3_VALUE.
 */
#include "base/bucket/bucket.h"
#include "base/clock.h"
#include "base/memory.h"
#include "tests/backends/support/bucket.h"
#include "tests/backends/support/contract.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* An unused prefix. */
static char *
prefix_new(void)
{
    static unsigned number;

    return memory_print("t%d-%u", (int) getpid(), number++);
}

static void
prefix_remove(const char *prefix)
{
    (void) prefix; /* removed together with the service */
}

enum { BLOCK = 256 << 10 };

static uint64_t copy_bytes = UINT64_C(5) << 30;

static void
set_bucket(struct backend_args *args)
{
    static struct bucket *last;

    bucket_free(&last);
    last = bucket_at(getenv("KNARR_S3"), args->place, getenv("KNARR_S3_KEY"),
        getenv("KNARR_S3_SECRET"));
    last->marker = MARKER_EMPTY;
    last->copy_bytes = copy_bytes;
    last->connections = 32;
    last->connect_ms = 10000;
    last->stall_ms = 30000;
    if (getenv("KNARR_S3_HEADER")) {
        last->headers = memory_new(3 * sizeof *last->headers);
        last->headers[0] = memory_print("%s", getenv("KNARR_S3_HEADER"));
        last->headers[1] = memory_print("%s", getenv("KNARR_S3_VALUE"));
    }
    args->bucket = last;
}

static const struct subject subject = { .kind = "s3",
    .place_new = prefix_new,
    .place_remove = prefix_remove,
    .complete = set_bucket,
    .path_bytes = 1000,
    .steps = 60 };

#define SENTENCE(name, sentence)   \
    static void name(void)         \
    {                              \
        contract_##name(&subject); \
    }
#include "tests/backends/support/contract.def"

/* ---- beyond the contract ------------------------------------------------------------------ */

/* The size needs a little more than two copy requests, and three upload parts. */
static void
large_files_are_copied_in_parts(void)
{
    const size_t size = (17 << 20) + 1;
    char *bytes = memory_new(size), *back = memory_new(size);
    struct scene scene;

    for (size_t i = 0; i < size; i++)
        bytes[i] = (char) (i >> 16 ^ i);
    copy_bytes = 8 << 20;
    scene_begin(&scene, &subject);
    check(put_bytes(&scene, "/a", bytes, size, 0640) == DONE);
    check(set_mode(&scene, "/a", 0600) == DONE);
    check(link_file(&scene, "/a", "/b") == DONE);
    check(move(&scene, "/a", "/c") == DONE);
    check(is_nothing(&scene, "/a"));
    for (const char *const *path = (const char *const[]){ "/b", "/c", NULL }; *path; path++) {
        /* Read in pieces, so that each is compared with the hashes of the copy. */
        for (size_t at = 0; at < size; at += scene.got)
            check(read_at(&scene, *path, at, back + at, 1 << 20, 0) == DONE && scene.got > 0);
        check(memcmp(bytes, back, size) == 0);
        check(scene.entry.mode == 0600);
    }
    scene_end(&scene);
    copy_bytes = UINT64_C(5) << 30;
    free(bytes);
    free(back);
}

/*
 * Ceph's response to the completion of such an upload is not XML. Swift names the parts after the
 * path, and these names become too long.
 */
static void
a_large_file_may_have_a_long_path(void)
{
    const size_t size = (8 << 20) + 1;
    char *bytes = memory_new(size), path[1000];
    struct scene scene;
    struct act act;

    memset(path, 'a', sizeof path);
    for (size_t i = 0; i < sizeof path; i += 100)
        path[i] = '/';
    path[sizeof path - 1] = '\0';
    scene_begin(&scene, &subject);
    act_begin(&act, &scene,
        (struct change){ .kind = PUT, .path = path, .size = size, .mtime_ns = 1, .mode = 0644 });
    act_write(&act, bytes, size);
    if (act_wait(&act) == DONE)
        check(lookup(&scene, path) == DONE && scene.entry.size == size);
    else
        check(strstr(act.report.text, "500 InternalError to POST") && is_nothing(&scene, path));
    scene_end(&scene);
    free(bytes);
}

/* The backend requests and checks whole blocks, but returns only the wanted range. */
static void
pieces_are_cut_out_of_blocks(void)
{
    static const struct {
        size_t offset, length, got;
    } pieces[] = {
        { 0, 1, 1 },
        { 0, 85, 85 },
        { 0, BLOCK, BLOCK },
        { 1, BLOCK - 1, BLOCK - 1 },
        { BLOCK - 1, 2, 2 },
        { BLOCK, 3 * BLOCK, 2 * BLOCK + 5 },
        { BLOCK + 1, 2 * BLOCK, 2 * BLOCK },
        { 3 * BLOCK, 10, 5 },
        { 3 * BLOCK + 4, BLOCK, 1 },
        { 3 * BLOCK + 5, 1, 0 },
        { 3 * BLOCK + 100, 1, 0 },
        { 9 * BLOCK, BLOCK, 0 },
    };
    const size_t size = 3 * BLOCK + 5;
    char *bytes = memory_new(size), *back = memory_new(3 * BLOCK);
    struct scene scene;

    for (size_t i = 0; i < size; i++)
        bytes[i] = (char) (i >> 12 ^ i);
    scene_begin(&scene, &subject);
    check(put_bytes(&scene, "/a", bytes, size, 0640) == DONE);
    for (size_t i = 0; i < sizeof pieces / sizeof *pieces; i++) {
        check(read_at(&scene, "/a", pieces[i].offset, back, pieces[i].length, 0) == DONE);
        check(scene.got == pieces[i].got && scene.entry.size == size);
        check(memcmp(bytes + pieces[i].offset, back, scene.got) == 0);
    }
    scene_end(&scene);
    free(bytes);
    free(back);
}

enum { MANY_PARTS_BYTES = (11 * 8 << 20) + 1 };

static void
a_file_of_many_parts_is_put(void)
{
    char *bytes = memory_new(MANY_PARTS_BYTES), back[1 << 16];
    struct scene scene;

    for (size_t i = 0; i < MANY_PARTS_BYTES; i++)
        bytes[i] = (char) (i >> 16 ^ i);
    scene_begin(&scene, &subject);
    check(put(&scene, "/a/b", "before it") == DONE);
    check(put_bytes(&scene, "/a", bytes, MANY_PARTS_BYTES, 0640) == DONE);
    for (size_t at = 0; at < MANY_PARTS_BYTES; at += scene.got) {
        check(read_at(&scene, "/a", at, back, sizeof back, 0) == DONE && scene.got > 0);
        check(memcmp(bytes + at, back, scene.got) == 0);
    }
    check(scene.entry.mode == 0640 && scene.entry.size == MANY_PARTS_BYTES);
    scene_end(&scene);
    free(bytes);
}

static enum outcome
put_in_background(struct scene *scene, const char *path)
{
    struct act act;

    act_begin(&act, scene,
        (struct change){ .kind = PUT,
            .path = path,
            .size = 1,
            .mode = 0644,
            .is_path_clear = true,
            .has_parents = true });
    act_write(&act, "x", 1);
    return act_wait(&act);
}

/* The metadata file may have arrived after the removal of the directory. */
static void
metadata_files_do_not_make_a_directory_exist(void)
{
    char last[NAME_BYTES_MAX + 1];
    struct scene scene;
    bool has_more;
    size_t count;

    scene_begin(&scene, &subject);
    check(put_in_background(&scene, "/d/.sync_log.json") == DONE);
    check(is_file(&scene, "/d/.sync_log.json", "x"));
    check(is_nothing(&scene, "/d"));
    check(list_page(&scene, "/d", "", 10, &count, &has_more, last) == REFUSED);
    check(scene.report.cause == CAUSE_NOT_FOUND);
    check(put_in_background(&scene, "/e/below/.sync_log.json") == DONE);
    check(is_nothing(&scene, "/e"));
    scene_end(&scene);
}

static const struct test tests[] = {
    { "metadata files do not make a directory exist",
        metadata_files_do_not_make_a_directory_exist },
    { "a file in parts may have a path that is as long as can be",
        a_large_file_may_have_a_long_path },
    { "a piece is cut out of the blocks that it is in", pieces_are_cut_out_of_blocks },
    { "a file too large to be copied in one go is copied in parts",
        large_files_are_copied_in_parts },
    { "a file of many parts is put", a_file_of_many_parts_is_put },
#define SENTENCE(name, sentence) { sentence, name },
#include "tests/backends/support/contract.def"
};

TEST_MAIN(tests)

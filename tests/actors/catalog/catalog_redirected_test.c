/*
 * catalog_redirected_test - redirected files, and the garbage that they leave.
 */

#include "actors/catalog/catalog.h"

#include "tests/check.h"

#include <inttypes.h>
#include <unistd.h>

static char directory[64];
static struct catalog *catalog;
static struct report report;

static void
open_new(void)
{
    strcpy(directory, "/tmp/knarr-away-XXXXXX");
    check(mkdtemp(directory));
    check(catalog_open(&catalog, directory, &report) == DONE);
}

static void
open_again(void)
{
    catalog_close(&catalog);
    check(catalog_open(&catalog, directory, &report) == DONE);
}

static void
remove_all(void)
{
    char command[96];

    catalog_close(&catalog);
    snprintf(command, sizeof command, "rm -rf '%s'", directory);
    check(system(command) == 0);
}

static void
put(const char *path, uint64_t content_id, const char *holders)
{
    const struct catalog_redirected redirected = { .path = path,
        .content_id = content_id,
        .holders = view_of(holders),
        .size = 10 * content_id,
        .mtime_ns = 100 * content_id,
        .mode = 0640,
        .is_released = holders[0],
        .is_open = !holders[0] };

    check(catalog_redirected_put(catalog, &redirected, &report) == DONE);
}

static char listed[256];

static void
list_redirected(void *context, const struct catalog_redirected *redirected)
{
    size_t used = strlen(listed);

    (void) context;
    snprintf(listed + used, sizeof listed - used, "%s=%" PRIu64 " ", redirected->path,
        redirected->content_id);
}

static bool
has(bool are_open, const char *expected)
{
    listed[0] = '\0';
    catalog_redirected_files(catalog, are_open, 0, 100, list_redirected, NULL);
    return strcmp(listed, expected) == 0;
}

static void
list_garbage(void *context, uint64_t content_id, struct view holders)
{
    size_t used = strlen(listed);

    (void) context;
    snprintf(listed + used, sizeof listed - used, "%" PRIu64 ":%.*s ", content_id, VIEW(holders));
}

static bool
has_garbage(const char *expected)
{
    listed[0] = '\0';
    catalog_garbage(catalog, 0, 100, list_garbage, NULL);
    return strcmp(listed, expected) == 0;
}

static void
a_row_is_found_by_its_path_and_by_its_content(void)
{
    struct catalog_redirected redirected;

    open_new();
    put("/a", 7, "aaaabbbb");
    check(catalog_redirected_get(catalog, "/a", &redirected) && redirected.content_id == 7 &&
        redirected.size == 70);
    check(redirected.mtime_ns == 700 && redirected.mode == 0640 && redirected.is_released &&
        !redirected.is_open);
    check(view_is(redirected.holders, "aaaabbbb"));
    check(catalog_redirected_find(catalog, 7, &redirected) && redirected.size == 70);
    check(!catalog_redirected_get(catalog, "/b", &redirected) &&
        !catalog_redirected_find(catalog, 8, &redirected));
    remove_all();
}

static void
rows_go_and_move_with_their_directory(void)
{
    open_new();
    put("/d/a", 1, "aaaa");
    put("/d/e/b", 2, "");
    put("/d0", 3, "aaaa");
    catalog_redirected_move(catalog, "/d", "/x/y");
    check(has(false, "/x/y/a=1 /x/y/e/b=2 /d0=3 ") && has(true, "/x/y/e/b=2 "));
    catalog_redirected_move(catalog, "/d0", "/d1");
    catalog_redirected_forget(catalog, "/x/y");
    check(has(false, "/d1=3 "));
    remove_all();
}

static void
unreferenced_content_is_garbage_only_after_the_commit(void)
{
    open_new();
    put("/a", 1, "aaaa");
    put("/b", 2, "bbbb");
    put("/c/d", 3, "cccc");
    put("/e", 4, "");
    check(catalog_checkpoint(catalog, 4, &report) == DONE);
    put("/a", 5, "");
    put("/b", 2, "bbbbcccc");
    catalog_redirected_forget(catalog, "/c");
    catalog_redirected_forget(catalog, "/e");
    check(has_garbage(""));
    check(catalog_checkpoint(catalog, 5, &report) == DONE);
    check(has_garbage("1:aaaa 3:cccc "));
    catalog_garbage_put(catalog, 3, view_of(""));
    check(has_garbage("1:aaaa "));
    remove_all();
}

static void
content_stays_referenced_while_a_crash_can_restore_its_row(void)
{
    open_new();
    put("/a", 1, "aaaa");
    put("/b", 2, "bbbb");
    put("/c", 3, "cccc");
    check(catalog_checkpoint(catalog, 3, &report) == DONE);
    catalog_redirected_forget(catalog, "/b");
    listed[0] = '\0';
    catalog_referenced_content(catalog, list_redirected, NULL);
    check(strcmp(listed, "/a=1 =2 /c=3 ") == 0);
    remove_all();
}

static void
a_crash_brings_back_the_row_and_no_garbage(void)
{
    open_new();
    put("/a", 1, "aaaa");
    check(catalog_checkpoint(catalog, 1, &report) == DONE);
    catalog_redirected_forget(catalog, "/a");
    open_again();
    check(has(false, "/a=1 ") && has_garbage(""));
    catalog_redirected_forget(catalog, "/a");
    check(catalog_checkpoint(catalog, 2, &report) == DONE);
    open_again();
    check(has(false, "") && has_garbage("1:aaaa "));
    remove_all();
}

static const struct test tests[] = {
    { "a row is found by its path and by its content",
        a_row_is_found_by_its_path_and_by_its_content },
    { "rows go and move with their directory", rows_go_and_move_with_their_directory },
    { "unreferenced content is garbage only after the commit",
        unreferenced_content_is_garbage_only_after_the_commit },
    { "content stays referenced while a crash can restore its row",
        content_stays_referenced_while_a_crash_can_restore_its_row },
    { "a crash brings back the row, and no garbage", a_crash_brings_back_the_row_and_no_garbage },
};

TEST_MAIN(tests)

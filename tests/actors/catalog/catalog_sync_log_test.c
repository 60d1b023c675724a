/* The pending paths of one directory, and the table of directories with a log. */

#include "base/memory.h"
#include "tests/actors/support/catalog_place.h"
#include "tests/check.h"

static char gathered[4096];

static void
gather(void *context, const struct catalog_pending *pending_row)
{
    size_t used = strlen(gathered);

    (void) context;
    snprintf(gathered + used, sizeof gathered - used, "%s ", pending_row->path);
}

/* Read all pages of a directory, with at most `limit` rows per page. */
static const char *
rows_in(const char *directory, size_t limit)
{
    char from[CATALOG_FROM_BYTES] = "";
    int pages = 0;

    gathered[0] = '\0';
    do
        catalog_pending_in(catalog, 1, directory, from, limit, gather, NULL);
    while (from[0] && ++pages < 1000);
    check(pages < 1000);
    return gathered;
}

static void
only_what_is_in_the_directory_itself_is_told(void)
{
    static const char *const paths[] = { "/", "/a", "/a/b", "/a/b.txt", "/a/b/c", "/a/b/c/d",
        "/a/b0", "/a/b\x01", "/a!", "/b/x", "/ab/c" };

    begin_catalog();
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        put_lag(1, paths[i], i + 1, 0);
    put_lag(2, "/a/other", 1, 0);
    for (size_t limit = 1; limit < 12; limit++) {
        check(strcmp(rows_in("/a", limit), "/a/b /a/b\x01 /a/b.txt /a/b0 ") == 0);
        check(strcmp(rows_in("/", limit), "/a /a! ") == 0);
        check(strcmp(rows_in("/a/b/c", limit), "/a/b/c/d ") == 0);
        check(strcmp(rows_in("/none", limit), "") == 0);
    }
    end_catalog();
}

static void
a_tree_below_is_passed_over_at_once(void)
{
    char from[CATALOG_FROM_BYTES] = "";

    begin_catalog();
    for (unsigned i = 0; i < 5000; i++) {
        char path[32];

        snprintf(path, sizeof path, "/a/deep/%u", i);
        put_lag(1, path, i + 1, 0);
    }
    put_lag(1, "/a/z", 6000, 0);
    gathered[0] = '\0';
    catalog_pending_in(catalog, 1, "/a", from, 3, gather, NULL);
    check(strcmp(gathered, "/a/z ") == 0 && !from[0]);
    end_catalog();
}

static void
note_sync_log(void *context, const char *directory)
{
    gather(context, &(struct catalog_pending){ .path = directory });
}

static void
sheets_travel_with_the_checkpoint(void)
{
    begin_catalog();
    check(catalog_sync_log_put(catalog, "/b", &catalog_report) == DONE);
    check(catalog_sync_log_put(catalog, "/a", &catalog_report) == DONE);
    check(catalog_sync_log_put(catalog, "/a", &catalog_report) == DONE);
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
    catalog_sync_log_delete(catalog, "/b"); /* a crash follows */
    reopen_catalog();
    gathered[0] = '\0';
    catalog_sync_logs(catalog, note_sync_log, &gathered);
    check(strcmp(gathered, "/a /b ") == 0);
    end_catalog();
}

static const struct test tests[] = {
    { "only what is in the directory itself is told",
        only_what_is_in_the_directory_itself_is_told },
    { "a tree below is passed over at once", a_tree_below_is_passed_over_at_once },
    { "sheets travel with the checkpoint", sheets_travel_with_the_checkpoint },
};

TEST_MAIN(tests)

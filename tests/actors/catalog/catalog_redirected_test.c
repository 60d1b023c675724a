/*
 * catalog_redirected_test - redirected files.
 */

#include "actors/catalog/catalog.h"

#include "actors/journal/core/context.h"
#include "actors/journal/feed/feed.h"
#include "tests/check.h"

#include <inttypes.h>
#include <sqlite3.h>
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

/* SQLite undoes only the statement, as it may on a full disk, and keeps the transaction open. */
static void
no_checkpoint_follows_a_lost_row(void)
{
    char file[96];
    sqlite3 *db;

    open_new();
    check(catalog_checkpoint(catalog, 1, &report) == DONE);
    catalog_close(&catalog);
    snprintf(file, sizeof file, "%s/catalog.db", directory);
    check(sqlite3_open(file, &db) == SQLITE_OK &&
        sqlite3_exec(db,
            "CREATE TRIGGER fails BEFORE INSERT ON redirected BEGIN SELECT RAISE(ABORT, ''); END",
            NULL, NULL, NULL) == SQLITE_OK);
    sqlite3_close(db);
    open_again();
    check(catalog_redirected_put(catalog,
              &(struct catalog_redirected){ .path = "/a", .content_id = 1, .holders = view_of("") },
              &report) != DONE);
    check(catalog_checkpoint(catalog, 2, &report) != DONE);
    remove_all();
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
has(enum redirected_scope scope, const char *expected)
{
    listed[0] = '\0';
    catalog_redirected_files(catalog, scope, 0, 100, list_redirected, NULL);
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
    check(has(ALL_REDIRECTED, "/x/y/a=1 /x/y/e/b=2 /d0=3 ") && has(OPEN_REDIRECTED, "/x/y/e/b=2 "));
    catalog_redirected_move(catalog, "/d0", "/d1");
    catalog_redirected_forget(catalog, "/x/y");
    check(has(ALL_REDIRECTED, "/d1=3 "));
    remove_all();
}

static void
a_crash_brings_back_the_row(void)
{
    open_new();
    put("/a", 1, "aaaa");
    check(catalog_checkpoint(catalog, 1, &report) == DONE);
    catalog_redirected_forget(catalog, "/a");
    open_again();
    check(has(ALL_REDIRECTED, "/a=1 "));
    catalog_redirected_forget(catalog, "/a");
    check(catalog_checkpoint(catalog, 2, &report) == DONE);
    open_again();
    check(has(ALL_REDIRECTED, ""));
    remove_all();
}

static void
during_a_comparison_only_an_older_copy_is_outdated(void)
{
    open_new();
    check(catalog_backup_add(catalog, &(struct catalog_backup){ .name = "b" }, &report) == DONE);
    catalog_row_put(catalog,
        &(struct catalog_row){ .path = "/a", .kind = PUT, .seq = 1, .changed_ns = 1000 });
    check(journal_is_pending(catalog, "b", "/a", &(struct entry){ .mtime_ns = 1001 }));
    catalog_note_number(catalog, "place/1/since", catalog_head(catalog));
    check(!journal_is_pending(catalog, "b", "/a", &(struct entry){ .mtime_ns = 1001 }));
    check(journal_is_pending(catalog, "b", "/a", &(struct entry){ .mtime_ns = 999 }));
    catalog_note_number(catalog, "place/1/cursor", catalog_head(catalog));
    check(!journal_is_pending(catalog, "b", "/a", &(struct entry){ .mtime_ns = 999 }));
    remove_all();
}

static void
a_backup_that_begins_its_comparison_may_lack_every_row(void)
{
    static struct journal journal = { .backup_count = 2,
        .backups = { { .receives = true }, { .receives = true } },
        .ids = { 1, 2 } };

    open_new();
    journal.catalog = catalog;
    catalog_note_number(catalog, "place/1/cursor", 7);
    check(feeds_lowest_cursor(&journal) == 0);
    catalog_note_number(catalog, "place/2/cursor", 9);
    check(feeds_lowest_cursor(&journal) == 7);
    remove_all();
}

static const struct test tests[] = {
    { "a row is found by its path and by its content",
        a_row_is_found_by_its_path_and_by_its_content },
    { "rows go and move with their directory", rows_go_and_move_with_their_directory },
    { "a crash brings back the row", a_crash_brings_back_the_row },
    { "no checkpoint follows a lost row", no_checkpoint_follows_a_lost_row },
    { "during a comparison, only an older copy is outdated",
        during_a_comparison_only_an_older_copy_is_outdated },
    { "a backup that begins its comparison may lack every row",
        a_backup_that_begins_its_comparison_may_lack_every_row },
};

TEST_MAIN(tests)

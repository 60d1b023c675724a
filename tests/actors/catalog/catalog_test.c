/*
 * catalog_test - rows, backups, positions and failed paths.
 */

#include "base/names/path.h"
#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <unistd.h>

static char gathered[4096];

static bool
gather_failed(void *context, const struct catalog_failed *failed)
{
    (void) context;
    strcat(strcat(gathered, failed->path), " ");
    return true;
}

static void
gather_row(void *context, const struct catalog_row *row)
{
    (void) context;
    strcat(strcat(gathered, row->path), " ");
}

static bool
by_path(const char *path, const char *expected)
{
    gathered[0] = '\0';
    catalog_failed_each(catalog, 1, path, gather_failed, NULL);
    return strcmp(gathered, expected) == 0;
}

/* ---- rows ----------------------------------------------------------------------- */

static void
a_row_is_read_back_unchanged(void)
{
    struct catalog_row got, given = { .path = "/a", .seq = 5, .kind = 1, .size = 1 << 30 };

    begin_catalog();
    check(!catalog_row_get(catalog, "/a", &got));
    catalog_row_put(catalog, &given);
    check(catalog_row_get(catalog, "/a", &got));
    check(got.hash[0] == 0 && got.size == 1 << 30);
    memset(given.hash, 0xab, sizeof given.hash);
    given.seq = 6;
    catalog_row_put(catalog, &given);
    check(catalog_row_get(catalog, "/a", &got));
    check(got.seq == 6 && got.kind == 1 && memcmp(got.hash, given.hash, sizeof got.hash) == 0);
    end_catalog();
}

static void
put_row(const char *path, uint64_t seq)
{
    const struct catalog_row row = { .path = path, .seq = seq, .size = seq };

    catalog_row_put(catalog, &row);
}

/* Also with names that are not text, and with leftover rows at the new name. */
static void
rows_move_with_their_directory(void)
{
    static const struct {
        const char *path;
        uint64_t seq;
    } rows[] = {
        { "/a", 1 },
        { "/a-", 2 },
        { "/a/b", 0 },
        { "/a0", 3 },
        { "/to/\xff\xfe", 9 },
        { "/to/b", 9 },
        { "/to/b/c", 9 },
        { "/to/other", 4 },
    };
    struct catalog_row got;

    begin_catalog();
    put_row("/a", 1);
    put_row("/a-", 2);
    put_row("/a0", 3);
    put_row("/to/other", 4);
    put_row("/to/b", 5);
    put_row("/a/b", 6);
    put_row("/a/b/c", 7);
    put_row("/a/\xff\xfe", 8);
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/a", "/to", 9, 0 });
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        check(catalog_row_get(catalog, rows[i].path, &got) == (rows[i].seq > 0));
        check(rows[i].seq == 0 || got.seq == rows[i].seq);
    }
    check(catalog_row_get(catalog, "/to/b", &got) && got.size == 6);
    end_catalog();
}

static void
a_subtree_excludes_names_with_the_same_prefix(void)
{
    static const char *const paths[] = { "/", "/a", "/a!", "/a-b", "/a/b", "/a/b/c", "/a/c", "/a0",
        "/ab", "/b" };

    begin_catalog();
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct catalog_row row = { .path = paths[i], .seq = i };

        put_failed(1, paths[i], i + 1, 1);
        put_failed(2, paths[i], i + 1, 1);
        catalog_row_put(catalog, &row);
    }
    check(by_path("/a", "/a /a/b /a/b/c /a/c "));
    check(by_path("/a/c", "/a/c "));
    check(by_path("/x", ""));
    check(by_path("/", "/ /a /a! /a-b /a/b /a/b/c /a/c /a0 /ab /b "));
    gathered[0] = '\0';
    check(catalog_rows(catalog, "/a", "/a", 2, gather_row, NULL) == 2);
    check(strcmp(gathered, "/a/b /a/b/c ") == 0);
    end_catalog();
}

static void
any_bytes_make_a_path(void)
{
    char path[256 + 2] = "/", longest[PATH_BYTES_MAX + 1] = "";

    for (int i = 1; i < 256; i++)
        path[i] = (char) (i == '/' ? 'x' : i);
    for (int i = 0; i < PATH_BYTES_MAX; i++)
        longest[i] = i % 200 ? 'p' : '/';
    begin_catalog();
    put_failed(1, path, 1, 10);
    put_failed(1, longest, 2, 20);
    put_failed(1, "/it's; DROP TABLE lag --", 3, 30);
    check(catalog_checkpoint(catalog, 3, &catalog_report) == DONE);
    reopen_catalog();
    check(lacks(1, path) && lacks(1, longest) && lacks(1, "/it's; DROP TABLE lag --"));
    longest[3999] = 'q';
    check(!lacks(1, longest));
    longest[3999] = 'p';
    gathered[0] = '\0';
    catalog_failed_each(catalog, 1, longest, gather_failed, NULL);
    check(strlen(gathered) == PATH_BYTES_MAX + 1);
    end_catalog();
}

/* ---- backups -------------------------------------------------------------------- */

static void
a_backup_keeps_its_id_and_no_other_ever_gets_it(void)
{
    struct catalog_backup az2 = { .name = "az2", .place_id = "p-1" }, other = { .name = "other" };
    struct catalog_backup again = { .name = "az2", .place_id = "p-2" }, found;

    begin_catalog();
    check(catalog_backup_add(catalog, &az2, &catalog_report) == DONE);
    check(catalog_backup_add(catalog, &other, &catalog_report) == DONE);
    check(az2.id == 1 && other.id == 2);
    check(catalog_backup_add(catalog, &again, &catalog_report) == REFUSED);
    check(catalog_report.cause == CAUSE_ALREADY_EXISTS && strstr(catalog_report.text, "az2"));
    reopen_catalog(); /* no checkpoint was needed */
    check(catalog_backup_by_place(catalog, "p-1", &found) && found.id == az2.id);
    check(!catalog_backup_by_place(catalog, "", &found));

    az2.retired = true;
    check(catalog_backup_update(catalog, &az2, &catalog_report) == DONE);
    check(catalog_backup_find(catalog, "az2", &found) && found.retired);
    check(catalog_backup_add(catalog, &again, &catalog_report) == DONE);
    check(again.id == 3);
    reopen_catalog();
    check(catalog_backup_find(catalog, "az2", &found) && found.id == 3 && !found.retired);
    check(strcmp(found.place_id, "p-2") == 0);
    end_catalog();
}

static void
a_backup_may_take_a_free_name_only(void)
{
    struct catalog_backup one = { .name = "one" }, two = { .name = "two" }, none = { .id = 99 };

    begin_catalog();
    check(catalog_backup_add(catalog, &one, &catalog_report) == DONE);
    check(catalog_backup_add(catalog, &two, &catalog_report) == DONE);
    strcpy(two.name, "one");
    check(catalog_backup_update(catalog, &two, &catalog_report) == REFUSED);
    check(catalog_report.cause == CAUSE_ALREADY_EXISTS);
    strcpy(two.name, "three");
    check(catalog_backup_update(catalog, &two, &catalog_report) == DONE);
    check(catalog_backup_find(catalog, "three", &two) && two.id == 2);
    check(!catalog_backup_find(catalog, "two", &two));
    check(catalog_backup_update(catalog, &none, &catalog_report) == REFUSED);
    check(catalog_report.cause == CAUSE_NOT_FOUND);
    end_catalog();
}

static void
count_backup(void *context, const struct catalog_backup *backup)
{
    *(unsigned *) context += backup->id;
}

static void
retired_backups_are_listed_too(void)
{
    struct catalog_backup one = { .name = "one" }, two = { .name = "two", .retired = true };
    unsigned ids = 0;

    begin_catalog();
    check(catalog_backup_add(catalog, &one, &catalog_report) == DONE);
    check(catalog_backup_add(catalog, &two, &catalog_report) == DONE);
    catalog_backups(catalog, count_backup, &ids);
    check(ids == 3);
    end_catalog();
}

static unsigned syncs;

/* SQLite calls this function instead of the one in the C library. */
int
fdatasync(int fd)
{
    syncs++;
    return fsync(fd);
}

static void
put_rows(unsigned count, uint64_t first_seq)
{
    char path[64];

    for (unsigned i = 0; i < count; i++) {
        snprintf(path, sizeof path, "/default/resources/%08x.txt", i * 2654435761u);
        put_failed(1, path, first_seq + i, 1024);
    }
}

static void
a_hundred_thousand_rows_share_a_few_syncs(void)
{
    enum { ROWS = 100000 };

    begin_catalog();
    for (unsigned round = 0; round < 2; round++) { /* the second round replaces every row */
        syncs = 0;
        put_rows(ROWS, round * ROWS + 1);
        check(catalog_checkpoint(catalog, ROWS, &catalog_report) == DONE);
        check(syncs > 0 && syncs < 10);
    }
    reopen_catalog();
    check(count_failed(1) == ROWS);
    end_catalog();
}

/* ---- positions and failed paths ------------------------------------------------------------- */

static bool
gather_in_order(void *context, const struct catalog_row *row)
{
    uint64_t *last = context;

    check(row->position > *last && row->position <= catalog_head(catalog));
    *last = row->position;
    strcat(gathered, row->kind == REMOVE ? "-" : "");
    gather_row(NULL, row);
    return true;
}

/* A minus marks a tombstone. */
static bool
rows_after_are(uint64_t position, const char *expected)
{
    gathered[0] = '\0';
    catalog_rows_after(catalog, position, gather_in_order, &position);
    return strcmp(gathered, expected) == 0;
}

static void
a_moved_tree_has_its_new_rows_first_and_then_its_tombstones_deepest_first(void)
{
    uint64_t before;

    begin_catalog();
    put_row("/a/b/c", 1);
    put_row("/a/b", 2);
    put_row("/a/b/c", 3);
    check(rows_after_are(0, "/a/b /a/b/c "));
    before = catalog_head(catalog);
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/a", "/to", 4, 0 });
    put_row("/later", 5);
    check(rows_after_are(before, "/to/b /to/b/c -/a/b/c -/a/b /later "));
    end_catalog();
}

static void
positions_are_higher_after_each_rollback(void)
{
    begin_catalog();
    put_row("/kept", 1);
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
    for (int i = 0; i < 3; i++) {
        uint64_t seen;

        put_row("/lost", 2);
        seen = catalog_head(catalog);
        reopen_catalog();
        check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE); /* as every start does */
        put_row("/new", 2);
        check(rows_after_are(seen, "/new ") && rows_after_are(0, "/kept /new "));
    }
    end_catalog();
}

static void
a_failed_path_keeps_its_tombstone(void)
{
    begin_catalog();
    put_row("/d/failed", 1);
    put_row("/d/passed", 2);
    catalog_tree_remove(catalog, &(struct catalog_tree){ "/d", NULL, 3, 0 });
    put_failed(1, "/d/failed", catalog_head(catalog), 0);
    catalog_forget_passed(catalog, catalog_head(catalog));
    check(rows_after_are(0, "-/d/failed "));
    check(catalog_failed_delete(catalog, 1, "/d/failed"));
    catalog_forget_passed(catalog, catalog_head(catalog));
    check(rows_after_are(0, "") && catalog_forgotten(catalog) == catalog_head(catalog));
    end_catalog();
}

static void
a_failed_path_comes_back_as_it_was_until_another_session_begins(void)
{
    struct catalog_failed got;

    begin_catalog();
    catalog_failed_put(catalog,
        &(struct catalog_failed){ "/a", 7, 1, 2, UINT64_MAX, 4, 5, 6, true, false, CAUSE_IO,
            "why" });
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
    reopen_catalog();
    check(!lacks(6, "/a") && catalog_failed_get(catalog, 7, "/a", &got));
    check(got.position == 2 && got.size == UINT64_MAX && got.since_ns == 4 && got.since_seq == 5);
    check(got.failures == 6 && got.is_quarantined && !got.is_refused && got.cause == CAUSE_IO);
    check(strcmp(got.reason, "why") == 0);
    check(catalog_failed_keep(catalog, 7, 1) == 1 && catalog_failed_keep(catalog, 7, 2) == 0);
    end_catalog();
}

static const struct test tests[] = {
    { "a moved tree has its new rows first, and then its tombstones deepest first",
        a_moved_tree_has_its_new_rows_first_and_then_its_tombstones_deepest_first },
    { "positions are higher after each rollback", positions_are_higher_after_each_rollback },
    { "a failed path keeps its tombstone", a_failed_path_keeps_its_tombstone },
    { "a failed path comes back as it was, until another session begins",
        a_failed_path_comes_back_as_it_was_until_another_session_begins },
    { "a row is read back unchanged", a_row_is_read_back_unchanged },
    { "rows move with their directory", rows_move_with_their_directory },
    { "a subtree excludes names with the same prefix",
        a_subtree_excludes_names_with_the_same_prefix },
    { "any bytes make a path", any_bytes_make_a_path },
    { "a backup keeps its id and no other ever gets it",
        a_backup_keeps_its_id_and_no_other_ever_gets_it },
    { "a backup may take a free name only", a_backup_may_take_a_free_name_only },
    { "retired backups are listed too", retired_backups_are_listed_too },
    { "a hundred thousand rows share a few syncs", a_hundred_thousand_rows_share_a_few_syncs },
};

TEST_MAIN(tests)

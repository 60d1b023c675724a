/*
 * files_test - the catalog as other threads see it.
 */

#include "actors/catalog/catalog_internal.h"
#include "actors/catalog/files.h"
#include "base/clock.h"
#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

#include <pthread.h>
#include <stdatomic.h>

enum { MANY = 1000, RENAMES = 20, ANSWER_MS = 200 };

static void
put(const char *path, enum change_kind kind)
{
    catalog_row_put(catalog, &(struct catalog_row){ .path = path, .seq = 1, .kind = kind });
}

static void
put_many(const char *prefix, enum change_kind kind)
{
    char path[64];

    for (int i = 0; i < MANY; i++) {
        snprintf(path, sizeof path, "%s%03d", prefix, i);
        put(path, kind);
    }
}

static bool
lists(const char *path, size_t limit, const char *expected)
{
    struct children children = { .limit = limit, .has_more = true };
    char names[256] = "";

    while (children.has_more) {
        if (files_list(catalog, NULL, path, &children, &catalog_report) != DONE ||
            children.count > limit)
            return false;
        for (size_t i = 0; i < children.count; i++)
            strcat(strcat(names, children.at[i].name), " ");
    }
    return strcmp(names, expected) == 0;
}

static bool
exists(const char *path)
{
    struct report report;
    struct file file;

    return files_find(catalog, NULL, path, &file, NULL, &report) == DONE;
}

static void
pages_of_any_size_have_each_name_once(void)
{
    begin_catalog();
    put("/a", MKDIR);
    put("/a/x", PUT);
    put("/a-b", MKDIR);
    put("/a-b/y", PUT);
    put("/a.c", PUT);
    put("/a0", PUT);
    for (size_t limit = 1; limit <= 5; limit++)
        check(lists("/", limit, "a a-b a.c a0 ") && lists("/a", limit, "x "));
    check(lists("/a0", 1, "") && lists("/absent", 1, ""));
    end_catalog();
}

static void
tombstones_are_skipped_in_several_calls(void)
{
    struct children children = { .limit = 1 };

    begin_catalog();
    put_many("/gone", REMOVE);
    put("/kept", PUT);
    check(files_list(catalog, NULL, "/", &children, &catalog_report) == DONE);
    check(children.count == 0 && children.has_more);
    check(lists("/", 1, "kept ") && !exists("/gone000"));
    end_catalog();
}

static void
lost_rows_are_hidden(void)
{
    struct catalog_row row;

    begin_catalog();
    put("/lost", PUT);
    put("/new", PUT);
    check(catalog_row_get(catalog, "/lost", &row));
    catalog_hide_lost(catalog, row.position);
    check(lists("/", 2, "new ") && !exists("/lost") && exists("/new"));
    end_catalog();
}

static void
a_row_counts_from_its_change_or_from_a_later_recovery(void)
{
    struct catalog_row row = { .path = "/a", .kind = PUT, .changed_ns = 20, .mtime_ns = 5 };
    struct file file;

    begin_catalog();
    catalog_row_put(catalog, &row);
    files_set_recovered(catalog, 10);
    check(files_find(catalog, NULL, "/a", &file, NULL, &catalog_report) == DONE);
    check(file.since_ns == 20);
    files_set_recovered(catalog, 30);
    check(files_find(catalog, NULL, "/a", &file, NULL, &catalog_report) == DONE);
    check(file.since_ns == 30);
    row.is_uncertain = true;
    catalog_row_put(catalog, &row);
    check(files_find(catalog, NULL, "/a", &file, NULL, &catalog_report) == DONE);
    check(file.since_ns == 0);
    end_catalog();
}

static void
a_listing_has_attributes_and_marks_incomplete_rows(void)
{
    struct catalog_row row = { .path = "/a",
        .kind = PUT,
        .hash = { 1 },
        .attributes = view_of("x") };
    struct attributes attributes[3];
    struct children children = { .limit = 3, .attributes = attributes };

    begin_catalog();
    catalog_row_put(catalog, &row);
    row.path = "/uncertain";
    row.is_uncertain = true;
    catalog_row_put(catalog, &row);
    put("/unhashed", PUT);
    check(files_list(catalog, NULL, "/", &children, &catalog_report) == DONE);
    check(children.count == 3 && view_is(attributes_view(&attributes[0]), "x"));
    check(children.at[0].is_complete && !children.at[1].is_complete && !children.at[2].is_complete);
    end_catalog();
}

static atomic_int watched;
static atomic_bool has_seen_a_part;

/* A rename copies the first row at its start, and removes the last row at its end. */
static void *
watch(void *unused)
{
    char first_new[32], last_old[32];

    for (int i = 0; i < RENAMES; i++) {
        snprintf(first_new, sizeof first_new, "/%d/000", i + 1);
        snprintf(last_old, sizeof last_old, "/%d/%d", i, MANY - 1);
        watched = i + 1;
        while (!exists(first_new))
            sched_yield();
        if (exists(last_old))
            has_seen_a_part = true;
    }
    return unused;
}

static void
another_thread_sees_a_rename_whole_or_not_at_all(void)
{
    char source[16], target[16];
    pthread_t thread;

    begin_catalog();
    put_many("/0/", PUT);
    check(pthread_create(&thread, NULL, watch, NULL) == 0);
    for (int i = 0; i < RENAMES; i++) {
        snprintf(source, sizeof source, "/%d", i);
        snprintf(target, sizeof target, "/%d", i + 1);
        while (watched <= i)
            sched_yield();
        catalog_change_begin(catalog, source, target);
        catalog_tree_remove(catalog, &(struct catalog_tree){ source, target, (uint64_t) i + 2, 0 });
        catalog_change_end(catalog);
    }
    pthread_join(thread, NULL);
    check(!has_seen_a_part);
    end_catalog();
}

static pthread_t asker;
static atomic_bool is_answered, is_recorded;

static void *
ask_for_record(void *unused)
{
    is_recorded = files_is_recorded(catalog, "/a", 7, 5);
    is_answered = true;
    return unused;
}

/* SQLite calls this in the middle of a commit. */
static int
ask_during_commit(void *was_answered)
{
    const uint64_t until_ms = clock_ms() + ANSWER_MS;

    check(pthread_create(&asker, NULL, ask_for_record, NULL) == 0);
    while (!is_answered && clock_ms() < until_ms)
        sched_yield();
    *(bool *) was_answered = is_answered;
    return 0;
}

static void
no_other_thread_uses_the_connection_during_a_commit(void)
{
    bool was_answered = true;

    begin_catalog();
    catalog_row_put(catalog,
        &(struct catalog_row){ .path = "/a",
            .kind = PUT,
            .size = 7,
            .mtime_ns = 5,
            .hash = { 1 } });
    sqlite3_commit_hook(catalog->db, ask_during_commit, &was_answered);
    check(catalog_checkpoint(catalog, 1, &catalog_report) == DONE);
    sqlite3_commit_hook(catalog->db, NULL, NULL);
    pthread_join(asker, NULL);
    check(!was_answered && is_recorded);
    end_catalog();
}

/* The instructions of SQLite for the name after "m". */
static int
steps_of_one_name(void)
{
    struct children children = { .limit = 1, .after = "m" };

    files_list(catalog, NULL, "/", &children, &catalog_report);
    return sqlite3_stmt_status(catalog->statements[SHOWN_RANGE], SQLITE_STMTSTATUS_VM_STEP, true);
}

static void
the_cost_does_not_depend_on_other_rows(void)
{
    int alone;

    begin_catalog();
    put("/m", MKDIR);
    put("/m/x", PUT);
    put("/n", PUT);
    alone = steps_of_one_name();
    put_many("/a", PUT);
    put_many("/m/", PUT);
    put_many("/z", PUT);
    check(alone > 0 && steps_of_one_name() == alone);
    end_catalog();
}

static int
steps_of_one_write(const char *path)
{
    struct catalog_row row;

    catalog_steps(catalog);
    check(!exists(path) && !catalog_row_get(catalog, path, &row));
    put(path, PUT);
    return catalog_steps(catalog);
}

static void
the_cost_of_a_write_does_not_depend_on_other_rows(void)
{
    int alone;

    begin_catalog();
    put("/m", MKDIR);
    alone = steps_of_one_write("/m/x");
    put_many("/a", PUT);
    put_many("/m/", PUT);
    put_many("/z", PUT);
    check(alone > 0 && steps_of_one_write("/m/y") == alone);
    end_catalog();
}

static const struct test tests[] = {
    { "pages of any size have each name once", pages_of_any_size_have_each_name_once },
    { "tombstones are skipped in several calls", tombstones_are_skipped_in_several_calls },
    { "lost rows are hidden", lost_rows_are_hidden },
    { "a row counts from its change or from a later recovery",
        a_row_counts_from_its_change_or_from_a_later_recovery },
    { "a listing has attributes and marks incomplete rows",
        a_listing_has_attributes_and_marks_incomplete_rows },
    { "another thread sees a rename whole or not at all",
        another_thread_sees_a_rename_whole_or_not_at_all },
    { "no other thread uses the connection during a commit",
        no_other_thread_uses_the_connection_during_a_commit },
    { "the cost does not depend on other rows", the_cost_does_not_depend_on_other_rows },
    { "the cost of a write does not depend on other rows",
        the_cost_of_a_write_does_not_depend_on_other_rows },
};

TEST_MAIN(tests)

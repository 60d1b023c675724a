/* Each row of the tables in docs/reference/ownership.md. */

#include "backends/place/ownership.h"

#include "base/health/remedy.h"
#include "tests/check.h"

#include <stdio.h>
#include <string.h>

#define OURS "11111111-0000-4000-8000-000000000000"
#define THEIRS "99999999-0000-4000-8000-000000000000"
#define PRIMARY "aaaaaaaa-0000-4000-8000-000000000000"
#define B "bbbbbbbb-0000-4000-8000-000000000000"
#define C "cccccccc-0000-4000-8000-000000000000"
#define OTHER "dddddddd-0000-4000-8000-000000000000"

/* ---- a backup ------------------------------------------------------------------------------ */

/*
 * "5,6@64" means runs 5 and 6, with 64 as the highest change. Run N begins after change 10 * N.
 */
static void
add_runs(struct marker *marker, const char *runs)
{
    char *rest = (char *) (uintptr_t) runs;

    while (*rest && *rest != '@') {
        const uint64_t id = strtoull(rest, &rest, 10);

        marker_add_run(marker, (struct server_run){ .id = id, .since = 10 * id });
        rest += *rest == ',';
    }
    marker->seq = *rest ? strtoull(rest + 1, NULL, 10) : 0;
}

static const struct {
    const char *known;                        /* the previous place of 'b' */
    const char *id, *workspace, *name, *runs; /* of the marker in the place */
    bool has_others;
    enum ownership verdict;
    const char *says;
} backups[] = {
    { "", "", "", "", "", false, PLACE_NEW, "" },
    { "", "", "", "", "", true, PLACE_UNUSABLE, "there are files at /x that knarr did not write" },
    { "", OTHER, OURS, "old", "1,2@25", false, PLACE_NEW, "" },
    { "", OTHER, OURS, "b", "1,2@25", false, PLACE_NEW, "" },
    { B, B, OURS, "b", "1,2,3@31", false, PLACE_OURS, "" },
    { B, B, OURS, "old", "1,2,3@31", false, PLACE_OURS, "" },
    { B, "", "", "", "", false, PLACE_UNUSABLE,
        "backup 'b' is not found at /x. Is the disk mounted?" },
    { B, "", "", "", "", true, PLACE_UNUSABLE,
        "backup 'b' is not found at /x. Is the disk mounted?" },
    { B, OTHER, OURS, "b", "1@11", false, PLACE_NEW, "" },
    { B, OTHER, OURS, "old", "1@11", false, PLACE_UNUSABLE,
        "/x is a backup disk of this server, but not the expected disk" },
    { "", C, OURS, "c", "1@11", false, PLACE_UNUSABLE, "/x belongs to backup 'c'" },
    { B, C, OURS, "c", "1@11", false, PLACE_UNUSABLE, "/x belongs to backup 'c'" },
    { "", OTHER, OURS, "c", "1@11", false, PLACE_UNUSABLE, "/x belongs to backup 'c'" },
    { "", PRIMARY, OURS, "", "1,2,3", false, PLACE_UNUSABLE, "/x belongs to the primary" },
    { "", OTHER, OURS, "", "1,2,3", false, PLACE_UNUSABLE, "If no server uses it any more" },
    { B, B, OURS, "b", "1,2,3@64", false, PLACE_AHEAD, "it was set back" },
    { B, B, OURS, "b", "1,2,3,7@75", false, PLACE_AHEAD, "'b' has changes up to 75" },
    { B, B, OURS, "b", "1,2,7@75", false, PLACE_UNUSABLE, "another server wrote to 'b'" },
    { B, B, OURS, "b", "1,2@45", false, PLACE_AHEAD, "'b' has changes up to 45" },
    { "", OTHER, OURS, "b", "1,2,7@75", false, PLACE_UNUSABLE, "another server wrote to 'b'" },
    { B, OTHER, THEIRS, "b", "1@11", false, PLACE_UNUSABLE,
        "/x belongs to the workspace at db1:/data" },
    { "", OTHER, THEIRS, "", "1@11", false, PLACE_UNUSABLE,
        "/x belongs to the workspace at db1:/data" },
    { "", OTHER, "", "", "", false, PLACE_UNUSABLE,
        "/x belongs to the workspace at another server" },
};

static void
the_marker_decides_whether_a_backup_may_use_a_place(void)
{
    for (size_t i = 0; i < sizeof backups / sizeof *backups; i++) {
        struct known_places known = { .count = 2,
            .backups = { { .name = "b" }, { .name = "c", .id = C } } };
        struct place place = { .is_empty = !backups[i].has_others };
        struct report report = { CAUSE_NONE, "" };
        enum ownership verdict;

        strcpy(known.primary.id, PRIMARY);
        strcpy(known.primary.workspace, OURS);
        add_runs(&known.primary, "1,2,3,4");
        strcpy(known.backups[0].id, backups[i].known);
        strcpy(place.marker.id, backups[i].id);
        strcpy(place.marker.workspace, backups[i].workspace);
        strcpy(place.marker.name, backups[i].name);
        strcpy(place.marker.used_by, *backups[i].workspace ? "db1:/data" : "");
        add_runs(&place.marker, backups[i].runs);
        verdict = ownership_of_backup(&known, 0, "/x", &place, backups[i].has_others, &report);
        remedy_plain(report.text);
        if (verdict != backups[i].verdict || !strstr(report.text, backups[i].says))
            printf("row %zu: %d, %s\n", i, verdict, report.text);
        check(verdict == backups[i].verdict && strstr(report.text, backups[i].says));
    }
}

/*
 * The second start after a snapshot rollback still distinguishes the rollback from the work of a
 * different server.
 */
static void
a_start_without_changes_does_not_count(void)
{
    struct known_places known = { .count = 1, .backups = { { .name = "b", .id = B } } };
    struct place place = { .marker = { .id = B, .workspace = OURS, .name = "b" } };
    struct report report;

    strcpy(known.primary.workspace, OURS);
    add_runs(&known.primary, "1,2");
    add_runs(&place.marker, "1,2,3@64");
    marker_add_run(&known.primary, (struct server_run){ .id = 8, .since = 30 });
    marker_add_run(&known.primary, (struct server_run){ .id = 9, .since = 30 });
    check(ownership_of_backup(&known, 0, "/x", &place, false, &report) == PLACE_AHEAD);
    check(strstr(report.text, "it was set back"));
    marker_add_run(&known.primary, (struct server_run){ .id = 10, .since = 31 });
    check(ownership_of_backup(&known, 0, "/x", &place, false, &report) == PLACE_UNUSABLE);
    check(strstr(report.text, "another server wrote"));
}

static void
a_replaced_disk_is_not_the_primary_even_after_a_replay(void)
{
    struct marker primary = { .id = PRIMARY }, old = { .id = PRIMARY };

    add_runs(&primary, "1,2,3");
    primary.runs[1].until = 25;
    add_runs(&old, "1,2");
    check(!ownership_is_primary(&primary, &old));
    add_runs(&old, "7");
    check(!ownership_is_primary(&primary, &old));

    struct marker copy = primary;

    check(ownership_is_primary(&primary, &copy));
    add_runs(&copy, "7");
    check(ownership_is_primary(&primary, &copy));
}

/* ---- the primary ----------------------------------------------------------------------------- */

static void
the_primarys_marker_decides_how_the_server_starts(void)
{
    static const struct {
        bool is_known;
        const char *known; /* id */
        uint64_t run_id, next_run_id;
        const char *id, *name, *runs;
        bool is_empty;
        enum start_action verdict;
        const char *says;
    } rows[] = {
        { false, "", 0, 0, "", "", "", true, START_EMPTY, "" },
        { false, "", 0, 0, "", "", "", false, START_IMPORT, "" },
        { false, "", 0, 0, PRIMARY, "", "1,2", false, START_UNRECORDED, "" },
        { false, "", 0, 0, PRIMARY, "", "1,2", true, START_UNRECORDED, "" },
        { false, "", 0, 2, PRIMARY, "", "1", false, START_CONTINUE, "" },
        { false, PRIMARY, 2, 2, PRIMARY, "", "1,2", false, START_CONTINUE, "" },
        { false, PRIMARY, 2, 2, PRIMARY, "", "1,2,3", false, START_UNRECORDED, "" },
        { false, "", 0, 0, B, "b", "1,2", false, START_REFUSE,
            "these are the files of backup 'b'" },
        { true, PRIMARY, 2, 2, B, "b", "1,2", false, START_REFUSE, "knarr recover" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2", false, START_CONTINUE, "" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2", true, START_CONTINUE, "" },
        { true, PRIMARY, 2, 3, PRIMARY, "", "1,2", false, START_CONTINUE, "" },
        { true, PRIMARY, 2, 3, PRIMARY, "", "1,2,3", false, START_CONTINUE, "" },
        { true, "", 0, 0, PRIMARY, "", "", false, START_CONTINUE, "" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2,3", false, START_UNRECORDED, "" },
        { true, PRIMARY, 3, 3, PRIMARY, "", "1,2", false, START_REFUSE,
            "are older than the journal" },
        { true, PRIMARY, 2, 2, "", "", "", true, START_REFUSE, "there is nothing at /x, where" },
        { true, PRIMARY, 2, 2, "", "", "", false, START_REFUSE,
            "/x holds different files than before" },
        { true, PRIMARY, 2, 2, OTHER, "", "1", false, START_REFUSE,
            "/x holds different files than before" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct known_primary known = { .is_known = rows[i].is_known,
            .run_id = rows[i].run_id,
            .next_run_id = rows[i].next_run_id };
        struct place place = { .is_empty = rows[i].is_empty };
        struct report report = { CAUSE_NONE, "" };
        enum start_action verdict;

        strcpy(known.id, rows[i].known);
        strcpy(place.marker.id, rows[i].id);
        strcpy(place.marker.name, rows[i].name);
        add_runs(&place.marker, rows[i].runs);
        verdict = ownership_decide_start(&known, "/x", &place, &report);
        remedy_plain(report.text);
        if (verdict != rows[i].verdict || !strstr(report.text, rows[i].says))
            printf("row %zu: %d, %s\n", i, verdict, report.text);
        check(verdict == rows[i].verdict && strstr(report.text, rows[i].says));
    }
}

static const struct test tests[] = {
    { "the marker decides whether a backup may use a place",
        the_marker_decides_whether_a_backup_may_use_a_place },
    { "a start without changes does not count", a_start_without_changes_does_not_count },
    { "a replaced disk is not the primary, even after a replay",
        a_replaced_disk_is_not_the_primary_even_after_a_replay },
    { "the primary's marker decides how the server starts",
        the_primarys_marker_decides_how_the_server_starts },
};

TEST_MAIN(tests)

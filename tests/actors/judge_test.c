/* Each row of the tables in docs/users/disks.md. */

#include "backends/place/judge.h"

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
 * "5,6@64" means lives 5 and 6, with 64 as the highest change. Life N begins after change 10 * N.
 */
static void
add_lives(struct marker *marker, const char *lives)
{
    char *rest = (char *) (uintptr_t) lives;

    while (*rest && *rest != '@') {
        const uint64_t id = strtoull(rest, &rest, 10);

        marker_add_life(marker, (struct life){ .id = id, .since = 10 * id });
        rest += *rest == ',';
    }
    marker->seq = *rest ? strtoull(rest + 1, NULL, 10) : 0;
}

static const struct {
    const char *known;                         /* the previous place of 'b' */
    const char *id, *workspace, *name, *lives; /* of the marker in the place */
    bool has_others;
    enum verdict verdict;
    const char *says;
} backups[] = {
    { "", "", "", "", "", false, IS_NEW, "" },
    { "", "", "", "", "", true, IS_AWAY, "there are files at /x that are not knarr's" },
    { "", OTHER, OURS, "old", "1,2@25", false, IS_NEW, "" },
    { "", OTHER, OURS, "b", "1,2@25", false, IS_NEW, "" },
    { B, B, OURS, "b", "1,2,3@31", false, IS_OURS, "" },
    { B, B, OURS, "old", "1,2,3@31", false, IS_OURS, "" },
    { B, "", "", "", "", false, IS_AWAY, "backup 'b' is not found at /x. Is the disk mounted?" },
    { B, "", "", "", "", true, IS_AWAY, "backup 'b' is not found at /x. Is the disk mounted?" },
    { B, OTHER, OURS, "b", "1@11", false, IS_AWAY,
        "/x is a backup disk of this server, but not the expected disk" },
    { B, OTHER, OURS, "old", "1@11", false, IS_AWAY,
        "/x is a backup disk of this server, but not the expected disk" },
    { "", C, OURS, "c", "1@11", false, IS_AWAY, "/x is the location of 'c'" },
    { B, C, OURS, "c", "1@11", false, IS_AWAY, "/x is the location of 'c'" },
    { "", OTHER, OURS, "c", "1@11", false, IS_AWAY, "/x is the location of 'c'" },
    { "", PRIMARY, OURS, "", "1,2,3", false, IS_AWAY, "/x is the location of the primary" },
    { B, B, OURS, "b", "1,2,3@64", false, IS_AHEAD, "it was set back" },
    { B, B, OURS, "b", "1,2,3,7@75", false, IS_AHEAD, "'b' has changes up to 75" },
    { B, B, OURS, "b", "1,2,7@75", false, IS_AWAY, "another server wrote to 'b'" },
    { B, B, OURS, "b", "1,2@45", false, IS_AHEAD, "'b' has changes up to 45" },
    { "", OTHER, OURS, "b", "1,2,7@75", false, IS_AWAY, "another server wrote to 'b'" },
    { B, OTHER, THEIRS, "b", "1@11", false, IS_AWAY, "/x belongs to the workspace at db1:/data" },
    { "", OTHER, THEIRS, "", "1@11", false, IS_AWAY, "/x belongs to the workspace at db1:/data" },
    { "", OTHER, "", "", "", false, IS_AWAY, "/x belongs to the workspace at another server" },
};

static void
a_backups_place_is_judged(void)
{
    for (size_t i = 0; i < sizeof backups / sizeof *backups; i++) {
        struct known_places known = { .count = 2,
            .backups = { { .name = "b" }, { .name = "c", .id = C } } };
        struct place place = { .is_empty = !backups[i].has_others };
        struct report report = { CAUSE_NONE, "" };
        enum verdict verdict;

        strcpy(known.primary.id, PRIMARY);
        strcpy(known.primary.workspace, OURS);
        add_lives(&known.primary, "1,2,3,4");
        strcpy(known.backups[0].id, backups[i].known);
        strcpy(place.marker.id, backups[i].id);
        strcpy(place.marker.workspace, backups[i].workspace);
        strcpy(place.marker.name, backups[i].name);
        strcpy(place.marker.used_by, *backups[i].workspace ? "db1:/data" : "");
        add_lives(&place.marker, backups[i].lives);
        verdict = judge_backup(&known, 0, "/x", &place, backups[i].has_others, &report);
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
    add_lives(&known.primary, "1,2");
    add_lives(&place.marker, "1,2,3@64");
    marker_add_life(&known.primary, (struct life){ .id = 8, .since = 30 });
    marker_add_life(&known.primary, (struct life){ .id = 9, .since = 30 });
    check(judge_backup(&known, 0, "/x", &place, false, &report) == IS_AHEAD);
    check(strstr(report.text, "it was set back"));
    marker_add_life(&known.primary, (struct life){ .id = 10, .since = 31 });
    check(judge_backup(&known, 0, "/x", &place, false, &report) == IS_AWAY);
    check(strstr(report.text, "another server wrote"));
}

/* ---- the primary ----------------------------------------------------------------------------- */

static void
the_primarys_place_is_judged(void)
{
    static const struct {
        bool is_known;
        const char *known; /* id */
        uint64_t life, next_life;
        const char *id, *name, *lives;
        bool is_empty;
        enum primary_verdict verdict;
        const char *says;
    } rows[] = {
        { false, "", 0, 0, "", "", "", true, BEGIN, "" },
        { false, "", 0, 0, "", "", "", false, TAKE_OVER, "" },
        { false, "", 0, 0, PRIMARY, "", "1,2", false, REBUILD, "" },
        { false, "", 0, 0, B, "b", "1,2", false, STOP, "these are the files of backup 'b'" },
        { true, PRIMARY, 2, 2, B, "b", "1,2", false, STOP, "knarr restore" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2", false, GO_ON, "" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2", true, GO_ON, "" },
        { true, PRIMARY, 2, 3, PRIMARY, "", "1,2", false, GO_ON, "" },
        { true, PRIMARY, 2, 3, PRIMARY, "", "1,2,3", false, GO_ON, "" },
        { true, "", 0, 0, PRIMARY, "", "", false, GO_ON, "" },
        { true, PRIMARY, 2, 2, PRIMARY, "", "1,2,3", false, SET_ASIDE, "" },
        { true, PRIMARY, 3, 3, PRIMARY, "", "1,2", false, STOP, "are older than the journal" },
        { true, PRIMARY, 2, 2, "", "", "", true, STOP, "there is nothing at /x, where" },
        { true, PRIMARY, 2, 2, "", "", "", false, STOP, "at /x are other files than before" },
        { true, PRIMARY, 2, 2, OTHER, "", "1", false, STOP, "at /x are other files than before" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct known_primary known = { .is_known = rows[i].is_known,
            .life = rows[i].life,
            .next_life = rows[i].next_life };
        struct place place = { .is_empty = rows[i].is_empty };
        struct report report = { CAUSE_NONE, "" };
        enum primary_verdict verdict;

        strcpy(known.id, rows[i].known);
        strcpy(place.marker.id, rows[i].id);
        strcpy(place.marker.name, rows[i].name);
        add_lives(&place.marker, rows[i].lives);
        verdict = judge_primary(&known, "/x", &place, &report);
        if (verdict != rows[i].verdict || !strstr(report.text, rows[i].says))
            printf("row %zu: %d, %s\n", i, verdict, report.text);
        check(verdict == rows[i].verdict && strstr(report.text, rows[i].says));
    }
}

static const struct test tests[] = {
    { "a backup's place is judged by its marker", a_backups_place_is_judged },
    { "a start without changes does not count", a_start_without_changes_does_not_count },
    { "the primary's place is judged by its marker", the_primarys_place_is_judged },
};

TEST_MAIN(tests)

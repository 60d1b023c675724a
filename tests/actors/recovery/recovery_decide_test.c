/* The decisions of a recovery, as tables. */

#include "actors/recovery/decide.h"

#include "tests/check.h"

#define COUNT(rows) (sizeof(rows) / sizeof *(rows))
#define NOON_NS UINT64_C(1700000000000000000)
#define LATER_NS (NOON_NS + UINT64_C(60000000000))

static void
check_row(bool holds, const char *reason)
{
    if (!holds)
        fprintf(stderr, "wrong: %s\n", reason);
    check(holds);
}

static void
a_fork_is_merged_only_on_request(void)
{
    static const struct {
        const char *reason;
        enum fork_action action;
        struct fork_facts facts;
    } rows[] = {
        { "the operator adds the changes to the catalog", FORK_MERGE,
            { .is_named = true, .has_catalog = true, .is_related = true } },
        { "the operator adds another workspace", FORK_MERGE,
            { .is_named = true, .has_catalog = true } },
        { "a merge needs the catalog", FORK_SKIP_CHANGES,
            { .is_named = true, .is_related = true } },
        { "the catalog decides between two servers", FORK_SKIP_CHANGES,
            { .has_catalog = true, .is_related = true, .has_same_epoch = true } },
        { "another workspace shares no row", FORK_SKIP_BACKUP, { .has_catalog = true } },
        { "nothing decides between two servers", FORK_REFUSE,
            { .is_line_guessed = true, .is_related = true, .has_same_epoch = true } },
        { "nothing decides between two workspaces", FORK_REFUSE, { .is_line_guessed = true } },
        { "the last recovery has decided", FORK_SKIP_CHANGES,
            { .is_line_guessed = true, .is_related = true } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_decide_fork(&rows[i].facts) == rows[i].action, rows[i].reason);
}

static void
later_rows_outrank_the_base(void)
{
    static const struct {
        const char *reason;
        enum rank rank;
        struct rank_facts facts;
    } rows[] = {
        { "a mere copy is no version", RANK_NONE, { ROLE_NONE, .is_new_to_base = true } },
        { "a skipped fork does not count", RANK_NONE,
            { ROLE_LISTED, .is_left_out = true, .is_new_to_base = true } },
        { "an unlisted file comes last", RANK_UNLISTED, { ROLE_UNLISTED, .is_new_to_base = true } },
        { "the base has the row", RANK_BASE, { ROLE_IN_POINT, .is_from_base = true } },
        { "the base has replaced the row", RANK_OLDER, { ROLE_LISTED, .is_from_base = true } },
        { "another recovery point is older", RANK_OLDER, { .role = ROLE_IN_POINT } },
        { "the change follows the base", RANK_LATER, { ROLE_LISTED, .is_new_to_base = true } },
        { "the primary wins in a merge", RANK_OWN,
            { ROLE_IN_POINT, .is_new_to_base = true, .is_own_fork = true } },
        { "--consistent takes the base", RANK_BASE,
            { ROLE_IN_POINT, .is_from_base = true, .wants_point = true } },
        { "--consistent takes no later change", RANK_OLDER,
            { ROLE_LISTED, .is_new_to_base = true, .is_own_fork = true, .wants_point = true } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_rank(&rows[i].facts) == rows[i].rank, rows[i].reason);
}

static void
a_snapshot_stays_only_on_a_primary_that_has_survived(void)
{
    static const struct {
        const char *reason;
        bool stays, is_described, is_empty, is_catalog_newest;
        uint64_t passed_seq;
    } rows[] = {
        { "the primary has survived", true, .is_described = true, .is_catalog_newest = true },
        { "only the catalog has survived", false, true, .is_empty = true,
            .is_catalog_newest = true },
        { "a recovery was interrupted", false, .is_catalog_newest = true },
        { "a backup is newer", false, .is_described = true },
        { "a recovery is repeated", false, true, .is_catalog_newest = true,
            .passed_seq = INT64_MAX },
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct recovery_destination destination = { .is_described = rows[i].is_described,
            .place.is_empty = rows[i].is_empty };

        check_row(recovery_keeps_own_snapshot(&destination, rows[i].is_catalog_newest,
                      rows[i].passed_seq) == rows[i].stays,
            rows[i].reason);
    }
    check(!recovery_keeps_own_snapshot(NULL, true, 0));
}

static struct candidate
candidate_of(enum change_kind kind, unsigned source, enum rank rank)
{
    return (struct candidate){ .row.kind = kind, .source = source, .rank = rank };
}

static void
only_the_catalog_removes_a_path_of_the_base(void)
{
    const struct candidate file = candidate_of(PUT, SOURCE_BACKUPS, RANK_BASE);
    const struct candidate old_file = candidate_of(PUT, SOURCE_BACKUPS, RANK_OLDER);
    const struct candidate new_file = candidate_of(PUT, SOURCE_BACKUPS, RANK_LATER);
    const struct candidate removal = candidate_of(REMOVE, SOURCE_BACKUPS, RANK_LATER);
    const struct candidate tombstone = candidate_of(REMOVE, SOURCE_PRIMARY, RANK_LATER);
    const struct {
        const char *reason;
        bool is_wanted;
        size_t count;
        struct candidate all[2];
    } rows[] = {
        { "no row counts", false, 0, { file } },
        { "the base has the file", true, 1, { file } },
        { "the file was gone before the base", false, 1, { old_file } },
        { "a removal brings no old file back", false, 2, { removal, old_file } },
        { "a removal in a manifest may have overtaken a write", true, 2, { removal, file } },
        { "the catalog knows the order", false, 2, { tombstone, file } },
        { "a client has written the path again", true, 2, { new_file, tombstone } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_wants_path(rows[i].all, rows[i].count) == rows[i].is_wanted,
            rows[i].reason);
}

static void
a_row_takes_only_the_hash_of_its_own_change(void)
{
    enum { FORK_SEQ = 10 };
    const struct view hash = view_of("hash");
    const struct {
        const char *reason;
        bool takes;
        unsigned source; /* of `other` */
        struct message_item row, other;
    } rows[] = {
        { "another backup has hashed the file", true, SOURCE_BACKUPS, { .seq = 5 },
            { .seq = 5, .hash = hash } },
        { "another change", false, SOURCE_PRIMARY, { .seq = 5 }, { .seq = 6, .hash = hash } },
        { "another size", false, SOURCE_PRIMARY, { .size = 1 }, { .hash = hash } },
        { "another time", false, SOURCE_PRIMARY, { .mtime_ns = 1 }, { .hash = hash } },
        { "no file", false, SOURCE_PRIMARY, { .kind = PUT }, { .kind = REMOVE, .hash = hash } },
        { "no hash", false, SOURCE_PRIMARY, { .seq = 5, .hash = hash }, { .seq = 5 } },
        { "a manifest may lie", true, SOURCE_PRIMARY, { .seq = FORK_SEQ, .size = 1, .hash = hash },
            { .seq = FORK_SEQ, .hash = hash } },
        { "no manifest outranks another", false, SOURCE_BACKUPS, { .seq = 5, .hash = hash },
            { .seq = 5, .hash = hash } },
        { "the seq 0 names no change", false, SOURCE_PRIMARY, { .hash = hash }, { .hash = hash } },
        { "after a fork, a seq names two changes", false, SOURCE_PRIMARY,
            { .seq = FORK_SEQ + 1, .hash = hash }, { .seq = FORK_SEQ + 1, .hash = hash } },
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct candidate other = { .row = rows[i].other, .source = rows[i].source };

        check_row(recovery_takes_hash(&rows[i].row, &other, FORK_SEQ) == rows[i].takes,
            rows[i].reason);
    }
}

static void
a_copy_without_a_hash_must_have_the_size_and_the_time(void)
{
    static const struct catalog_row wanted = { .size = 10, .mtime_ns = NOON_NS };
    static const struct {
        const char *reason;
        bool may_fit, has_hash;
        uint64_t size, mtime_ns;
    } rows[] = {
        { "the hash decides, not the time", true, true, 10, LATER_NS },
        { "the version may be the head", true, true, 11, LATER_NS },
        { "the copy is too short", false, true, 9, NOON_NS },
        { "nothing shows a difference", true, false, 10, NOON_NS },
        { "nothing could verify the head", false, false, 11, NOON_NS },
        { "the copy may be another version", false, false, 10, LATER_NS },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_copy_may_fit(&wanted, rows[i].has_hash, rows[i].size,
                      rows[i].mtime_ns) == rows[i].may_fit,
            rows[i].reason);
}

static void
a_damaged_or_unreadable_copy_still_counts(void)
{
    static const struct {
        const char *reason;
        bool may_exist, is_recorded;
        enum cause cause;
    } rows[] = {
        { "most of a damaged copy may be right", true, true, CAUSE_DAMAGED },
        { "an unreadable file may be a copy", true, false, CAUSE_IO },
        { "a guess has found other content", false, false, CAUSE_DAMAGED },
        { "the copy is gone", false, true, CAUSE_NOT_FOUND },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_copy_may_exist(rows[i].is_recorded, rows[i].cause) == rows[i].may_exist,
            rows[i].reason);
}

static void
a_later_write_stays_if_no_catalog_describes_the_primary(void)
{
    static const struct {
        const char *reason;
        bool stays;
        struct other_file_facts file;
        struct recovery_destination destination;
    } rows[] = {
        { "only the primary may have the last write", true, { 5, NOON_NS, .mtime_ns = LATER_NS },
            { .place.has_seq = true } },
        { "other bytes with the same time are damage", false, { 5, NOON_NS, .mtime_ns = NOON_NS },
            { .place = { .has_seq = true, .seq = 6 } } },
        { "a damaged file is no write", false,
            { 5, NOON_NS, .mtime_ns = LATER_NS, .is_damaged = true }, { .place.has_seq = true } },
        { "a write may bring an earlier time", true, { 5, LATER_NS, .mtime_ns = NOON_NS },
            { .place = { .has_seq = true, .seq = 6 } } },
        { "another program has put an old file there", false,
            { 5, LATER_NS, .mtime_ns = NOON_NS, .is_unchecked = true },
            { .place = { .has_seq = true, .seq = 6 } } },
        { "the primary is an older snapshot", false, { 5, LATER_NS, .mtime_ns = NOON_NS },
            { .place = { .has_seq = true, .seq = 4 } } },
        { "a power cut has undone a rename over a younger file", false,
            { 5, NOON_NS, LATER_NS + 1, .mtime_ns = LATER_NS },
            { .place = { .has_seq = true, .seq = 4 } } },
        { "a write has followed that rename", true,
            { 5, NOON_NS, LATER_NS - 1, .mtime_ns = LATER_NS },
            { .place = { .has_seq = true, .seq = 4 } } },
        { "a checkpoint has made that rename durable", true,
            { 5, NOON_NS, LATER_NS + 1, .mtime_ns = LATER_NS },
            { .place = { .has_seq = true, .seq = 5 } } },
        { "the catalog knows every write", false, { 5, NOON_NS, .mtime_ns = LATER_NS },
            { .place.has_seq = true, .is_described = true } },
        { "--consistent takes no later write", false, { 5, NOON_NS, .mtime_ns = LATER_NS },
            { .place.has_seq = true, .is_consistent = true } },
        { "no server has written the file", false, { 5, NOON_NS, .mtime_ns = LATER_NS },
            { .place.has_seq = false } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_keeps_other_file(&rows[i].destination, &rows[i].file) == rows[i].stays,
            rows[i].reason);
}

static void
redirected_content_stays_only_on_a_future_holder(void)
{
    static const struct {
        const char *reason;
        bool stays;
        struct redirect_facts facts;
    } rows[] = {
        { "the target has the file", true,
            { .is_recorded = true, .is_at_own_path = true, .is_on_target = true } },
        { "the file may only begin with the version", false,
            { .is_at_own_path = true, .is_on_target = true } },
        { "a prior goes with its recovery point", false,
            { .is_recorded = true, .is_on_target = true } },
        { "no rule names the backup", false, { .is_recorded = true, .is_at_own_path = true } },
        { "the backup follows another history", false,
            { .is_recorded = true,
                .is_at_own_path = true,
                .is_on_target = true,
                .has_forked = true } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_leaves_on_backup(&rows[i].facts) == rows[i].stays, rows[i].reason);
}

static void
a_missing_file_keeps_its_row_while_a_copy_may_exist(void)
{
    static const struct {
        const char *reason;
        enum missing_action action;
        struct missing_facts facts;
    } rows[] = {
        { "no place has a copy", MISSING_KEEP_UNCERTAIN_ROW, { .may_have_copy = false } },
        { "a damaged copy is better than none", MISSING_KEEP_ROW, { .may_have_copy = true } },
        { "the unread backup may have a copy", MISSING_KEEP_ROW, { .lacks_backup = true } },
        { "the primary's file may be a damaged copy", MISSING_KEEP_ROW, { .is_occupied = true } },
        { "--consistent protects a copy, too", MISSING_KEEP_ROW,
            { .may_have_copy = true, .wants_point = true } },
        { "with --consistent, no other version may pass for the file", MISSING_DROP_ROW,
            { .is_occupied = true, .wants_point = true } },
        { "a row needs a size", MISSING_DROP_ROW, { .may_have_copy = true, .lacks_size = true } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_decide_missing(&rows[i].facts) == rows[i].action, rows[i].reason);
}

static void
files_without_a_row_stay_or_are_set_aside(void)
{
    static const struct {
        const char *reason;
        enum leftover_rule rule;
        struct recovery_destination destination;
    } rows[] = {
        { "any file may be a last write", LEFTOVERS_STAY, { .is_described = false } },
        { "the catalog knows the removals", LEFTOVERS_ASIDE_IF_LISTED, { .is_described = true } },
        { "--consistent gives only the point", LEFTOVERS_ASIDE, { .is_consistent = true } },
        { "--consistent outranks the catalog", LEFTOVERS_ASIDE,
            { .is_described = true, .is_consistent = true } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_leftover_rule(&rows[i].destination, false) == rows[i].rule,
            rows[i].reason);
    check(recovery_leftover_rule(&rows[0].destination, true) == LEFTOVERS_ASIDE);
}

static void
a_kept_row_brings_no_path_back(void)
{
    enum { SOUND, GIVEN_UP, DAMAGED };
    static const struct {
        const char *reason;
        enum row_role role;
        int manifest;
        struct message_item row;
    } rows[] = {
        { "a present row", ROLE_IN_POINT, SOUND, { .series = 2, .seq = 5 } },
        { "has ended before the point", ROLE_NONE, SOUND,
            { .series = 2, .seq = 5, .until = 6, .end_arrival = 60 } },
        { "has ended after the point", ROLE_IN_POINT, SOUND,
            { .series = 2, .seq = 5, .until = 11, .end_arrival = 110 } },
        { "the successor has overtaken the point", ROLE_IN_POINT, SOUND,
            { .series = 2, .seq = 5, .until = 11, .end_arrival = 99 } },
        { "came and went after the point", ROLE_LISTED, SOUND,
            { .series = 2, .seq = 11, .until = 12, .end_arrival = 120 } },
        { "an old row with a high seq", ROLE_NONE, SOUND,
            { .series = 2, .seq = 11, .until = 12, .end_arrival = 60 } },
        { "old, and no recovery point", ROLE_NONE, GIVEN_UP,
            { .series = 2, .seq = 5, .until = 6, .end_arrival = 60 } },
        { "recent, and no recovery point", ROLE_STAND_IN, GIVEN_UP,
            { .series = 2, .seq = 5, .until = 11, .end_arrival = 110 } },
        { "a prior without keep_days", ROLE_LISTED, GIVEN_UP,
            { .series = 2, .seq = 5, .until = 11 } },
        { "a present row beside damage", ROLE_LISTED, DAMAGED, { .series = 2, .seq = 5 } },
        { "an earlier recovery has left the file out", ROLE_NONE, DAMAGED,
            { .series = 1, .seq = 5 } },
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct message_segment head = { .series = rows[i].manifest == DAMAGED ? 0 : 2,
            .recovery_ns = rows[i].manifest == SOUND ? NOON_NS : 0,
            .recovery_series = 2,
            .recovery_seq = 10,
            .series_arrival = 20,
            .point_arrival = 100 };
        struct item item = { .row = rows[i].row };

        item.row.state = ITEM_APPLIED;
        check_row(recovery_role(&item, &head) == rows[i].role, rows[i].reason);
    }
    check(
        recovery_rank(&(struct rank_facts){ ROLE_STAND_IN, .is_new_to_base = true }) == RANK_OLDER);
    check(recovery_rank(&(struct rank_facts){ ROLE_UNDONE, .is_new_to_base = true }) == RANK_NONE);
}

static void
only_a_complete_recovery_explains_the_extra_files_of_a_backup(void)
{
    const struct recovery_source healthy = { .answers = true, .limit = NO_FORK };
    const struct {
        const char *reason;
        bool explains;
        uint64_t notes[NOTE_KINDS];
        struct recovery_source backup;
    } rows[] = {
        { "every file is back", true, { 0 }, healthy },
        { "another copy was right", true, { [NOTE_DAMAGED] = 1 }, healthy },
        { "no backup has a trace of the missing file", true, { [NOTE_MISSING] = 1 }, healthy },
        { "the operator may want the unlisted files", false, { [NOTE_UNLISTED] = 1 }, healthy },
        { "the operator may want the displaced files", false, { [NOTE_DISPLACED] = 1 }, healthy },
        { "the backup was not read", false, { 0 }, { .limit = NO_FORK } },
        { "the backup has skipped changes", false, { 0 }, { .answers = true, .limit = 5 } },
        { "the manifest lacks rows", false, { 0 },
            { .answers = true, .has_gap = true, .limit = NO_FORK } },
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        check_row(recovery_explains_extras(rows[i].notes, false, &rows[i].backup) ==
                rows[i].explains,
            rows[i].reason);
    check(!recovery_explains_extras((uint64_t[NOTE_KINDS]){ [NOTE_MISSING] = 1 }, true, &healthy));
}

/* A version of a database or of its log, from a backup. A letter stands for the content. */
#define VERSION(rank_, seq_, content)                                             \
    {                                                                             \
        .row = { .kind = PUT, .seq = seq_, .size = 512, .hash = { content, 1 } }, \
        .source = SOURCE_BACKUPS, .rank = RANK_##rank_                            \
    }

static void
a_log_comes_back_only_beside_its_database(void)
{
    static const struct {
        const char *reason;
        bool fits;
        struct candidate versions[2];
        size_t taken;
        struct candidate log;
        bool is_newest_log;
    } rows[] = {
        { "a recovery point, in whatever order it was written", true,
            { VERSION(BASE, 6, "b"), VERSION(OLDER, 1, "a") }, 0, VERSION(BASE, 5, "w"), true },
        { "the whole new set has arrived", true, { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") },
            0, VERSION(LATER, 12, "w"), true },
        { "only the new log has arrived", false, { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") },
            1, VERSION(LATER, 12, "w"), true },
        { "the old set stands in", true, { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") }, 1,
            VERSION(BASE, 2, "w"), false },
        { "the old log was replaced or removed", false,
            { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") }, 0, VERSION(BASE, 2, "w"), false },
        { "the backup has not heard of the new log", false,
            { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") }, 0, VERSION(BASE, 2, "w"), true },
        { "the database has only a new mode", true,
            { VERSION(LATER, 11, "a"), VERSION(BASE, 1, "a") }, 0, VERSION(LATER, 5, "w"), true },
        { "a dropped version may lie before the log", false,
            { VERSION(LATER, 20, "c"), VERSION(BASE, 1, "a") }, 1, VERSION(LATER, 12, "w"), false },
        { "no version lies before the log", true,
            { { .row = { .kind = PUT, .seq = 20, .previous_seq = 1, .hash = { "c", 1 } },
                  .rank = RANK_BASE },
                VERSION(OLDER, 1, "a") },
            1, VERSION(OLDER, 12, "w"), false },
        { "the log of a dropped version", false,
            { VERSION(LATER, 20, "c"), VERSION(LATER, 15, "b") }, 0, VERSION(LATER, 12, "w"),
            false },
        { "an emptied log would hide the old one", false,
            { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") }, 1,
            { .row.seq = 10, .rank = RANK_LATER }, false },
        { "an empty log is harmless", true, { VERSION(LATER, 11, "b"), VERSION(BASE, 1, "a") }, 0,
            { .row.seq = 10, .rank = RANK_LATER }, true },
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct log_facts facts = { rows[i].versions, &rows[i].versions[rows[i].taken],
            COUNT(rows[i].versions), &rows[i].log, rows[i].is_newest_log };

        check_row(recovery_log_fits(&facts) == rows[i].fits, rows[i].reason);
    }
}

static const struct test tests[] = {
    { "a log comes back only beside its database", a_log_comes_back_only_beside_its_database },
    { "a fork is merged only on request", a_fork_is_merged_only_on_request },
    { "a kept row brings no path back", a_kept_row_brings_no_path_back },
    { "later rows outrank the base", later_rows_outrank_the_base },
    { "a snapshot stays only on a primary that has survived",
        a_snapshot_stays_only_on_a_primary_that_has_survived },
    { "only the catalog removes a path of the base", only_the_catalog_removes_a_path_of_the_base },
    { "a row takes only the hash of its own change", a_row_takes_only_the_hash_of_its_own_change },
    { "a copy without a hash must have the size and the time",
        a_copy_without_a_hash_must_have_the_size_and_the_time },
    { "a damaged or unreadable copy still counts", a_damaged_or_unreadable_copy_still_counts },
    { "a later write stays if no catalog describes the primary",
        a_later_write_stays_if_no_catalog_describes_the_primary },
    { "redirected content stays only on a future holder",
        redirected_content_stays_only_on_a_future_holder },
    { "a missing file keeps its row while a copy may exist",
        a_missing_file_keeps_its_row_while_a_copy_may_exist },
    { "files without a row stay or are set aside", files_without_a_row_stay_or_are_set_aside },
    { "only a complete recovery explains the extra files of a backup",
        only_a_complete_recovery_explains_the_extra_files_of_a_backup },
};

TEST_MAIN(tests)

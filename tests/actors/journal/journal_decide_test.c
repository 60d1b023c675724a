/* journal_decide_test - when the journal destroys, keeps or sets aside a file. */

#include "actors/journal/core/decide.h"
#include "tests/check.h"

static void
check_row(bool is_right, const char *why)
{
    if (!is_right)
        fprintf(stderr, "wrong decision: %s\n", why);
    check(is_right);
}

static void
only_a_whole_write_replaces_an_unknown_file(void)
{
    static const struct {
        const char *why;
        struct destination_facts facts;
        bool expected;
    } cases[] = {
        { "a whole write adopts the path", { .kind = PUT }, false },
        { "an exclusive write expects no file", { .kind = PUT, .must_be_new = true }, true },
        { "a write would remove a directory", { .kind = PUT, .is_directory = true }, true },
        { "the directory is already there", { .kind = MKDIR, .is_directory = true }, false },
        { "a directory would remove a file", { .kind = MKDIR }, true },
        { "the client knows the replaced file", { .kind = RENAME, .has_row = true }, false },
        { "no client has seen the replaced file", { .kind = RENAME }, true },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_is_in_the_way(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
a_change_builds_only_on_the_recorded_bytes(void)
{
    static const struct {
        const char *why;
        struct base_facts facts;
        enum base_state expected;
    } cases[] = {
        { "the change keeps the old hash", { .row_has_hash = true, .is_edited = true },
            BASE_IS_USABLE },
        { "there is no hash to compare", { .is_used = true, .is_edited = true }, BASE_IS_USABLE },
        { "size and time fit", { .is_used = true, .row_has_hash = true, .has_same_size = true },
            BASE_IS_USABLE },
        { "the file was only touched",
            { .is_used = true,
                .row_has_hash = true,
                .has_same_size = true,
                .was_hashed = true,
                .has_same_hash = true,
                .is_edited = true },
            BASE_IS_USABLE },
        { "other bytes with the old time",
            { .is_used = true, .row_has_hash = true, .has_same_size = true, .was_hashed = true },
            BASE_IS_DAMAGED },
        { "another size with the old time", { .is_used = true, .row_has_hash = true },
            BASE_IS_DAMAGED },
        { "another time, and unknown bytes",
            { .is_used = true, .row_has_hash = true, .has_same_size = true, .is_edited = true },
            BASE_IS_EDITED },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_base(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
only_an_uncertain_row_follows_the_primary(void)
{
    static const struct {
        const char *why;
        struct inspection_facts facts;
        enum inspection_action expected;
    } cases[] = {
        { "a scanned file gets its hash", { .is_file = true, .differs = true },
            INSPECTION_COMPLETE },
        { "a backup may have the last copy", { .differs = true }, INSPECTION_KEEP_ROW },
        { "the failed change had no effect", { .is_uncertain = true, .is_file = true },
            INSPECTION_COMPLETE },
        { "the failed removal had an effect", { .is_uncertain = true, .differs = true },
            INSPECTION_NEW_VERSION },
        { "an edit is adopted",
            { .is_uncertain = true, .is_file = true, .is_adoption = true, .differs = true },
            INSPECTION_NEW_VERSION },
        { "an adoption removes no copy",
            { .is_uncertain = true, .is_adoption = true, .differs = true },
            INSPECTION_REPORT_MISSING },
        { "a failed change makes no damage on a promoted primary right",
            { .is_uncertain = true, .is_file = true, .differs = true, .may_be_damaged = true },
            INSPECTION_REPORT_DAMAGED },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_inspection(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
a_repair_destroys_no_bytes(void)
{
    static const struct {
        const char *why;
        struct repair_facts facts;
        enum repair_action expected;
    } cases[] = {
        { "the file is right", { .is_right = true }, REPAIR_KEEP },
        { "a copy by hand has lost the attributes", { .is_right = true, .lacks_attributes = true },
            REPAIR_ATTRIBUTES },
        { "an edit is no damage", { .is_edited = true }, REPAIR_KEEP },
        { "wrong bytes may still be of use", { .is_wrong = true }, REPAIR_SET_ASIDE_AND_FETCH },
        { "there are no bytes to keep", { .is_absent = true }, REPAIR_FETCH },
        { "an unreadable file may be right", { .is_right = false }, REPAIR_FAIL },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_repair(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
only_config_apply_evicts_a_copy(void)
{
    static const struct {
        const char *why;
        struct eviction_facts facts;
        bool expected;
    } cases[] = {
        { "a new rule alone removes no copy", { .is_left_out = true, .is_excluded_by_rule = true },
            false },
        { "the operator applies the rule",
            { .is_applying_config = true, .is_left_out = true, .is_excluded_by_rule = true },
            true },
        { "the copy may have an old form", { .is_applying_config = true }, true },
        { "no rule excludes the older file", { .is_applying_config = true, .is_left_out = true },
            false },
        { "the copy may be the last copy",
            { .is_applying_config = true,
                .is_lost = true,
                .is_left_out = true,
                .is_excluded_by_rule = true },
            false },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_may_evict(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
the_primary_releases_only_content_that_a_backup_holds(void)
{
    static const struct {
        const char *why;
        struct release_facts facts;
        enum release_answer expected;
    } cases[] = {
        { "a holder has this content",
            { .is_current = true, .has_target = true, .has_holder = true }, RELEASE_IS_ALLOWED },
        { "a client has written the file again",
            { .differs = true, .has_target = true, .has_holder = true }, RELEASE_IS_OUTDATED },
        { "a failed removal had an effect",
            { .is_current = true,
                .is_gone = true,
                .differs = true,
                .has_target = true,
                .has_holder = true },
            RELEASE_HAS_NO_FILE },
        { "the holder has another version",
            { .is_current = true, .differs = true, .has_target = true, .has_holder = true },
            RELEASE_HAS_OTHER_FILE },
        { "a reload has removed the rule", { .is_current = true, .has_holder = true },
            RELEASE_HAS_NO_TARGET },
        { "a reload has removed the holder", { .is_current = true, .has_target = true },
            RELEASE_HAS_NO_HOLDER },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_release(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
an_extra_file_counts_as_lost_if_a_client_may_have_written_the_file(void)
{
    static const struct {
        const char *why;
        struct extra_file_facts facts;
        enum finding_kind expected;
    } cases[] = {
        { "a row records the write", { .has_row = true, .is_accepted = true }, FINDING_LOST },
        { "the origin is unknown", { .is_accepted = true, .is_first_comparison = true },
            FINDING_UNKNOWN },
        { "knarr has set the file aside", { .is_accepted = true, .has_aside_name = true },
            FINDING_ASIDE },
        { "the recovery has not seen this place",
            { .has_aside_name = true, .is_first_comparison = true }, FINDING_LOST },
        { "the recovery explains the file", { .is_explained = true }, FINDING_ASIDE },
        { "a scan finds that file again", { .earlier = FINDING_ASIDE }, FINDING_ASIDE },
        { "a new session reports a lost version that is set aside",
            { .earlier = FINDING_LOST, .is_explained = true }, FINDING_LOST },
        { "the recovery has left the file out",
            { .is_known_to_recovery = true, .is_first_comparison = true }, FINDING_ASIDE },
        { "the file came after the recovery", { .is_known_to_recovery = true }, FINDING_UNKNOWN },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_extra_file(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
a_prune_removes_no_lost_file_and_no_copy(void)
{
    unsigned prunable = 0;

    for (enum finding_kind kind = 0; kind < FINDING_KINDS; kind++)
        prunable += decide_may_prune(kind);
    check(prunable == 4 && decide_may_prune(FINDING_SPECIAL) &&
        decide_may_prune(FINDING_BAD_VERSION) && decide_may_prune(FINDING_UNKNOWN) &&
        decide_may_prune(FINDING_ASIDE));
}

static void
each_finding_gets_its_remedy(void)
{
    static const struct {
        const char *why;
        struct remedy_facts facts;
        enum remedy_action expected;
    } cases[] = {
        { "a backup has the missing file", { .kind = FINDING_MISSING }, REMEDY_REPAIR_PRIMARY },
        { "the file may only be touched", { .kind = FINDING_CHANGED }, REMEDY_REPAIR_PRIMARY },
        { "a backup repairs its own copy", { .kind = FINDING_DAMAGED, .is_copy = true },
            REMEDY_CHECK_COPY },
        { "the copy is another version", { .kind = FINDING_DIFFERENT, .is_copy = true },
            REMEDY_CHECK_COPY },
        { "no key opens the copy", { .kind = FINDING_NO_KEY, .is_copy = true }, REMEDY_CHECK_COPY },
        { "a recovery may have left the file out", { .kind = FINDING_LOST, .is_copy = true },
            REMEDY_NONE },
        { "the operator wants the file back",
            { .kind = FINDING_LOST, .is_copy = true, .is_requested = true },
            REMEDY_REPAIR_PRIMARY },
        { "the file belongs to another program", { .kind = FINDING_ADDED, .is_requested = true },
            REMEDY_NONE },
        { "a repair would remove a directory", { .kind = FINDING_BLOCKED, .is_requested = true },
            REMEDY_NONE },
        { "an unreadable file may be right", { .kind = FINDING_UNREAD, .is_requested = true },
            REMEDY_NONE },
        { "only a prune removes a held file",
            { .kind = FINDING_UNKNOWN, .is_copy = true, .is_requested = true }, REMEDY_NONE },
        { "a new file is adopted", { .kind = FINDING_ADDED, .adopts = true }, REMEDY_ADOPT },
        { "an edit is adopted", { .kind = FINDING_CHANGED, .adopts = true }, REMEDY_ADOPT },
        { "damage must not reach the backups", { .kind = FINDING_DAMAGED, .adopts = true },
            REMEDY_NONE },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_remedy(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
a_standby_sets_aside_each_file_that_no_later_change_explains(void)
{
    static const struct {
        const char *why;
        struct standby_file_facts facts;
        bool expected;
    } cases[] = {
        { "a later write replaces the file", { .is_intact = true, .is_older = true }, false },
        { "a client has removed the file",
            { .is_intact = true, .is_older = true, .is_removed = true }, false },
        { "the bytes stay", { .is_intact = true, .has_same_content = true }, false },
        { "the leader never had this version", { .is_intact = true }, true },
        { "the leader never had this file",
            { .is_intact = true, .has_same_content = true, .is_removed = true }, true },
        { "the newer version is damaged",
            { .is_intact = true, .is_older = true, .is_removed = true, .lacks_new_content = true },
            true },
        { "no row describes these bytes", { .has_same_content = true, .is_older = true }, true },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_standby_sets_aside(cases[i].facts) == cases[i].expected, cases[i].why);
}

static void
an_import_takes_the_newest_file_and_never_guesses(void)
{
    static const struct {
        const char *why;
        struct import_facts facts;
        enum import_action expected;
    } cases[] = {
        { "the primary may have a newer file",
            { .primary_has_failed = true, .target_is_newer = true }, IMPORT_LATER },
        { "the catalog knows the file",
            { .primary_has_failed = true, .is_released = true, .former_is_newest = true },
            IMPORT_KEEP_ROW },
        { "OpenViking wrote to its own directory",
            { .former_is_newest = true, .target_is_newer = true }, IMPORT_COPY_FORMER },
        { "the target is unchanged",
            { .is_released = true, .target_is_newer = true, .target_fits_row = true },
            IMPORT_KEEP_ROW },
        { "OpenViking has replaced the file", { .is_released = true, .target_is_newer = true },
            IMPORT_RELEASE },
        { "the file on the primary is outdated", { .is_on_primary = true, .target_is_newer = true },
            IMPORT_RELEASE },
        { "an outage changes no row", { .is_released = true, .target_has_failed = true },
            IMPORT_KEEP_ROW },
        { "the target may have a newer file", { .is_on_primary = true, .target_has_failed = true },
            IMPORT_LATER },
        { "the map is outdated", { .is_on_primary = true }, IMPORT_KEEP_FILE },
        { "no place has the file", { .is_on_primary = false }, IMPORT_LOST },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check_row(decide_import(cases[i].facts) == cases[i].expected, cases[i].why);
}

static const struct test tests[] = {
    { "only a whole write replaces an unknown file", only_a_whole_write_replaces_an_unknown_file },
    { "a change builds only on the recorded bytes", a_change_builds_only_on_the_recorded_bytes },
    { "only an uncertain row follows the primary", only_an_uncertain_row_follows_the_primary },
    { "a repair destroys no bytes", a_repair_destroys_no_bytes },
    { "only config apply evicts a copy", only_config_apply_evicts_a_copy },
    { "the primary releases only content that a backup holds",
        the_primary_releases_only_content_that_a_backup_holds },
    { "an extra file counts as lost if a client may have written the file",
        an_extra_file_counts_as_lost_if_a_client_may_have_written_the_file },
    { "a prune removes no lost file and no copy", a_prune_removes_no_lost_file_and_no_copy },
    { "each finding gets its remedy", each_finding_gets_its_remedy },
    { "a standby sets aside each file that no later change explains",
        a_standby_sets_aside_each_file_that_no_later_change_explains },
    { "an import takes the newest file and never guesses",
        an_import_takes_the_newest_file_and_never_guesses },
};

TEST_MAIN(tests)

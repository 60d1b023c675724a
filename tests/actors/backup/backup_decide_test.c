/* The decisions of a backup, as tables. */

#include "actors/backup/core/decide.h"

#include "actors/backup/backup.h"
#include "tests/check.h"

/*
 * The base case: the client's change 20 overwrites a file. The backup has applied the change 10 of
 * that path, and the copy is untouched. Each flag is one difference from that case.
 */
enum {
    /* the row */
    TOMBSTONE = 1 << 0,
    DIRECTORY = 1 << 1,
    WITHOUT_ROW = 1 << 2,
    EXCLUDED = 1 << 3,
    SAME_SEQ = 1 << 4,
    SAME_POSITION = 1 << 5,
    SAME_CONTENT = 1 << 6,
    NEW_MODE = 1 << 7,
    FROM_SCAN = 1 << 8,
    /* the offer */
    FOR_REPAIR = 1 << 9,
    APPLYING = 1 << 10,
    INLINED = 1 << 11,
    /* the manifest's item */
    NO_COPY = 1 << 12,
    OLDER_COPY = 1 << 13,
    ANNOUNCED = 1 << 14,
    OLD_SERIES = 1 << 15,
    WAS_EXCLUDED = 1 << 16,
    /* the place */
    HAD_FILES = 1 << 17,
    PASS_RUNS = 1 << 18,    /* the first pass ends before the row */
    PASS_HAS_ROW = 1 << 19, /* the first pass includes the row */
    IN_MEMORY = 1 << 20,
    /* the existing entry */
    FOREIGN = 1 << 21,
    RIGHT = 1 << 22,
    LATER_TIME = 1 << 23,
    NO_LOOKUP = 1 << 24,
    IS_DIRECTORY = 1 << 25,
    SAME_ETAG = 1 << 26,
    OTHER_ETAG = 1 << 27,
    OTHER_SIZE = 1 << 28,
    /* the row and its offer: new attributes, with a new time */
    RELABELED = 1 << 29,

    REPEATED = SAME_POSITION | SAME_CONTENT,
    FIRST_PASS = HAD_FILES | PASS_HAS_ROW | OLD_SERIES,
};

#define TIME_NS UINT64_C(1700000000000000000)

static const uint8_t old_hash[CONTENT_HASH_BYTES] = { 1 }, new_hash[CONTENT_HASH_BYTES] = { 2 };

static struct message_item
row_of(unsigned flags)
{
    struct message_item row = { .kind = PUT,
        .seq = flags & SAME_SEQ ? 10 : 20,
        .position = flags & SAME_POSITION ? 100 : 200,
        .hash = content_hash_view(flags & SAME_CONTENT ? old_hash : new_hash),
        .mtime_ns = flags & RELABELED ? 3 * TIME_NS : TIME_NS,
        .mode = flags & NEW_MODE ? 0600 : 0644,
        .excluded = flags & EXCLUDED };

    if (flags & TOMBSTONE)
        row.kind = REMOVE;
    if (flags & DIRECTORY)
        row.kind = MKDIR;
    if (flags & WITHOUT_ROW)
        row.kind = NO_ROW;
    if (flags & FROM_SCAN)
        row.seq = 0;
    return row;
}

static struct item
item_of(unsigned flags)
{
    struct item item = { .row = row_of(SAME_SEQ | SAME_POSITION | SAME_CONTENT) };

    item.row.state = flags & ANNOUNCED ? ITEM_ANNOUNCED : ITEM_APPLIED;
    item.row.series = flags & OLD_SERIES ? 1 : 2;
    item.row.excluded = flags & WAS_EXCLUDED;
    if (!(flags & NO_COPY))
        item.copy = item_copy(&item, (struct fingerprint){ .size = 0 });
    if (flags & OLDER_COPY)
        item.copy.seq = 5;
    if (flags & (SAME_ETAG | OTHER_ETAG))
        item.copy.etag = 7;
    return item;
}

/* The facts are valid until the next call. */
static const struct row_facts *
facts_of(unsigned flags)
{
    static struct message_item row;
    static struct message_offer offer;
    static struct item old;
    static struct message_segment head;
    static struct row_facts facts;

    row = row_of(flags);
    old = item_of(flags);
    offer = (struct message_offer){ .checks = flags & FOR_REPAIR,
        .evicts = flags & APPLYING,
        .inlined = flags & INLINED,
        .relabeled = flags & RELABELED };
    head = (struct message_segment){ .series = 2,
        .compares = flags & HAD_FILES,
        .since = flags & PASS_HAS_ROW ? 200 : 50,
        .cursor = flags & PASS_RUNS ? 49 : 50 };
    facts = (struct row_facts){ &row, &offer, &old, &head, .is_volatile = flags & IN_MEMORY };
    return &facts;
}

static struct existing_entry
existing_of(unsigned flags)
{
    struct existing_entry existing = { .kind = flags & IS_DIRECTORY ? A_DIRECTORY : A_FILE,
        .entry.mtime_ns = flags & LATER_TIME ? 2 * TIME_NS : TIME_NS,
        .entry.version = flags & SAME_ETAG ? 7 : 0,
        .entry.size = flags & OTHER_SIZE ? 1 : 0,
        .copy = item_of(0).copy,
        .is_right = flags & RIGHT };

    if (flags & FOREIGN)
        existing.copy.hash[0] = 3;
    if (flags & NO_LOOKUP)
        existing.kind = NOT_LOOKED_UP;
    return existing;
}

static void
expect(unsigned found, unsigned wanted, const char *reason)
{
    if (found != wanted)
        fprintf(stderr, "%s: %u instead of %u\n", reason, found, wanted);
    check(found == wanted);
}

struct example {
    unsigned flags, wanted;
    const char *reason;
};

static void
only_a_new_change_of_a_client_is_no_comparison(void)
{
    static const struct example rows[] = {
        { 0, false, "an overwrite" },
        { FOR_REPAIR, true, "a repair" },
        { SAME_SEQ, true, "the copy is of this change" },
        { SAME_SEQ | NO_COPY, false, "a second attempt" },
        { APPLYING, false, "a new change during config apply" },
        { APPLYING | SAME_SEQ | NO_COPY, true, "a file that is no longer excluded" },
        { APPLYING | SAME_SEQ | NO_COPY | ANNOUNCED, true, "the same after a crash" },
        { APPLYING | SAME_SEQ | OLDER_COPY, true, "config apply, for a left copy" },
        { APPLYING | SAME_SEQ | OLDER_COPY | ANNOUNCED, false, "an unfinished overwrite" },
        { APPLYING | SAME_SEQ | NO_COPY | TOMBSTONE, false, "a removal is no backfill" },
        { HAD_FILES | PASS_HAS_ROW, true, "the first pass" },
        { PASS_HAS_ROW, false, "the first pass over an empty place" },
        { HAD_FILES | OLD_SERIES, false, "a change after the first pass" },
        { HAD_FILES | FROM_SCAN | NO_COPY, true, "a scan has found the file" },
        { HAD_FILES | PASS_RUNS | OLD_SERIES, true, "the row overtakes the first pass" },
        { HAD_FILES | PASS_RUNS | ANNOUNCED, true, "a crash has ended the path's comparison" },
        { HAD_FILES | PASS_RUNS, false, "the pass has compared the path" },
        { HAD_FILES | PASS_RUNS | OLD_SERIES | TOMBSTONE, false, "a removal during the pass" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(row_is_comparison(facts_of(rows[i].flags)), rows[i].wanted, rows[i].reason);
}

static void
only_a_repeated_row_is_done_at_once(void)
{
    static const struct example rows[] = {
        { 0, false, "a new row" },
        { REPEATED, true, "a repeated row" },
        { SAME_POSITION, false, "a new key has changed the hash" },
        { REPEATED | ANNOUNCED, false, "an unfinished row" },
        { REPEATED | OLD_SERIES, false, "a position of another catalog" },
        { REPEATED | FOR_REPAIR, false, "a repair" },
        { REPEATED | EXCLUDED, false, "a new rule" },
        { REPEATED | DIRECTORY, false, "a hostile server repeats a position" },
        { SAME_POSITION | TOMBSTONE, false, "a held file is reported again" },
        { SAME_POSITION | WITHOUT_ROW | NO_COPY, false, "an unknown file may be there" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(row_is_done(facts_of(rows[i].flags)), rows[i].wanted, rows[i].reason);
}

/* The first recovery point makes the time of the demotion known, although the search goes on. */
static void
no_change_explains_the_file_of_a_lost_primary(void)
{
    struct row_facts facts = *facts_of(HAD_FILES | OLD_SERIES);
    const struct existing_entry hashed = existing_of(0), unknown = existing_of(FOREIGN);

    facts.demoted_seq = 15;
    check(row_follows_demotion(&facts) && decide_file_action(&facts, &hashed) == FILE_DESTROY);
    facts.lost_seq = 12;
    check(!row_follows_demotion(&facts));
    check(decide_file_action(&facts, &unknown) == FILE_SET_ASIDE_NEWER);
}

/* A path that had failed before the recovery gets its row twice: in turn, and as a retry. */
static void
a_repeated_hidden_row_reports_its_file_again(void)
{
    struct row_facts facts = *facts_of(REPEATED | NO_COPY | EXCLUDED | WAS_EXCLUDED);

    check(row_is_done(&facts));
    facts.offer = &(struct message_offer){ .lost = true };
    check(!row_is_done(&facts));
}

static void
only_an_unchanged_object_is_left_to_the_scan(void)
{
    enum { UNCHANGED = FIRST_PASS | SAME_CONTENT | SAME_ETAG };
    static const struct example rows[] = {
        { UNCHANGED, true, "the manifest has the same row" },
        { UNCHANGED & ~SAME_CONTENT, false, "other content" },
        { UNCHANGED & ~SAME_ETAG, false, "the listing could not verify the copy" },
        { UNCHANGED & ~PASS_HAS_ROW, false, "no scan follows" },
        { UNCHANGED | NEW_MODE, false, "another mode" },
        { UNCHANGED | ANNOUNCED, false, "an unfinished row" },
        { UNCHANGED | FOR_REPAIR, false, "the scan has found a fault" },
        { UNCHANGED | EXCLUDED, false, "a new rule" },
        { UNCHANGED | TOMBSTONE, false, "a removal" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(row_is_left_to_scan(facts_of(rows[i].flags)), rows[i].wanted, rows[i].reason);
}

static void
a_file_is_hashed_if_the_hash_matters(void)
{
    static const struct example rows[] = {
        { 0, IDENTIFY_NOT, "the file is replaced anyway" },
        { FOR_REPAIR | IS_DIRECTORY, IDENTIFY_NOT, "no file" },
        { FOR_REPAIR | WITHOUT_ROW, IDENTIFY_NOT, "the file is held anyway" },
        { SAME_SEQ | EXCLUDED, IDENTIFY_NOT, "the copy stays until config apply" },
        { SAME_SEQ | EXCLUDED | APPLYING, IDENTIFY_BY_HASH, "that config apply" },
        { SAME_CONTENT | SAME_SEQ, IDENTIFY_BY_MANIFEST, "the copy only stays" },
        { SAME_CONTENT | NEW_MODE, IDENTIFY_BY_MANIFEST, "only a new mode" },
        { SAME_CONTENT | RELABELED, IDENTIFY_BY_MANIFEST, "only new attributes" },
        { SAME_CONTENT | RELABELED | LATER_TIME, IDENTIFY_BY_HASH, "these for a touched copy" },
        { SAME_CONTENT | RELABELED | FOR_REPAIR, IDENTIFY_BY_HASH, "these with a finding" },
        { SAME_CONTENT | RELABELED | ANNOUNCED, IDENTIFY_BY_HASH, "these after a crash" },
        { RELABELED, IDENTIFY_NOT, "these after a write that the backup has skipped" },
        { SAME_CONTENT | SAME_SEQ | LATER_TIME, IDENTIFY_BY_HASH, "the copy was touched" },
        { SAME_CONTENT | SAME_SEQ | FOR_REPAIR, IDENTIFY_BY_HASH, "a repair" },
        { SAME_CONTENT | SAME_SEQ | OLD_SERIES, IDENTIFY_BY_HASH, "after a recovery" },
        { SAME_CONTENT, IDENTIFY_BY_HASH, "a new write of the same bytes" },
        { SAME_CONTENT | INLINED, IDENTIFY_NOT, "these bytes are already here" },
        { ANNOUNCED, IDENTIFY_BY_HASH, "the last attempt may have written the file" },
        { ANNOUNCED | OTHER_SIZE, IDENTIFY_BY_HASH, "encryption makes that file longer" },
        { ANNOUNCED | INLINED, IDENTIFY_BY_HASH, "a second write may fail" },
        { ANNOUNCED | LATER_TIME, IDENTIFY_NOT, "the time shows another file" },
        { SAME_CONTENT | SAME_ETAG, IDENTIFY_BY_ETAG, "the same bytes, in a bucket" },
        { FIRST_PASS | SAME_ETAG, IDENTIFY_BY_ETAG, "an outdated object after a recovery" },
        { FIRST_PASS | OTHER_ETAG, IDENTIFY_BY_HASH, "a replaced object" },
        { FIRST_PASS | SAME_ETAG | OTHER_SIZE, IDENTIFY_BY_HASH, "a truncated object" },
        { FOR_REPAIR | SAME_ETAG, IDENTIFY_BY_HASH, "damage may leave the ETag unchanged" },
        { SAME_CONTENT | NEW_MODE | OTHER_ETAG, IDENTIFY_BY_HASH, "only the ETag differs" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct existing_entry existing = existing_of(rows[i].flags);

        expect(decide_identification(facts_of(rows[i].flags), &existing), rows[i].wanted,
            rows[i].reason);
    }
}

static void
a_copy_is_hashed_when_it_becomes_redirected_content(void)
{
    const struct existing_entry existing = existing_of(SAME_CONTENT | SAME_SEQ);
    struct row_facts facts = *facts_of(SAME_CONTENT | SAME_SEQ);
    struct message_item row = *facts.row;

    row.holds = true;
    facts.row = &row;
    check(decide_identification(&facts, &existing) == IDENTIFY_BY_HASH);
}

static void
a_comparison_destroys_only_files_that_the_backup_can_explain(void)
{
    enum { NEVER_COPIED = TOMBSTONE | NO_LOOKUP | WAS_EXCLUDED | NO_COPY };
    static const struct example rows[] = {
        { FOREIGN, FILE_DESTROY, "a client overwrites any file" },
        { FOREIGN | TOMBSTONE, FILE_DESTROY, "a client removes any file" },
        { FIRST_PASS, FILE_DESTROY, "an older copy" },
        { FIRST_PASS | FOREIGN, FILE_SET_ASIDE, "an edited copy" },
        { FIRST_PASS | NO_COPY, FILE_SET_ASIDE, "an unknown file" },
        { FIRST_PASS | SAME_SEQ, FILE_SET_ASIDE, "a copy from another history" },
        { FIRST_PASS | LATER_TIME, FILE_SET_ASIDE_NEWER, "a recovery has missed the copy" },
        { FOR_REPAIR | LATER_TIME, FILE_DESTROY, "within a series, the seq decides" },
        { FIRST_PASS | FOREIGN | LATER_TIME | ANNOUNCED, FILE_SET_ASIDE, "a torn write" },
        { FIRST_PASS | FOREIGN | RIGHT, FILE_DESTROY, "the same content with another key" },
        { FIRST_PASS | FOREIGN | IN_MEMORY, FILE_DESTROY, "a cache" },
        { FIRST_PASS | FOREIGN | LATER_TIME | DIRECTORY, FILE_SET_ASIDE, "a file in the way" },
        { FIRST_PASS | TOMBSTONE, FILE_DESTROY, "a missed removal" },
        { FIRST_PASS | TOMBSTONE | FOREIGN, FILE_HOLD, "no client has removed this file" },
        { WITHOUT_ROW, FILE_HOLD, "the catalog does not know the file" },
        { WITHOUT_ROW | IS_DIRECTORY, FILE_LEAVE, "only files are held" },
        { NEVER_COPIED, FILE_LEAVE, "no request for a file that was never copied" },
        { NEVER_COPIED | HAD_FILES, FILE_DESTROY, "the file may be older than the manifest" },
        { EXCLUDED, FILE_DESTROY, "a change brings the file under a rule" },
        { EXCLUDED | SAME_SEQ, FILE_LEAVE, "a new rule alone removes nothing" },
        { EXCLUDED | SAME_SEQ | APPLYING | RIGHT, FILE_DESTROY, "config apply" },
        { EXCLUDED | SAME_SEQ | APPLYING | FOREIGN, FILE_SET_ASIDE, "an edited copy" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct existing_entry existing = existing_of(rows[i].flags);

        expect(decide_file_action(facts_of(rows[i].flags), &existing), rows[i].wanted,
            rows[i].reason);
    }
}

static void
an_explained_file_becomes_a_version_or_is_set_aside(void)
{
    static const struct {
        unsigned flags;
        uint64_t seq, explained_until, keep_days;
        enum file_action wanted;
        const char *reason;
    } rows[] = {
        { WITHOUT_ROW, 0, 11, 30, FILE_DESTROY, "a client has removed the file" },
        { WITHOUT_ROW, 0, 11, 0, FILE_SET_ASIDE, "a retention of zero" },
        { WITHOUT_ROW | FOREIGN, 0, 11, 30, FILE_HOLD, "another program has edited the copy" },
        { TOMBSTONE | FOREIGN, 20, 11, 30, FILE_SET_ASIDE, "a removed file's copy is damaged" },
        { TOMBSTONE | FOREIGN | LATER_TIME, 20, 11, 30, FILE_HOLD, "or it has been edited" },
        { WITHOUT_ROW, 0, 10, 30, FILE_HOLD, "the recovery has not seen the change" },
        { TOMBSTONE | ANNOUNCED | NO_COPY, 20, 11, 30, FILE_SET_ASIDE, "an unrecorded upload" },
        { LATER_TIME, 5, 11, 30, FILE_DESTROY, "the operator has gone back" },
        { LATER_TIME, 5, 11, 0, FILE_SET_ASIDE_NEWER, "the same with a retention of zero" },
        { LATER_TIME, 5, 10, 30, FILE_SET_ASIDE_NEWER, "the recovery has missed the version" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct existing_entry existing = existing_of(rows[i].flags);
        struct row_facts facts = *facts_of(rows[i].flags | FIRST_PASS);
        struct message_segment head = *facts.head;
        struct message_item row = *facts.row;

        row.seq = rows[i].seq;
        head.explained_until = rows[i].explained_until;
        head.keep_days = rows[i].keep_days;
        facts.row = &row;
        facts.head = &head;
        expect(decide_file_action(&facts, &existing), rows[i].wanted, rows[i].reason);
    }
}

static void
renamed_content_stays_until_the_new_name_has_the_content(void)
{
    static const struct {
        struct moved_facts facts;
        enum moved_action wanted;
        const char *reason;
    } rows[] = {
        { { .has_arrived = true, .is_recent_rename = true }, MOVED_DESTROY, "a plain rename" },
        { { .has_arrived = true, .may_have_extended = true }, MOVED_ORDINARY, "after an append" },
        { { .may_be_wanted = true, .can_wait = true }, MOVED_DEFER, "the new name has failed" },
        { { .may_be_wanted = true }, MOVED_KEEP, "a new file needs the old name" },
        { { .is_recent_rename = true }, MOVED_KEEP, "the renamed file has changed again" },
        { { .can_wait = true }, MOVED_ORDINARY, "no row needs the content" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(decide_moved(&rows[i].facts), rows[i].wanted, rows[i].reason);
}

static void
an_archived_object_goes_only_if_nothing_is_lost(void)
{
    static const struct {
        unsigned flags;
        unsigned later_ns;
        bool wanted;
        const char *reason;
    } rows[] = {
        { NO_COPY, 0, true, "only the item is lost" },
        { SAME_CONTENT, 0, true, "the recorded copy has the row's content" },
        { NO_COPY, 1, false, "another time" },
        { NO_COPY | FROM_SCAN, 0, false, "a scan may have hashed a damaged file" },
        { NO_COPY | TOMBSTONE, 0, false, "a tombstone has no upload" },
        { 0, 0, false, "the recorded copy has this time, and other content" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct row_facts given = *facts_of(rows[i].flags);
        struct item recorded = *given.old;
        const struct existing_entry object = { A_FILE,
            .entry = { .size = given.row->size,
                .mtime_ns = given.row->mtime_ns + rows[i].later_ns } };

        recorded.copy.mtime_ns = given.row->mtime_ns;
        given.old = &recorded;
        expect(decide_is_upload_of_row(&given, &object), rows[i].wanted, rows[i].reason);
    }
    for (unsigned needs = 0; needs < 4; needs++)
        expect(decide_moved_without_prior(&(struct moved_facts){ .may_be_wanted = needs & 1 },
                   needs & 2),
            needs ? MOVED_DEFER : MOVED_ORDINARY, "a renamed file");
}

static void
versioning_replaces_a_copy_only_for_the_whole_retention(void)
{
    static const struct {
        enum versioning versioning;
        unsigned rule_days, keep_days;
        bool wanted;
        const char *reason;
    } rows[] = {
        { VERSIONING_ON, 0, 30, true, "versions stay for ever" },
        { VERSIONING_ON, 30, 30, true, "the rule fits" },
        { VERSIONING_ON, 29, 30, false, "the rule is too short" },
        { VERSIONING_ON, 1, 0, true, "only the recovery point needs versions" },
        { VERSIONING_OFF, 0, 30, false, "no versioning" },
        { VERSIONING_UNKNOWN, 0, 30, false, "the keys may not ask" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct lifecycle rules = { .versioning = rows[i].versioning,
            .version_days = rows[i].rule_days };

        expect(decide_trusts_versioning(&rules, rows[i].keep_days), rows[i].wanted, rows[i].reason);
    }
}

static void
a_prior_goes_after_the_recovery_point_or_in_a_full_place(void)
{
    static const struct {
        struct prior_facts facts;
        enum file_action wanted;
        const char *reason;
    } rows[] = {
        { { .is_passed = false }, FILE_LEAVE, "the recovery point needs the file" },
        { { .is_passed = true }, FILE_DESTROY, "a later point exists" },
        { { .is_passed = true, .is_wanted = true }, FILE_LEAVE, "a failed row needs the file" },
        { { .is_place_full = true }, FILE_DESTROY, "present files come first" },
        { { .is_place_full = true, .is_wanted = true }, FILE_LEAVE, "that would cost a transfer" },
        { { .is_place_full = true, .is_wanted = true, .is_last_resort = true }, FILE_DESTROY,
            "the row waits for this space" },
        { { .is_passed = true, .is_wanted = true, .is_last_resort = true }, FILE_LEAVE,
            "the row waits for something else" },
        { { .is_place_full = true, .is_wanted = true, .is_moved = true, .is_last_resort = true },
            FILE_LEAVE, "no prune takes a renamed file" },
        { { .is_place_full = true, .is_moved = true }, FILE_LEAVE,
            "perhaps the last copy of a present file" },
        { { .is_passed = true, .is_moved = true }, FILE_DESTROY, "the rename is complete" },
        { { .is_passed = true, .is_of_old_series = true }, FILE_DESTROY,
            "a replaced version from before a recovery" },
        { { .is_passed = true, .is_moved = true, .is_of_old_series = true }, FILE_SET_ASIDE,
            "a recovery may have lost the new name" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(decide_prior_action(&rows[i].facts), rows[i].wanted, rows[i].reason);
}

static const struct test tests[] = {
    { "a copy is hashed when it becomes redirected content",
        a_copy_is_hashed_when_it_becomes_redirected_content },
    { "only a new change of a client is no comparison",
        only_a_new_change_of_a_client_is_no_comparison },
    { "only a repeated row is done at once", only_a_repeated_row_is_done_at_once },
    { "a repeated hidden row reports its file again",
        a_repeated_hidden_row_reports_its_file_again },
    { "no change explains the file of a lost primary",
        no_change_explains_the_file_of_a_lost_primary },
    { "only an unchanged object is left to the scan",
        only_an_unchanged_object_is_left_to_the_scan },
    { "a file is hashed if the hash matters", a_file_is_hashed_if_the_hash_matters },
    { "a comparison destroys only files that the backup can explain",
        a_comparison_destroys_only_files_that_the_backup_can_explain },
    { "an explained file becomes a version, or is set aside",
        an_explained_file_becomes_a_version_or_is_set_aside },
    { "renamed content stays until the new name has the content",
        renamed_content_stays_until_the_new_name_has_the_content },
    { "versioning replaces a copy only for the whole retention",
        versioning_replaces_a_copy_only_for_the_whole_retention },
    { "a prior goes after the recovery point or in a full place",
        a_prior_goes_after_the_recovery_point_or_in_a_full_place },
    { "an archived object goes only if nothing is lost",
        an_archived_object_goes_only_if_nothing_is_lost },
};

TEST_MAIN(tests)

/* The journal decides which backups may answer a read. The backup applies changes on command. */

#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

enum { LATER_MS = 600000 };

/* As bits of ROUTED's sets. */
enum { BACKUP = 1, OPERATORS = 2 };

/* A journal with a backup, and an operator's own copy. */
static void
begin_filling(bool is_filled)
{
    const struct backend_kind *memory = backend_kind_find("memory");
    const struct journal_backup backups[] = {
        { "copy", memory, "", .receives = true, .serves_reads = true, .is_fresh = true,
            .refills = is_filled },
        { "own", memory, "", .serves_reads = true, .is_fresh = true },
    };

    journal_begin_with(backups, 2, 1);
}

static void
begin(void)
{
    begin_filling(false);
}

/* ---- changes, advanced step by step ---------------------------------------------------------- */

/* Commit a change. Returns the attempt that the primary receives. */
static uint64_t
enqueue(enum change_kind kind, const char *path, const char *to)
{
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = 1,
            .kind = kind,
            .path = view_of(path),
            .to = view_of(to),
            .mode = 0644,
            .targets = BACKUP } });
    check(journal_receive(to_primary)->tag == APPLY);
    return envelope_message(journal_heard)->apply.attempt;
}

static void
applied(uint64_t store, uint64_t attempt)
{
    journal_send(
        (struct message){ .tag = APPLIED, .applied = { .store = store, .attempt = attempt } });
}

/* Apply a change on the primary but not on the backup. Returns its seq. */
static uint64_t
change(enum change_kind kind, const char *path, const char *to)
{
    applied(0, enqueue(kind, path, to));
    check(journal_receive(to_router)->tag == COMMITTED);
    return envelope_message(journal_heard)->committed.seq;
}

static void
catch_up(void)
{
    check(journal_receive(to_backup)->tag == APPLY);
    applied(1, envelope_message(journal_heard)->apply.attempt);
}

/* ---- queries --------------------------------------------------------------------------------- */

static struct message_routed
ask(const char *path, uint64_t stale_ms, uint64_t min_seq)
{
    journal_send((struct message){ .tag = ROUTE,
        .route = { .request = 7,
            .path = view_of(path),
            .stale_ms = stale_ms,
            .min_seq = min_seq } });
    check(journal_receive(to_router)->tag == ROUTED);
    check(envelope_message(journal_heard)->routed.request == 7);
    return envelope_message(journal_heard)->routed;
}

static uint64_t
who(const char *path, uint64_t stale_ms, uint64_t min_seq)
{
    struct message_routed routed = ask(path, stale_ms, min_seq);

    /* Each copy is in exactly one set. */
    check((routed.copies ^ routed.refused) == (BACKUP | OPERATORS));
    return routed.copies;
}

/* The backup's pending change according to the last answer, or NULL. */
static const struct message_stale *
staleness_of(unsigned number)
{
    static struct message message;
    struct view body = body_view(envelope_body(journal_heard));

    while (message_next(&body, &message)) {
        check(message.tag == STALE);
        if (message.stale.backup == number)
            return &message.stale;
    }
    return NULL;
}

static void
who_lacks_a_change_may_not_answer_until_it_has_it(void)
{
    begin();
    check(who("/a", 0, 0) == (BACKUP | OPERATORS));
    change(PUT, "/a", "");
    check(who("/a", 0, 0) == OPERATORS);
    check(who("/b", 0, 0) == (BACKUP | OPERATORS));
    catch_up();
    check(who("/a", 0, 0) == (BACKUP | OPERATORS));
    journal_end();
}

/* A client that has seen a change on the primary must not see the older state. */
static void
who_lacks_what_the_primary_may_show_may_not_answer(void)
{
    static const struct {
        enum change_kind kind;
        const char *path, *to, *asked;
        bool is_concerned;
    } rows[] = {
        { PUT, "/d/a", "", "/d/a", true },
        { PUT, "/d/a", "", "/d/b", false },
        { PUT, "/d/a", "", "/d/ab", false },
        { REMOVE_TREE, "/d", "", "/d/a", true },
        { RENAME, "/d/a", "/e/a", "/d/a", true },
        { RENAME, "/d/a", "/e/a", "/e/a", true },
        { RENAME, "/d/a", "/e/a", "/e/b", false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message_routed routed;

        begin();
        change(MKDIR, "/x", "");
        catch_up();
        enqueue(rows[i].kind, rows[i].path, rows[i].to);
        routed = ask(rows[i].asked, 0, 0);
        check(!(routed.copies & BACKUP) == rows[i].is_concerned);
        check(routed.seq == (rows[i].is_concerned ? 1 : 2));
        check(who(rows[i].asked, LATER_MS, 0) == (BACKUP | OPERATORS));
        journal_end();
    }
}

static void
a_change_above_the_path_counts_too(void)
{
    begin();
    change(PUT, "/d/a", "");
    catch_up();
    change(REMOVE_TREE, "/d", "");
    check(who("/d/a", 0, 0) == OPERATORS);
    catch_up();
    check(who("/d/a", 0, 0) == (BACKUP | OPERATORS));
    journal_end();
}

static void
who_may_be_older_says_how_old(void)
{
    uint64_t first, second;

    begin();
    first = change(PUT, "/a", "");
    catch_up();
    second = change(PUT, "/a", "");
    check(who("/a", LATER_MS, 0) == (BACKUP | OPERATORS));
    check(staleness_of(0)->seq == first && staleness_of(0)->stale_ms < LATER_MS);
    check(who("/a", UINT64_MAX, 0) == (BACKUP | OPERATORS) && staleness_of(0)->seq == first);
    while (who("/a", 1, 0) != OPERATORS)
        ; /* until the change is 1 ms old */
    catch_up();
    check(who("/a", UINT64_MAX, 0) == (BACKUP | OPERATORS) && !staleness_of(0));
    check(ask("/a", 0, 0).seq == second);
    journal_end();
}

static void
a_change_that_is_asked_for_is_in_every_answer(void)
{
    uint64_t first, second;

    begin();
    first = change(PUT, "/a", "");
    catch_up();
    second = change(PUT, "/a", "");
    check(who("/a", UINT64_MAX, first) == BACKUP);
    check(who("/a", UINT64_MAX, second) == 0);
    check(who("/b", UINT64_MAX, second) == BACKUP);
    catch_up();
    check(who("/a", UINT64_MAX, second) == BACKUP);
    journal_end();
}

/* Even if a newer change has replaced the change in the queue. */
static void
a_change_that_is_on_its_way_is_lacking(void)
{
    uint64_t first, attempt;

    begin();
    first = change(PUT, "/d/a", "");
    check(journal_receive(to_backup)->tag == APPLY);
    attempt = envelope_message(journal_heard)->apply.attempt;
    change(PUT, "/d/a", "");
    check(who("/d/a", UINT64_MAX, first) == 0);
    check(who("/d/a", UINT64_MAX, 0) == (BACKUP | OPERATORS) && staleness_of(0)->seq == first - 1);
    applied(1, attempt);
    check(who("/d/a", UINT64_MAX, first) == BACKUP);
    journal_end();
}

/* The removal of a tree drops the pending changes in the tree, so their age is unknown. */
static void
a_change_that_a_later_one_covers_is_lacking(void)
{
    uint64_t first;

    begin();
    change(PUT, "/x", ""); /* delays the next changes */
    first = change(PUT, "/d/a", "");
    change(REMOVE_TREE, "/d", "");
    check(who("/d/a", UINT64_MAX, first) == 0);
    check(who("/d/a", LATER_MS, 0) == OPERATORS);
    check(who("/d/a", UINT64_MAX, 0) == (BACKUP | OPERATORS));
    check(staleness_of(0)->seq == 0 && staleness_of(0)->stale_ms == UINT64_MAX);
    journal_end();
}

static void
a_change_that_nobody_made_yet_is_told(void)
{
    uint64_t made, attempt;

    begin();
    made = change(PUT, "/a", "");
    check(!ask("/a", 0, made).ahead && ask("/a", 0, made + 1).ahead);
    attempt = enqueue(PUT, "/a", "");
    check(ask("/a", 0, made + 1).ahead && !ask("/a", 0, made).ahead);
    change(PUT, "/b", "");
    check(!ask("/a", 0, made + 2).ahead); /* the previous change is still in progress */
    applied(0, attempt);
    check(journal_receive(to_router)->tag == COMMITTED);
    check(!ask("/a", 0, made + 1).ahead);
    journal_end();
}

static void
an_operators_own_copy_answers_whatever_it_has(void)
{
    begin();
    change(PUT, "/a", "");
    check(who("/a", 0, 0) == OPERATORS);
    check(staleness_of(1)->seq == 0 && staleness_of(1)->stale_ms == UINT64_MAX);
    journal_end();
}

/* The reader finds exactly one file on the primary. */
static void
find(const char *path)
{
    struct message found = { .tag = PLACE, .place = { .path = view_of(path), .size = 1 } };
    char packed[64];
    struct body body;

    check(journal_receive(to_reader)->tag == WALK);
    body_copy(&body, (struct view){ packed, message_pack(&found, packed, sizeof packed) });
    journal_send_with(
        (struct message){ .tag = WALKED,
            .walked = { .ticket = envelope_message(journal_heard)->walk.ticket, .count = 1 } },
        &body);
}

/* Start a fill. Returns the attempt that compares /a. */
static uint64_t
begin_comparison(void)
{
    uint64_t attempt;

    begin_filling(true);
    check(who("/a", 0, 0) == OPERATORS);
    check(journal_receive(to_backup)->tag == APPLY); /* the search for extra files on the backup */
    attempt = envelope_message(journal_heard)->apply.attempt;
    check(!envelope_message(journal_heard)->apply.removes);
    find("/a"); /* first count, then compare */
    find("/a");
    applied(1, attempt);
    check(journal_receive(to_backup)->tag == APPLY &&
        view_is(envelope_message(journal_heard)->apply.path, "/a"));
    return envelope_message(journal_heard)->apply.attempt;
}

/* The data for the fill may have been read before the change. */
static void
the_first_change_after_a_start_is_not_taken_for_what_a_backup_is_filled_with(void)
{
    const uint64_t attempt = begin_comparison();

    change(PUT, "/a", "");
    applied(1, attempt);
    check(who("/a", 0, 0) == OPERATORS);
    catch_up();
    check(who("/a", 0, 0) == (BACKUP | OPERATORS));
    journal_end();
}

/* The comparison finds a newer /a on the backup. True if the next order sets the file aside. */
static bool
is_set_aside(uint64_t attempt)
{
    journal_send((struct message){ .tag = EXTRA,
        .extra = { .store = 1, .attempt = attempt, .path = view_of("/a"), .differs = true } });
    journal_send((struct message){ .tag = APPLIED,
        .applied = { .store = 1, .attempt = attempt, .outcome = RETRY, .cause = CAUSE_BUSY } });
    check(journal_receive(to_backup)->tag == APPLY);
    return envelope_message(journal_heard)->apply.sets_aside;
}

/* The rename puts an older file at /a on the primary, so the backup's file only looks newer. */
static void
only_a_newer_file_that_no_change_explains_is_set_aside(void)
{
    uint64_t attempt;

    check(is_set_aside(begin_comparison()));
    journal_end();
    attempt = begin_comparison();
    enqueue(RENAME, "/old", "/a");
    check(!is_set_aside(attempt));
    journal_end();
    attempt = begin_comparison();
    change(RENAME, "/old", "/a");
    check(!is_set_aside(attempt));
    journal_end();
}

/* The copy may have been read before the primary had the change. */
static void
a_copy_made_anew_does_not_stand_for_a_change_under_way(void)
{
    uint64_t attempt;

    begin();
    change(PUT, "/a", "");
    catch_up();
    attempt = enqueue(PUT, "/a", "");
    journal_send((struct message){ .tag = MEND, .mend = { .backup = 0, .path = view_of("/a") } });
    check(!journal_receive_soon(to_backup)); /* the change will replace the copy */
    applied(0, attempt);
    check(journal_receive(to_router)->tag == COMMITTED);
    catch_up();
    check(who("/a", 0, 0) == (BACKUP | OPERATORS));
    journal_end();
}

/* The backup's file may be older than the policy. */
static void
who_shall_not_have_a_file_may_not_answer(void)
{
    journal_excludes = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"log\"]}";
    begin();
    change(PUT, "/a.log", "");
    catch_up();
    change(PUT, "/a", "");
    catch_up();
    check(who("/a.log", 0, 0) == OPERATORS && who("/a.log", LATER_MS, 0) == OPERATORS);
    check(who("/a", 0, 0) == (BACKUP | OPERATORS));
    journal_end();
    journal_excludes = "";
}

static const struct test tests[] = {
    { "only a newer file that no change explains is set aside",
        only_a_newer_file_that_no_change_explains_is_set_aside },
    { "who shall not have a file may not answer", who_shall_not_have_a_file_may_not_answer },
    { "a copy that is made anew does not stand for a change under way",
        a_copy_made_anew_does_not_stand_for_a_change_under_way },
    { "the first change after a start is not taken for what a backup is filled with",
        the_first_change_after_a_start_is_not_taken_for_what_a_backup_is_filled_with },
    { "who lacks a change may not answer until it has it",
        who_lacks_a_change_may_not_answer_until_it_has_it },
    { "who lacks what the primary may show may not answer",
        who_lacks_what_the_primary_may_show_may_not_answer },
    { "a change above the path counts, too", a_change_above_the_path_counts_too },
    { "who may be older says how old", who_may_be_older_says_how_old },
    { "a change that is asked for is in every answer",
        a_change_that_is_asked_for_is_in_every_answer },
    { "a change that is on its way is lacking", a_change_that_is_on_its_way_is_lacking },
    { "a change that a later one covers is lacking", a_change_that_a_later_one_covers_is_lacking },
    { "a change that nobody made yet is told", a_change_that_nobody_made_yet_is_told },
    { "an operator's own copy answers whatever it has",
        an_operators_own_copy_answers_whatever_it_has },
};

TEST_MAIN(tests)

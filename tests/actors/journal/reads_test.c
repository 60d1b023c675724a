/* reads_test - which backups may answer a read. */

#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

static struct message_routed routed;

static void
begin(bool receives)
{
    journal_begin_with(&(struct journal_backup){ .name = "b1",
                           .kind = backend_kind_find("local"),
                           .place_id = "",
                           .receives = receives,
                           .serves_reads = true },
        1, JOURNAL_CONCURRENCY);
    if (receives)
        backup_catch_up(to_backup);
}

/* Returns the attempt at the primary. */
static struct gate_call *
commit(enum change_kind kind, const char *path)
{
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = 1,
            .kind = kind,
            .path = view_of(path),
            .hash = view_of(kind == PUT ? "the 32 bytes of the file's hash." : "") } });
    return gate_change();
}

static void
finish(struct gate_call *attempt)
{
    gate_pass(attempt);
    check(journal_receive(to_router)->tag == COMMITTED);
}

static bool
may_answer(const char *path, uint64_t stale_ms, uint64_t min_seq)
{
    journal_send(
        (struct message){ .tag = ROUTE, .route = { 1, view_of(path), stale_ms, min_seq, false } });
    check(journal_receive(to_router)->tag == ROUTED);
    routed = envelope_message(journal_received)->routed;
    return routed.copies == 1;
}

static void
a_backup_answers_only_when_it_has_every_change_of_the_path_and_its_parents(void)
{
    begin(true);
    for (int removes = 0; removes < 2; removes++) {
        struct gate_call *attempt = removes ? commit(REMOVE_TREE, "/d") : commit(PUT, "/d/f");

        check(!may_answer("/d/f", 0, 0) && may_answer("/other", 0, 0));
        finish(attempt);
        check(!may_answer("/d/f", 0, 0));
        backup_answer(backup_await_offer(to_backup, "/d/f"), DONE, CAUSE_NONE);
        check(may_answer("/d/f", 0, 0));
    }
    journal_end();
}

static void
a_failed_path_is_not_served_after_the_cursor_has_passed(void)
{
    begin(true);
    finish(commit(PUT, "/f"));
    backup_answer(backup_await_offer(to_backup, "/f"), RETRY, CAUSE_IO);
    backup_catch_up(to_backup);
    check(!may_answer("/f", 0, 0));
    journal_end();
}

static void
an_older_copy_tells_its_age_and_lacks_no_change_that_the_client_names(void)
{
    struct message m;
    struct view stales;

    begin(true);
    finish(commit(PUT, "/f"));
    check(may_answer("/f", 60000, 0));
    stales = body_view(envelope_body(journal_received));
    check(message_next(&stales, &m) && m.stale.stale_ms > 0 && m.stale.seq == 0);
    check(!may_answer("/f", 60000, 1) && !routed.ahead);
    check(!may_answer("/f", 60000, 2) && routed.ahead);
    journal_end();
}

static void
an_excluded_file_is_not_served(void)
{
    journal_excludes = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"x\"]}";
    begin(true);
    journal_excludes = "";
    finish(commit(PUT, "/f.x"));
    backup_catch_up(to_backup);
    check(!may_answer("/f.x", UINT64_MAX, 0));
    journal_end();
}

static void
an_operators_own_copy_answers_with_any_version(void)
{
    begin(false);
    finish(commit(PUT, "/f"));
    check(may_answer("/f", 0, 0));
    journal_end();
}

static const struct test tests[] = {
    { "a backup answers only when it has every change of the path and its parents",
        a_backup_answers_only_when_it_has_every_change_of_the_path_and_its_parents },
    { "a failed path is not served after the cursor has passed",
        a_failed_path_is_not_served_after_the_cursor_has_passed },
    { "an older copy tells its age, and lacks no change that the client names",
        an_older_copy_tells_its_age_and_lacks_no_change_that_the_client_names },
    { "an excluded file is not served", an_excluded_file_is_not_served },
    { "an operator's own copy answers with any version",
        an_operators_own_copy_answers_with_any_version },
};

TEST_MAIN(tests)

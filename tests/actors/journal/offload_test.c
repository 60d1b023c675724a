/*
 * offload_test - which backups are asked to keep a redirected file, and when the primary removes
 * the content.
 */

#include "actors/journal/core/decide.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

static struct inbox *to_other;

static void
begin_with_two_targets(void)
{
    const struct journal_backup here = { .name = "b1",
        .kind = backend_kind_find("memory"),
        .args = { .place = "here" },
        .place_id = "",
        .receives = true };
    struct journal_backup both[] = { here, here };

    both[1].name = "b2";
    both[1].args.place = "there";
    to_other = inbox_open("backup/1");
    journal_redirects = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"bin\"], "
                        "\"target\": [\"b1\", \"b2\"]}";
    journal_begin_with(both, 2, JOURNAL_CONCURRENCY);
    journal_redirects = "";
}

static void
write_redirected(void)
{
    journal_commit((struct message_commit){ .request = 1,
        .kind = PUT,
        .path = view_of("/default/resources/a.bin"),
        .targets = 3 });
    gate_pass(gate_change());
    check(journal_receive(to_router)->tag == COMMITTED);
}

static void
a_refusing_target_does_not_delay_the_release(void)
{
    begin_with_two_targets();
    write_redirected();
    backup_answer(backup_await_redirected(to_backup), REFUSED, CAUSE_UNSUPPORTED);
    backup_answer(backup_await_redirected(to_other), DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE &&
        envelope_message(journal_received)->release_file.content_id == 1);
    journal_end();
    inbox_close(&to_other);
}

/* Each request takes the path's lock, so a client would wait behind all of them. */
static void
a_second_target_does_not_repeat_the_release(void)
{
    struct backup_work first, second;

    begin_with_two_targets();
    write_redirected();
    first = backup_await_redirected(to_backup);
    second = backup_await_redirected(to_other);
    backup_answer(first, DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE);
    backup_answer(second, DONE, CAUSE_NONE);
    check(!journal_receive_soon(to_router));
    journal_end();
    inbox_close(&to_other);
}

enum { A = 1, B = 2, OLD = 4 }; /* two targets, and a former target */

static void
no_place_gives_content_up_before_a_target_has_hashed_it(void)
{
    static const struct {
        const char *why;
        bool is_released, is_moved;
        uint64_t targets, holders, applied, hashed;
        enum offload_step step;
    } rows[] = {
        { "no rule", false, false, 0, OLD, 0, 0, OFFLOAD_FORGET },
        { "the primary has the only copy", false, false, A, 0, A, 0, OFFLOAD_WAIT },
        { "only a former target has it", false, false, A, OLD, 0, OLD, OFFLOAD_WAIT },
        { "the target lacks this row", false, false, A, A, 0, A, OFFLOAD_WAIT },
        { "no hash for this row", false, false, A, A, A, 0, OFFLOAD_HASH },
        { "one target is enough", false, false, A | B, B, B, B, OFFLOAD_RELEASE },
        { "a target is late", true, false, A | B, B, B, B, OFFLOAD_WAIT },
        { "all is done", true, true, A, A, A, 0, OFFLOAD_CLOSE },
        { "imported without a rule", true, false, 0, 0, 0, 0, OFFLOAD_WAIT },
        { "the end of a rule moves nothing", true, false, 0, OLD, 0, 0, OFFLOAD_CLOSE },
        { "moved out of its rule", true, true, 0, OLD, 0, 0, OFFLOAD_RECALL },
        { "a new target lacks it", true, true, A | B, A | OLD, A | B, A, OFFLOAD_WAIT },
        { "a new target lacks this row", true, true, A | B, A | B | OLD, A, A, OFFLOAD_WAIT },
        { "only the former target has hashed", true, true, A, A | OLD, A, OLD, OFFLOAD_HASH },
        { "all new targets have it", true, true, A, A | OLD, A, A, OFFLOAD_DROP_FORMER },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct offload_facts facts = { rows[i].is_released, rows[i].is_moved, true, true,
            rows[i].targets, rows[i].holders, rows[i].applied, rows[i].hashed };

        if (decide_offload(facts) != rows[i].step)
            fprintf(stderr, "%s\n", rows[i].why);
        check(decide_offload(facts) == rows[i].step);
        facts.has_hash = false;
        check(decide_offload(facts) == OFFLOAD_WAIT);
        facts.may_get_hash = false;
        check(decide_offload(facts) == (facts.is_released ? OFFLOAD_WAIT : OFFLOAD_FORGET));
    }
}

static const struct test tests[] = {
    { "no place gives content up before a target has hashed it",
        no_place_gives_content_up_before_a_target_has_hashed_it },
    { "a refusing target does not delay the release",
        a_refusing_target_does_not_delay_the_release },
    { "a second target does not repeat the release", a_second_target_does_not_repeat_the_release },
};

TEST_MAIN(tests)

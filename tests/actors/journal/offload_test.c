/*
 * offload_test - which backups are asked to keep a redirected file, and when the primary removes
 * the content.
 */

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
    backup_answer(backup_await_keep(to_backup), REFUSED, CAUSE_UNSUPPORTED);
    backup_answer(backup_await_keep(to_other), DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE &&
        envelope_message(journal_received)->release_file.content_id == 1);
    journal_end();
    inbox_close(&to_other);
}

static const struct test tests[] = {
    { "a refusing target does not delay the release",
        a_refusing_target_does_not_delay_the_release },
};

TEST_MAIN(tests)

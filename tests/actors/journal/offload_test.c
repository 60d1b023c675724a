/* Which backups are asked to keep a redirected file, and when the primary removes the content. */

#include "actors/journal/kinds.h"
#include "tests/actors/support/journal_place.h"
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
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = 1,
            .kind = PUT,
            .path = view_of("/default/resources/a.bin"),
            .size = 1,
            .mtime_ns = 5,
            .hash = view_of("the 32 bytes of the file's hash."),
            .targets = 3 } });
    check(journal_receive(to_primary)->tag == APPLY);
    journal_send((struct message){ .tag = APPLIED,
        .applied = { .attempt = envelope_message(journal_heard)->apply.attempt } });
    check(journal_receive(to_router)->tag == COMMITTED);
}

static void
a_target_that_can_keep_nothing_holds_up_no_other(void)
{
    begin_with_two_targets();
    write_redirected();
    backup_answer(backup_await_keep(to_backup), REFUSED, CAUSE_UNSUPPORTED);
    backup_answer(backup_await_keep(to_other), DONE, CAUSE_NONE);
    check(!journal_receive_soon(to_router)); /* until the primary's file is proved */
    check(journal_receive(to_primary)->apply.kind == APPLY_PROVE);
    journal_send((struct message){ .tag = APPLIED,
        .applied = { .attempt = envelope_message(journal_heard)->apply.attempt } });
    check(journal_receive(to_router)->tag == OFFLOAD &&
        envelope_message(journal_heard)->offload.content_id == 1);
    journal_end();
    inbox_close(&to_other);
}

static const struct test tests[] = {
    { "a target that can keep nothing holds up no other",
        a_target_that_can_keep_nothing_holds_up_no_other },
};

TEST_MAIN(tests)

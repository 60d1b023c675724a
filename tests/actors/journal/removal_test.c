/* removal_test - the journal takes other changes while it removes a large tree from a disk. */

#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

#include <sched.h>
#include <string.h>

#define TREE "/default/tree"

enum { REMOVAL = 1, WRITE_ELSEWHERE = 2 }; /* the requests */

enum phase { NO_PHASE, EXAMINATION, UNLINKING };

static _Atomic enum phase held_phase;
static _Atomic bool is_held, has_begun_unlinking, was_written_before_unlinking;
static const struct backend_kind *local;

/* Stop the journal's thread at the beginning of a phase, until the test has sent its message. */
static void
hold(enum phase phase)
{
    is_held = held_phase == phase;
    while (held_phase == phase)
        sched_yield();
}

static enum outcome
list_after_hold(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    if (strcmp(listing->path, TREE) == 0)
        hold(EXAMINATION);
    return local->list(self, fiber, listing, names, report);
}

static enum outcome
change_after_hold(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    if (change->kind == MKDIR)
        was_written_before_unlinking = !has_begun_unlinking;
    if (strcmp(change->path, TREE) == 0) {
        has_begun_unlinking = true;
        hold(UNLINKING);
    }
    return local->change(self, fiber, change, report);
}

/* Start the removal, and return when it has reached the phase. Directories need no rows. */
static void
begin_removal(enum phase phase)
{
    static struct backend_kind disk;

    local = backend_kind_find("local");
    disk = *local;
    disk.list = list_after_hold;
    disk.change = change_after_hold;
    journal_primary = &disk;
    is_held = has_begun_unlinking = false;
    journal_begin();
    journal_run("mkdir -p ." TREE " && cd ." TREE " && seq 2000 | xargs mkdir");
    held_phase = phase;
    journal_commit(
        (struct message_commit){ .request = REMOVAL, .kind = REMOVE_TREE, .path = view_of(TREE) });
    while (!is_held)
        sched_yield();
}

static void
expect_answer(uint64_t request)
{
    const struct message *m = journal_receive(to_router);

    check(m->tag == COMMITTED && m->committed.request == request);
    check(m->committed.cause == CAUSE_NONE);
}

static void
expect_no_tree(void)
{
    journal_run("test ! -e ." TREE " && test -z \"$(find . -name '" BACKEND_TEMPORARY "*')\"");
}

static void
write_during(enum phase phase)
{
    begin_removal(phase);
    journal_commit((struct message_commit){ .request = WRITE_ELSEWHERE,
        .kind = MKDIR,
        .path = view_of("/default/other") });
    held_phase = NO_PHASE;
    expect_answer(WRITE_ELSEWHERE);
    expect_answer(REMOVAL);
    expect_no_tree();
    check(was_written_before_unlinking == (phase == EXAMINATION));
}

static void
a_write_overtakes_the_examination_of_a_large_tree(void)
{
    write_during(EXAMINATION);
    journal_end();
}

static void
a_write_overtakes_the_removal_of_a_large_tree(void)
{
    write_during(UNLINKING);
    journal_stop(); /* without a checkpoint */
    journal_start();
    expect_no_tree();
    journal_run("test -d default/other");
    journal_end();
}

static void
a_stop_in_the_middle_of_a_removal_leaves_no_trash(void)
{
    begin_removal(UNLINKING);
    held_phase = NO_PHASE;
    journal_stop();
    expect_no_tree();
    journal_start();
    journal_end();
}

static const struct test tests[] = {
    { "a write overtakes the examination of a large tree",
        a_write_overtakes_the_examination_of_a_large_tree },
    { "a write overtakes the removal of a large tree",
        a_write_overtakes_the_removal_of_a_large_tree },
    { "a stop in the middle of a removal leaves no trash",
        a_stop_in_the_middle_of_a_removal_leaves_no_trash },
};

TEST_MAIN(tests)

/* polls_test - many polls of the change feed do not keep the journal from its other work. */

#include "base/disk.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>

enum { ROWS = 20, POLLS = 200 };

static _Atomic enum { RUNNING, HOLD_NEXT, HOLDING } sync_state;

static int
held_datasync(int fd)
{
    if (sync_state == HOLD_NEXT)
        sync_state = HOLDING;
    while (sync_state == HOLDING)
        poll(NULL, 0, 1);
    return disk_real.datasync(fd);
}

static void
send_directory(uint64_t number)
{
    char path[32];

    snprintf(path, sizeof path, "/d%u", (unsigned) number);
    journal_commit(
        (struct message_commit){ .request = number, .kind = MKDIR, .path = view_of(path) });
}

static void
send_poll(uint64_t id, const char *cursor)
{
    journal_send((struct message){ .tag = CHANGES,
        .changes = { .id = id, .uri = view_of("/elsewhere"), .cursor = view_of(cursor) } });
}

/* Let the journal find all the messages that we send meanwhile in a single turn. */
static void
hold_journal(void)
{
    sync_state = HOLD_NEXT;
    send_directory(ROWS + 1);
    while (sync_state != HOLDING)
        poll(NULL, 0, 1);
}

/* The last poll has an expired cursor. It needs no rows, so its refusal shows where the turn has ended. */
static void
a_turn_ends_before_all_polls_are_answered(void)
{
    struct disk holding = disk_real;
    unsigned answered = 0;

    holding.datasync = held_datasync;
    disk = &holding;
    journal_begin();
    for (uint64_t number = 1; number <= ROWS; number++) {
        send_directory(number);
        gate_pass(gate_change());
        check(journal_receive(to_router)->tag == COMMITTED);
    }
    send_poll(1, "now");
    gate_pass(gate_flush()); /* records that somebody follows */
    check(journal_receive(to_router)->tag == PAGE_RESPONSE);

    hold_journal();
    for (uint64_t id = 1; id <= POLLS; id++)
        send_poll(id, "");
    send_poll(POLLS + 1, "1-0-0-0-0-0");
    sync_state = RUNNING;
    while (journal_receive(to_router)->page_response.outcome == DONE)
        answered++;
    check(answered > 0 && answered < POLLS);
    for (; answered < POLLS; answered++)
        check(journal_receive(to_router)->page_response.request == answered + 1);
    gate_pass(gate_change());
    journal_end();
    disk = &disk_real;
}

static const struct test tests[] = {
    { "a turn ends before all polls are answered", a_turn_ends_before_all_polls_are_answered },
};

TEST_MAIN(tests)

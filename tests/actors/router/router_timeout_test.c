/*
 * router_timeout_test - an upload stalls because the primary is slow. The client is not at fault.
 */

#include "base/clock.h"
#include "base/disk.h"
#include "tests/actors/support/server.h"
#include "tests/check.h"

#include <poll.h>
#include <stdatomic.h>
#include <string.h>

enum { PIECE_BYTES = 1 << 20 /* chunk_bytes */ };

static const struct clock_source *clock_real;
static _Atomic uint64_t ahead_ns;
static atomic_bool is_stalled;

static uint64_t
shifted_ns(void)
{
    return clock_real->monotonic_ns() + ahead_ns;
}

static ssize_t
pwrite_when_it_can(int fd, const void *from, size_t length, off_t offset)
{
    while (is_stalled && length == PIECE_BYTES)
        poll(NULL, 0, 1);
    return disk_real.pwrite(fd, from, length, offset);
}

/*
 * The client has used all its credit and waits for more. Meanwhile, the client shows signs of life.
 */
static void
an_upload_does_not_time_out_while_the_primary_is_slow(void)
{
    const struct clock_source shifted = { shifted_ns, clock_source->wall_ns };
    static char bytes[PIECE_BYTES];
    struct disk slow = disk_real;
    void *client;

    memset(bytes, 'x', sizeof bytes); /* zeros would become a hole, without a write */
    clock_real = clock_source;
    clock_source = &shifted;
    slow.pwrite = pwrite_when_it_can;
    disk = &slow;
    is_stalled = true;
    server_begin("\"credit_bytes\": 1048576");
    client = client_greeted();
    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = 1,
                .uri = view_of("viking://resources/a.txt"),
                .size = 2 * PIECE_BYTES,
                .acks = UINT64_MAX } },
        bytes, PIECE_BYTES);
    for (int i = 0; i < 10; i++) {
        ahead_ns += UINT64_C(10000000000);
        check(client_asks(client, (struct message){ .tag = PING, .ping = { 9 } })->outcome == DONE);
    }
    is_stalled = false;
    check(client_receive(client)->tag == GO);
    client_send_with(client,
        (struct message){ .tag = DATA, .data = { .id = 1, .offset = PIECE_BYTES, .last = true } },
        bytes, PIECE_BYTES);
    check(client_answer(client)->outcome == DONE);
    server_end();
    disk = &disk_real;
    clock_source = clock_real;
}

static const struct test tests[] = {
    { "an upload does not time out while the primary is slow",
        an_upload_does_not_time_out_while_the_primary_is_slow },
};

TEST_MAIN(tests)

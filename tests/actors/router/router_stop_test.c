/*
 * router_stop_test - a server that stops: the requests that it still serves, and its answer to the
 * rest.
 */

#include "tests/actors/support/server.h"
#include "tests/check.h"

#include <poll.h>
#include <stdint.h>

#define FILE_URI "viking://resources/a.txt"

enum { PIECE_BYTES = 1 << 20 /* chunk_bytes */ };

static const uint64_t a_ping = UINT64_C(1) << 63 | 1; /* an id in libknarr's format */

/* Return a client whose upload lacks only its second piece. */
static void *
begin_upload(uint64_t id)
{
    static const char bytes[PIECE_BYTES];
    void *client = client_greeted();

    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = id,
                .uri = view_of(FILE_URI),
                .size = PIECE_BYTES + 3,
                .acks = UINT64_MAX } },
        bytes, PIECE_BYTES);
    check(client_asks(client, (struct message){ .tag = PING, .ping = { a_ping } })->id == a_ping);
    return client;
}

static void
end_upload(void *client, uint64_t id)
{
    client_send_with(client,
        (struct message){ .tag = DATA, .data = { .id = id, .offset = PIECE_BYTES, .last = true } },
        "end", 3);
}

static void
an_upload_in_progress_completes_during_the_stop(void)
{
    const struct message_answer *answer;
    void *client;

    server_begin("");
    client = begin_upload(7);
    server_begin_stop();
    poll(NULL, 0, 100); /* the server waits for the rest */
    end_upload(client, 7);
    answer = client_answer(client);
    check(answer->id == 7 && answer->outcome == DONE);
    server_end();
}

static void
leaving_shows_that_a_late_request_had_no_effect(void)
{
    const struct message *message;
    void *client;

    server_begin("");
    client = begin_upload(7);
    server_begin_stop();
    client_send(client,
        (struct message){ .tag = DELETE, .delete = { .id = 8, .uri = view_of(FILE_URI) } });
    end_upload(client, 7);
    check(client_answer(client)->id == 7);
    message = client_receive(client);
    check(message->tag == LEAVING && message->leaving.last_id == 7);
    server_end();
}

static void
after_a_restart_only_a_change_at_the_journal_may_not_be_repeated(void)
{
    const struct message *message;
    void *client;

    server_begin("");
    server_stop_journal();
    client = client_greeted();
    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = 7, .uri = view_of("viking://resources/log"), .how = 1, .size = 1 } },
        "x", 1);
    client_send(client,
        (struct message){ .tag = DELETE, /* waits for the lock */
            .delete = { .id = 8, .uri = view_of("viking://resources/log") } });
    check(client_asks(client, (struct message){ .tag = PING, .ping = { a_ping } })->id == a_ping);
    server_begin_restart();
    do
        message = client_receive(client);
    while (message->tag == GO);
    check(message->tag == LEAVING && message->leaving.last_id == 7);
    server_end();
}

static const struct test tests[] = {
    { "an upload in progress completes during the stop",
        an_upload_in_progress_completes_during_the_stop },
    { "LEAVING shows that a late request had no effect",
        leaving_shows_that_a_late_request_had_no_effect },
    { "after a restart, only a change at the journal may not be repeated",
        after_a_restart_only_a_change_at_the_journal_may_not_be_repeated },
};

TEST_MAIN(tests)

/* The journal is replaced while clients are served. */

#include "tests/actors/support/server.h"
#include "tests/check.h"

#define ROOT "viking://resources/"

static struct message
write_of(uint64_t id, const char *uri)
{
    return (struct message){ .tag = WRITE,
        .write = { .id = id, .uri = view_of(uri), .size = 1, .acks = UINT64_MAX } };
}

static void
changes_wait_and_reads_do_not(void)
{
    void *client, *other;

    server_begin("");
    client = client_greeted();
    other = client_greeted();
    client_writes(client, ROOT "a", "before");
    server_pause();
    client_say_with(client, write_of(7, ROOT "a"), "x", 1);
    check(client_hears_nothing(client, 50));
    check(client_reads(other, ROOT "a", "before"));
    server_resume("");
    check(client_answer(client)->outcome == DONE);
    check(client_reads(other, ROOT "a", "x"));
    server_end();
}

/* The stage belongs to the router and the primary's store. No journal may remove the stage. */
static void
an_upload_goes_on(void)
{
    void *client;

    server_begin("\"journal_body_bytes\": 0");
    client = client_greeted();
    client_say_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = 1, .uri = view_of(ROOT "a"), .size = 4, .acks = UINT64_MAX } },
        "ab", 2);
    check(client_hear(client)->tag == GO);
    server_pause();
    server_resume("\"credit_bytes\": 1048576");
    client_say_with(client,
        (struct message){ .tag = DATA, .data = { .id = 1, .offset = 2, .last = true } }, "cd", 2);
    check(client_answer(client)->outcome == DONE);
    check(client_reads(client, ROOT "a", "abcd"));
    server_end();
}

static const struct test tests[] = {
    { "changes wait for the next journal, and reads do not", changes_wait_and_reads_do_not },
    { "an upload goes on over two journals", an_upload_goes_on },
};

TEST_MAIN(tests)

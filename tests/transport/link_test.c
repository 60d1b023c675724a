/*
 * link_test - order, gaps and the rate limit of a session.
 */

#include "transport/link.h"

#include "tests/check.h"

#include <zmq.h>

/* Two ends of a link, and their connection. */
struct end {
    struct link link;
    void *socket;
    uint64_t next; /* the number that the next message must carry */
};

static void *context;
static struct end ends[2];
static uint64_t state;

static unsigned
chance(unsigned bound)
{
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (unsigned) (state >> 33) % bound;
}

static void
connect_ends(void)
{
    for (unsigned i = 0; i < 2; i++)
        ends[i].socket = zmq_socket(context, ZMQ_PAIR);
    check(zmq_bind(ends[0].socket, "inproc://link") == 0);
    check(zmq_connect(ends[1].socket, "inproc://link") == 0);
}

/* Close both sockets. Messages in transit are lost. */
static void
cut(void)
{
    const int linger = 0;

    zmq_unbind(ends[0].socket, "inproc://link");
    for (unsigned i = 0; i < 2; i++) {
        zmq_setsockopt(ends[i].socket, ZMQ_LINGER, &linger, sizeof linger);
        zmq_close(ends[i].socket);
        ends[i].socket = NULL;
    }
}

static void
begin(uint64_t rate)
{
    context = zmq_ctx_new();
    for (unsigned i = 0; i < 2; i++) {
        ends[i] = (struct end){ .next = 1 };
        link_begin(&ends[i].link, 7, rate, -1);
    }
    connect_ends();
}

static void
end(void)
{
    cut();
    link_end(&ends[0].link);
    link_end(&ends[1].link);
    zmq_ctx_term(context);
}

/* Send a message with its own number as the body. */
static void
send_next(struct end *from)
{
    char text[24];
    struct body body;

    snprintf(text, sizeof text, "%llu", (unsigned long long) from->link.sent + 1);
    body_copy(&body, view_of(text));
    link_send(&from->link, from->socket, NULL, &(struct message){ .tag = END_SESSION }, &body);
    body_clear(&body);
}

static bool
receive(struct end *at)
{
    char text[24];
    struct link_message incoming;

    if (link_message_receive(at->socket, false, &incoming) != 1)
        return false;
    check(incoming.session == 7);
    check(link_receive(&at->link, &incoming));
    if (incoming.has_header) {
        struct view header = body_view(&incoming.header);
        struct message message;

        snprintf(text, sizeof text, "%llu", (unsigned long long) at->next++);
        check(view_is(body_view(&incoming.body), text));
        check(message_next(&header, &message) && message.tag == END_SESSION);
    }
    link_message_clear(&incoming);
    return true;
}

static void
each_message_arrives_once_and_in_order(void)
{
    begin(0);
    for (unsigned i = 0; i < 300; i++) {
        if (chance(2))
            send_next(&ends[chance(2)]);
        else
            receive(&ends[chance(2)]);
    }
    for (unsigned i = 0; i < 2; i++) {
        while (receive(&ends[i])) {
        }
        check(ends[i].next == ends[!i].link.sent + 1 && !ends[i].link.waiting);
    }
    end();
}

static void
a_gap_or_a_repetition_ends_the_session(void)
{
    for (uint64_t second = 1; second <= 3; second++) {
        struct link_message incoming = { .session = 7, .number = 1, .has_header = true };

        begin(0);
        check(link_receive(&ends[0].link, &incoming));
        incoming.number = second;
        check(link_receive(&ends[0].link, &incoming) == (second == 2));
        end();
    }
}

static void
too_many_frames_end_the_session(void)
{
    const char head[32] = { [0] = 7, [8] = 1 }; /* the session, and its first number */
    struct link_message incoming;

    for (unsigned frames = 3; frames <= 9; frames++) {
        begin(0);
        for (unsigned frame = 0; frame < frames; frame++)
            check(zmq_send(ends[0].socket, head, sizeof head,
                      frame + 1 < frames ? ZMQ_SNDMORE : 0) >= 0);
        check(link_message_receive(ends[1].socket, false, &incoming) == 1);
        check(link_receive(&ends[1].link, &incoming) == (frames == 3));
        check(body_view(&incoming.header).length == (frames == 3 ? sizeof head : 0));
        link_message_clear(&incoming);
        end();
    }
}

static void
malformed_frames_are_dropped_whole(void)
{
    static const struct {
        size_t head;
        unsigned frames;
    } rows[] = { { 0, 1 }, { 31, 1 }, { 33, 1 }, { 31, 3 }, { 31, 9 } };
    const char bytes[64] = { 0 };
    struct link_message incoming;

    begin(0);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (unsigned frame = 0; frame < rows[i].frames; frame++)
            check(zmq_send(ends[0].socket, bytes, frame == 0 ? rows[i].head : 5,
                      frame + 1 < rows[i].frames ? ZMQ_SNDMORE : 0) >= 0);
        check(link_message_receive(ends[1].socket, false, &incoming) == -1);
        check(link_message_receive(ends[1].socket, false, &incoming) == 0);
    }
    end();
}

static void
the_rate_limit_delays_messages_but_no_heartbeat(void)
{
    begin(1);
    send_next(&ends[0]);
    send_next(&ends[0]);
    check(receive(&ends[1]) && !receive(&ends[1]));
    check(link_pump(&ends[0].link, ends[0].socket, NULL) > 1000);
    check(link_heartbeat(&ends[0].link, ends[0].socket, NULL) &&
        receive(&ends[1])); /* a heartbeat still arrives */
    ends[0].link.rate = 0;
    check(link_pump(&ends[0].link, ends[0].socket, NULL) == -1);
    check(receive(&ends[1]) && ends[1].next == 3);
    end();
}

static const struct test tests[] = {
    { "each message arrives once and in order", each_message_arrives_once_and_in_order },
    { "a gap or a repetition ends the session", a_gap_or_a_repetition_ends_the_session },
    { "malformed frames are dropped whole", malformed_frames_are_dropped_whole },
    { "too many frames end the session", too_many_frames_end_the_session },
    { "the rate limit delays messages but no heartbeat",
        the_rate_limit_delays_messages_but_no_heartbeat },
};

TEST_MAIN(tests)

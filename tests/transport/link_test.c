#include "transport/link.h"

#include "base/memory.h"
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

/* Messages in transit are lost. */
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
begin(bool packs, uint64_t rate)
{
    context = zmq_ctx_new();
    for (unsigned i = 0; i < 2; i++) {
        ends[i] = (struct end){ .next = 1 };
        link_begin(&ends[i].link, 7, packs, rate);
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

/* The body contains the number of the message. */
static void
say(struct end *from)
{
    char text[24];
    struct body body;

    snprintf(text, sizeof text, "%llu", (unsigned long long) from->link.sent + 1);
    body_copy(&body, view_of(text));
    link_send_packed(&from->link, from->socket, NULL, 3, view_of("header"), &body);
    body_clear(&body);
}

static bool
hear(struct end *at)
{
    char text[24];
    struct parcel parcel;

    if (parcel_receive(at->socket, false, &parcel) != 1)
        return false;
    check(parcel.session == 7);
    check(link_receive(&at->link, &parcel));
    if (parcel.has_header) {
        snprintf(text, sizeof text, "%llu", (unsigned long long) at->next++);
        check(view_is(body_view(&parcel.body), text) && parcel.channel == 3);
        check(view_is(body_view(&parcel.header), "header"));
    }
    parcel_clear(&parcel);
    return true;
}

static void
each_arrives_once_and_in_order(void)
{
    for (unsigned packs = 0; packs < 2; packs++) {
        begin(packs, 0);
        for (unsigned i = 0; i < 300; i++) {
            if (chance(2))
                say(&ends[chance(2)]);
            else
                hear(&ends[chance(2)]);
        }
        for (unsigned i = 0; i < 2; i++) {
            while (hear(&ends[i])) {
            }
            check(ends[i].next == ends[!i].link.sent + 1 && !ends[i].link.waiting);
        }
        end();
    }
}

static void
a_gap_or_a_repetition_ends_the_session(void)
{
    for (uint64_t second = 1; second <= 3; second++) {
        struct parcel parcel = { .session = 7, .number = 1, .has_header = true };

        begin(false, 0);
        check(link_receive(&ends[0].link, &parcel));
        parcel.number = second;
        check(link_receive(&ends[0].link, &parcel) == (second == 2));
        end();
    }
}

static void
other_frames_are_dropped_whole(void)
{
    static const struct {
        size_t head;
        unsigned frames;
    } rows[] = { { 0, 1 }, { 31, 1 }, { 33, 1 }, { 31, 3 }, { 32, 4 }, { 32, 9 } };
    const char bytes[64] = { 0 };
    struct parcel parcel;

    begin(false, 0);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (unsigned frame = 0; frame < rows[i].frames; frame++)
            check(zmq_send(ends[0].socket, bytes, frame == 0 ? rows[i].head : 5,
                      frame + 1 < rows[i].frames ? ZMQ_SNDMORE : 0) >= 0);
        check(parcel_receive(ends[1].socket, false, &parcel) == -1);
        check(parcel_receive(ends[1].socket, false, &parcel) == 0);
    }
    end();
}

static void
no_more_is_sent_than_may_be(void)
{
    begin(false, 1);
    say(&ends[0]);
    say(&ends[0]);
    check(hear(&ends[1]) && !hear(&ends[1]));
    check(link_pump(&ends[0].link, ends[0].socket, NULL) > 1000);
    check(link_beat(&ends[0].link, ends[0].socket, NULL) &&
        hear(&ends[1])); /* a heartbeat still arrives */
    ends[0].link.rate = 0;
    check(link_pump(&ends[0].link, ends[0].socket, NULL) == -1);
    check(hear(&ends[1]) && ends[1].next == 3);
    end();
}

static void
send_packed(struct view bytes, struct squeeze *squeeze)
{
    struct body header, body;

    body_copy(&header, bytes);
    squeeze_pack(squeeze, &header);
    body_copy(&body, body_view(&header));
    link_send_packed(&ends[0].link, ends[0].socket, NULL, 3, body_view(&header), &body);
    body_clear(&header);
    body_clear(&body);
}

/* A megabyte of zeros compresses to a few bytes, but exceeds the limit for a header. */
static void
what_would_unpack_to_too_much_is_refused(void)
{
    static const char nothing[1 << 20];
    static const struct view rows[] = { { nothing, sizeof nothing },
        { nothing, HEADER_BYTES_MAX + 1 } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct squeeze *squeeze = squeeze_new();
        struct parcel parcel;

        begin(false, 0);
        ends[1].link.squeeze = squeeze_new();
        send_packed(rows[i], squeeze);
        check(parcel_receive(ends[1].socket, false, &parcel) == 1);
        check(!link_receive(&ends[1].link, &parcel));
        parcel_clear(&parcel);
        squeeze_free(&squeeze);
        end();
    }
}

/*
 * Compression is not tried each time for incompressible data. The received data always equals the
 * sent data.
 */
static void
what_is_compressed_already_goes_as_it_is(void)
{
    enum { ROUNDS = 200, BYTES = 64 << 10 };
    struct squeeze *squeeze = squeeze_new(), *other = squeeze_new();
    char *noise = memory_new(BYTES);
    size_t as_it_is = 0, packed = 0;

    state = 5;
    for (unsigned i = 0; i < ROUNDS; i++) {
        const bool is_text = i >= ROUNDS / 2;
        struct body body;

        for (size_t at = 0; at < BYTES; at++)
            noise[at] = (char) (is_text ? 'a' + at % (i + 1) % 26 : chance(256));
        body_copy(&body, (struct view){ noise, BYTES });
        squeeze_pack(squeeze, &body);
        as_it_is += !is_text && body_view(&body).length == BYTES + 1;
        packed += is_text && body_view(&body).length < BYTES / 2;
        check(squeeze_unpack(other, &body, BYTES));
        check(view_equal(body_view(&body), (struct view){ noise, BYTES }));
        body_clear(&body);
    }
    check(as_it_is > ROUNDS / 2 * 8 / 10 && packed > ROUNDS / 2 * 8 / 10);
    free(noise);
    squeeze_free(&squeeze);
    squeeze_free(&other);
}

static const struct test tests[] = {
    { "each arrives once and in order", each_arrives_once_and_in_order },
    { "a gap or a repetition ends the session", a_gap_or_a_repetition_ends_the_session },
    { "other frames are dropped whole", other_frames_are_dropped_whole },
    { "no more is sent than may be", no_more_is_sent_than_may_be },
    { "what would unpack to too much is refused", what_would_unpack_to_too_much_is_refused },
    { "what is compressed already goes as it is", what_is_compressed_already_goes_as_it_is },
};

TEST_MAIN(tests)

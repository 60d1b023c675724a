#include "transport/link.h"

#include "base/clock.h"
#include "base/memory.h"
#include "transport/peer.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    HEAD_BYTES = 32, /* the same in every version */
    AHEAD_MS = 50,   /* the longest burst with a rate limit */
    GRACE_MAX_MS = 20000,
};

struct waiting {
    struct waiting *prev, *next;
    uint64_t number;
    struct body header, body;
};

/* ---- frames --------------------------------------------------------------------------- */

static void
write_number(uint8_t *at, uint64_t number)
{
    for (unsigned i = 0; i < 8; i++)
        at[i] = (uint8_t) (number >> 8 * i);
}

static uint64_t
read_number(const uint8_t *at)
{
    uint64_t number = 0;

    for (unsigned i = 8; i-- > 0;)
        number = number << 8 | at[i];
    return number;
}

static bool
send_bytes(void *socket, struct view bytes, bool has_more)
{
    return zmq_send(socket, bytes.at, bytes.length, ZMQ_DONTWAIT | (has_more ? ZMQ_SNDMORE : 0)) >=
        0;
}

static bool
send_shared(void *socket, const struct body *frame, bool has_more)
{
    struct body copy;
    bool is_sent;

    body_share(&copy, frame);
    is_sent = zmq_msg_send(&copy.frame, socket, ZMQ_DONTWAIT | (has_more ? ZMQ_SNDMORE : 0)) >= 0;
    body_clear(&copy);
    return is_sent;
}

/*
 * Send the address and frame 0. A ROUTER refuses the first frame if the peer is gone. No other
 * frame may follow then.
 */
static bool
send_head(const struct link *link, void *socket, const struct body *peer, uint64_t number,
    bool has_more)
{
    uint8_t head[HEAD_BYTES] = { 0 };

    write_number(head, link->session);
    write_number(head + 8, number);
    return (!peer || send_shared(socket, peer, true)) &&
        send_bytes(socket, (struct view){ (char *) head, sizeof head }, has_more);
}

static void
send_waiting(struct link *link, void *socket, const struct body *peer,
    const struct waiting *waiting)
{
    const bool has_body = body_view(&waiting->body).length > 0;

    if (send_head(link, socket, peer, waiting->number, true) &&
        send_shared(socket, &waiting->header, has_body) && has_body)
        send_shared(socket, &waiting->body, false);
}

int
link_message_receive(void *socket, bool has_peer, struct link_message *incoming)
{
    struct body frames[4], *head = &frames[has_peer];
    int count = 0, stored;
    bool has_more = true, is_too_long;

    memset(incoming, 0, sizeof *incoming);
    while (has_more) {
        struct body beyond, *frame = count < 4 ? &frames[count] : &beyond;

        body_init(frame);
        if (zmq_msg_recv(&frame->frame, socket, ZMQ_DONTWAIT) < 0) {
            body_clear(frame);
            return 0; /* only for the first frame: the others arrive together with the first */
        }
        has_more = zmq_msg_more(&frame->frame);
        if (count++ >= 4)
            body_clear(&beyond);
    }
    stored = count < 4 ? count : 4;
    if (count <= has_peer || body_view(head).length != HEAD_BYTES ||
        !peer_is_known(socket, &head->frame)) {
        while (stored > 0)
            body_clear(&frames[--stored]);
        return -1;
    }
    body_init(&incoming->peer);
    body_init(&incoming->header);
    body_init(&incoming->body);
    incoming->session = read_number((const uint8_t *) body_view(head).at);
    is_too_long = count > has_peer + 3;
    incoming->number = is_too_long ? 0 : read_number((const uint8_t *) body_view(head).at + 8);
    incoming->connection = zmq_msg_get(&head->frame, ZMQ_SRCFD);
    incoming->has_header = count > has_peer + 1;
    if (has_peer)
        body_move(&incoming->peer, &frames[0]);
    if (incoming->has_header && !is_too_long)
        body_move(&incoming->header, &head[1]);
    if (count == has_peer + 3)
        body_move(&incoming->body, &head[2]);
    while (stored > 0)
        body_clear(&frames[--stored]);
    return 1;
}

void
link_message_clear(struct link_message *incoming)
{
    body_clear(&incoming->peer);
    body_clear(&incoming->header);
    body_clear(&incoming->body);
}

struct envelope *
link_message_open(struct link_message *incoming)
{
    return incoming->has_header
        ? envelope_open(body_view(&incoming->header), view_of(""), &incoming->body)
        : NULL;
}

/* ---- sending --------------------------------------------------------------------------- */

void
link_begin(struct link *link, uint64_t session, uint64_t rate, int connection)
{
    link_end(link);
    link->session = session;
    link->rate = rate;
    tcp_meter_begin(&link->meter, connection);
}

static void
drop_first(struct link *link)
{
    struct waiting *first = link->waiting;

    DL_DELETE(link->waiting, first);
    body_clear(&first->header);
    body_clear(&first->body);
    free(first);
}

void
link_end(struct link *link)
{
    while (link->waiting)
        drop_first(link);
    memset(link, 0, sizeof *link);
}

void
link_send(struct link *link, void *socket, const struct body *peer, const struct message *message,
    struct body *take_body)
{
    struct bytes header = { NULL, 0, 0 };
    struct waiting *last = memory_new(sizeof *last);

    last->number = ++link->sent;
    message_append(message, &header);
    body_take(&last->header, &header);
    body_init(&last->body);
    if (take_body)
        body_move(&last->body, take_body);
    DL_APPEND(link->waiting, last);
    link_pump(link, socket, peer);
}

int
link_pump(struct link *link, void *socket, const struct body *peer)
{
    const uint64_t now_ns = clock_ns();

    for (; link->waiting; drop_first(link)) {
        const struct waiting *first = link->waiting;
        const uint64_t bytes =
            HEAD_BYTES + body_view(&first->header).length + body_view(&first->body).length;

        if (link->rate && link->free_ns > now_ns + AHEAD_MS * UINT64_C(1000000))
            return (int) ((link->free_ns - now_ns) / 1000000) - AHEAD_MS + 1;
        send_waiting(link, socket, peer, first);
        if (link->rate)
            link->free_ns = (link->free_ns > now_ns ? link->free_ns : now_ns) +
                bytes * UINT64_C(1000000000) / link->rate;
    }
    return -1;
}

bool
link_heartbeat(struct link *link, void *socket, const struct body *peer)
{
    return send_head(link, socket, peer, 0, false);
}

void
link_send_control(void *socket, const struct body *peer, const struct message *message)
{
    const struct link none = { .session = 0 };
    char header[HEADER_BYTES_MAX];
    const size_t length = message_pack(message, header, sizeof header);

    if (send_head(&none, socket, peer, 0, true))
        send_bytes(socket, (struct view){ header, length }, false);
}

/* ---- receiving -------------------------------------------------------------------------- */

bool
link_receive(struct link *link, struct link_message *incoming)
{
    tcp_meter_note_message(&link->meter);
    if (!incoming->has_header)
        return true;
    return incoming->number == ++link->received;
}

bool
link_measure(struct link *link)
{
    const struct tcp_reading reading = tcp_meter_read(&link->meter);

    link->grace_ms = MIN(2 * reading.delay_ms, GRACE_MAX_MS);
    return reading.is_receiving;
}

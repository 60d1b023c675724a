/*
 * envelope - messages on sockets: [peer] header [body].
 */

#include "transport/message.h"

#include "base/memory.h"
#include "transport/peer.h"

#include <errno.h>
#include <string.h>

struct envelope {
    struct message message; /* views into `bytes` */
    struct body body;
    struct body header; /* a peer's frame, which knows the connection */
    size_t peer_length;
    int connection;
    char bytes[]; /* the peer, then the header */
};

struct envelope *
envelope_open(struct view header, struct view peer, struct body *take_body)
{
    struct envelope *e = memory_new(sizeof *e + peer.length + header.length);
    struct view rest = { e->bytes + peer.length, header.length };

    if (peer.length > 0)
        memcpy(e->bytes, peer.at, peer.length);
    if (header.length > 0)
        memcpy(e->bytes + peer.length, header.at, header.length);
    e->peer_length = peer.length;
    e->connection = -1;
    if (!message_next(&rest, &e->message) || rest.length > 0) {
        free(e);
        return NULL;
    }
    body_init(&e->body);
    body_init(&e->header);
    if (take_body)
        body_move(&e->body, take_body);
    return e;
}

struct envelope *
envelope_make(const struct message *message, struct body *take_body)
{
    char header[HEADER_BYTES_MAX];
    const size_t length = message_pack(message, header, sizeof header);

    if (length > 0)
        return envelope_open((struct view){ header, length }, view_of(""), take_body);
    if (take_body)
        body_clear(take_body);
    return NULL;
}

const struct message *
envelope_message(const struct envelope *e)
{
    return &e->message;
}

struct view
envelope_peer(const struct envelope *e)
{
    return (struct view){ e->bytes, e->peer_length };
}

int
envelope_connection(const struct envelope *e)
{
    return e->connection;
}

const char *
envelope_property(const struct envelope *e, const char *name)
{
    const char *value = zmq_msg_gets(&e->header.frame, name);

    return value ? value : "";
}

struct body *
envelope_body(struct envelope *e)
{
    return &e->body;
}

void
envelope_close(struct envelope **envelope)
{
    if (!*envelope)
        return;
    body_clear(&(*envelope)->body);
    body_clear(&(*envelope)->header);
    free(*envelope);
    *envelope = NULL;
}

bool
message_send(void *socket, struct view peer, const struct message *message, struct body *take_body)
{
    char header[HEADER_BYTES_MAX];
    size_t length = message_pack(message, header, sizeof header);
    bool has_body = take_body && body_view(take_body).length > 0;
    bool sent;

    if (length == 0)
        errno = EMSGSIZE;
    sent = length > 0 &&
        (peer.length == 0 ||
            zmq_send(socket, peer.at, peer.length, ZMQ_SNDMORE | ZMQ_DONTWAIT) >= 0) &&
        zmq_send(socket, header, length, ZMQ_DONTWAIT | (has_body ? ZMQ_SNDMORE : 0)) >= 0 &&
        (!has_body || zmq_msg_send(&take_body->frame, socket, ZMQ_DONTWAIT) >= 0);
    if (take_body)
        body_clear(take_body);
    return sent;
}

/* The frames of a multipart message. Frames after the third are read and only counted. */
struct parts {
    zmq_msg_t frame[3];
    int count;
};

/*
 * Receive all frames of a message. The flags apply to the first frame. The other frames arrive
 * together with the first.
 */
static int
receive_parts(void *socket, int flags, struct parts *parts)
{
    bool has_more = true;

    for (parts->count = 0; has_more; parts->count++) {
        zmq_msg_t beyond, *frame = parts->count < 3 ? &parts->frame[parts->count] : &beyond;

        zmq_msg_init(frame);
        if (zmq_msg_recv(frame, socket, parts->count == 0 ? flags : ZMQ_DONTWAIT) < 0) {
            zmq_msg_close(frame);
            return -1;
        }
        has_more = zmq_msg_more(frame);
        if (frame == &beyond)
            zmq_msg_close(frame);
    }
    return 0;
}

static struct view
frame_view(zmq_msg_t *frame)
{
    return (struct view){ zmq_msg_data(frame), zmq_msg_size(frame) };
}

static struct envelope *
open_parts(struct parts *parts, int first)
{
    struct view peer = { NULL, 0 };
    struct envelope *envelope;
    struct body body;

    if (parts->count <= first || parts->count > first + 2)
        return NULL;
    if (first == 1)
        peer = frame_view(&parts->frame[0]);
    body_init(&body);
    if (parts->count == first + 2)
        zmq_msg_move(&body.frame, &parts->frame[first + 1]);
    envelope = envelope_open(frame_view(&parts->frame[first]), peer, &body);
    if (envelope && first == 1) {
        envelope->connection = zmq_msg_get(&parts->frame[first], ZMQ_SRCFD);
        zmq_msg_move(&envelope->header.frame, &parts->frame[first]);
    }
    body_clear(&body);
    return envelope;
}

static struct envelope *
open_refusal(struct parts *parts, bool is_known)
{
    struct message answer = { .tag = ANSWER, .answer.outcome = REFUSED };
    char header[2 * REPORT_TEXT_BYTES];
    struct report report;

    if (parts->count < 2)
        return NULL;
    if (!request_explain(frame_view(&parts->frame[1]), &answer.answer.id, &report)) {
        if (parts->count <= 3)
            return NULL;
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "a message has at most two frames: the header and the body");
    }
    if (!is_known)
        report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
            "the server cannot tell who you are: connect with ZMTP 3.0 or later");
    answer.answer.cause = report.cause;
    answer.answer.reason = view_of(report.text);
    return envelope_open((struct view){ header, message_pack(&answer, header, sizeof header) },
        frame_view(&parts->frame[0]), NULL);
}

enum sender { NO_PEER, A_PEER, A_CLIENT };

static int
receive(void *socket, int flags, enum sender sender, struct envelope **envelope)
{
    struct parts parts;
    int got = receive_parts(socket, flags, &parts) == 0;
    const bool is_known = got && peer_is_known(socket, &parts.frame[parts.count > 1]);

    *envelope = is_known ? open_parts(&parts, sender != NO_PEER) : NULL;
    if (got && !*envelope) {
        got = -1;
        *envelope = sender == A_CLIENT ? open_refusal(&parts, is_known) : NULL;
        if (*envelope) /* for the sender's properties */
            zmq_msg_move(&(*envelope)->header.frame, &parts.frame[1]);
    }
    for (int i = 0; i < parts.count && i < 3; i++)
        zmq_msg_close(&parts.frame[i]);
    return got;
}

int
request_receive(void *socket, struct envelope **envelope)
{
    return receive(socket, ZMQ_DONTWAIT, A_CLIENT, envelope);
}

int
message_receive(void *socket, bool has_peer, struct envelope **envelope)
{
    return receive(socket, ZMQ_DONTWAIT, has_peer ? A_PEER : NO_PEER, envelope);
}

int
message_await(void *socket, struct envelope **envelope)
{
    return receive(socket, 0, NO_PEER, envelope);
}

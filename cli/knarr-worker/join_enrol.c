/*
 * The request of a join; actors/worker/hub_invitation.c answers.
 *
 * The server closes a connection with an unknown key without a word.  So the events of the socket
 * tell a refused line from a missing server.
 */
#include "cli/knarr-worker/join.h"

#include "base/clock.h"
#include "base/log.h"
#include "transport/link.h"

#include <czmq.h>

#define MONITOR "inproc://knarr-join"

enum {
    PATIENCE_MS = 30000,
    REFUSALS_MAX = 2,  /* closed connections; the server closes each after 5 s */
    ATTEMPTS_MAX = 20, /* libzmq tries every 0.1 to 0.2 s */
    FRAME_MAX = HEADER_BYTES_MAX,
};

struct enrolment {
    const struct invitation *invitation;
    zsock_t *server, *monitor;
    unsigned refusals, attempts;
};

static void
dial(struct enrolment *self, const char *public_key)
{
    const struct invitation *invitation = self->invitation;
    char secret[CURVE_TEXT_BYTES], own[CURVE_TEXT_BYTES];

    zmq_z85_encode(secret, invitation->secret_key, CURVE_KEY_BYTES);
    zmq_curve_public(own, secret);
    zsock_set_curve_secretkey(self->server, secret);
    zsock_set_curve_publickey(self->server, own);
    zsock_set_curve_serverkey_bin(self->server, invitation->server_key);
    zsock_set_maxmsgsize(self->server, FRAME_MAX);
    zsock_set_ipv6(self->server, 1);
    zmq_socket_monitor(zsock_resolve(self->server), MONITOR,
        ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CONNECT_RETRIED);
    zsock_connect(self->monitor, MONITOR);
    if (zsock_connect(self->server, "tcp://%s", invitation->address) != 0)
        self->attempts = ATTEMPTS_MAX;
    else
        link_hail(zsock_resolve(self->server), NULL,
            &(struct message){ .tag = HAIL,
                .hail = { .program = view_of(public_key),
                    .backup = view_of(invitation->backup) } });
}

static void
count_event(struct enrolment *self)
{
    zmsg_t *event = zmsg_recv(self->monitor);
    uint16_t number = 0;

    if (event)
        memcpy(&number, zframe_data(zmsg_first(event)), sizeof number);
    self->refusals += number == ZMQ_EVENT_DISCONNECTED;
    self->attempts += number == ZMQ_EVENT_CONNECT_RETRIED;
    zmsg_destroy(&event);
}

/* RETRY: no answer yet. */
static enum outcome
read_answer(struct enrolment *self, struct report *report)
{
    struct envelope *envelope;
    enum outcome outcome = RETRY;
    struct parcel parcel;

    if (parcel_receive(zsock_resolve(self->server), false, &parcel) <= 0)
        return RETRY;
    envelope = parcel_open(&parcel);
    if (envelope && envelope_message(envelope)->tag == ADMIT) {
        char *reason = view_dup(envelope_message(envelope)->admit.reason);

        outcome = *reason
            ? report_set(report, REFUSED, CAUSE_CONFIG, "the server refuses: %s", log_quote(reason))
            : DONE;
        free(reason);
    }
    envelope_close(&envelope);
    parcel_clear(&parcel);
    return outcome;
}

static enum outcome
await_answer(struct enrolment *self, struct report *report)
{
    const uint64_t end_ms = clock_ms() + PATIENCE_MS;
    zmq_pollitem_t items[] = { { zsock_resolve(self->server), -1, ZMQ_POLLIN, 0 },
        { zsock_resolve(self->monitor), -1, ZMQ_POLLIN, 0 } };

    while (clock_ms() < end_ms && self->refusals < REFUSALS_MAX && self->attempts < ATTEMPTS_MAX) {
        enum outcome outcome;

        zmq_poll(items, 2, 1000);
        outcome = read_answer(self, report);
        if (outcome != RETRY)
            return outcome;
        if (items[1].revents & ZMQ_POLLIN)
            count_event(self);
    }
    if (self->refusals > 0)
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%s does not accept the line: the line was used, has expired, or was replaced. On the "
            "server, check 'knarr worker list' for a machine that you do not know, and invite "
            "again",
            self->invitation->address);
    return report_set(report, RETRY, CAUSE_NETWORK,
        "no answer from %s. Was the server restarted after the change of ov.conf, and is the port "
        "open? If the address is wrong, correct the address in the line",
        self->invitation->address);
}

enum outcome
join_enrol(const struct invitation *invitation, const char *public_key, struct report *report)
{
    struct enrolment self = { .invitation = invitation };
    enum outcome outcome;

    self.server = zsock_new(ZMQ_DEALER);
    self.monitor = zsock_new(ZMQ_PAIR);
    assert(self.server && self.monitor);
    dial(&self, public_key);
    outcome = await_answer(&self, report);
    zmq_socket_monitor(zsock_resolve(self.server), NULL, 0);
    zsock_destroy(&self.server);
    zsock_destroy(&self.monitor);
    return outcome;
}

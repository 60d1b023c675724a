#include "tests/sim/runtime/network.h"

#include "base/memory.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/world.h"

#include <string.h>
#include <utlist.h>

enum {
    NEAR_NS = 20000,
    AGAIN_NS = 100000000, /* the delay before reconnecting */
};

static struct wire *wires;
static uint32_t peers;
static uint64_t delay_ns[MACHINES_MAX], parted_until_ns[MACHINES_MAX];

void
packet_free(struct packet *packet)
{
    for (int i = 0; i < packet->count; i++)
        zmq_msg_close(&packet->frames[i]);
    free(packet);
}

/* Drop the packets that are due at or after `from_ns`. */
static void
drop_packets(struct wire *wire, int end, uint64_t from_ns)
{
    struct packet *packet, *next;

    DL_FOREACH_SAFE(wire->to[end], packet, next)
    {
        if (packet->due_ns < from_ns)
            continue;
        DL_DELETE(wire->to[end], packet);
        packet_free(packet);
    }
}

static uint64_t
arrival_ns(const struct wire *wire, int end)
{
    const uint64_t remote_ns = delay_ns[wire->machine], now_ns = sim_now_ns();
    uint64_t due_ns = now_ns + random_below(&world->random, NEAR_NS);

    if (wire->machine) {
        if (parted_until_ns[wire->machine] > now_ns)
            due_ns = parted_until_ns[wire->machine];
        due_ns += remote_ns / 2 + random_below(&world->random, remote_ns);
    }
    return due_ns > wire->last_ns[end] ? due_ns : wire->last_ns[end];
}

/* Trace a packet.  A frame with the destination may precede the header. */
static void
trace(const struct wire *wire, int end, const struct packet *packet)
{
    struct envelope *envelope = NULL;
    char from[16], to[16];

    for (int i = 0; i < packet->count && sim_traces && !envelope; i++)
        envelope = envelope_open((struct view){ zmq_msg_data((zmq_msg_t *) &packet->frames[i]),
                                     zmq_msg_size(&packet->frames[i]) },
            view_of(""), NULL);
    if (!envelope)
        return;
    snprintf(from, sizeof from, end == 1 ? "%u of %u" : "hub", wire->peer, wire->machine);
    snprintf(to, sizeof to, end == 0 ? "%u of %u" : "hub", wire->peer, wire->machine);
    sim_trace_message(from, to, envelope);
    envelope_close(&envelope);
}

void
wire_post(struct wire *wire, int end, struct packet *packet)
{
    trace(wire, end, packet);
    if (wire->ends_ns != UINT64_MAX || (!wire->end[end] && !*wire->endpoint)) {
        packet_free(packet); /* no receiver, and no error for the sender */
        return;
    }
    packet->peer = wire->peer;
    packet->due_ns = wire->last_ns[end] = arrival_ns(wire, end);
    DL_APPEND(wire->to[end], packet);
}

/*
 * Free the connections that have ended.  A worker that is not admitted connects again and again,
 * and each turn visits all wires.
 */
static void
forget_ended_wires(void)
{
    struct wire *wire, *next;

    DL_FOREACH_SAFE(wires, wire, next)
    {
        if (wire->machine == 0 || wire->end[0] || wire->to[1] || sim_now_ns() <= wire->ends_ns)
            continue;
        DL_DELETE(wires, wire);
        free(wire);
    }
}

struct wire *
wire_new(struct sim_socket *from, unsigned machine, struct sim_socket *to, const char *endpoint)
{
    struct wire *wire = memory_new(sizeof *wire);

    forget_ended_wires();
    wire->end[0] = from;
    wire->end[1] = to;
    wire->peer = ++peers;
    wire->machine = strncmp(endpoint, "tcp://", 6) == 0 ? machine : 0;
    wire->ends_ns = UINT64_MAX;
    snprintf(wire->endpoint, sizeof wire->endpoint, "%s", endpoint);
    DL_APPEND(wires, wire);
    return wire;
}

void
sim_network_delay(unsigned machine, uint64_t ns)
{
    delay_ns[machine] = ns;
}

void
sim_network_partition(unsigned machine, uint64_t until_ns)
{
    struct packet *packet;
    struct wire *wire;

    parted_until_ns[machine] = until_ns;
    DL_FOREACH(wires, wire)
    {
        for (int end = 0; end < 2 && wire->machine == machine; end++) {
            DL_FOREACH(wire->to[end], packet)
            {
                if (packet->due_ns > sim_now_ns() && packet->due_ns < until_ns)
                    packet->due_ns = until_ns;
            }
            if (wire->last_ns[end] < until_ns)
                wire->last_ns[end] = until_ns;
        }
    }
}

void
sim_network_cut(unsigned machine)
{
    struct wire *wire;

    DL_FOREACH(wires, wire)
    {
        if (wire->machine != machine || !wire->end[0] || !wire->end[1])
            continue;
        for (int end = 0; end < 2; end++) {
            drop_packets(wire, end, sim_now_ns() + 1);
            wire->last_ns[end] = sim_now_ns() + AGAIN_NS;
        }
        wire->peer = ++peers;
    }
}

/*
 * Detach a socket.  Sent packets still arrive.  Afterwards, the other end learns that the socket is
 * gone.
 */
void
wires_leave(const struct sim_socket *socket, bool notifies_peer)
{
    struct wire *wire;

    DL_FOREACH(wires, wire)
    {
        for (int end = 0; end < 2; end++) {
            if (wire->end[end] != socket)
                continue;
            drop_packets(wire, end, 0);
            wire->end[end] = NULL;
            *wire->endpoint = '\0';
            if (notifies_peer)
                wire->ends_ns = wire->last_ns[!end];
        }
    }
}

void
wires_meet(struct sim_socket *socket, const char *endpoint)
{
    struct wire *wire;

    DL_FOREACH(wires, wire)
    {
        if (!wire->end[1] && strcmp(wire->endpoint, endpoint) == 0)
            wire->end[1] = socket;
    }
}

struct wire *
wire_of_peer(const struct sim_socket *socket, uint32_t peer)
{
    struct wire *wire;

    DL_FOREACH(wires, wire)
    {
        if (wire->end[1] == socket && wire->peer == peer && sim_now_ns() <= wire->ends_ns)
            break;
    }
    return wire;
}

struct wire *
wire_of(const struct sim_socket *socket)
{
    struct wire *wire;

    DL_FOREACH(wires, wire)
    {
        if (wire->end[0] == socket || wire->end[1] == socket)
            break;
    }
    return wire;
}

uint64_t
wires_due_ns(const struct sim_socket *socket)
{
    const struct wire *wire;
    uint64_t due_ns = UINT64_MAX;

    DL_FOREACH(wires, wire)
    {
        for (int end = 0; end < 2; end++)
            if (wire->end[end] == socket && wire->to[end] && wire->to[end]->due_ns < due_ns)
                due_ns = wire->to[end]->due_ns;
    }
    return due_ns;
}

struct packet *
wires_take(const struct sim_socket *socket)
{
    struct packet **picked = NULL, *packet;
    struct wire *wire;
    uint64_t count = 0;

    DL_FOREACH(wires, wire)
    {
        for (int end = 0; end < 2; end++)
            if (wire->end[end] == socket && wire->to[end] &&
                wire->to[end]->due_ns <= sim_now_ns() && random_below(&world->random, ++count) == 0)
                picked = &wire->to[end];
    }
    if (!picked)
        return NULL;
    packet = *picked;
    DL_DELETE(*picked, packet);
    return packet;
}

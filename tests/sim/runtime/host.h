#ifndef TESTS_SIM_RUNTIME_HOST_H
#define TESTS_SIM_RUNTIME_HOST_H

/*
 * host - the simulated loop for actors. All actors run on one thread, and a seed chooses the order.
 *
 * The host implements actors/runtime/actor.h, actors/runtime/inbox.c and actors/runtime/mailbox.h
 * without threads and sockets. The supervisor (actors/server/serve.c) is the main flow of the
 * program. While the supervisor waits, the actors take turns:
 *
 *     supervisor ──inbox_wait──▶ pick a random actor with mail or a due timer
 *          ▲                               │ some messages, after_batch(), woken()
 *          └──── mail, a signal, a time ◀──┴─ no actor is ready: time advances
 *
 * As with real mailboxes, messages from one actor to another arrive whole and in order. Messages of
 * several senders mix at random, and each message has a random delay. A slow disk lengthens only
 * the turn of the actor that uses the disk.
 */

#include "tests/sim/runtime/random.h"
#include "transport/message.h"

struct sim_host_args {
    struct random *random;
    uint64_t late_per_mille; /* messages with a delay of up to late_ms */
    uint64_t late_ms;
    uint64_t batch_max; /* messages received in one turn */
    bool may_wait;      /* in the middle of a turn, for a worker or an object store */
    /* The time of the next external event; UINT64_MAX: never. */
    uint64_t (*next_ns)(void);
    void (*act)(void);
    void (*spins)(const char *actor);
    /* Receives the server's messages, and takes the envelope. */
    void (*on_reply)(struct view peer, struct envelope *);
};

void sim_host_use(const struct sim_host_args *);

/* Run one event.  False: no event is due before `until_ns`, and the clock has advanced. */
bool sim_pass(uint64_t until_ns);

bool sim_is_served(void); /* the server listens to clients */
/* Send a client's message.  False: the server does not listen. */
bool sim_send(struct view peer, const struct message *, struct body *take_body);
/* Simulate a signal to the server. */
void sim_signal(int signal);
uint64_t sim_turns(void);
/* Return the maximum length of any mailbox so far. */
size_t sim_mail_peak(void);
void sim_hosts_end(unsigned machine); /* the actors of a killed worker */

#endif

#ifndef TESTS_SIM_HOST_H
#define TESTS_SIM_HOST_H

/*
 * host - the other loop that actors run on: all on one thread, in an order of a seed's choice.
 *
 * It is what actors/runtime/actor.h, actors/runtime/inbox.c and actors/runtime/mailbox.h promise, without threads and
 * sockets.  The supervisor (cli/knarrd/serve.c) is the program's main line; whenever it waits,
 * one actor after the other has a turn:
 *
 *     supervisor ──inbox_wait──▶ whose mail has come, or whose time?  one of them, by chance
 *          ▲                               │ some of its messages, settled(), woken()
 *          └──── mail, a signal, a time ◀──┴─ nobody: then time passes
 *
 * As between real mailboxes, what one actor says to another arrives in order and whole; what
 * several say to one is mixed by chance, and each word takes as long as chance says.  A turn
 * during which the disk is slow takes that long, for this actor only.
 */

#include "tests/sim/random.h"
#include "transport/message.h"

struct sim_host_args {
    struct random *random;
    uint64_t late_per_mille; /* of the messages: they take up to late_ms */
    uint64_t late_ms;
    uint64_t batch_max; /* messages heard in one turn */
    bool may_wait;      /* in the middle of a turn, for a worker or an object store */
    /* Something outside that has its own time: UINT64_MAX for never. */
    uint64_t (*next_ns)(void);
    void (*act)(void);
    void (*spins)(const char *actor);
    void (*told)(struct view peer, struct envelope *); /* by the server; keeps it */
};

void sim_host_use(const struct sim_host_args *);

/* Somebody does something; false when nobody wants to before then, and it is then. */
bool sim_pass(uint64_t until_ns);

bool sim_is_served(void); /* somebody listens to clients */
/* False: nobody does. */
bool sim_say(struct view peer, const struct message *, struct body *take_body);
/* As a signal of this kind would find it. */
void sim_signal(int signal);
uint64_t sim_turns(void);
/* The longest that any mailbox was. */
size_t sim_mail_most(void);

#endif

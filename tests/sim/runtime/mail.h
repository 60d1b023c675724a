#ifndef TESTS_SIM_RUNTIME_MAIL_H
#define TESTS_SIM_RUNTIME_MAIL_H

/*
 * mail - simulated mailboxes. Messages of one sender stay in order. Messages of several senders
 * mix.
 *
 * As with ZeroMQ's inproc, the first message to a name creates the mailbox. Messages wait until the
 * actor opens the mailbox. A closed mailbox drops messages.
 */

#include "tests/sim/runtime/random.h"
#include "transport/message.h"

#include <stddef.h>

enum { SIM_NAME_BYTES = 64 };

struct sim_mailbox;

struct sim_delay {
    uint64_t late_per_mille, late_ms;
};

void sim_mail_use(struct random *, struct sim_delay);
void sim_mail_hurry(void); /* new messages are never late */

/* Return the mailbox of the latest actor with this name.  The actor may start later. */
struct sim_mailbox *sim_mailbox(const char *name);
bool sim_mailbox_open(struct sim_mailbox *); /* false: already open */
void sim_mailbox_close(struct sim_mailbox *);

/* Post a message.  False: the mailbox is closed, or the message is too long.  Take the body. */
bool sim_post(struct sim_mailbox *, struct view from, bool is_client, const struct message *,
    struct body *take_body);
uint64_t sim_mail_due_ns(const struct sim_mailbox *); /* the next to arrive; UINT64_MAX: none */
/* Take an arrived message from a random sender; or NULL. */
struct envelope *sim_mail_take(struct sim_mailbox *);
/* Deliver the messages of a sender that has ended. */
void sim_mail_arrive(const char *from);
size_t sim_mail_peak(void); /* the maximum length of any mailbox so far */

#endif

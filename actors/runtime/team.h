#ifndef ACTORS_RUNTIME_TEAM_H
#define ACTORS_RUNTIME_TEAM_H

/*
 * team - threads that take the turns of a few actors, the members.
 *
 * To wake another thread takes longer than to write a small file. So the thread that ends a turn
 * continues with the member that got a message in that turn. One thread carries a write all the
 * way:
 *
 *     router ──▶ policy ──▶ encryption ──▶ journal ──▶ store/0 ──▶ journal ──▶ router
 *                                          fdatasync
 *
 * A team has one thread for each member, and all idle threads wait on one epoll descriptor (the
 * pattern "leader and followers"). So a member that blocks delays no other member:
 *
 *     a descriptor or a timer of an idle member    an idle thread takes the turn at once
 *     several members are ready after a turn       each gets a thread at once
 *     a message from a turn that then blocks       an idle thread takes over after TAKE_OVER_MS
 *
 * A member has at most one turn at a time, but each turn may run in another thread. Most teams have
 * a single member. Only actor.c uses this interface; actor.h has team_new() and team_free().
 */

#include "actors/runtime/actor.h"

#include <poll.h>

struct member;

/* The member's descriptors that have signalled since the last turn: a set of bits. */
enum { SIGNAL_MAILBOX = 1, SIGNAL_CLIENTS = 2, SIGNAL_BACKEND = 4 };

#define MEMBER_HAS_ENDED (UINT64_MAX - 1)

/* Returns the latest clock_ms() for the next turn, NO_DEADLINE, or MEMBER_HAS_ENDED. */
typedef uint64_t member_turn(void *arg, unsigned signals);

struct member *team_member(struct team *, const char *name); /* or NULL */
/* Give the ready members to other threads now, because this turn may block. */
void team_hand_over(struct team *);

/* Add a thread to the team, and schedule the first turn. False: the system refuses a thread. */
bool member_start(struct member *, member_turn *, void *arg);
void member_wake(struct member *); /* schedule a turn */
/* Wait for the last turn until this clock_ms(). */
bool member_await_end(struct member *, uint64_t until_ms);

/* Signal each new event of the descriptor, until the descriptor is closed. */
void member_watch(struct member *, int fd, unsigned signal);
/* Signal once, as soon as poll() would return. */
void member_watch_once(struct member *, const struct pollfd *, unsigned signal);

/* The queue of messages from other members. The queue also grows while the member does not run. */
void member_post(struct member *, struct envelope *take);
struct envelope *member_take(struct member *); /* the oldest message, or NULL */

#endif

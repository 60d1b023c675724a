#ifndef ACTORS_VERIFIER_PROXY_H
#define ACTORS_VERIFIER_PROXY_H
/*
 * proxy - makes a backup's actor look like a backend, so that other code can read its place with
 * the usual calls, even if it is on a worker. Each call becomes a message:
 *
 *     an actor ───┐
 *                 ├─▶ proxy ──ACCESS──▶ (the hub ══▶) backup: actors/backup/requests/access.c
 *     a command ──┘         ◀─ACCESSED─
 *
 * A command reaches only workers, through the hub's socket. A command may also make a few small
 * changes. Each of these is durable when it ends. Without a worker, requests end in RETRY.
 */
#include "actors/runtime/actor.h"
#include "actors/runtime/mailbox.h"
#include "backends/backend.h"

struct conf;
struct conf_backend;

extern const struct backend_kind proxy_kind;

/* An actor sends the requests from its own mailbox, and passes the answers to proxy_receive(). */
struct proxy_route {
    struct host *host;
    char mailbox[MAILBOX_NAME_BYTES];
    uint64_t backup;    /* serial number */
    bool for_recovery;  /* the actor is `recovery`, not the verifier */
    bool is_unassigned; /* no journal runs, so the caller checks the place */
    bool is_far;        /* the backup is behind a network, so the proxy reads ahead; needs a pool */
    uint64_t silence_ms;   /* without any answer, before a request fails; 0: no limit */
    uint64_t first_ticket; /* for a second handle of one backup */
    struct conf *const
        *conf; /* or NULL. No request then names a path that it hides (conf/served.h) */
    struct backend *handle; /* set by open() */
};

void proxy_receive(struct backend *, struct envelope *);
/* Return false if the question could tell a narrow backup about a hidden path. */
bool proxy_may_list_past(const struct conf *, const struct conf_backend *,
    const struct message_list_past *);
/* Send an ACCESS_HISTORY. After DONE, the caller frees the answer. */
enum outcome proxy_ask_history(struct backend *, struct fiber *, struct view question,
    struct bytes *answer, struct report *);

/* Make new handles use the hub of a different process; see hub_args.own_endpoint. */
void proxy_reach(const char *hub);

/* Find a kind by name: "remote", or a kind of backends/. NULL if unknown. */
const struct backend_kind *place_kind(const char *name);

#endif

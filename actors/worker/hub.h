#ifndef ACTORS_WORKER_HUB_H
#define ACTORS_WORKER_HUB_H

/*
 * hub - the server's end of the connections to workers. It accepts them, and carries the messages
 * of their backup actors over a link (transport/link.h).
 *
 *     journal, reader, verifier ──▶ the mailbox "hub" ──┐
 *                                                       ├── hub ══ link ══ worker ── backup
 *     a command's proxy ─────────▶ a socket ────────────┘
 *
 * A session ends when its worker connects again, or after some seconds of silence. The hub then
 * answers in the backup's name that the place is down. A backup has one worker at a time.
 *
 * With a directory of keys, connections are encrypted (actors/runtime/curve.h).  A worker may then
 * serve only the backup after which its key file is named.
 */

#include "base/outcome.h"

#include <stddef.h>

#define HUB_ENDPOINT "inproc://knarr-hub"

struct conf;
struct hub;

struct hub_args {
    const char *endpoint;  /* "tcp://0.0.0.0:1935" */
    const char *curve_dir; /* or NULL */
    /* "ipc://...": lets further programs of the same user reach the workers; or NULL. */
    const char *own_endpoint;
    /* The hub also accepts the standbys of this leader, and then needs no endpoint; or NULL. */
    const struct conf *leader;
};

/* Start the hub's thread. The hub listens when the call returns. */
struct hub *hub_open(const struct hub_args *, struct report *);
/*
 * Set the order of the backups in ov.conf.  If two backups have the same key, the first backup gets
 * the key.  May be called while the hub runs.
 */
void hub_set_order(struct hub *, const char *const *backups, size_t count);
/*
 * Let a leader's running hub begin to listen for workers, with keys; or end that, with NULL. A hub
 * that listens already keeps its endpoint.
 */
enum outcome hub_listen(struct hub *, const char *endpoint, const char *curve_dir, struct report *);
/* Stop the hub. Close all proxies first. */
void hub_close(struct hub **);

#endif

#ifndef ACTORS_HUB_H
#define ACTORS_HUB_H

/*
 * hub - where workers connect, and between them and those who use their places.
 *
 *     handle (actors/remote.h) ──MOUNT, requests──▶ hub ══link══▶ worker
 *                              ◀──answers, LOST────     ◀════════
 *
 * It looks into no request.  A connection that breaks is taken up again by the same session, and
 * nobody notices; a worker that says nothing for some seconds is lost, and who has requests there is told
 * so.  One worker at a time has a backup's place; another one gets it when that is lost.
 *
 * With a directory of keys connections are encrypted (actors/curve.h), and a worker may only be the
 * backup whose name its certificate has there.
 */

#include "base/outcome.h"

#include <stddef.h>

#define HUB_ENDPOINT "inproc://knarr-hub"

struct hub;

struct hub_args {
    const char *endpoint;  /* "tcp://0.0.0.0:1935" */
    const char *curve_dir; /* or NULL */
    /* "ipc://...": other programs of this user may use places through it; or NULL. */
    const char *own_endpoint;
};

/* Listens when it returns. */
struct hub *hub_open(const struct hub_args *, struct report *);
/*
 * The backups in the order of ov.conf: of two with one key the first has it.  May be said again while
 * the hub runs.
 */
void hub_know(struct hub *, const char *const *backups, size_t count);
/* After all handles are closed. */
void hub_close(struct hub **);

#endif

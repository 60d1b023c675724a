#ifndef ACTORS_SERVER_PLACES_BUCKET_LEASE_H
#define ACTORS_SERVER_PLACES_BUCKET_LEASE_H

/*
 * bucket_lease - allows only one server at a time to use a primary in a bucket.
 *
 * A directory has a lock.  A bucket has the object /.knarr-lease:
 *
 *     HOST:WORKSPACE      for people
 *     BOOT INODE          of the machine, and of the workspace
 *     RUN                 a random number for the run of the server
 *     COUNT               of this run's writes, and the BOOT INODE that has asked last
 *     asks RUN BOOT INODE only while another server waits for the answer
 *
 * Some services allow an object only 1,000 versions. So the holder renews its lease by reading it, and
 * writes only to answer another server that asks whether it still runs:
 *
 *     start ──▶ read ──▶ no lease, or of this workspace ──▶ write ──▶ every 5 s: read
 *                 └────▶ of another workspace: ask                         ├── a question: write
 *                          ├── no change for 15 s ──▶ write                └── of another server:
 *                          └── a change: the other server runs, refuse         end at once
 *
 * A server that has got an answer does not ask that run again, or a loop of restarts would use up the
 * versions. It needs an operator from then on.
 *
 * Every write names the version that it replaces.  If two servers write at the same time, one write
 * fails.  Some services ignore the condition; there, the next read finds the other server.
 *
 * The lease is valid for 12 s from the start of a renewal. After that, the server sends no request
 * to the primary, and changes no other bucket (base/system/lease.h). But a request may already be
 * in the network. So a start follows only its own last run, as the primary's marker tells. Any
 * other server needs an operator, who knows that the old machine is off.
 *
 * Another layout of the lease must raise the format in the primary's marker, which we read first.
 */

#include "actors/runtime/actor.h"
#include "conf/conf.h"

struct bucket_lease;
struct workspace;

/*
 * Take the lease. DONE also if the primary is not in a bucket. RETRY: call again after some
 * seconds, with the same lease. REFUSED: another server uses the primary.
 */
enum outcome bucket_lease_take(struct bucket_lease **, const struct conf *, struct workspace *,
    struct report *);
/* Check the primary's marker, and change nothing. REFUSED: another server was the last user. */
enum outcome bucket_lease_check(const struct conf *, struct workspace *, struct report *);
/* Take the lease from any server, after the end of its lease. For an operator's command. */
enum outcome bucket_lease_force(struct bucket_lease **, const struct conf *, struct report *);
/* Remove the lease, so another server can start at once. */
void bucket_lease_free(struct bucket_lease **);

/* Renews the lease in `args`, and ends the program if another server has the lease. */
extern const struct actor_kind bucket_lease_actor;

#endif

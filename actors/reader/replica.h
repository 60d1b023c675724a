#ifndef ACTORS_READER_REPLICA_H
#define ACTORS_READER_REPLICA_H

/*
 * replica - the actor that reads from one backup, for clients.
 *
 *     receives  OPENED            from the backup's store
 *               READ_BACKUP       from the router
 *               BROWSE            from the router
 *               READ_KEPT         from the reader
 *     sends     BACKUP_RESPONSE   to the router
 *               BROWSED           to the router
 *               KEPT_RESPONSE     to the reader
 *               HASHING           to the reader
 *
 * The replica has its own handle of the backup's place, so a read waits for no flush. With its own
 * thread, a hanging backup delays no other actor. The replica opens the place only while the store
 * has the place open. At that time the place is verified and contains all changes that were
 * acknowledged from the store's log.
 *
 * If a request names the wanted version, only a copy with its hash is read (proved.h).
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct replica_args {
    uint64_t backup; /* the backup's serial number; returned in BACKUP_RESPONSE */
    const struct backend_kind *kind;
    struct backend_args backend;
    const char *place_id; /* as in struct store_args */
};

extern const struct actor_kind replica_actor;

/* The mailbox of a backup's replica. */
enum { REPLICA_NAME_BYTES = 32 };
void replica_name(char name[REPLICA_NAME_BYTES], uint64_t backup);

#endif

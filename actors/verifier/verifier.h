#ifndef ACTORS_VERIFIER_VERIFIER_H
#define ACTORS_VERIFIER_VERIFIER_H
/*
 * verifier - the actor that decrypts and verifies what backups answer.
 *
 *     receives  READ_BACKUP BROWSE             from the router
 *               LIST_PAST READ_PAST            from the journal; see past/histories.h
 *               READ_BACKUP                    from the reader
 *               ACCESSED VERIFY_COPY           from the backups
 *               RECONFIGURE                    from the journal; goes on to the reader
 *     sends     ACCESS PIECE                   to the backups
 *               BACKUP_RESPONSE PAGE_RESPONSE  to the router
 *               BACKUP_RESPONSE                to the reader
 *               BACKUP_ADVANCES                to the router and the reader
 *
 * A backup has no key, and a worker may lie. So a backup answers with stored bytes, and the server
 * checks them (backends/place/verified_read.h). The verifier touches no place. So one verifier
 * serves all backups, and a hanging place delays no other place.
 */
#include "actors/runtime/actor.h"

struct verifier_args {
    const struct conf *conf;
    bool has_frozen; /* an actor answers for the history of a promoted primary */
};

extern const struct actor_kind verifier_actor;

#endif

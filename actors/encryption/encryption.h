#ifndef ACTORS_ENCRYPTION_ENCRYPTION_H
#define ACTORS_ENCRYPTION_ENCRYPTION_H

/*
 * encryption - the actor that encrypts the content from clients before the journal logs it.
 *
 *     receives   ENCRYPT     from the router
 *     sends      ENCRYPTED
 *
 * Content is encrypted once: the journal, the primary and every encrypted backup get the same
 * bytes. Another thread of the team runs the router meanwhile, if other clients wait. The
 * primary's store encrypts a file that is too large for one message while staging the file
 * (backends/encrypted/encrypted.h).
 */

#include "actors/runtime/actor.h"
#include "base/crypto/keys.h"

struct encryption_args {
    struct keys *keys;
};

extern const struct actor_kind encryption_actor;

#endif

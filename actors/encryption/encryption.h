#ifndef ACTORS_ENCRYPTION_ENCRYPTION_H
#define ACTORS_ENCRYPTION_ENCRYPTION_H

/*
 * encryption - the actor that encrypts content and attributes before the journal logs a change.
 *
 *     policy ──COMMIT──▶ encryption ──COMMIT, encrypted──▶ journal
 *
 * Content is encrypted once: the journal, the primary and every encrypted backup get the same
 * bytes. Other messages pass unchanged, and so does every message for a plain primary. The
 * journal's handle encrypts a large file while staging the file (backends/encrypted/encrypted.h).
 */

#include "actors/runtime/actor.h"
#include "base/crypto/keys.h"

struct encryption_args {
    struct keys *keys; /* NULL: the primary is plain */
};

extern const struct actor_kind encryption_actor;

#endif

#ifndef ACTORS_ENCRYPTION_ENCRYPTION_H
#define ACTORS_ENCRYPTION_ENCRYPTION_H

/*
 * encryption - the actor that encrypts content and attributes before the journal logs a change.
 *
 *     policy ──COMMIT──▶ encryption ──COMMIT, encrypted──▶ journal
 *
 * Content is encrypted once: the journal, the primary and every encrypted backup get the same
 * bytes. Other messages pass unchanged, and so does every message for a plain primary.
 *
 * Large content is not a part of a COMMIT. Its pieces run in the encryption pool, for a stream or
 * for the handle of a place (backends/encrypted/encrypted.h).
 *
 * Among the actors, only this folder uses keys and ciphers. Other actors pass the keys on to
 *
 *     stream.h       content of any size, for backups and from backups
 *     form.h         hashes, attributes and small content, as one place stores them
 *     file_header.h  which key a stored file needs
 *     secrets.h      hashes and attributes in the catalog
 *     root_keys.h    which keys the workspace has
 *     key_store.h    the key file, or Vault
 */

#include "actors/runtime/actor.h"
#include "base/crypto/keys.h"

struct encryption_args {
    struct keys *keys; /* NULL: the primary is plain */
};

extern const struct actor_kind encryption_actor;

#endif

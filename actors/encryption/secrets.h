#ifndef ACTORS_ENCRYPTION_SECRETS_H
#define ACTORS_ENCRYPTION_SECRETS_H

/*
 * secrets - encrypts the hashes and the attributes in the catalog.
 *
 * A plain hash would confirm a guess of the content. So with encryption, a secret is stored like a
 * small file of the account _system (docs/reference/envelope.md).
 *
 * All threads may share a handle. The handle NULL has no keys, and stores secrets as they are.
 */

#include "base/attributes.h"

#include <stdint.h>

struct keys;
struct secrets;

/* Hold the keys, which may be NULL. Without `encrypts`, the keys only decrypt earlier secrets. */
struct secrets *secrets_new(struct keys *, bool encrypts);
void secrets_free(struct secrets **);

/* Return the id of the root key for new secrets, or 0 if new secrets are plain. */
uint64_t secrets_key_id(const struct secrets *);
/* Return a file's share of the catalog's digest (mac.h). Only if the key id is not 0. */
uint64_t secrets_share(const struct secrets *, struct view path, uint64_t seq);
void secrets_encrypt(const struct secrets *, struct view plain, struct attributes *stored);
/* Read a secret of either form. The result is empty if no key decrypts the secret. */
void secrets_decrypt(const struct secrets *, struct view stored, struct attributes *plain);

#endif

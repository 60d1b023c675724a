#ifndef ACTORS_ENCRYPTION_KEY_STORE_H
#define ACTORS_ENCRYPTION_KEY_STORE_H

/*
 * key_store - the storage of the root key, from `encryption.provider`: a file, or HashiCorp Vault.
 *
 * The server decides whether a new key is safe (actors/server/keyring.h).
 */

#include "conf/conf.h"

struct key_store {
    /* Read the key and the retired keys. NOT_FOUND: there is no key yet. */
    enum outcome (*read)(const struct conf *, struct keys **, struct report *);
    /* Create a key. ALREADY_EXISTS: there is a key. */
    enum outcome (*make)(const struct conf *, struct report *);
    /* Create a key, and retire the old key. */
    enum outcome (*rotate)(const struct conf *, struct report *);
    /* Name the store for messages: "the key file /etc/knarr/master.key". The caller frees the text. */
    char *(*name)(const struct conf *);
};

extern const struct key_store key_store_vault;

const struct key_store *key_store_of(const struct conf *);

/* Read the keys into the configuration. NOT_FOUND: there is no key yet. */
enum outcome key_store_load(struct conf *, struct report *);
/* Return true if the store answers that it has no key. */
bool key_store_is_empty(const struct conf *);
/* Check that the key file still has the loaded root key. DONE also without keys, and for Vault. */
enum outcome key_store_check_file(const struct conf *, struct report *);

#endif

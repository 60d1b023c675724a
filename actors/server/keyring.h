#ifndef ACTORS_SERVER_KEYRING_H
#define ACTORS_SERVER_KEYRING_H

/*
 * keyring - the configured root key.  A missing key is created at the first need, but never if
 * files are already encrypted.
 */

#include "conf/conf.h"

/*
 * Fetches the keys from Vault; key files are read with the configuration.  DONE also if no key
 * exists yet, or if none is necessary.
 */
enum outcome keyring_fetch(struct conf *, struct report *);
/* Also creates a missing key.  Afterwards, a configuration with encryption has its keys. */
enum outcome keyring_open(struct conf *, struct report *);
/* REFUSED: the root key is missing, and keyring_open() must not make a new key. Changes nothing. */
enum outcome keyring_check(const struct conf *, struct report *);
/* `knarrd key init`.  ALREADY_EXISTS: there is a key.  Also looks at the places of workers. */
enum outcome keyring_init(const struct conf *, struct report *);
/* `knarrd key rotate`: creates a key.  The old key still decrypts the old files. */
enum outcome keyring_rotate(const struct conf *, struct report *);

/*
 * keeper - the storage of the root key, from `encryption.provider`: a file, or HashiCorp Vault.
 */

struct key_store {
    /* Reads the key and the retired keys.  NOT_FOUND: there is no key yet. */
    enum outcome (*read)(const struct conf *, struct keys **, struct report *);
    /* Creates a key.  ALREADY_EXISTS: there is a key. */
    enum outcome (*make)(const struct conf *, struct report *);
    /* Creates a key, and retires the old key. */
    enum outcome (*rotate)(const struct conf *, struct report *);
    /* For messages: "the key file /etc/knarr/master.key".  The caller frees the text. */
    char *(*name)(const struct conf *);
};

const struct key_store *key_store_of(const struct conf *);

extern const struct key_store key_store_vault;

#endif

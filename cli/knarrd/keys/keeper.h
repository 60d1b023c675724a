#ifndef CLI_KNARRD_KEYS_KEEPER_H
#define CLI_KNARRD_KEYS_KEEPER_H

/*
 * keeper - the storage of the root key, from `encryption.provider`: a file, or HashiCorp Vault.
 */

#include "conf/conf.h"

struct keeper {
    /* Reads the key and the retired keys.  NOT_FOUND: there is no key yet. */
    enum outcome (*read)(const struct conf *, struct keys **, struct report *);
    /* Creates a key.  ALREADY_EXISTS: there is a key. */
    enum outcome (*make)(const struct conf *, struct report *);
    /* Creates a key, and retires the old key. */
    enum outcome (*rotate)(const struct conf *, struct report *);
    /* For messages: "the key file /etc/knarr/master.key".  The caller frees the text. */
    char *(*name)(const struct conf *);
};

const struct keeper *keeper_of(const struct conf *);

extern const struct keeper keeper_vault;

#endif

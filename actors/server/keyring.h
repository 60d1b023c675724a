#ifndef ACTORS_SERVER_KEYRING_H
#define ACTORS_SERVER_KEYRING_H

/*
 * keyring - fetches, creates and rotates the root key, for the server's start and for commands such
 * as `knarr key init`. A missing key is created at the first need, but never if files are already
 * encrypted.
 */

#include "conf/conf.h"

/*
 * Fetch the keys from Vault; key files are read with the configuration.  DONE also if no key
 * exists yet, or if none is necessary.
 */
enum outcome keyring_fetch(struct conf *, struct report *);
/* Create a missing key.  Afterwards, a configuration with encryption has its keys.
 * A server without encryption makes a key only if ov.conf names the key file. */
enum outcome keyring_open(struct conf *, struct report *);
/* Refuse if the root key is missing, and keyring_open() must not make a new key. */
enum outcome keyring_check(const struct conf *, struct report *);
/* `knarr key init`.  ALREADY_EXISTS: there is a key.  Also looks at the places of workers. */
enum outcome keyring_init(const struct conf *, struct report *);
/* `knarr key rotate`: create a key.  The old key still decrypts the old files. */
enum outcome keyring_rotate(const struct conf *, struct report *);

#endif

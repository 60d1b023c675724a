#ifndef CLI_LINE_CLIENT_KEYS_H
#define CLI_LINE_CLIENT_KEYS_H

/*
 * client_keys - loads and creates the keys with which a command encrypts its connection to the
 * server (ZeroMQ's CURVE). They are certificates in czmq's format: FILE contains the public key,
 * and FILE_secret the public and the secret key.
 */

#include "cli/line/call.h"

typedef struct _zcert_t zcert_t;

struct client_keys {
    zcert_t *server, *own;
};

/*
 * Load the keys of --server-key and --client-key.  The identity borrows the keys until
 * client_keys_fini().
 */
enum exit_code client_keys_load(const struct call *, struct client_keys *, struct knarr_identity *);
void client_keys_fini(struct client_keys *);

/* Create a key pair.  Never replace a pair: its users could no longer connect. */
enum exit_code key_pair_create(const char *file);

#endif

#ifndef GATEWAY_USERS_USER_KEY_H
#define GATEWAY_USERS_USER_KEY_H

/*
 * user_key - the key of a user, in the format of OpenViking's clients.
 *
 *     base64url(account) . base64url(user) . base64url(secret)
 *
 * `knarr-gateway key` needs no list, because the secret follows from the root key:
 *
 *     HMAC-SHA256(root_api_key, "knarr user key 1" 0 role 0 account 0 user), in hexadecimal
 *
 * So a new root key invalidates every user key.
 */

#include "gateway/request.h"

struct user_key {
    char account[256], user[256];
};

/* Read the account and the user.  False: the key has another format. */
bool user_key_parse(const char *key, struct user_key *);

/*
 * Read the name in a parsed key of `knarr access add` (conf/gateway/key_list.h).  Return false for
 * other keys.
 */
bool user_key_name(const char *key, char name[256]);

/* Derive a key from the root key.  `role`: ROLE_USER or ROLE_ADMIN. free() the key. */
char *user_key_make(const char *root_key, enum role, const char *account, const char *user);

/* Return the role of a key.  ROLE_ANYONE: the key does not follow from the root key. */
enum role user_key_role(const char *root_key, const char *key, const struct user_key *);

/* Compare two keys, in the same time wherever the keys differ. */
bool keys_are_equal(const char *a, const char *b);

#endif

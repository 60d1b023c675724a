#ifndef GATEWAY_USERS_USER_KEY_H
#define GATEWAY_USERS_USER_KEY_H

/*
 * user_key - parses the API key of a user, which has the format that OpenViking's clients expect:
 *
 *     base64url(account) . base64url(user) . base64url(secret)
 *
 * A key comes from `knarr access add`, or from OpenViking's users.json.
 */

#include "gateway/request/request.h"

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

/* Compare two keys, in the same time wherever the keys differ. */
bool keys_are_equal(const char *a, const char *b);

#endif

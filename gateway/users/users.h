#ifndef GATEWAY_USERS_USERS_H
#define GATEWAY_USERS_USERS_H

/*
 * users - checks an API key against the users that OpenViking has registered, for identity.h.
 *
 *     {primary}/ACCOUNT/_system/users.json    {"users":{"ann":{"role":"admin","key":"..."}}}
 *
 * Every call asks the server for the file, so a change counts as soon as the server knows it.  A
 * key is in plain text, or hashed with Argon2.  After the first right key for a hash, no key needs
 * that hash again.
 */

#include "gateway/core/context.h"
#include "gateway/users/user_key.h"

enum users_answer {
    USERS_ANSWERED,
    USERS_NEED_HASH,   /* which takes some 50 ms of processor time: call again with `may_hash` */
    USERS_UNAVAILABLE, /* the server does not answer, so the key may be right */
};

/* Find the role of a registered user.  May block.  ROLE_ANYONE: unknown user, or wrong key. */
enum users_answer users_find(const struct gateway *, const char *key, const struct user_key *,
    bool may_hash, enum role *);

#endif

#ifndef GATEWAY_USERS_USERS_H
#define GATEWAY_USERS_USERS_H

/*
 * users - the users that OpenViking has registered, with their keys.
 *
 *     {primary}/ACCOUNT/_system/users.json    {"users":{"ann":{"role":"admin","key":"..."}}}
 *
 * Every call reads the file again, so a change counts at once.  A key is in plain text, or hashed
 * with Argon2.  After the first right key for a hash, no key needs that hash again.
 */

#include "gateway/gateway.h"
#include "gateway/users/user_key.h"

/*
 * Find the role of a registered user.  May block.  ROLE_ANYONE: unknown user, or wrong key.  False:
 * the answer needs a hash, which takes some 50 ms of processor time, so call again with `may_hash`.
 */
bool users_find(const struct gateway *, const char *key, const struct user_key *, bool may_hash,
    enum role *);

#endif

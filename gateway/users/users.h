#ifndef GATEWAY_USERS_USERS_H
#define GATEWAY_USERS_USERS_H

/*
 * users - the users that OpenViking has registered, with their keys.
 *
 *     {primary}/ACCOUNT/_system/users.json    {"users":{"ann":{"role":"admin","key":"..."}}}
 *
 * Every call reads the file again, so a change counts at once.  A key is in plain text, or hashed
 * with Argon2.
 */

#include "conf/conf.h"
#include "gateway/users/user_key.h"

/* ROLE_ANYONE: unknown user, or wrong key.  May block, and may use 50 ms of processor time. */
enum role users_role(const struct conf *, const char *key, const struct user_key *);

#endif

#ifndef BASE_BUCKET_CREDENTIALS_H
#define BASE_BUCKET_CREDENTIALS_H

/*
 * credentials - reads the keys for a bucket from a credentials file of the AWS tools:
 *
 *     [default]
 *     aws_access_key_id = ...
 *     aws_secret_access_key = ...
 *     aws_session_token = ...             only for temporary keys
 */

#include <stdbool.h>

struct credentials {
    /* owned by the caller; end with credentials_forget() */
    char *access_key, *secret_key, *session_token;
};

/* Read a profile. False, and all fields NULL, unless the profile has both keys. */
bool credentials_read(const char *file, const char *profile, struct credentials *);
void credentials_forget(struct credentials *);
void secret_free(char *); /* overwrites the memory first */

/*
 * Return true if the secret is only $NAME or ${NAME}. A variable that is not set stays like that in
 * the configuration, and anybody could guess it. Check this where the secret is used, and not when
 * ov.conf is read, because clients read that without the server's variables.
 */
bool secret_is_unset(const char *secret_or_null);

#endif

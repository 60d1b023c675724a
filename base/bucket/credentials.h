#ifndef BASE_BUCKET_CREDENTIALS_H
#define BASE_BUCKET_CREDENTIALS_H

/*
 * credentials - reads the keys for a bucket from the files of the AWS tools, as botocore does:
 *
 *     ~/.aws/credentials                  ~/.aws/config, if the first file has no keys
 *
 *     [NAME]                              [profile NAME], or [default]
 *     aws_access_key_id = ...
 *     aws_secret_access_key = ...
 *     aws_session_token = ...             only for temporary keys
 *
 * The syntax is that of Python's configparser. Names have any case, ':' may replace '=', and
 * [DEFAULT] counts for every section. A value is the whole rest of its line, with any quotes or
 * comment, and goes on in lines that are indented further.
 */

#include "base/bucket/bucket.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdbool.h>

struct credentials {
    /* owned by the caller; end with credentials_forget() */
    char *access_key, *secret_key, *session_token;
};

/*
 * Read the bucket's keys_profile from its keys_file or config_file. All fields are NULL if neither
 * has keys, and after REFUSED: a file is not valid, or a profile other than "default" is in neither.
 */
enum outcome credentials_read(const struct bucket *, struct credentials *, struct report *);
void credentials_forget(struct credentials *);
void secret_free(char *); /* overwrites the memory first */
/* Return a text without the blanks that pasting or an editor has left at its ends. */
struct view secret_trim(const char *first, const char *after_last);

/*
 * Return true if the secret is only $NAME or ${NAME}. A variable that is not set stays like that in
 * the configuration, and anybody could guess it. Check this where the secret is used, and not when
 * ov.conf is read, because clients read that without the server's variables.
 */
bool secret_is_unset(const char *secret_or_null);

#endif

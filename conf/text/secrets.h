#ifndef CONF_TEXT_SECRETS_H
#define CONF_TEXT_SECRETS_H

/*
 * secrets - keeps the secrets of ov.conf from the group that may use the server's socket.
 *
 * Its members and the watchers must read ov.conf, but a key for HTTP or a bucket would open every private
 * folder to them. So ov.conf gets a variable such as "$KNARR_SECRET_5F3A09C1" in a secret's place. The
 * values are in ov.conf.secrets, a JSON object that only the server's user can read. For anybody else, such
 * a variable is unset.
 *
 * A recovery kit and a new node of a cluster get the text with the values in it.
 */

#include "conf/conf.h"

#define SECRETS_SUFFIX ".secrets"
#define SECRETS_VARIABLE "KNARR_SECRET_"
/* Follows "names a variable that is not set". */
#define SECRETS_HINT " (knarr's own are in ov.conf" SECRETS_SUFFIX ", so run the command with sudo)"

/* Return the value of such a variable as it stands between two quotes; or NULL. The caller frees it. */
char *secrets_find(const char *conf_file, struct view name);
bool secrets_are_closed(const char *conf_file); /* their file exists, but we may not read it */
/* Return the text with those values that we can read. The caller frees it. */
char *secrets_inline(const char *conf_file, const char *text);

/* Return true if other users may use the server's socket, and can read ov.conf. */
bool secrets_have_readers(const struct conf *);

/*
 * Store the secrets of *text, which `conf` was parsed from, and put variables in their place. A secret
 * that `old_text` has, too, stays, because OpenViking may read the same file; "" moves all.
 */
[[nodiscard]] enum outcome secrets_hide(char **text, const struct conf *, const char *old_text,
    struct report *);

#endif

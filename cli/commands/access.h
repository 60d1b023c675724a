#ifndef CLI_COMMANDS_ACCESS_H
#define CLI_COMMANDS_ACCESS_H

/*
 * access - the parts of `knarr access` that `knarr share` needs, too. `knarr access` adds, lists
 * and revokes the keys with which clients use HTTP and S3 (conf/gateway/key_list.h).
 */

#include "cli/line/call.h"
#include "conf/gateway/key_list.h"

/*
 * Read the list of keys, and leave the call connected to the account that holds the list. `version`
 * is for a conditional write. The caller owns the result. NULL: the reason is printed.
 */
json_t *access_read(struct call *, uint64_t *version);

/* Switch the S3 API on in ov.conf, with a key that has all rights. *conf gets the new settings. */
enum exit_code access_set_up_s3(struct conf **, const char *account, bool maps_resources);

#endif

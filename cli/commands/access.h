#ifndef CLI_COMMANDS_ACCESS_H
#define CLI_COMMANDS_ACCESS_H

/*
 * access - add, list and revoke the keys of conf/gateway/key_list.h.
 */

#include "cli/line/call.h"
#include "conf/gateway/key_list.h"

/*
 * Read the list of keys, and leave the call connected to the list's account.  NULL: the reason is
 * printed.
 */
json_t *access_read(struct call *, uint64_t *version);

/* Switch the S3 API on, with a key that has all rights.  Replace *conf. */
enum exit_code access_set_up_s3(struct conf **, const char *account, bool maps_resources);

#endif

#ifndef CLI_KNARR_COMMANDS_ACCESS_H
#define CLI_KNARR_COMMANDS_ACCESS_H

/*
 * access - add, list and revoke the keys of conf/gateway/key_list.h.
 */

#include "cli/knarr/call.h"
#include "conf/gateway/key_list.h"

/* Leaves the call connected to the account of the list.  NULL: the reason is printed. */
json_t *access_read(struct call *, uint64_t *version);

/* Switches the S3 API on, with a key that has all rights.  Replaces *conf. */
enum exit_code access_set_up_s3(struct conf **, const char *account, bool maps_resources);

#endif

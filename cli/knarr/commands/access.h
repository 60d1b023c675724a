#ifndef CLI_KNARR_COMMANDS_ACCESS_H
#define CLI_KNARR_COMMANDS_ACCESS_H

/*
 * access - add, list and revoke the keys of conf/gateway/key_list.h.
 */

#include "cli/knarr/call.h"
#include "conf/gateway/key_list.h"

/* Leaves the call connected to the account of the list.  NULL: the reason is printed. */
json_t *access_read(struct call *, uint64_t *version);

/* Prints how to switch the S3 API on, or how to give ov.conf a key with all rights. */
enum exit_code access_explain_s3(const struct conf *, const char *account);

#endif

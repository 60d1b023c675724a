#ifndef CLI_COMMANDS_BACKUP_EXTRAS_H
#define CLI_COMMANDS_BACKUP_EXTRAS_H

/* extras - the files that only one place has, as `backup prune` and `backup rescue` see them. */

#include "cli/line/call.h"

typedef bool extra_test(const struct knarr_finding *);

bool extra_is_unreplicated(const struct knarr_finding *);
bool extra_can_be_rescued(const struct knarr_finding *);

/*
 * Wait until the place has removed the `count` files that pass the test. A file leaves the list when
 * its removal is durable. If the list stops shrinking, the failure is printed.
 */
enum exit_code extras_await(struct call *, const char *place, extra_test *, uint64_t count);

#endif

#ifndef CLI_COMMANDS_BACKUP_EXTRAS_H
#define CLI_COMMANDS_BACKUP_EXTRAS_H

/*
 * extras - the files that one place has although the catalog does not expect them there. The server
 * lists them as findings (knarr_findings()). `backup prune` destroys them, and `backup rescue`
 * copies them into a local directory.
 */

#include "cli/line/call.h"

typedef bool extra_test(const struct knarr_finding *);

/* Return true for a file of a former primary that may be an answered write which no backup got. */
bool extra_is_unreplicated(const struct knarr_finding *);
/*
 * Return true for such a file, or one that is unknown, lost or set aside, unless it is knarr's own.
 */
bool extra_can_be_rescued(const struct knarr_finding *);

/*
 * Wait until the place has removed the `count` files that pass the test. A file leaves the list
 * when its removal is durable. If the list stops shrinking, the failure is printed.
 */
enum exit_code extras_await(struct call *, const char *place, extra_test *, uint64_t count);

#endif

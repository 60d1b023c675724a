#ifndef BASE_SYSTEM_LEASE_H
#define BASE_SYSTEM_LEASE_H
/*
 * lease - the time until which no other server can have replaced this process. The leader of a
 * cluster, and a server whose primary is a bucket, renew it as long as they are in charge. The
 * actor that answers clients, and each request that changes such a bucket, check it with
 * lease_check().
 *
 * A frozen process wakes up in any thread, before any message could arrive. So each thread asks the
 * clock itself. Without a call of lease_hold_until(), the lease never ends.
 */
#include "base/outcome.h"

#include <stdint.h>

void lease_hold_until(uint64_t boot_ms); /* as clock_boot_ms(); 0: no renewal will come */
void lease_explain(const char *reason);  /* for the report of lease_check() */

/*
 * Check that the lease is valid. Otherwise: RETRY with the cause NOT_LEADER. Just after the end,
 * the call waits up to 2 s for a renewal.
 */
enum outcome lease_check(struct report *);

bool lease_is_valid(void); /* never waits */

#endif

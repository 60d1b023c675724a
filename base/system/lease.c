#include "base/system/lease.h"

#include "base/clock.h"
#include "base/system/thread.h"

#include <poll.h>
#include <stdatomic.h>

enum { GRACE_MS = 2000, POLL_MS = 5 }; /* an election among the members of etcd takes this long */

static _Atomic uint64_t until_ms = UINT64_MAX;
static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct report refusal = { CAUSE_NOT_LEADER, "this server is starting" };

void
lease_hold_until(uint64_t boot_ms)
{
    until_ms = boot_ms;
}

void
lease_explain(const char *reason)
{
    mutex_lock(&mutex);
    report_set(&refusal, RETRY, CAUSE_NOT_LEADER, "this server is not serving at the moment: %s",
        reason);
    mutex_unlock(&mutex);
}

enum outcome
lease_check(struct report *report)
{
    for (uint64_t end_ms = until_ms; end_ms != UINT64_MAX && clock_boot_ms() >= end_ms;
         end_ms = until_ms) {
        if (end_ms == 0 || clock_boot_ms() >= end_ms + GRACE_MS) {
            mutex_lock(&mutex);
            *report = refusal;
            mutex_unlock(&mutex);
            return RETRY;
        }
        poll(NULL, 0, POLL_MS);
    }
    return DONE;
}

bool
lease_is_valid(void)
{
    return clock_boot_ms() < until_ms;
}

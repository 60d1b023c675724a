#ifndef BACKENDS_PLACE_LIFECYCLE_WATCH_H
#define BACKENDS_PLACE_LIFECYCLE_WATCH_H

/*
 * lifecycle_watch - keeps the lifecycle rules of a bucket (base/bucket/lifecycle.h) up to date, so
 * that the health report can warn of a rule that deletes or archives our files. The primary and
 * each backup have one.
 *
 * A rule may appear at any time, so we read the rules once an hour. While a rule expires objects,
 * we read them every ten seconds, so that the warning ends soon after the operator has removed it.
 */

#include "backends/backend.h"

/* Start with zeros. */
struct lifecycle_watch {
    struct lifecycle rules;
    uint64_t due_ms;
};

/*
 * Return true if a read is due. The caller must then call lifecycle_watch_read(), which blocks. A
 * failed read leaves the rules as they were.
 */
bool lifecycle_watch_begin(struct lifecycle_watch *, const struct backend_kind *);
void lifecycle_watch_read(struct lifecycle_watch *, struct blocking);

#endif

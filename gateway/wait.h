#ifndef GATEWAY_WAIT_H
#define GATEWAY_WAIT_H

/*
 * wait - waits until the backups have a change.
 *
 * If the client hangs up, the wait ends within a second.  The change itself stays.
 */

#include "gateway/request.h"

struct patience {
    bool waits;          /* the parameter `wait` */
    uint64_t timeout_ms; /* from the parameter `timeout`, in seconds; UINT64_MAX: no limit */
};

/* False: a parameter is wrong, and the error is answered. */
bool patience_read(struct request *, struct patience *);

/*
 * Waits for the change `seq`.  0: the last change of `uri`; `uri` NULL: all changes so far.  False:
 * the backups lack the change, and the error is answered.
 */
bool patience_wait(struct request *, const struct patience *, uint64_t seq, const char *uri);

#endif

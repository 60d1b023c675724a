#ifndef GATEWAY_WAIT_H
#define GATEWAY_WAIT_H

/*
 * wait - waits until the backups have a change.
 *
 * If the client hangs up, the wait ends within a second.  The change itself stays.
 */

#include "gateway/request.h"

struct wait_options {
    bool waits;          /* the parameter `wait` */
    uint64_t timeout_ms; /* from the parameter `timeout`, in seconds; UINT64_MAX: no limit */
};

/*
 * Read the parameters `wait` and `timeout`.  False: a parameter is wrong, and the error is
 * answered.
 */
bool wait_options_read(struct request *, struct wait_options *);

/*
 * Wait for the change `seq`. 0: the last change of `uri`; `uri` NULL: all changes so far.  False:
 * the backups lack the change, and the error is answered.
 */
bool wait_for_backups(struct request *, const struct wait_options *, uint64_t seq, const char *uri);

#endif

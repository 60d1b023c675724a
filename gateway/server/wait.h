#ifndef GATEWAY_SERVER_WAIT_H
#define GATEWAY_SERVER_WAIT_H

/*
 * wait - for the handlers that wait, either until the backups have a change or until a file
 * changes. It limits how many of them wait at once, and notices a client that has left.
 *
 * If the client hangs up, the wait ends within a second.  The change itself stays.
 */

#include "gateway/request/request.h"

enum { WAIT_SLICE_MS = 1000 }; /* the longest wait at the server, between two looks at the client */

/*
 * Every wait occupies a job thread, so only wait_limit() of them are allowed, and guests and
 * read-only keys have their own shares.  False: there are too many.  Otherwise call wait_end()
 * afterwards.
 */
bool wait_begin(struct request *);
void wait_end(struct request *);
size_t wait_limit(const struct request *);
/* Return true if the client closes its connection within this time. */
bool wait_has_hung_up(const struct request *, int pause_ms);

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

#ifndef ACTORS_RUNTIME_LOAN_H
#define ACTORS_RUNTIME_LOAN_H

/*
 * loan - the primary's store lends its backend handle to the journal.
 *
 * A round trip to another thread takes longer than writing a small file. So while the store is
 * idle, the journal applies a single small change itself. The journal uses the store's handle, so
 * the next flush of the store covers the changes of both.
 *
 *     the store waits for messages    the handle is available
 *     the store works                 the handle is busy; the journal does not wait,
 *                                     and sends the change to the store as usual
 */

#include "backends/backend.h"

#include <pthread.h>

struct loan {
    pthread_mutex_t mutex; /* held by the store while it works */
    const struct backend_kind *kind;
    struct backend *backend; /* NULL: the store is not running */
};

/* Apply a change, with its content if any. False: the handle is not available now. */
bool loan_do(struct loan *, const struct change *, const void *content, enum outcome *,
    struct report *);

#endif

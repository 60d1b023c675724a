#ifndef BACKENDS_BLOCKING_H
#define BACKENDS_BLOCKING_H

/*
 * blocking - the requests of backend.h as calls that return the result.
 *
 * With a fiber, only the job waits, and the owner of the handle drives the handle meanwhile. Without
 * a fiber, the thread waits and drives the handle.
 *
 * The callbacks in the requests are not used. If the outcome is not DONE, the report says why. In a
 * cancelled job, each call returns RETRY and leaves the handle alone. So first close the handle, and
 * then cancel the jobs.
 */

#include "backends/backend.h"
#include "base/system/fiber.h"

struct blocking {
    const struct backend_kind *kind;
    struct backend *backend;
    struct fiber *fiber; /* or NULL */
};

/* The fibers for jobs that wait only for a handle of this kind. */
struct fibers blocking_fibers(void *owner, const struct backend_kind *);

enum outcome blocking_lookup(struct blocking, struct lookup *, struct report *);
enum outcome blocking_read(struct blocking, struct reading *, struct report *);
/* Apply a change with the complete content, if any. */
enum outcome blocking_change(struct blocking, const struct change *, const void *content,
    struct report *);
enum outcome blocking_flush(struct blocking, struct report *);

/* For a kind that answers a request by a job, with the request as the argument. */
fiber_ended blocking_lookup_ended, blocking_list_ended;

/* One page of a directory. Start with zeros. */
struct names {
    struct name {
        struct entry entry;
        char *name;
    } * at;
    size_t count, room;
    bool has_more;
    char *last; /* from blocking_list(): the `after` of the next page */
};

/* Replace the names by the page. Without `listing->after`, this is the page after these names. */
enum outcome blocking_list(struct blocking, const struct listing *, struct names *,
    struct report *);
void names_add(struct names *, const char *name, const struct entry *);
void names_free(struct names *); /* leaves an empty page */

static inline bool
is_absent(enum outcome outcome, const struct report *report)
{
    return outcome != DONE && cause_is_absent(report->cause);
}

#endif

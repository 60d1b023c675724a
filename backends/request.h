#ifndef BACKENDS_REQUEST_H
#define BACKENDS_REQUEST_H

/*
 * request - helpers for the code that implements a kind of backend (backend.h): the checks that
 * each kind makes on a request before it touches a file, and some common reports.
 *
 * The callers have normalised their paths. A second check costs nanoseconds, and is the last
 * protection for the user's files.
 */

#include "backends/backend.h"

/* INVALID_PATH unless the path is legal and contains no temporary name. */
enum outcome path_check(const char *backend_name, const char *path, struct report *);

/*
 * Check both paths of a change. The root can only be created and emptied (MKDIR). In a RENAME or
 * LINK, neither path may be inside the other.
 */
enum outcome change_check(const char *backend_name, const struct change *, struct report *);

static inline enum outcome
report_cancelled(struct report *report)
{
    return report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
}

/* The state of an upload so far. */
static inline enum outcome
upload_outcome(const struct upload *upload, struct report *report)
{
    if (upload->outcome != DONE)
        *report = upload->report;
    return upload->outcome;
}

static inline bool
name_is_temporary(const char *name)
{
    return strncmp(name, BACKEND_TEMPORARY, sizeof BACKEND_TEMPORARY - 1) == 0;
}

/* A path, shortened to fit into a report beside the reason: printf("%s", ...). */
struct excerpt {
    char text[208];
};

struct excerpt path_excerpt(const char *path);

#endif

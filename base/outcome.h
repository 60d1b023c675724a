#ifndef BASE_OUTCOME_H
#define BASE_OUTCOME_H

/*
 * outcome - the result of an operation, as advice for the caller's next step.
 *
 * Every outcome except DONE has a report: a cause for programs, and a sentence for people. The
 * function that knows the cause writes the report. Callers pass the report on without changes.
 */

#include <stdbool.h>

enum outcome {
    DONE,    /* success */
    RETRY,   /* a temporary failure; the same request may succeed later */
    REFUSED, /* a permanent failure; a user must change something first */
};

/* Every cause; base/causes.def has the names in messages, the API codes and the HTTP statuses. */
enum cause {
#define CAUSE(NAME, name, code, status) CAUSE_##NAME,
#include "base/causes.def"
    CAUSES
};

enum { REPORT_TEXT_BYTES = 512 };

struct report {
    enum cause cause;
    char text[REPORT_TEXT_BYTES];
};

const char *outcome_name(enum outcome);

const char *cause_name(enum cause);              /* "not_found" */
const char *cause_code(enum cause);              /* "NOT_FOUND" */
int cause_status(enum cause);                    /* 404 */
bool cause_find(const char *name, enum cause *); /* by the name from cause_name() */

/* True if a request failed because the path or a parent does not exist. */
static inline bool
cause_is_absent(enum cause cause)
{
    return cause == CAUSE_NOT_FOUND || cause == CAUSE_NOT_A_DIRECTORY;
}

/* Write the report and return `outcome`, so that a failure needs only one statement. */
enum outcome report_set(struct report *, enum outcome, enum cause, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/*
 * The same for a failed system call. errno determines the cause and the outcome (ENOENT: not_found,
 * REFUSED; ENOSPC, EIO, EMFILE, ...: RETRY). strerror() completes the sentence. The format names
 * the action and its object.
 */
enum outcome report_errno(struct report *, int error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/*
 * The same for a call with a path. If permissions are missing, the sentence also names the user and
 * a command that repairs the permissions. base/system/rights.h describes `path`.
 */
enum outcome report_errno_at(struct report *, int error, const char *path, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

#endif

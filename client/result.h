#ifndef CLIENT_RESULT_H
#define CLIENT_RESULT_H

/*
 * result - fills in the struct knarr_result that every call of the library returns, either from the
 * server's ANSWER or from the report of a local failure. A call begins with result_init(), and ends
 * with result_end().
 */

#include "client/session.h"

/*
 * A reason may contain marks around the commands that it suggests (base/health/remedy.h). They are
 * removed, unless the program sets this because it prints with text_advice().
 */
extern bool result_keeps_marks;

/* Set the reason, with marks only if the program keeps them. */
void result_set_reason(struct knarr_result *, struct view);

/* Zero the result, at the start of every call. */
void result_init(struct knarr_result *);

/* Copy the outcome and, after a failure, the report. */
enum knarr_outcome result_report(struct knarr_result *, enum outcome, const struct report *);

/*
 * Copy an ANSWER, with the state of each backup. Returns DONE even if the answer is a refusal,
 * which is then in the result. Only a malformed answer gives REFUSED.
 */
enum outcome result_answer(struct knarr_result *, struct knarr *, struct envelope *,
    struct report *);

/* Copy the source and the version from the message that answers a read. */
void result_content(struct knarr_result *, const struct message_content *);

/* Write the sentence for a failed result, with its code. */
void result_describe(const struct knarr_result *, char *into, size_t size);

/* The end of a request: the result, and a report for failures without an ANSWER. */
struct ending {
    struct knarr_result *result;
    struct report report;
    bool is_answered; /* an ANSWER is in the result; `report` is not used */
};

/* Complete the result, at the end of every call. */
enum knarr_outcome result_end(const struct ending *, enum outcome);

#endif

#ifndef CLIENT_RESULT_H
#define CLIENT_RESULT_H

/*
 * result - conversion of reports and answers to struct knarr_result.
 */

#include "client/session.h"

/* A program that prints with text_advice() sets this. Otherwise no text has marks (remedy.h). */
extern bool result_keeps_marks;

/* Set the reason, with marks only if the program keeps them. */
void result_set_reason(struct knarr_result *, struct view);

/* Zero the result, at the start of every call. */
void result_init(struct knarr_result *);

/* Copy the outcome and, after a failure, the report. */
enum knarr_outcome result_report(struct knarr_result *, enum outcome, const struct report *);

/* Copy an ANSWER with its COPYs. Returns DONE, or REFUSED after a protocol error. */
enum outcome result_answer(struct knarr_result *, struct knarr *, struct envelope *,
    struct report *);

/* Copy the source and the version of a CONTENT. */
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

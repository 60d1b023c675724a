#ifndef GATEWAY_REQUEST_ANSWER_H
#define GATEWAY_REQUEST_ANSWER_H

/*
 * answer - the functions by which a handler (request.h) answers its HTTP request. Nothing is sent
 * before the handler returns.
 *
 * `take_...`: the answer owns the argument afterwards.  A second answer replaces the first, so a
 * late error needs no special care.  Large content has its own functions, in
 * gateway/files/download.h and gateway/http/stream.h.
 */

#include "base/bytes.h"
#include "base/outcome.h"
#include "gateway/request/request.h"

/*
 * Answer with 200 and {"status":"ok","result":RESULT,"error":null,"telemetry":null,"profile":null}
 */
void answer_result(struct request *, json_t *take_result);
/* The same for one page of a list: "has_more" stands beside the result. */
void answer_page(struct request *, json_t *take_list, bool has_more);
/* Answer with JSON without the envelope, as in /health. */
void answer_json(struct request *, int status, json_t *take_json);
void answer_bytes(struct request *, int status, const char *type, struct bytes *take_bytes);
/* Answer with a text, without a copy.  `text` must outlive the request, for example a literal. */
void answer_static(struct request *, int status, const char *type, struct view text);
void answer_empty(struct request *, int status);

/* Add a header.  Call before or after the answer.  An error answer drops all earlier headers. */
void answer_header(struct request *, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Add several headers: "Name\0value\0...". */
void answer_headers(struct request *, struct view headers);

/* Remove the answer and its headers. */
void answer_forget(struct request *);

/* Make a browser save the content as `name`, which may contain any bytes. */
void answer_attachment(struct request *, const char *name);

/* ---- errors ------------------------------------------------------------------------- */

/*
 * Answer with an error.  Code and status follow from the cause (base/causes.def).  `take_details`
 * may be NULL.
 */
void answer_error(struct request *, enum cause, json_t *take_details, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Answer with an error whose code and status belong to no cause. */
void answer_error_code(struct request *, int status, const char *code, json_t *take_details,
    const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Answer with 401.  A WebDAV client is asked for a password. */
void answer_unauthenticated(struct request *, const char *why);
/* Answer with the error of a call to libknarr about `uri`, and clear the result. */
void answer_failure(struct request *, struct knarr_result *, const char *uri);
/* Add an item to a list of the answer, after request_hold().  False: the error is answered. */
bool answer_add_item(struct request *, json_t *list, json_t *take_item);
/* Call answer_result() after success, else answer_failure().  Clear the result. */
void answer_outcome(struct request *, struct knarr_result *, const char *uri, json_t *take_json);

/*
 * Return the reason with the state of each backup, because clients print only the message.  free()
 * the result.
 */
char *answer_message(const struct knarr_result *);

/* Answer 504: the backups still lack a change, which stays on the primary.  Clear the result. */
void answer_late(struct request *, struct knarr_result *, const char *uri, uint64_t waited_ms);

#endif

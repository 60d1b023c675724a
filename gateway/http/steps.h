#ifndef GATEWAY_HTTP_STEPS_H
#define GATEWAY_HTTP_STEPS_H

/*
 * steps - takes an exchange, which is a request with its answer (gateway/request/exchange.h),
 * through the callbacks of libmicrohttpd. It decides which steps the HTTP thread does, and which
 * ones go to a job thread because they may block.
 *
 *     target ─▶ headers ─▶ body ─▶ handler ─▶ answer ─▶ end
 *       │          │         └─ full buffers go to the server or into a file, by a job
 *       └──────────┴─ refused: answered at once; admission.h discards the body
 *
 * The exchange lives until the library has ended the request and no job uses the exchange.
 */

#include "gateway/request/exchange.h"

/* ---- callbacks of libmicrohttpd --------------------------------------------------------- */

void *exchange_begin(void *gateway, const char *target, struct MHD_Connection *);
enum MHD_Result exchange_continue(void *gateway, struct MHD_Connection *, const char *url,
    const char *method, const char *version, const char *bytes, size_t *length, void **exchange);
void exchange_end(void *gateway, struct MHD_Connection *, void **exchange,
    enum MHD_RequestTerminationCode);

/* ---- for the other files, and for the protocols ----------------------------------------- */

void exchange_drop(struct exchange *); /* one user less; the last user frees the exchange */
void exchange_add_job(const struct exchange *, struct job *); /* after authentication */
/* Send the answer after a quick write.  Without an answer, let a job call the handler. */
void exchange_resume(struct exchange *);
/*
 * Call `act` with a connection to the server in request->knarr, if the route needs one. False: none
 * is available, and the error is answered.
 */
bool exchange_with_session(struct exchange *, void (*act)(void *context), void *context);

/* ---- audit.c ------------------------------------------------------------------------------ */

/* At the end of a request, log it if it was denied, or if the access log is on. */
void audit_request(const struct exchange *);

#endif

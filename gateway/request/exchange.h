#ifndef GATEWAY_REQUEST_EXCHANGE_H
#define GATEWAY_REQUEST_EXCHANGE_H

/*
 * exchange - a request and its answer on their way through libmicrohttpd.  Only for the files in
 * gateway/ itself; handlers use request.h and answer.h.
 *
 *     target ─▶ headers ─▶ body ─▶ handler ─▶ answer ─▶ end
 *       │          │         └─ full buffers go to the server or into a file, by a job
 *       └──────────┴─ refused: answered at once; admission.h discards the body
 *
 * The exchange lives until the library has ended the request and no job uses the exchange.
 */

#include "gateway/gateway.h"
#include "gateway/http/admission.h"
#include "gateway/http/loop.h"
#include "gateway/request/answer.h"
#include "gateway/request/protocol.h"
#include "gateway/routes/routes.h"

#include <microhttpd.h>
#include <stdatomic.h>

struct streamer;
struct quick;

struct answer {
    int status; /* 0: no answer yet */
    const char *type;
    struct bytes headers; /* "Name\0value\0..." */
    struct bytes bytes;
    struct view text; /* if `bytes` is empty */
    int fd;           /* or -1 */
    uint64_t offset, length;
    struct streamer *streamer; /* or NULL */
};

struct exchange {
    struct request request;
    struct MHD_Connection *connection;
    struct http_client *client;
    struct loop *loop;
    const struct protocol *protocol;
    struct target target;
    char *rest;
    const struct route *route;
    struct job job;
    void (*run)(struct job *); /* the job before authentication, if its turn comes in time */
    struct quick *quick;       /* a write under way, or NULL: loop.c */
    struct answer answer;
    size_t held;          /* bytes of request_hold() */
    size_t buffered;      /* bytes that count in the gateway's sum */
    uint64_t buffered_ms; /* arrival of the first of these bytes */
    bool drains;          /* after a refusal, read the body to its end before the answer */
    bool is_challenged;   /* the refusal asks for a password, so the client will try again */
    bool needs_hash;      /* the next lookup checks a password hash */
    bool has_key_in_body; /* the protocol must look at the start of the body */
    bool is_guest;        /* admitted by a link or a form, or as a public reader */
    bool is_read_only;    /* the credential allows no change */
    bool has_begun;       /* the headers are checked */
    bool is_answered;     /* by the handler */
    int status;           /* the sent status, or 0 */
    uint64_t began_ns;
    atomic_uint users;

    /* For the log. */
    char method[16];        /* a copy: after an error, the library reuses its buffer */
    const char *access_key; /* of S3, once verified */
    bool has_unknown_key;   /* on a route that needs no key */
};

#define EXCHANGE_OF(job_) ((struct exchange *) ((char *) (job_) -offsetof(struct exchange, job)))

/* ---- exchange.c: callbacks of libmicrohttpd --------------------------------------------- */

void *exchange_begin(void *gateway, const char *target, struct MHD_Connection *);
enum MHD_Result exchange_continue(void *gateway, struct MHD_Connection *, const char *url,
    const char *method, const char *version, const char *bytes, size_t *length, void **exchange);
void exchange_end(void *gateway, struct MHD_Connection *, void **exchange,
    enum MHD_RequestTerminationCode);

void exchange_drop(struct exchange *); /* one user less; the last user frees the exchange */
/* Return the budget that pays for the request's jobs and its answer, or NULL. */
struct budget *exchange_budget(const struct exchange *);
void exchange_add_job(const struct exchange *, struct job *); /* after authentication */
/* Send the answer after a quick write.  Without an answer, let a job call the handler. */
void exchange_resume(struct exchange *);
/*
 * Call `act` with a session in request->knarr, if the route needs a session.  False: no session is
 * available, and the error is answered.
 */
bool exchange_with_session(struct exchange *, void (*act)(void *context), void *context);

/* ---- audit.c ------------------------------------------------------------------------------ */

void audit_request(const struct exchange *); /* at the end of the request */

/* ---- framing.c ---------------------------------------------------------------------------- */

/*
 * Return the reason why the headers do not clearly tell the end of the request, or NULL.  `method`
 * and `version` must be the library's own pointers.
 */
const char *framing_problem(struct MHD_Connection *, const char *method, const char *version);
/* The same for the line before a piece of the body.  `piece` must be the library's own pointer. */
const char *framing_chunk_problem(struct MHD_Connection *, const char *piece);
bool framing_is_chunked(struct MHD_Connection *);
bool framing_has_body(struct MHD_Connection *);
uint64_t framing_length(struct MHD_Connection *); /* 0: no body, or unknown */

/* ---- answer.c ------------------------------------------------------------------------------ */

void answer_init(struct answer *);
void answer_fini(struct answer *);
/* Move the answer into a response of the library. */
struct MHD_Response *answer_response(struct answer *);

/* ---- stream.c ------------------------------------------------------------------------------ */

/* Create the first piece, in the job that made the answer.  An error may replace the answer. */
void streamer_begin(struct exchange *);
size_t streamer_bytes(const struct streamer *); /* of all its buffers */
struct MHD_Response *streamer_response(struct streamer *take_streamer);
void streamer_free(struct streamer *);

#endif

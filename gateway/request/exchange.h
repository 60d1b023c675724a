#ifndef GATEWAY_REQUEST_EXCHANGE_H
#define GATEWAY_REQUEST_EXCHANGE_H

/*
 * exchange - a request and its answer, with all that the gateway knows about them.  Handlers use
 * only request.h and answer.h.  This header is for the protocols (protocol.h), and for the code
 * that carries a request to its handler and the answer back.  gateway/http/steps.h has the life of
 * an exchange.
 */

#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/request/protocol.h"
#include "gateway/request/route.h"

#include <microhttpd.h>
#include <stdatomic.h>

struct streamer;
struct quick;
struct peek;

struct answer {
    int status; /* 0: no answer yet */
    const char *type;
    struct bytes headers; /* "Name\0value\0..." */
    struct bytes bytes;
    struct view text; /* if `bytes` is empty */
    int fd;           /* or -1 */
    uint64_t offset, length;
    struct streamer *streamer; /* or NULL: gateway/http/stream.h */
    void (*free_streamer)(struct streamer *);
};

struct exchange {
    struct request request;
    struct MHD_Connection *connection;
    struct http_client *client;
    struct loop *loop;
    uid_t local_user; /* at the other end, without keys: gateway/users/peer.h */
    const struct protocol *protocol;
    struct target target;
    char *rest; /* owns request.rest */
    const struct route *route;
    struct job job;
    void (*run)(struct job *); /* the job before authentication, if its turn comes in time */
    struct quick *quick;       /* a request to the server, or NULL: gateway/http/quick.h */
    struct peek *peek;         /* of quick_peek(), until the handler has seen it */
    struct answer answer;
    size_t held;          /* bytes of request_hold() */
    size_t buffered;      /* bytes that count in the gateway's sum */
    uint64_t buffered_ms; /* arrival of the first of these bytes */
    uint64_t refused_ms;  /* since then the body is discarded; or 0 */
    bool drains;          /* after a refusal, read the body to its end before the answer */
    bool is_challenged;   /* the refusal asks for a password, so the client will try again */
    bool needs_hash;      /* the next lookup checks a password hash */
    bool has_key_in_body; /* the protocol must look at the start of the body */
    bool is_guest;        /* admitted by a link or a form, or as a public reader */
    bool is_stranger;     /* in a region: only the server can check the key */
    bool is_passed_on;    /* in a region: the body goes to the server's S3 port */
    bool is_read_only;    /* the credential allows no change */
    bool has_begun;       /* the headers are checked */
    bool is_answered;     /* by the handler */
    int status;           /* the sent status, or 0 */
    uint64_t began_ns;
    atomic_uint users; /* a reference count; see exchange_drop() */

    /* For the log. */
    char method[16];        /* a copy: after an error, the library reuses its buffer */
    const char *access_key; /* of S3, once verified */
    bool has_unknown_key;   /* on a route that needs no key */
};

#define EXCHANGE_OF(job_) ((struct exchange *) ((char *) (job_) -offsetof(struct exchange, job)))

/* ---- answer.c ------------------------------------------------------------------------------ */

void answer_init(struct answer *);
void answer_fini(struct answer *);

/* ---- hold.c -------------------------------------------------------------------------------- */

/* Return the budget (gateway/core/budget.h) that pays for the jobs and the answer, or NULL. */
struct budget *exchange_budget(const struct exchange *);
/* The same for its connection and its waits.  Here a guest counts even if it uploads. */
struct budget *exchange_share(const struct exchange *);
/* Give back what request_hold() has taken beyond so many bytes. */
void exchange_hold_only(struct exchange *, size_t bytes);

#endif

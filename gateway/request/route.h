#ifndef GATEWAY_REQUEST_ROUTE_H
#define GATEWAY_REQUEST_ROUTE_H

/*
 * route - which handler answers a request, for whom, and in which thread.
 *
 * The protocol chooses the route.  Those of OpenViking's API are the rows of
 * gateway/routes/routes.def; S3 has a few of its own.
 *
 * A handler normally runs in a job thread, with a *session*: a connection to the server. The flags
 * change that.
 */

#include "gateway/request/request.h"

enum {              /* flags of a route */
    JSON_BODY = 1,  /* request->json: a JSON object, empty without a body */
    FILE_BODY = 2,  /* bytes of any length: request->upload */
    INLINE = 4,     /* the HTTP thread answers: the handler must not block, and has no session */
    NO_SESSION = 8, /* a job that may block, but needs no server */
    /*
     * If the body is small, the HTTP thread calls the handler first, without a session.  The
     * handler must not block then.  Without an answer or a call of gateway/http/quick.h, a job calls
     * the handler again.
     */
    QUICK = 16,
    BY_LINK = 32, /* a signature takes the place of the key: gateway/users/link.h */
    /*
     * The handler reads gateway/monitor/monitor.h. Like INLINE, but like NO_SESSION if it must wait
     * for a fresh status.
     */
    MONITORED = 64,
    HEAVY = 128,    /* keeps one of the server's threads busy for long: see gateway/core/budget.h */
    XML_BODY = 256, /* like FILE_BODY, but of at most XML_BYTES_MAX */
};

enum { XML_BYTES_MAX = 64 << 10 };

struct route {
    const char *method, *pattern;
    void (*handle)(struct request *);
    enum role min_role;
    int flags;
    const char *text; /* request->text, for a handler with several rows */
};

#endif

#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

/*
 * gateway - HTTP for knarr: OpenViking's API or S3, each in a process beside the server.
 *
 *     client ◀──HTTP──▶ HTTP threads ──job──▶ job threads ◀──ZeroMQ──▶ knarrd
 *                       libmicrohttpd          handlers,
 *                       never block            may block
 *
 * While a job works for a connection, the connection is suspended.  So a slow client occupies no
 * job thread, and a slow disk no HTTP thread.  Cached files and small writes need no job
 * (gateway/server/direct.h, gateway/http/quick.h).
 *
 * Before authentication, a request stores no body, takes no thread from other requests, and has a
 * deadline (gateway/http/admission.h).  Links and keys that cannot write get only a share of the
 * gateway (gateway/core/budget.h).
 */

#include "conf/gateway/excerpt.h"
#include "gateway/core/context.h"

/*
 * Start the gateway: take over `listener`, and confine the process.  Call before any thread starts.
 */
enum outcome gateway_start(struct gateway *, const struct conf *, const struct client_key *,
    bool is_s3, int listener, struct report *);
/*
 * Accept no more connections, and let the open ones end (gateway/http/admission.h). A second call
 * can turn a replacement into a stop.
 */
void gateway_drain(struct gateway *, bool is_stopping);
bool gateway_is_drained(const struct gateway *); /* then an exit fails no request */

#endif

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
 * (server/direct.h, http/quick.h).
 *
 * A *handler* answers one kind of request, and a *route* says which one, and for whom. A *session*
 * is a connection to knarrd (server/sessions.h).
 *
 * Invariants:
 *
 *     - A handler runs only for an identity with the role that its route needs, and an S3 operation
 *       that writes only for a key that may write.
 *     - No body goes to the disk or to the server before its request is authenticated.  Until then,
 *       a request takes no thread from others, and has a deadline (http/admission.h).
 *     - An HTTP thread never waits for the server.  Only a job gives a request a session that may
 *       block, and only one job at a time.
 *     - The job of a handler always ends with an answer.
 *     - Links and keys that cannot write get only a share of the gateway (core/budget.h).  A
 *       request returns to a budget only what it has taken from that budget.
 *
 * We assert these, because only our own code can break them.  Never assert what depends on a
 * client, on the server or on libmicrohttpd: assertions are live in production, so a request could
 * end the process.
 *
 * Each part calls and includes only the parts below it.  The parts on one line do not use each
 * other.  http/ reaches the upper parts only through a protocol and a route (request/protocol.h,
 * request/route.h).
 *
 *     main.c, gateway.c        the options, the start and the end of the process
 *     region/                  the S3 API beside a worker, which passes on what it cannot answer
 *     routes/  s3/             the two protocols: the table of routes; the S3 API (s3/s3.h)
 *     past/                    the files of an earlier time, for WebDAV and the page
 *     api/  webdav/  ovpack/   the handlers for files: OpenViking's API, WebDAV, packages
 *     observer/  metrics/      the handlers for the state of the server
 *     page/                    the web page
 *     files/                   downloads a file, copies a tree, replaces a directory
 *     http/                    the HTTP threads: connections, the steps of a request, streams
 *     users/                   finds out who asks, and what that user may see
 *     server/  monitor/        sessions, reads, uploads and waits; polls the server's status
 *     request/                 a request, its parameters and its answer
 *     wire/                    parses and prints the syntax of HTTP; has no state
 *     core/                    the shared context, jobs, budgets, buffers of bodies, the sandbox
 */

#include "conf/gateway/excerpt.h"
#include "gateway/core/context.h"

/*
 * Start the gateway: take over `listener`, and confine the process.  Call before any thread starts.
 */
enum outcome gateway_start(struct gateway *, const struct conf *, const struct client_key *,
    bool is_s3, int listener, struct board *of_region, struct report *);
/*
 * Accept no more connections, and let the open ones end (http/admission.h). A second call
 * can turn a replacement into a stop.
 */
void gateway_drain(struct gateway *, bool is_stopping);
bool gateway_is_drained(const struct gateway *); /* then an exit fails no request */

#endif

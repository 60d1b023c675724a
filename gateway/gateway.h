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

#include "base/system/listener.h"
#include "conf/gateway/excerpt.h"
#include "gateway/core/budget.h"
#include "gateway/core/jobs.h"
#include "gateway/monitor/monitor.h"
#include "gateway/server/sessions.h"

#include <stdatomic.h>

enum { HTTP_THREADS = 2, WAITS_MAX = 256 /* each wait occupies a job thread */ };

struct gateway {
    const struct conf *conf;
    const struct protocol *protocol; /* gateway/request/protocol.h */
    struct s3_service *s3;           /* gateway/s3/call/service.h; NULL for OpenViking's API */
    const struct conf_listener *listener_conf;
    struct tls tls;
    struct jobs *jobs;
    struct jobs *checks, *hashes; /* a few threads for requests before authentication */
    struct budget readers, guests;
    struct sessions *sessions;
    char *uploads;                 /* directory for bodies that are too large for memory */
    struct monitor *monitor;       /* the state of the backups */
    struct temp_files *temp_files; /* gateway/ovpack/temp_files.h */
    int root;                      /* the primary's directory, or -1: gateway/server/direct.h */
    char url[LISTENER_URL_BYTES];
    int listener;
    struct loop *loops[HTTP_THREADS]; /* gateway/http/loop.h */
    atomic_bool is_draining;          /* every answer ends its connection */
    _Atomic uint64_t drained_ms;      /* since then */
    atomic_bool is_stopping;          /* no other gateway follows */
    atomic_size_t accepting;          /* loops that still use the listener */
    size_t connections_max;
    atomic_size_t connections; /* open */
    atomic_size_t waits;       /* gateway/server/wait.h */
    atomic_size_t relays;      /* gateway/server/relay.h */
    atomic_size_t buffered;    /* bytes of content in memory, of all requests */
};

/*
 * Return the memory limit of a request.  Slow clients keep their buffers for long, so the limit is
 * lower while many buffers are in use, in the gateway or in the request's budget.
 */
size_t gateway_buffer_bytes(const struct gateway *, const struct budget *);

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

#ifndef GATEWAY_CORE_CONTEXT_H
#define GATEWAY_CORE_CONTEXT_H

/*
 * context - the state that all requests of a gateway process (gateway/gateway.h) share.
 * gateway_start() fills it in, and from then on only the atomic fields change.
 */

#include "base/system/listener.h"
#include "conf/conf.h"
#include "gateway/core/budget.h"
#include "gateway/core/jobs.h"

#include <stdatomic.h>

struct knarr;

enum { HTTP_THREADS = 2, WAITS_MAX = 256 /* each wait occupies a job thread */ };

struct gateway {
    const struct conf *conf;
    const struct protocol *protocol; /* gateway/request/protocol.h */
    struct s3_service *s3;           /* gateway/s3/call/service.h; NULL for OpenViking's API */
    const struct conf_listener *listener_conf;
    struct tls tls;
    struct jobs *jobs;
    struct jobs *checks, *hashes; /* a few threads for requests before authentication */
    struct budget readers, guests, strangers;
    struct board *board;           /* in a region: conf/gateway/board.h; else NULL */
    struct sessions *sessions;     /* gateway/server/sessions.h */
    char *uploads;                 /* directory for bodies that are too large for memory */
    struct monitor *monitor;       /* gateway/monitor/monitor.h; NULL for S3 */
    struct temp_files *temp_files; /* gateway/ovpack/temp_files.h */
    struct lock_table *locks;      /* gateway/webdav/lock_table.h; NULL for S3 */
    int root;                      /* the primary's directory, or -1: gateway/server/direct.h */
    char url[LISTENER_URL_BYTES];
    int listener;
    struct loop *loops[HTTP_THREADS]; /* gateway/http/loop.h */
    atomic_bool is_draining;          /* we are about to exit: each answer ends its connection */
    _Atomic uint64_t drained_ms;      /* when the draining began */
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
/* Return a batch (client/batch.h) whose content counts among these buffers. */
struct batch *gateway_batch_new(struct gateway *, struct knarr *);

#endif

#include "gateway/gateway.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "gateway/http/exchange.h"
#include "gateway/pack/kept.h"
#include "gateway/server/own_keys.h"
#include "gateway/server/plain.h"
#include "gateway/server/staging.h"
#include "gateway/users/peer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum {
    HTTP_THREADS = 2,
    JOB_THREADS = 512,
    CONNECTIONS_MAX = 12000,
    IDLE_SECONDS = 120,
    HEADER_BYTES = 32 << 10, /* for each connection: the headers, and a part of a body */
    OTHER_DESCRIPTORS = 64 + 2 * JOB_THREADS, /* for sessions and files */
    BUFFER_BYTES = 1 << 20,
    BUFFER_BYTES_LEAST = 64 << 10,
    BUFFERED_BYTES = 256 << 20, /* of all requests; above, each request gets less */
    LOOK_AGAIN_MS = 5,
};

static void
log_library(void *context, const char *format, va_list args)
{
    char text[512];

    (void) context;
    vsnprintf(text, sizeof text, format, args);
    text[strcspn(text, "\n")] = '\0';
    LOG(DEBUG, "http_library", "text=%s", log_quote(text));
}

/* ---- start and end ----------------------------------------------------------------------- */

static char *
make_uploads(const struct conf *conf)
{
    char *path = memory_print("%s/.knarr/gateway", conf->workspace);

    disk->mkdirat(AT_FDCWD, path, 0700);
    return path;
}

/* Clients above the limit wait in the queue of the socket. */
static unsigned
connections_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
        limit.rlim_cur > CONNECTIONS_MAX + OTHER_DESCRIPTORS)
        return CONNECTIONS_MAX;
    return limit.rlim_cur > 2 * OTHER_DESCRIPTORS ? (unsigned) limit.rlim_cur - OTHER_DESCRIPTORS
                                                  : (unsigned) limit.rlim_cur / 2;
}

enum outcome
gateway_start(struct gateway *self, const struct conf *conf, int listener, struct report *report)
{
    struct knarr_identity identity = { .client = "knarr-gateway " KNARR_VERSION };

    *self = (struct gateway){ .conf = conf, .root = -1 };
    listener_url(listener, self->url);
    if (own_keys_load(conf, &identity, report) != DONE)
        return REFUSED;
    self->jobs = jobs_new(JOB_THREADS);
    self->sessions = sessions_new(conf->endpoint, &identity);
    self->uploads = make_uploads(conf);
    self->kept = kept_new();
    self->root = plain_root(conf);
    self->watch = watch_start(conf, &identity, self->jobs);
    peer_start(conf, listener);
    self->daemon = MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME |
            MHD_USE_ERROR_LOG,
        0, NULL, NULL, exchange_continue, self, MHD_OPTION_EXTERNAL_LOGGER, log_library, NULL,
        MHD_OPTION_LISTEN_SOCKET, listener, MHD_OPTION_URI_LOG_CALLBACK, exchange_begin, self,
        MHD_OPTION_NOTIFY_COMPLETED, exchange_end, self, MHD_OPTION_NOTIFY_CONNECTION, peer_note,
        self, MHD_OPTION_THREAD_POOL_SIZE, (unsigned) HTTP_THREADS, MHD_OPTION_CONNECTION_LIMIT,
        connections_max(), MHD_OPTION_CONNECTION_TIMEOUT, (unsigned) IDLE_SECONDS,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t) HEADER_BYTES, MHD_OPTION_END);
    if (self->daemon) {
        staging_recover(self);
        return DONE;
    }
    return report_errno(report, errno, "cannot serve HTTP at %s", self->url);
}

size_t
gateway_buffer_bytes(const struct gateway *self)
{
    return atomic_load(&self->buffered) < BUFFERED_BYTES ? BUFFER_BYTES : BUFFER_BYTES_LEAST;
}

void
gateway_leave(struct gateway *self)
{
    const int listener = MHD_quiesce_daemon(self->daemon);

    if (listener >= 0)
        close(listener);
}

bool
gateway_finish(struct gateway *self, uint64_t by_ms)
{
    const struct timespec pause = { 0, LOOK_AGAIN_MS * 1000000 };

    while (atomic_load(&self->requests) > 0 && clock_ms() < by_ms)
        nanosleep(&pause, NULL);
    return atomic_load(&self->requests) == 0;
}

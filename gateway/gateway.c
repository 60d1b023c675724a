#include "gateway/gateway.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "gateway/core/sandbox.h"
#include "gateway/files/staging.h"
#include "gateway/http/loop.h"
#include "gateway/metrics/traffic.h"
#include "gateway/monitor/monitor.h"
#include "gateway/ovpack/temp_files.h"
#include "gateway/region/region.h"
#include "gateway/region/upstream.h"
#include "gateway/routes/routes.h"
#include "gateway/s3/s3.h"
#include "gateway/server/direct.h"
#include "gateway/server/sessions.h"
#include "gateway/users/peer.h"
#include "gateway/webdav/lock_files.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    JOB_THREADS = 512,
    CHECK_THREADS = 8,
    HASH_THREADS_MAX = 4, /* a hash of OpenViking takes 64 MiB */
    CONNECTIONS_MAX = 12000,
    OTHER_DESCRIPTORS = 64 + 2 * JOB_THREADS, /* for sessions and files */
    STUCK_MS = 3000, /* a loop that has not noticed the drain by then never will */
};

static char *
make_uploads(const struct conf *conf)
{
    char *path = memory_print("%s/.knarr/gateway", conf->workspace);

    disk->mkdirat(AT_FDCWD, path, 0700);
    return path;
}

/*
 * Return the number of connections that the limit of descriptors allows.  Clients above the limit
 * wait in the queue of the socket.  Readers may have half of the connections, each with an open file.
 */
static unsigned
connections_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / 2 > CONNECTIONS_MAX)
        return CONNECTIONS_MAX;
    if (limit.rlim_cur < 4 * OTHER_DESCRIPTORS)
        return (unsigned) limit.rlim_cur / 2;
    return (unsigned) MIN((limit.rlim_cur - OTHER_DESCRIPTORS) * 2 / 3, CONNECTIONS_MAX);
}

/* Return the number of threads for password hashes.  Wrong keys must not take all processors. */
static size_t
hash_threads(void)
{
    const long half = sysconf(_SC_NPROCESSORS_ONLN) / 2;

    return half < 1 ? 1 : half < HASH_THREADS_MAX ? (size_t) half : HASH_THREADS_MAX;
}

static void
confine(const struct gateway *self)
{
    const struct conf *conf = self->conf;
    AUTO_FREE char *marks = memory_print("%s" PRIVACY_DIRECTORY, conf->workspace);

    sandbox_enter(&(struct sandbox){ .endpoint = conf->endpoint,
        .readable = self->root >= 0 ? conf->primary.place : NULL,
        .writable = self->uploads,
        .marks = self->board ? NULL : marks,
        .server_url = conf->worker.server_url,
        .server_ca_file = conf->worker.server_ca_file,
        .looks_up_users = !self->s3 && !conf->http.root_key });
}

static void
api_start(struct gateway *self, const struct knarr_identity *identity)
{
    traffic_start(routes, route_count);
    self->temp_files = temp_files_new();
    self->locks = lock_table_new();
    lock_files_load(self->uploads, self->locks);
    self->monitor = monitor_start(self->conf, identity, self->jobs);
    peer_start(self->conf, self->listener);
    staging_replay(self);
}

enum outcome
gateway_start(struct gateway *self, const struct conf *conf, const struct client_key *key,
    bool is_s3, int listener, struct board *of_region, struct report *report)
{
    struct knarr_identity identity = { .client = "knarr-gateway " KNARR_VERSION };

    *self = (struct gateway){ .conf = conf,
        .root = -1,
        .listener = listener,
        .board = of_region,
        .accepting = HTTP_THREADS };
    self->listener_conf = is_s3 ? &conf->s3.listener : &conf->http.listener;
    listener_url(listener, conf_listener_scheme(self->listener_conf), self->url);
    if (tls_init(&self->tls, self->listener_conf, report) != DONE)
        return REFUSED;
    if (conf->curve_dir) {
        identity.server_key = key->server;
        identity.public_key = key->public;
        identity.secret_key = key->secret;
    }
    self->jobs = jobs_new(JOB_THREADS);
    self->checks = jobs_new(CHECK_THREADS);
    self->hashes = jobs_new(hash_threads());
    self->connections_max = connections_max() / HTTP_THREADS * HTTP_THREADS;
    budgets_init(&self->readers, &self->guests, self->connections_max);
    self->sessions = sessions_new(conf->endpoint, &identity);
    self->uploads = of_region ? NULL : make_uploads(conf); /* a region stores no body */
    self->root = direct_root(conf);
    self->protocol = of_region ? &region_protocol : is_s3 ? &s3_protocol : &api_protocol;
    if (of_region) {
        budget_init_for_strangers(&self->strangers, self->connections_max);
        upstreams_prepare();
    }
    if (is_s3)
        s3_start(self);
    confine(self);
    if (!is_s3)
        api_start(self, &identity);
    else if (!of_region)
        jobs_add(self->jobs, &self->s3->sweeper);
    for (size_t i = 0; i < HTTP_THREADS; i++) {
        self->loops[i] =
            loop_start(self, listener, (unsigned) self->connections_max / HTTP_THREADS);
        if (!self->loops[i])
            return report_errno(report, errno, "cannot serve HTTP at %s", self->url);
    }
    return DONE;
}

void
gateway_drain(struct gateway *self, bool is_stopping)
{
    self->drained_ms = clock_ms();
    self->is_stopping = is_stopping;
    self->is_draining = true;
    for (size_t i = 0; i < HTTP_THREADS; i++)
        loop_wake(self->loops[i]);
}

bool
gateway_is_drained(const struct gateway *self)
{
    const bool may_accept = self->accepting > 0 && clock_ms() < self->drained_ms + STUCK_MS;

    return self->is_draining && !may_accept && self->connections == 0;
}

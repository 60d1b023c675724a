#include "actors/server/places/workers.h"

#include "actors/encryption/worker_keys.h"
#include "actors/verifier/proxy.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/memory.h"

#include <poll.h>

/* A worker needs time to notice the loss of its server, and to connect again from far away. */
enum { RECONNECT_MS = 12000, RETRY_MS = 100 };

static void
set_order(struct hub *hub, const struct conf *conf)
{
    const char *names[BACKUPS_MAX];

    for (size_t i = 0; i < conf->backup_count; i++)
        names[i] = conf->backups[i].name;
    hub_set_order(hub, names, conf->backup_count);
}

bool
workers_are_expected(const struct conf *conf)
{
    return conf->cluster.role == AS_SINGLE ? conf->worker_endpoint != NULL
                                           : conf->cluster.role == AS_LEADER;
}

enum outcome
workers_open(struct workers *self, const struct conf *conf, bool is_served, struct report *report)
{
    if (self->hub)
        set_order(self->hub, conf);
    if (self->hub && conf->cluster.role == AS_LEADER)
        return hub_listen(self->hub, conf->worker_endpoint, worker_keys_directory(conf), report);
    if (self->hub || self->address || !workers_are_expected(conf))
        return DONE;
    self->address = memory_print("ipc://%s/.knarr/hub.sock", conf->workspace);
    if (is_served) {
        proxy_reach(self->address);
        return DONE;
    }
    self->hub = hub_open(&(struct hub_args){ .endpoint = conf->worker_endpoint,
                             .curve_dir = worker_keys_directory(conf),
                             .own_endpoint = self->address,
                             .leader = conf->cluster.role == AS_LEADER ? conf : NULL },
        report);
    if (self->hub)
        set_order(self->hub, conf);
    return self->hub ? DONE : REFUSED;
}

static bool
answers(const struct conf_backend *backup)
{
    const struct backend_kind *kind = &proxy_kind;
    const struct backend_args args = { .name = backup->name, .is_reader = true };
    struct backend *backend;
    struct report report;
    struct entry entry;
    bool is_there = kind->open(&backend, &args, &report) == DONE;

    is_there = is_there && backend_lookup(kind, backend, "/", &entry, &report) != RETRY;
    kind->close(&backend);
    return is_there;
}

enum outcome
workers_open_and_wait(struct workers *self, const struct conf *conf, bool is_served,
    struct report *report)
{
    const uint64_t until_ms = clock_ms() + RECONNECT_MS;
    const enum outcome outcome = workers_open(self, conf, is_served, report);

    for (size_t i = 0; self->hub && i < conf->backup_count; i++)
        while (place_kind(conf->backups[i].kind) == &proxy_kind && !answers(&conf->backups[i]) &&
            clock_ms() < until_ms)
            poll(NULL, 0, RETRY_MS);
    return outcome;
}

void
workers_close(struct workers *self)
{
    hub_close(&self->hub);
    free(self->address);
    self->address = NULL;
}

enum outcome
place_access_open(struct place_access *access, const struct conf *conf, struct report *report)
{
    bool is_served;

    *access = (struct place_access){ .workspace = { .lock = -1 } };
    is_served = conf->worker_endpoint && workspace_open(&access->workspace, conf, report) != DONE;
    if (is_served && report->cause == CAUSE_CONFIG)
        return REFUSED;
    return workers_open_and_wait(&access->workers, conf, is_served, report);
}

void
place_access_close(struct place_access *access)
{
    workers_close(&access->workers);
    if (access->workspace.directory)
        workspace_close(&access->workspace);
}

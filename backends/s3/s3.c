/*
 * s3 - files as objects of an S3-compatible service, in the layout of OpenViking's buckets.
 *
 * libcurl runs any number of requests on few connections; s3_internal.h lists the files. An
 * acknowledged object is durable, so a flush does no work. The writer's handle assumes that no
 * other process writes to the place.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/s3_stale.h"
#include "base/clock.h"

#include <assert.h>

enum { FIRST_WINDOW = 16 };

static char *
host_of(const struct bucket *bucket)
{
    const char *host = strstr(bucket->server, "://");

    host = host ? host + 3 : bucket->server;
    return bucket->is_path_style ? memory_print("%s", host)
                                 : memory_print("%s.%s", bucket->name, host);
}

static void s3_close(struct backend **);

/* Without kept versions, only the first request shows whether the service is reachable. */
static enum outcome
s3_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);

    assert(args->bucket);
    self->name = memory_copy(args->name, strlen(args->name));
    self->bucket = bucket_hold(args->bucket);
    self->host = host_of(self->bucket);
    self->http = http_new(&(struct http_settings){ .ca_file = self->bucket->ca_file,
        .connections_max = (unsigned) self->bucket->connections,
        .connect_ms = self->bucket->connect_ms,
        .stall_ms = self->bucket->stall_ms });
    self->window = self->bucket->connections < FIRST_WINDOW ? (double) self->bucket->connections
                                                            : FIRST_WINDOW;
    self->random = clock_ns() | 1;
    self->opened_ns = clock_wall_ns();
    self->is_sealed = is_sealing(&args->sealed);
    self->is_primary = args->is_primary;
    self->claims = claims_new();
    self->keep_days = args->keep_days;
    if (self->keep_days > 0 && !args->is_reader && versioning_demand(self, report) != DONE) {
        s3_close(&self);
        return RETRY;
    }
    *backend = self;
    return DONE;
}

static void
s3_close(struct backend **backend)
{
    struct backend *self = *backend;

    *backend = NULL;
    if (!self)
        return;
    tasks_free(self);
    failed_free(self);
    looks_free(self);
    trails_free(self);
    besides_free(self);
    tags_free(self);
    recents_free(self);
    shelves_free(self);
    tidy_free(self);
    stales_free(self);
    folders_free(self);
    asides_free(self);
    identity_free(self);
    claims_free(&self->claims);
    http_free(&self->http);
    bucket_free(&self->bucket);
    free(self->host);
    free(self->name);
    free(self);
}

static void
s3_begin(struct backend *self, struct change *change)
{
    struct task *task = task_new(self, change);

    self->changes++;
    if (task)
        tidy_now_and_then(self);
    if (task && change->kind == PUT)
        object_begin(task);
    else if (task)
        change_begin(task);
}

static void
s3_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct task *task = task_of(self, change);

    if (task)
        object_write(task, bytes, length);
}

static void
s3_finish(struct backend *self, struct change *change)
{
    struct task *task = task_of(self, change);

    if (task)
        object_finish(task);
}

static void
s3_cancel(struct backend *self, struct change *change)
{
    struct task *task = task_of(self, change);

    if (task)
        object_cancel(task);
    else
        failed_cancel(self, change);
}

static void
s3_flush(struct backend *self, struct flush *flush)
{
    const struct report none = { CAUSE_NONE, "" };

    (void) self;
    flush->ended(flush, DONE, &none);
}

static enum outcome
s3_space(struct backend *self, struct space *space, struct report *report)
{
    (void) self;
    (void) report;
    *space = (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
    return DONE;
}

static int
s3_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    failed_watch(self, timeout_ms);
    return asks_watch(self, fds, limit, timeout_ms);
}

static void
s3_turn(struct backend *self)
{
    asks_turn(self);
    failed_turn(self);
}

const struct backend_kind backend_s3 = {
    .name = "s3",
    .traits = KEEPS_MODE | KEEPS_OVER_RESTART,
    .open = s3_open,
    .close = s3_close,
    .begin = s3_begin,
    .write = s3_write,
    .finish = s3_finish,
    .cancel = s3_cancel,
    .flush = s3_flush,
    .lookup = s3_lookup,
    .read = s3_read,
    .list = s3_list,
    .space = s3_space,
    .watch = s3_watch,
    .turn = s3_turn,
};

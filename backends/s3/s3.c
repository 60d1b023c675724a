/*
 * s3 - files as objects of an S3-compatible service, in the layout of OpenViking's buckets.
 *
 * Each request of backend.h runs as a job (s3_job.h); s3_internal.h lists the files. An
 * acknowledged object is durable, so a flush does no work. The writer's handle assumes that no
 * other process writes to the place.
 */
#include "backends/request.h"
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <assert.h>

enum { FIRST_WINDOW = 16, BACKGROUND_MAX = 64 };

static void s3_close(struct backend **);

/* Open a handle. Only the first request shows that the service is reachable. */
static enum outcome
s3_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);

    (void) report;
    assert(args->bucket);
    self->name = memory_copy(args->name, strlen(args->name));
    self->own_pool = args->pool ? NULL : pool_new();
    self->pool = args->pool ? args->pool : self->own_pool;
    self->background = (struct fibers){ .owner = self, .limit = BACKGROUND_MAX };
    self->bucket = bucket_hold(args->bucket);
    self->idle = memory_new((size_t) self->bucket->connections * sizeof *self->idle);
    self->window = (double) (self->bucket->connections < FIRST_WINDOW ? self->bucket->connections
                                                                      : FIRST_WINDOW);
    self->ahead = (struct read_ahead){ .fetch = object_read,
        .backend = self,
        .pool = self->pool,
        .requests_max = (size_t) (self->bucket->connections + 2) / 3 };
    self->random = clock_ns() | 1;
    self->opened_ns = clock_wall_ns();
    self->is_encrypted = is_encrypting(&args->encrypted);
    self->is_primary = args->is_primary;
    self->renews_lease = args->renews_lease;
    self->fence = args->fence;
    self->pace = args->pace;
    self->locks = path_locks_new();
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
    read_ahead_fini(&self->ahead);
    fibers_cancel(&self->background);
    fence_free(self);
    assert(!self->jobs);
    pool_free(&self->own_pool);
    running_checks_free(self);
    sidecars_free(self);
    tags_free(self);
    recents_free(self);
    bytes_free(&self->hiding);
    dircache_free(self);
    identity_free(self);
    path_locks_free(&self->locks);
    while (self->idle_count > 0)
        http_free(&self->idle[--self->idle_count]);
    free(self->idle);
    bucket_free(&self->bucket);
    free(self->name);
    free(self);
}

static enum outcome
await_late_requests(struct job *job, const char *path)
{
    char *key = key_of(job->place, path, false, &job->report);
    const enum outcome outcome =
        key ? job_sleep(job, uncertain_until_ms(job->place, key)) : REFUSED;

    free(key);
    return outcome;
}

/* Return NOT_FOUND if a shared listing shows that the path has no file, and otherwise DONE. */
static enum outcome
look_in_listing(struct job *job, const char *path)
{
    char *key = key_of(job->place, path, false, &job->report);
    const bool is_absent = key && gather_lookup(job, key).state == SEEN_ABSENT;

    free(key);
    if (!is_absent)
        return DONE;
    return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no file at %s",
        job->place->name, path_excerpt(path).text);
}

static enum outcome
s3_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup, struct report *report)
{
    struct reading reading = { .path = lookup->path,
        .attributes = lookup->attributes,
        .only_files = lookup->only_files };
    struct job job = { 0 };
    enum outcome outcome;

    job_init(&job, self, waiting_fiber(self, fiber));
    outcome = lookup->awaits_late_requests ? await_late_requests(&job, lookup->path) : DONE;
    if (outcome == DONE && lookup->expects_absence && lookup->only_files)
        outcome = look_in_listing(&job, lookup->path);
    if (outcome == DONE)
        outcome = object_lookup(&job, &reading);
    lookup->entry = reading.entry;
    return job_fini(&job, outcome, report);
}

static enum outcome
s3_read(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    return read_ahead_read(&self->ahead, waiting_fiber(self, fiber), reading, report);
}

static enum outcome
s3_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    struct job job = { 0 };

    job_init(&job, self, waiting_fiber(self, fiber));
    return job_fini(&job, directory_list(&job, listing, names), report);
}

static enum outcome
s3_space(struct backend *self, struct space *space, struct report *report)
{
    (void) self;
    (void) report;
    *space = (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
    return DONE;
}

const struct backend_kind backend_s3 = {
    .name = "s3",
    .traits = STORES_MODES | IS_PERSISTENT,
    .open = s3_open,
    .close = s3_close,
    .begin = s3_begin,
    .write = s3_write,
    .finish = s3_finish,
    .drop = s3_drop,
    .change = s3_change,
    .lookup = s3_lookup,
    .read = s3_read,
    .list = s3_list,
    .space = s3_space,
    .lifecycle = s3_lifecycle,
};

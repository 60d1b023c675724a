/*
 * s3 - files as objects of an S3-compatible service, in the layout of OpenViking's buckets.
 *
 * Each request of backend.h runs as a job in a pool thread; s3_internal.h lists the files. An
 * acknowledged object is durable, so a flush does no work. The writer's handle assumes that no
 * other process writes to the place.
 */
#include "backends/s3/s3_internal.h"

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
    struct job job = { .place = self };

    assert(args->bucket);
    self->name = memory_copy(args->name, strlen(args->name));
    if (pool_init(self, report) != DONE) {
        free(self->name);
        free(self);
        return RETRY;
    }
    self->bucket = bucket_hold(args->bucket);
    self->host = host_of(self->bucket);
    self->idle = memory_new((size_t) self->bucket->connections * sizeof *self->idle);
    self->window = self->bucket->connections < FIRST_WINDOW ? (double) self->bucket->connections
                                                            : FIRST_WINDOW;
    self->random = clock_ns() | 1;
    self->opened_ns = clock_wall_ns();
    self->is_encrypted = is_encrypting(&args->encrypted);
    self->is_primary = args->is_primary;
    self->locks = path_locks_new();
    self->keep_days = args->keep_days;
    if (self->keep_days > 0 && !args->is_reader &&
        job_run(self, &job, versioning_demand, report) != DONE) {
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
    pool_lock(self);
    pool_stop(self);
    while (self->tasks)
        task_free(self->tasks);
    pool_fini(self);
    pool_unlock(self);
    trails_free(self);
    besides_free(self);
    tags_free(self);
    recents_free(self);
    shelves_free(self);
    folders_free(self);
    identity_free(self);
    path_locks_free(&self->locks);
    while (self->idle_count > 0)
        http_free(&self->idle[--self->idle_count]);
    free(self->idle);
    bucket_free(&self->bucket);
    free(self->host);
    free(self->name);
    free(self);
}

/* ---- changes -------------------------------------------------------------------------------- */

static void
s3_begin(struct backend *self, struct change *change)
{
    pool_lock(self);
    task_begin(self, change);
    pool_unlock(self);
}

static void
s3_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct task *task;

    pool_lock(self);
    task = task_of(self, change);
    if (task && task->put)
        gather_write(task, bytes, length);
    pool_unlock(self);
}

static void
s3_finish(struct backend *self, struct change *change)
{
    struct task *task;

    pool_lock(self);
    task = task_of(self, change);
    if (task && task->put)
        gather_finish(task);
    pool_unlock(self);
}

/* Waits until no job uses the caller's memory, but not for the service. */
static void
s3_cancel(struct backend *self, struct change *change)
{
    struct task *task;

    pool_lock(self);
    task = task_of(self, change);
    if (task) {
        gather_abort(task);
        task_free(task);
    }
    pool_unlock(self);
}

static void
s3_flush(struct backend *self, struct flush *flush)
{
    const struct report none = { CAUSE_NONE, "" };

    (void) self;
    flush->ended(flush, DONE, &none);
}

/* ---- lookup, read, list --------------------------------------------------------------------- */

/*
 * One of the three requests is set. The job works with a copy, so the caller's struct changes only
 * in the caller's thread. The job writes only to the caller's buffers.
 */
struct query {
    struct job job; /* must be first */
    struct lookup *lookup;
    struct reading *reading;
    struct listing *listing;
    struct reading copy; /* also for a lookup; for a listing, only the path */
    struct shelf *shelf;
};

static enum outcome
run_query(struct job *job)
{
    struct query *query = (struct query *) job;

    if (query->lookup)
        return object_lookup(job, &query->copy);
    if (query->reading)
        return object_read(job, &query->copy);
    if (query->shelf)
        return shelf_refresh(job, query->shelf, query->listing->after, query->listing->limit);
    return shelf_fetch(job, query->copy.path, &query->shelf);
}

static void
call_back(struct query *query)
{
    const struct job *job = &query->job;

    if (query->lookup) {
        query->lookup->entry = query->copy.entry;
        query->lookup->ended(query->lookup, job->outcome, &job->report);
    } else if (query->reading) {
        query->reading->got = query->copy.got;
        query->reading->entry = query->copy.entry;
        query->reading->encrypted_size = 0;
        query->reading->ended(query->reading, job->outcome, &job->report);
    } else {
        query->listing->ended(query->listing, job->outcome, &job->report);
    }
}

static void
on_query_ended(struct job *job)
{
    struct query *query = (struct query *) job;
    struct backend *self = job->place;

    pool_unlock(self);
    if (query->shelf && job->outcome == DONE && !job->is_cancelled)
        shelf_emit(query->shelf, query->listing);
    if (query->shelf) /* only this thread uses the shelves */
        shelf_keep(self, query->shelf);
    if (!job->is_cancelled)
        call_back(query);
    free(query);
    pool_lock(self);
}

static void
start_query(struct backend *self, const struct query *given)
{
    struct query *query = memory_copy(given, sizeof *given);

    pool_lock(self);
    job_start(self, &query->job, run_query, on_query_ended);
    pool_unlock(self);
}

static void
s3_lookup(struct backend *self, struct lookup *lookup)
{
    start_query(self,
        &(struct query){ .lookup = lookup,
            .copy = { .path = lookup->path, .attributes = lookup->attributes } });
}

static void
s3_read(struct backend *self, struct reading *reading)
{
    start_query(self, &(struct query){ .reading = reading, .copy = *reading });
}

static void
s3_list(struct backend *self, struct listing *listing)
{
    listing->has_more = false;
    start_query(self,
        &(struct query){ .listing = listing,
            .copy.path = listing->path,
            .shelf = shelf_take(self, listing) });
}

/* ---- the table ------------------------------------------------------------------------------ */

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
    int count;

    pool_lock(self);
    count = pool_watch(self, fds, limit, timeout_ms);
    pool_unlock(self);
    return count;
}

static void
s3_turn(struct backend *self)
{
    pool_lock(self);
    pool_turn(self);
    pool_unlock(self);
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

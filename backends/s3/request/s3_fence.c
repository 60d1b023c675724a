/*
 * s3_fence - keeps the fence of a backup (struct fence in backend.h) ahead of its changes.
 *
 * The fence limits how old our knowledge of the bucket's marker may be, not how long a change may
 * take. So as long as changes are under way, one job has the owner read the marker again and again:
 *
 *     changes    ──────── a slow PUT ────────────┤  ├─ PUT ─┤
 *     looks         ├─┤        ├─┤        ├─┤        ├─┤            none while we are idle
 *     the fence     ├──────── 10 s ───────┤
 *                              ├──────── 10 s ───────┤ ...
 *
 * A look has a connection of its own, outside the window of requests and the rate limit. If looks
 * fail nevertheless, new changes fail with them, and http.c holds back those that have begun.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <sys/param.h>

enum {
    LEAD_MS = 5000,   /* a look begins so long before the end of the fence */
    MARGIN_MS = 1000, /* to hand a request to a helper thread, and to connect */
    AGAIN_MS = 1000,  /* after a failed look, unless a change waits for the next one */
    LOOKS_MAX = 6,    /* for one change */
};

/* ---- the job that looks --------------------------------------------------------------------- */

static uint64_t
left_ms(const struct backend *self)
{
    const uint64_t until_ms = self->fence->until_ms;

    return until_ms - MIN(until_ms, clock_boot_ms());
}

/* Return the time of the next look, as clock_ms(). */
static uint64_t
look_due_ms(const struct backend *self)
{
    const uint64_t remaining_ms = left_ms(self);

    if (remaining_ms > LEAD_MS)
        return clock_ms() + remaining_ms - LEAD_MS;
    return self->looks.is_awaited ? 0 : self->looks.again_ms;
}

static void
look(struct backend *self)
{
    struct looks *looks = &self->looks;
    struct report report;
    const enum outcome outcome = self->fence->renew(self->fence, looks->waiter.fiber, &report);

    looks->failure = outcome == DONE ? (struct report){ CAUSE_NONE, "" } : report;
    looks->again_ms = outcome == DONE ? 0 : clock_ms() + AGAIN_MS;
    looks->ended++;
    if (looks->is_awaited)
        jobs_wake_all(self);
    looks->is_awaited = false;
}

static enum outcome
look_job(struct fiber *fiber, void *owner, void *arg, struct report *unused)
{
    struct backend *self = owner;
    struct looks *looks = &self->looks;

    (void) arg, (void) unused;
    looks->waiter = (struct waiter){ .pool = self->pool, .fiber = fiber };
    while ((looks->change_count > 0 || looks->is_awaited) && !fiber_is_cancelled(fiber)) {
        const uint64_t due_ms = look_due_ms(self);

        if (due_ms > clock_ms())
            pool_wait(&looks->waiter, due_ms);
        else
            look(self);
    }
    looks->waiter.fiber = NULL;
    return DONE;
}

static void
start_looking(struct backend *self)
{
    struct fibers *fibers = &self->looks.fibers;

    fibers->owner = self;
    fibers->limit = 1;
    if (!fibers->running)
        fiber_start(fibers, look_job, NULL, NULL);
}

bool
fence_is_look(const struct job *job)
{
    return job->waiter.fiber && job->waiter.fiber == job->place->looks.waiter.fiber;
}

void
fence_free(struct backend *self)
{
    fibers_cancel(&self->looks.fibers);
    http_free(&self->looks.http);
}

/* ---- for changes ---------------------------------------------------------------------------- */

static bool
is_change(const struct job *job)
{
    return job->place->fence && !s3_request_is_read(&job->request);
}

/* A part of an upload changes no visible object. Only the completion does. */
bool
fence_applies(const struct job *job)
{
    const char *query = job->request.query;

    return is_change(job) && !(query && view_begins(view_of(query), "partNumber="));
}

bool
fence_blocks(const struct job *job)
{
    return fence_applies(job) && left_ms(job->place) <= MARGIN_MS;
}

/*
 * Jobs that wait for a look share its result, even if the next look has begun by the time they wake
 * up. If they waited for that one, too:
 *
 *     1. The link fails while one job removes a thousand old copies, one after the other.
 *     2. After each failed look, that job starts the next one before any other job has run.
 *     3. The manifest's segment waits for hours, and only its failure shows that the backup is down.
 */
static enum outcome
await_look(struct job *job)
{
    struct looks *looks = &job->place->looks;
    const uint64_t ended = looks->ended;

    looks->is_awaited = true;
    pool_wake(&looks->waiter);
    start_looking(job->place);
    while (looks->ended == ended)
        if (job_wait(job, NO_DEADLINE) != DONE)
            return RETRY;
    job->report = looks->failure;
    return job->report.text[0] ? RETRY : DONE;
}

enum outcome
fence_await(struct job *job)
{
    for (unsigned count = 0; fence_blocks(job); count++) {
        if (count == LOOKS_MAX)
            return report_set(&job->report, RETRY, CAUSE_TIMEOUT, "%s: " HTTP_FENCE_ENDED,
                job->place->name);
        if (await_look(job) != DONE)
            return RETRY;
    }
    return DONE;
}

void
fence_begin_request(struct job *job)
{
    if (!is_change(job))
        return;
    job->place->looks.change_count++;
    start_looking(job->place);
}

void
fence_end_request(struct job *job)
{
    if (is_change(job))
        job->place->looks.change_count--;
}

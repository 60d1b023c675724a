/*
 * s3_window - limits the number of running requests of a handle.
 *
 * Until the service first reports overload, the window grows by one per success; afterwards by one
 * per full window of successes. Every overload halves the window (slow start, additive increase,
 * multiplicative decrease, as in TCP). A congested line counts as an overload, too.
 *
 * On a slow line, a large transfer holds its slot for minutes. So bulk requests are counted apart
 * from the others, and never get all connections. A small write, a manifest's segment or a client's
 * read then waits only for requests of its own kind.
 */
#include "backends/s3/s3_internal.h"

#include <utlist.h>

enum {
    BULK_MIN_BYTES = 64 << 10,
    RESERVE_PARTS = 8, /* of the connections: those that bulk requests leave to the others */
};

/* A job that waits for a slot. */
struct ticket {
    struct ticket *prev, *next;
    struct job *job;
    bool is_admitted;
};

/* ---- the size ------------------------------------------------------------------------------- */

/* Halve the window, but only once for all requests that started before the last halving. */
void
window_narrow(struct backend *self, const struct s3_request *request)
{
    if (request->number <= self->narrowed_at)
        return;
    self->narrowed_at = self->last_number;
    self->window = self->window > 2 ? self->window / 2 : 1;
}

void
window_widen(struct backend *self)
{
    self->window += self->narrowed_at > 0 ? 1 / self->window : 1;
    if (self->window > (double) self->bucket->connections)
        self->window = (double) self->bucket->connections;
}

/* ---- the slots ------------------------------------------------------------------------------ */

/* Return the bytes that the request may download under the rate limit. */
static size_t
paced_download_bytes(const struct s3_request *request)
{
    return request->http.pace ? request->http.capacity : 0;
}

static struct lane *
lane_of(struct job *job)
{
    const struct s3_request *request = &job->request;
    const bool is_bulk = request->body.length + paced_download_bytes(request) > BULK_MIN_BYTES;

    return is_bulk ? &job->place->bulk : &job->place->small;
}

static bool
has_slot(const struct backend *self, const struct lane *lane)
{
    const size_t connections = (size_t) self->bucket->connections;
    const size_t reserve = lane == &self->bulk ? connections / RESERVE_PARTS : 0;

    return (double) lane->running_count < self->window &&
        lane->running_count + reserve < connections &&
        self->bulk.running_count + self->small.running_count < connections;
}

/*
 * The start of each download fills the kernel's buffer at the full speed of the line. So under a
 * rate limit, we only request about as many bytes as one second allows.
 */
static bool
would_exceed_rate(struct backend *self, const struct s3_request *request)
{
    const uint64_t rate = paced_download_bytes(request) > 0 ? pace_bytes_per_s(self->pace) : 0;

    return rate > 0 && self->paced_download_bytes >= rate;
}

static void
admit(struct backend *self, struct lane *lane)
{
    struct ticket *ticket, *next;

    DL_FOREACH_SAFE(lane->tickets, ticket, next)
    {
        if (!has_slot(self, lane))
            return;
        if (would_exceed_rate(self, &ticket->job->request))
            continue;
        DL_DELETE(lane->tickets, ticket);
        ticket->is_admitted = true;
        lane->running_count++;
        self->paced_download_bytes += paced_download_bytes(&ticket->job->request);
        job_wake(ticket->job);
    }
}

bool
window_enter(struct job *job)
{
    struct lane *lane = lane_of(job);
    struct ticket *ticket = memory_new(sizeof *ticket);
    bool is_admitted;

    ticket->job = job;
    if (job->request.tries > 0)
        DL_PREPEND(lane->tickets, ticket);
    else
        DL_APPEND(lane->tickets, ticket);
    admit(job->place, lane);
    while (!ticket->is_admitted && job_wait(job, NO_DEADLINE) == DONE)
        continue;
    is_admitted = ticket->is_admitted;
    if (!is_admitted)
        DL_DELETE(lane->tickets, ticket);
    free(ticket);
    return is_admitted;
}

/* A free connection goes to the lane that has fewer, so that neither can starve the other. */
void
window_leave(struct job *job)
{
    struct backend *self = job->place;
    bool is_bulk_behind;

    lane_of(job)->running_count--;
    self->paced_download_bytes -= paced_download_bytes(&job->request);
    is_bulk_behind = self->bulk.running_count < self->small.running_count;
    admit(self, is_bulk_behind ? &self->bulk : &self->small);
    admit(self, is_bulk_behind ? &self->small : &self->bulk);
}

/*
 * The server's handles.  A mount keeps the place open from MOUNT to UNMOUNT.
 */
#include "actors/worker/worker_internal.h"

#include "base/memory.h"

#include <utlist.h>

struct job *
job_new(struct mount *mount, enum message_tag tag, uint64_t ticket, struct view path,
    struct view to)
{
    struct job *job = memory_new(sizeof *job);

    job->mount = mount;
    job->tag = tag;
    job->ticket = ticket;
    HASH_ADD(hh, mount->jobs, ticket, sizeof job->ticket, job);
    job->path = view_dup(path);
    job->to = view_dup(to);
    return job;
}

void
job_free(struct job *job)
{
    held_drop(&job->held);
    HASH_DEL(job->mount->jobs, job);
    if (job->has_ended)
        *job->has_ended = true;
    content_hash_free(&job->came_hash);
    growth_free(&job->proof);
    bytes_free(&job->early);
    free(job->into);
    free(job->attributes);
    bytes_free(&job->names);
    free(job->path);
    free(job->to);
    free(job);
}

void
job_send_ended(struct job *job, enum outcome outcome, const struct report *report)
{
    worker_send(job->mount->worker, job->mount->channel,
        &(struct message){
            .tag = FAR_ENDED,
            .far_ended = { .ticket = job->ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text) },
        },
        NULL);
    job_free(job);
}

/* ---- the handle ---------------------------------------------------------------------------------- */

static struct mount *
mount_of(const struct worker *worker, uint64_t channel)
{
    struct mount *mount;

    DL_SEARCH_SCALAR(worker->mounts, mount, channel, channel);
    return mount;
}

void
mount_close(struct worker *worker, struct mount *mount)
{
    struct job *job, *next;

    HASH_ITER(hh, mount->jobs, job, next)
    {
        if (job->tag == FAR_CHANGE && job->change.kind == PUT)
            change_cancel(job);
    }
    mount_forget_orders(mount);
    kind_of(mount)->close(&mount->backend); /* no job ends after the close */
    while (mount->jobs)
        job_free(mount->jobs);
    prefixes_forget(&mount->prefixes, NULL);
    DL_DELETE(worker->mounts, mount);
    free(mount);
}

/*
 * NULL if the place cannot be opened.  The server then checks the marker again before the next use.
 */
static struct mount *
mount_open(struct worker *worker, uint64_t channel, const struct message_mount *m)
{
    struct mount *mount = memory_new(sizeof *mount);

    mount->worker = worker;
    mount->channel = channel;
    lock_begin(mount, m);
    mount->args = worker->args->backend;
    mount->args.is_reader = m->reader;
    mount->args.is_careless = m->careless;
    mount->args.is_shared = true;
    mount->args.keeps_flushed = m->keeps_flushed;
    DL_APPEND(worker->mounts, mount);
    if (kind_of(mount)->open(&mount->backend, &mount->args, &mount->down) == DONE)
        return mount;
    mount->backend = NULL;
    worker_send(worker, channel,
        &(struct message){ .tag = CLOSED, .closed = { .reason = view_of(mount->down.text) } },
        NULL);
    mount_close(worker, mount);
    return NULL;
}

void
mounts_leave(struct worker *worker)
{
    struct mount *mount, *next;

    DL_FOREACH_SAFE(worker->mounts, mount, next)
    {
        if (!mount_leave(mount))
            mount_close(worker, mount);
    }
}

void
mounts_drop(struct worker *worker)
{
    while (worker->mounts)
        mount_close(worker, worker->mounts);
}

void
mount_forget_orders(struct mount *mount)
{
    while (mount->orders) {
        struct order *order = mount->orders;

        LL_DELETE(mount->orders, order);
        envelope_close(&order->envelope);
        free(order);
    }
}

static void
receive(struct mount *mount, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    switch (message->tag) {
    case FAR_CHANGE:
    case FAR_BYTES:
    case FAR_CANCEL:
    case FAR_FLUSH: change_receive(mount, message, envelope_body(envelope)); break;
    case FAR_LOOKUP:
    case FAR_READ:
    case FAR_LIST:
    case FAR_SPACE: ask_receive(mount, message); break;
    default: break;
    }
}

static void
receive_orders(struct mount *mount)
{
    struct order *order;

    if (!mount->orders || lock_waits(mount))
        return;
    LL_FOREACH(mount->orders, order)
    {
        receive(mount, order->envelope);
    }
    mount_forget_orders(mount);
}

void
mounts_receive(struct worker *worker, uint64_t channel, struct envelope **envelope)
{
    const struct message *message = envelope_message(*envelope);
    struct mount *mount = mount_of(worker, channel);
    struct order *order;

    if (message->tag == MOUNT && !mount)
        mount = mount_return(worker, channel, &message->mount);
    if (message->tag == MOUNT && !mount)
        mount = mount_open(worker, channel, &message->mount);
    if (!mount)
        return;
    if (message->tag == UNMOUNT) {
        mount_close(worker, mount);
    } else if (mount->orders || lock_waits(mount)) {
        order = memory_new(sizeof *order);
        order->envelope = *envelope;
        *envelope = NULL;
        LL_APPEND(mount->orders, order);
    } else {
        receive(mount, *envelope);
    }
}

bool
mounts_wait(const struct worker *worker)
{
    const struct mount *mount;

    DL_FOREACH(worker->mounts, mount)
    {
        if (mount->orders)
            return true;
        for (const struct job *job = mount->jobs; job; job = job->hh.next)
            if (change_reads_head(job))
                return true;
    }
    return false;
}

void
mounts_turn(struct worker *worker)
{
    struct mount *mount;
    struct job *job, *next;

    mounts_forget_left(worker);
    DL_FOREACH(worker->mounts, mount)
    {
        receive_orders(mount);
        HASH_ITER(hh, mount->jobs, job, next)
        {
            if (change_reads_head(job))
                change_read_head(job);
        }
    }
}

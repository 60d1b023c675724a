/*
 * Continues large files in a new session.
 *
 *     session is lost ──▶ mount_leave ──▶ next session's MOUNT ──▶ mount_return
 *                                         PUT of the same file ──▶ put_resume, FAR_HAS
 *
 * An unfinished PUT is invisible at the place.  The server compares the hash of the received bytes
 * with its file, so a newer file with the same size and time does no harm.
 */
#include "actors/worker/worker_internal.h"

#include "base/clock.h"
#include "base/content_hash.h"
#include "base/memory.h"

#include <utlist.h>

enum { LEFT_MS = 600000 };

/* The server's tickets count from 1, and never have the top bit. */
#define LEFT_TICKET (UINT64_C(1) << 63)
#define NO_CHANNEL UINT64_MAX

static bool
is_left(const struct job *job)
{
    return job->ticket & LEFT_TICKET;
}

static void
rename_job(struct job *job, uint64_t ticket)
{
    HASH_DEL(job->mount->jobs, job);
    job->ticket = ticket;
    HASH_ADD(hh, job->mount->jobs, ticket, sizeof job->ticket, job);
}

bool
mount_leave(struct mount *mount)
{
    struct job *job, *next;
    bool has_any = false;

    if (mount->is_unsure)
        return false;
    HASH_ITER(hh, mount->jobs, job, next)
    {
        if (!job->came_hash || job->came == 0) {
            change_cancel(job);
            continue;
        }
        has_any = true;
        if (!is_left(job)) /* else renamed in this loop, or in an earlier session */
            rename_job(job, LEFT_TICKET | job->change.seq);
    }
    mount_forget_orders(mount);
    lock_release(mount);
    prefixes_forget(&mount->prefixes, NULL); /* a successor may change the files */
    mount->channel = NO_CHANNEL;
    mount->left_ms = clock_ms();
    return has_any;
}

struct mount *
mount_return(struct worker *worker, uint64_t channel, const struct message_mount *m)
{
    struct mount *mount;

    DL_FOREACH(worker->mounts, mount)
    {
        if (mount->channel != NO_CHANNEL || mount->args.is_reader != m->reader ||
            mount->args.is_careless != m->careless || mount->args.keeps_flushed != m->keeps_flushed)
            continue;
        mount->channel = channel;
        lock_begin(mount, m);
        return mount;
    }
    return NULL;
}

/* Cancel PUTs that no session has continued within LEFT_MS. */
void
mounts_forget_left(struct worker *worker)
{
    struct mount *mount, *next_mount;
    struct job *job, *next;

    DL_FOREACH_SAFE(worker->mounts, mount, next_mount)
    {
        if (mount->left_ms == 0 || clock_ms() < mount->left_ms + LEFT_MS)
            continue;
        mount->left_ms = 0;
        HASH_ITER(hh, mount->jobs, job, next)
        {
            if (is_left(job))
                change_cancel(job);
        }
        if (mount->channel == NO_CHANNEL)
            mount_close(worker, mount);
    }
}

struct job *
put_resume(struct mount *mount, const struct message_far_change *m)
{
    struct job *job, *next;

    HASH_ITER(hh, mount->jobs, job, next)
    {
        const struct change *change = &job->change;

        if (!is_left(job) || !view_is(m->path, job->path))
            continue;
        if (change->size != m->size || change->mtime_ns != m->mtime_ns || change->mode != m->mode ||
            change->is_aside != m->aside) {
            change_cancel(job);
            continue;
        }
        rename_job(job, m->ticket);
        job->change.as_of = m->as_of;
        return job;
    }
    return NULL;
}

void
put_send_has(struct job *job)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    if (!job->came_hash)
        job->came_hash = content_hash_new();
    content_hash_result(job->came_hash, hash);
    worker_send(job->mount->worker, job->mount->channel,
        &(struct message){ .tag = FAR_HAS,
            .far_has = { .ticket = job->ticket,
                .bytes = job->came,
                .hash = { (const char *) hash, job->came > 0 ? sizeof hash : 0 } } },
        NULL);
}

void
put_note(struct job *job, struct view bytes)
{
    if (!job->came_hash)
        return;
    job->came += bytes.length;
    content_hash_add(job->came_hash, bytes.at, bytes.length);
}

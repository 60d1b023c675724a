/*
 * The lock that keeps a successor waiting for an evicted worker.
 *
 * A worker may freeze after the check of its lease, and finish the change when woken up.  A writing
 * mount therefore holds a shared lock on the directory until the mount or the session ends.  A new
 * mount of the server first takes the lock exclusively for a moment.  Success proves that no earlier
 * mount can still change a file, not even in a frozen process.  Else requests end in RETRY.
 *
 * `knarr doctor` works beside a server, and takes only the shared lock.  The kernel releases the lock
 * of a killed process.  A program with an exclusive lock and a worker exclude each other.
 */
#include "actors/worker/worker_internal.h"

#include "base/clock.h"
#include "base/disk.h"

enum { PATIENCE_MS = 500 }; /* the previous mount may be about to close */

static int
directory_of(const struct mount *mount)
{
    return kind_of(mount)->directory ? kind_of(mount)->directory(mount->backend) : -1;
}

static enum outcome
take_lock(struct mount *mount, int directory)
{
    if (mount->args.is_reader)
        return DONE;
    if ((mount->is_beside || disk->lock(directory, LOCK_EX) == 0) &&
        disk->lock(directory, LOCK_SH) == 0)
        return DONE;
    return report_set(&mount->down, RETRY, CAUSE_BUSY,
        "another process still has %.200s: a worker that was lost, and may be frozen, or a server",
        mount->args.place);
}

void
lock_begin(struct mount *mount, const struct message_mount *m)
{
    mount->is_beside = m->beside;
    mount->patient_ms = clock_ms() + PATIENCE_MS;
}

void
lock_release(struct mount *mount)
{
    const int directory = directory_of(mount);

    mount->is_up = false;
    if (directory >= 0)
        disk->lock(directory, LOCK_UN);
}

bool
lock_waits(struct mount *mount)
{
    int directory;

    if (mount->is_up)
        return false;
    directory = directory_of(mount);
    mount->is_up = directory < 0 || take_lock(mount, directory) == DONE;
    if (mount->is_up && kind_of(mount)->forget) /* a successor may have renamed directories */
        kind_of(mount)->forget(mount->backend);
    if (mount->is_up && !worker_may_work(mount->worker)) { /* evicted before the lock was taken */
        lock_release(mount);
        return true;
    }
    return !mount->is_up && clock_ms() < mount->patient_ms;
}

enum outcome
lock_check(const struct worker_args *args, struct report *report)
{
    struct backend_args shared = args->backend;
    struct backend *backend;
    enum outcome outcome;
    int directory;

    shared.is_reader = true; /* the server has not checked the marker yet */
    shared.is_shared = true;
    outcome = args->kind->open(&backend, &shared, report);
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND && args->kind->directory) {
        shared.is_reader = false; /* a reader creates no directory */
        shared.is_trial = true;
        outcome = args->kind->open(&backend, &shared, report);
    }
    if (outcome != DONE)
        return outcome;
    directory = args->kind->directory ? args->kind->directory(backend) : -1;
    if (directory >= 0 && disk->lock(directory, LOCK_SH) != 0)
        outcome =
            report_set(report, RETRY, CAUSE_BUSY, "another process has %s", args->backend.place);
    args->kind->close(&backend);
    return outcome;
}

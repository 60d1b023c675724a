/* job - a running job changes its place, and keeps other jobs from the files that it uses. */
#include "actors/backup/core/core.h"

#include "backends/request.h"

#include <errno.h>

struct job *
job_of_path(const struct backup *self, const char *path)
{
    struct job *job;

    HASH_FIND_STR(self->jobs.by_path, path, job);
    return job;
}

enum outcome
job_change(struct job *job, struct change change, struct report *report)
{
    change.seq = ++job->backup->number;
    change.etag = &job->written.etag;
    change.version_id = &job->written.version_id;
    change.has_parents = true; /* each directory has its own row */
    change.is_path_clear |= change.kind != REMOVE;
    return blocking_change(job_place(job), &change, body_view(&job->body).at, report);
}

enum outcome
job_defer(struct job *job, const char *reason, struct report *report)
{
    return report_set(report, RETRY, CAUSE_NONE, "%s: %s %s", job->backup->args.backend.name,
        path_excerpt(job->item.path).text, reason);
}

enum outcome
job_report_full_manifest(const struct job *job, struct report *report)
{
    return report_errno(report, ENOSPC, "%s: cannot write the manifest",
        job->backup->args.backend.name);
}

/* ---- sources --------------------------------------------------------------------------------- */

void
job_hold_source(struct job *job, const char *path)
{
    assert(!job->source.path);
    job->source.path = path;
    job->backup->jobs.source_count++;
}

void
job_drop_source(struct job *job)
{
    assert(job->source.path && job->backup->jobs.source_count > 0);
    job->source.path = NULL;
    job->backup->jobs.source_count--;
    if (job->source.is_awaited)
        jobs_wake(job->backup);
}

static bool
is_in_use(const struct job *job, const char *path)
{
    const struct jobs *jobs = &job->backup->jobs;

    for (struct job *other = jobs->running; other && jobs->source_count > 0; other = other->next)
        if (other->source.path && strcmp(other->source.path, path) == 0) {
            other->source.is_awaited = true;
            return true;
        }
    return false;
}

void
job_await_source(struct job *job, const char *path)
{
    while (is_in_use(job, path) && job_await_news(job))
        ;
}

bool
job_may_replace(const struct backup *self, const char *path)
{
    for (const struct job *job = self->jobs.running; job; job = job->next)
        if (job->is_replacing && strcmp(job->item.path, path) == 0)
            return true;
    return false;
}

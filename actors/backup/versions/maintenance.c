/*
 * maintenance - the backup's own job, which does all work on the history that no row asks for.
 *
 *     end an old series ──▶ retire redirected content ──▶ adopt priors ──▶ prune ──▶ expire
 *         ──▶ if that has not helped a full place, give up a month
 *
 * Only a change, a start and a scan begin it, so an idle disk can sleep.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/redirect/target.h"
#include "base/clock.h"
#include "base/log.h"

#include <inttypes.h>

enum { PAUSE_MS = 1000 };

/*
 * Return true if reviews make sense yet. Before the first point of a session, they would only
 * postpone every row. And while priors may lack their items, a row may seem to have no content.
 */
static bool
can_judge(const struct backup *self)
{
    return self->point.is_saved && !self->expiry.may_have_unlisted;
}

enum outcome
maintenance_run(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    struct expiry *expiry = &self->expiry;

    if (series_has_old_rows(self)) {
        series_end_old_rows(job);
        /* The ended rows must reach a segment before the head says that none remain. */
        if (job_await_flush(job, report) == DONE)
            self->manifest.head.series_arrival = 0;
    }
    retire_content(job);
    freed_settle(job);
    if (expiry->may_have_unlisted && priors_adopt_unlisted(job, report) == DONE) {
        expiry->may_have_unlisted = false;
        expiry->has_adopted = true;
    }
    if (self->prune.running)
        prune_run(job);
    prune_point_in_force(job); /* before the reviews would postpone its rows */
    if (can_judge(self) || self->point.lacks_room)
        expiry_review_all(job);
    if (expiry->freed_bytes == 0)
        prune_oldest_month(job);
    expiry->wants_room = false;
    if (expiry->freed_bytes > 0 && backup_keeps_versions(self))
        LOG(INFO, "versions_expired", "backup=%s bytes=%" PRIu64,
            log_quote(self->args.backend.name), expiry->freed_bytes);
    expiry->freed_bytes = 0;
    if (self->manifest.will_have_secrets && job_await_manifest(job, report) == DONE) {
        self->manifest.will_have_secrets = false;
        self->manifest.has_secrets = true; /* even the last item of a prior has the hash */
    }
    expiry->next_ms = clock_ms() + PAUSE_MS;
    return DONE;
}

/* A row that a crash has left announced counts among the failed paths. */
void
maintenance_begin(struct backup *self)
{
    struct manifest *manifest = &self->manifest;
    const bool was_interrupted =
        manifest->has_gap || manifest_has_below(manifest, ITEMS_FAILED, "/");

    self->expiry = (struct expiry){ .may_have_unlisted = was_interrupted };
    freed_restore_use(self);
}

bool
maintenance_is_running(const struct backup *self)
{
    return self->expiry.next_ms == UINT64_MAX;
}

bool
maintenance_schedule(struct backup *self)
{
    const struct retention retention = expiry_retention(self);
    struct expiry *expiry = &self->expiry;
    const bool has_task =
        self->prune.running || target_has_review(self) || self->manifest.will_have_secrets;
    bool has_work;

    if (!expiry->is_due && !has_task)
        return false;
    if (clock_ms() < expiry->next_ms && (maintenance_is_running(self) || !prune_is_preview(self))) {
        host_wake_at(self->host, expiry->next_ms);
        return false;
    }
    expiry->is_due = false;
    has_work = has_task || series_has_old_rows(self) || expiry->may_have_unlisted ||
        freed_can_settle(self) || expiry_has_reviews(self, &retention) ||
        months_find_spare(self, &retention, &(struct history_point){});
    if (has_work)
        expiry->next_ms = UINT64_MAX;
    return has_work;
}

/*
 * versions - the backup's part in "keep_days".
 *
 * The backend keeps the versions (base/names/past.h). The backup knows the time of each change and
 * the hash of each copy. The size of the versions is counted now and then, but only beside a change
 * or a scan, so an idle disk can sleep. In between, the backup adds each copy that it replaces.
 */
#include "actors/backup/backup_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/names/past.h"

enum { COUNT_MS = 6 * 3600 * 1000, COUNT_AGAIN_MS = 60000 };

/*
 * Describe the replaced version for the backend. An exclude, or a row from before the copy, is no
 * change of a client and counts from now. After a crash, the file of an announced row may be any
 * version.
 */
struct succession
versions_succession(const struct job *job)
{
    const struct message_item *row = &job->item.row;
    const struct copy *old = &job->old.copy;
    const bool is_newer = old->exists && row->seq > old->seq;
    const bool is_written = row->kind == PUT && !row->excluded;
    struct succession succession = { .is_repeated = job->old.row.state != ITEM_APPLIED,
        .is_repair = job->is_repair };

    if (job->backup->args.backend.keep_days == 0 || job->run != apply_row)
        return succession;
    if (is_newer || job->old.row.state == ITEM_ANNOUNCED ||
        (is_written && (!old->exists || row->seq == old->seq)))
        succession.changed_ns = row->changed_ns;
    if (old->exists && job->old.row.state != ITEM_ANNOUNCED)
        succession.replaced = old->stored;
    succession.replaced.mtime_ns = old->mtime_ns;
    succession.ends_copy = is_newer && job->old.row.state != ITEM_ANNOUNCED;
    succession.has_gap = is_newer && job->offer.previous_seq != old->seq;
    return succession;
}

/*
 * Note whether the job replaces a damaged copy. The backup's own hash decides, so a server cannot
 * have a good copy replaced without a version.
 */
void
versions_note_aside(struct job *job, const struct verification *wrong)
{
    const struct copy *old = &job->old.copy;

    job->is_repair = job->run == apply_row && !job->item.row.excluded &&
        old->seq == job->item.row.seq && copy_has(old, job->item.row.hash) &&
        !(wrong->hash && content_hash_is(wrong->hash, old->stored.hash));
}

/*
 * Note that a new key or form is no new version. But a worker does not trust the server's claim of
 * equal content, and the versions before an append are heads of the old file. A versioned bucket
 * keeps the old form in any case.
 */
void
versions_note_right(struct job *job)
{
    const bool keeps_old_form =
        job->backup->args.relay || prior_can_refer(job->backup, &job->old.copy);

    job->is_repair = !keeps_old_form && !job->offer.appended && job->old.copy.exists &&
        job->old.copy.seq == job->item.row.seq;
}

/* ---- reads ----------------------------------------------------------------------------------- */

/* Return the copy's size and hash; unknown while the place is closed, or the path is changing. */
static struct fingerprint
present_copy(struct backup *self, const char *path)
{
    struct fingerprint stored = { .size = 0 };
    struct item item = { .path = NULL };

    if (self->phase == FOLLOWING && !job_of_path(self, path) &&
        manifest_get(&self->manifest, path, &item) && item.copy.exists &&
        item.row.state != ITEM_ANNOUNCED)
        stored = item.copy.stored;
    item_fini(&item);
    return stored;
}

/* Read a file, and verify a plain version on a disk. Other files have checksums of their own. */
enum outcome
versions_read(struct backup *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const struct blocking place = backup_place(self, fiber);
    const char *path = past_plain(view_of(reading->path)).at;
    struct fingerprint wanted;
    struct lookup found = { .path = reading->path, .old_version = &wanted };
    enum outcome outcome;

    if (path == reading->path || reading->shows_damage || !backup_has(self, HAS_NO_NETWORK) ||
        is_encrypting(&self->args.backend.encrypted))
        return blocking_read(place, reading, report);
    wanted = present_copy(self, path);
    outcome = blocking_lookup(place, &found, report);
    wanted.size = found.entry.size;
    wanted.mtime_ns = found.entry.mtime_ns;
    if (outcome == DONE)
        outcome = fingerprint_is_known(&wanted)
            ? read_verified(&self->versions.verified, place, reading, &wanted, VERIFIED_FIRST_BYTES,
                  report)
            : blocking_read(place, reading, report);
    if (is_wrong_copy(outcome, report))
        report_set(report, outcome, CAUSE_DAMAGED,
            "%s: this version of %s is damaged. knarr versions lists the other versions",
            self->args.backend.name, path_excerpt(path).text);
    return outcome;
}

/* ---- space ----------------------------------------------------------------------------------- */

void
versions_note_activity(struct backup *self)
{
    if (clock_ms() >= self->versions.count_ms)
        self->versions.count_ms = 0;
}

void
versions_note_row(const struct job *job)
{
    const struct copy *old = &job->old.copy, *new = &job->item.copy;

    versions_note_activity(job->backup);
    if (old->exists && !job->is_extension &&
        (!new->exists || new->mtime_ns != old->mtime_ns ||
            memcmp(new->hash, old->hash, sizeof old->hash) != 0))
        job->backup->versions.bytes += old->stored.size;
}

static enum outcome
count_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    struct version_usage *versions = arg;
    struct old_versions all = { .before_ns = clock_wall_ns() };
    const uint64_t estimate = versions->bytes;
    const enum outcome outcome = self->args.kind->versions(self->backend, fiber, &all, report);

    versions->is_counting = false;
    if (outcome != DONE) {
        versions->count_ms = clock_ms() + COUNT_AGAIN_MS;
        return outcome;
    }
    versions->bytes += all.bytes - estimate;
    versions->is_counted = true;
    self->rounds.reported_ms = 0;
    return DONE;
}

void
versions_work(struct backup *self)
{
    struct version_usage *versions = &self->versions;
    const bool is_due =
        versions->is_counted ? versions->count_ms == 0 : clock_ms() >= versions->count_ms;

    if (self->args.backend.keep_days == 0 || !self->args.kind->versions || versions->is_counting ||
        !is_due)
        return;
    versions->is_counting = true;
    versions->count_ms = clock_ms() + COUNT_MS;
    fiber_start(&self->jobs.fibers, count_job, NULL, versions);
}

enum outcome
versions_prune(struct backup *self, struct fiber *fiber, struct old_versions *old,
    struct report *report)
{
    enum outcome outcome;

    if (self->args.relay || !self->args.kind->versions)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "the server can remove no versions of '%s'", self->args.backend.name);
    outcome = self->args.kind->versions(self->backend, fiber, old, report);
    self->versions.count_ms = 0;
    return outcome;
}

void
versions_advise(const struct backup *self, struct report *report)
{
    const struct report full = *report;

    if (full.cause != CAUSE_NO_SPACE || self->args.backend.keep_days == 0)
        return;
    if (self->args.relay || !backup_has(self, HAS_NO_NETWORK))
        report_set(report, RETRY, full.cause, "%.380s. To free the oldest versions: %s", full.text,
            self->args.relay ? FREE_AT_WORKER : FREE_IN_BUCKET);
    else
        report_set(report, RETRY, full.cause,
            "%.310s. To free the oldest versions: knarr prune %s --versions-before TIME", full.text,
            self->args.backend.name);
}

/*
 * versions - the backup's part in "keep_days".
 *
 * The backend keeps the versions (base/names/past.h). The backup knows the time of each change and
 * the hash of each copy.
 */
#include "actors/backup/backup_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/names/past.h"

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

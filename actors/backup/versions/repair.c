/*
 * repair - replaces the damaged or missing content of a version, or gives that content up.
 *
 * We first check the content against our own hash, so a hostile server can neither replace nor
 * remove a good version. The old rows stay in any case, so that a reader can name the lost version.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/content.h"

enum { CANDIDATES_MAX = 8 };

static void
record_written(struct item *prior, const struct copy *written)
{
    copy_rewrite(&prior->copy, written->stored);
    copy_bind_object(&prior->copy, written->etag, &written->version_id);
}

/* Write the prior from the other item's copy; or else from the server, with that item's row. */
static bool
write_from(struct job *job, const struct item *other, struct item *prior)
{
    struct job writer = job_stand_in(job, *other, prior->path);
    const bool has_row = other->row.kind == PUT && copy_has(&prior->copy, other->row.hash);
    struct report ignored;

    if (!has_row)
        row_make_private(&writer.item.row);
    if (content_rewrite(&writer, other->path, &other->copy, &ignored) != DONE &&
        (!has_row || content_fetch(&writer, &ignored) != DONE))
        return false;
    record_written(prior, &writer.item.copy);
    copy_relabel(&prior->copy, other->copy.label);
    return true;
}

/*
 * Write the prior from any other backup that has this old row.
 *
 * On XFS and btrfs, versions share their blocks, so one bad sector damages them all. If we wrote each
 * of them whole, the repair would fill the disk. So the new file shares those blocks of the damaged one
 * that are still right on the disk. If that file is gone, it shares those of the present copy.
 */
static bool
write_from_history(struct job *job, const struct item *old, struct item *prior)
{
    struct item wanted = { .row = old->row, .path = view_dup(old->row.origin) };
    struct job writer;
    struct report ignored;
    const bool is_gone =
        blocking_lookup(job_place(job), &(struct lookup){ .path = prior->path }, &ignored) != DONE;
    const char *base = is_gone && !path_flaw(old->row.origin) ? wanted.path : prior->path;
    bool is_written;

    row_relocate(&wanted.row, old->row.origin);
    writer = job_stand_in(job, wanted, prior->path);
    row_make_private(&writer.item.row);
    is_written = content_fetch_old(&writer, &wanted, base, &ignored) == DONE;
    if (is_written)
        record_written(prior, &writer.item.copy);
    free(wanted.path);
    return is_written;
}

/* Try several old rows with the prior's hash, because another backup may have skipped a row. */
static bool
write_from_backups(struct job *job, struct item *prior)
{
    struct item old = { .path = NULL };
    bool is_written = false;

    for (int i = 0; i < CANDIDATES_MAX && !is_written &&
         history_row_with(&job->backup->manifest, prior->copy.hash, old.row.arrival, &old);
         i++)
        is_written = write_from_history(job, &old, prior);
    item_fini(&old);
    return is_written;
}

static bool
write_again(struct job *job, struct item *prior)
{
    const struct message_item row = { .path = prior->row.path,
        .origin = prior->row.origin,
        .size = prior->copy.stored.size,
        .mtime_ns = prior->copy.mtime_ns,
        .hash = content_hash_view(prior->copy.hash) };
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    bool is_written = false;

    if (path_is_object_version(prior->path)) /* no request can write a bucket's own version */
        return false;
    history_find_content(&job->backup->manifest, &row, CANDIDATES_MAX, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);)
        if (!is_written && copy_has(&other.copy, row.hash) && strcmp(other.path, prior->path) != 0)
            is_written = write_from(job, &other, prior);
    bytes_free(&found);
    return is_written || write_from_backups(job, prior);
}

/* Repair the prior. DAMAGED: the content is wrong for certain, and has no other copy. */
static enum outcome
repair(struct job *job, struct item *prior, struct report *report)
{
    const char *name = job->backup->args.backend.name;
    struct verification verification = { .path = prior->path, .is_check = true };
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &prior->copy.stored, report);
    const bool may_have_right_prefix =
        prior->copy.chain > 0 && verification.entry.size > prior->copy.stored.size;

    verification_fini(&verification);
    if (!is_wrong_copy(outcome, report) && !is_absent(outcome, report))
        return outcome;
    if (!write_again(job, prior) || !job_await_index(job))
        return report_set(report, REFUSED, may_have_right_prefix ? CAUSE_CONFLICT : CAUSE_DAMAGED,
            "%s: no good copy was found for a version of %.*s", name, VIEW(prior->row.origin));
    manifest_put(&job->backup->manifest, prior, 0);
    return DONE;
}

enum outcome
repair_version(struct job *job, bool may_give_up, struct report *report)
{
    struct item *prior = &job->old;
    enum outcome outcome;

    if (!expiry_await_item(job, job->item.path) || !item_is_history(prior) || !prior->copy.exists)
        return DONE;
    job_hold_source(job, prior->path);
    outcome = repair(job, prior, report);
    job_drop_source(job);
    if (may_give_up && outcome == REFUSED && report->cause == CAUSE_DAMAGED &&
        expiry_free_content(job, prior, false)) {
        manifest_want_segment(&job->backup->manifest);
        return DONE;
    }
    return outcome;
}

void
repair_old_copy(struct job *job)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item other = { .path = NULL }, prior = { .path = NULL };
    struct bytes found = { NULL, 0, 0 };
    struct report ignored;

    if (backup_keeps_versions(job->backup) && job_await_index(job))
        manifest_find(manifest, &job->old.copy, 0, CANDIDATES_MAX, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);) {
        if (!item_is_history(&other))
            continue;
        job_await_source(job, other.path);
        job_hold_source(job, other.path);
        if (manifest_get(manifest, other.path, &prior) && prior.copy.exists)
            repair(job, &prior, &ignored);
        job_drop_source(job);
    }
    item_fini(&prior);
    bytes_free(&found);
}

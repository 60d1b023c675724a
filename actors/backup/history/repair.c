/*
 * repair - replaces the damaged or missing content of a version, or gives that content up.
 *
 * The backup first verifies the content with its own hash. So a hostile server can neither replace
 * nor remove a right version. The old rows stay in any case, so a reader names the lost version.
 */
#include "actors/backup/backup_internal.h"

#include "backends/request.h"
#include <sys/param.h>

enum { CANDIDATES_MAX = 8, PIECE_BYTES = 256 << 10 };

/* Write the prior from the other item's copy; or else from the server, with that item's row. */
static bool
write_from(struct job *job, const struct item *other, struct item *prior)
{
    struct job writer = { .backup = job->backup,
        .fiber = job->fiber,
        .item = *other,
        .content_path = prior->path };
    const bool has_row = other->row.kind == PUT && copy_has(&prior->copy, other->row.hash);
    struct report ignored;

    if (!has_row)
        writer.item.row.mode = 0600;
    if (content_rewrite(&writer, other->path, &other->copy, &ignored) != DONE &&
        (!has_row || content_fetch(&writer, &ignored) != DONE))
        return false;
    prior->copy.stored = writer.item.copy.stored;
    prior->copy.etag = writer.item.copy.etag;
    prior->copy.version_id = writer.item.copy.version_id;
    prior->copy.label = other->copy.label;
    return true;
}

/* Copy the prior of another backup. Wrong plain content does not get its last piece. */
static enum outcome
copy_prior(struct job *writer, uint64_t source, const struct copy *wanted, struct report *report)
{
    struct message_pull_prior request = { .source = source,
        .hash = content_hash_view(wanted->hash) };
    struct upload upload = { .change = content_change(writer, wanted->stored.size) };
    struct content_hash *hash = content_hash_new();
    enum outcome outcome;
    struct piece piece;
    bool goes_on;

    do {
        request.length = MIN(wanted->stored.size - request.offset, PIECE_BYTES);
        outcome = pull_prior(&writer->backup->pulls, writer->fiber, request, &piece, report);
        content_hash_add(hash, body_view(&piece.body).at, body_view(&piece.body).length);
        if (outcome == DONE && request.offset + request.length == wanted->stored.size &&
            copy_is_plain(wanted) && !content_hash_is(hash, wanted->hash))
            outcome = report_wrong_content(report, "another backup", writer->content_path);
        if (outcome == DONE && request.offset == 0)
            upload_start(&upload, job_place(writer));
        goes_on = outcome == DONE && upload_write(&upload, body_view(&piece.body));
        request.offset += request.length;
        body_clear(&piece.body);
    } while (goes_on);
    content_hash_free(&hash);
    return upload_end(&upload, outcome, report);
}

/* Try each other backup. Its encrypted bytes differ, so the server verifies the copy with its key. */
static bool
write_from_backups(struct job *job, struct item *prior)
{
    struct job writer = { .backup = job->backup, .fiber = job->fiber, .content_path = prior->path };
    struct copy found = { .exists = false };
    struct report ignored;
    bool is_right = false;

    if (job->backup->args.relay ||
        !history_row_with(&job->backup->manifest, prior->copy.hash, 0, &writer.item))
        return false;
    writer.item.row.path = writer.item.row.origin;
    writer.item.row.mode = 0600;
    for (uint64_t source = 0; source < BACKUPS_MAX && !is_right && !fiber_is_cancelled(job->fiber);
         source++) {
        struct verification verification = { .path = prior->path };

        is_right = copy_prior(&writer, source, &prior->copy, &ignored) == DONE &&
            content_verify(&writer, &verification, &prior->copy, &found, &ignored) == DONE;
        verification_fini(&verification);
    }
    item_fini(&writer.item);
    if (is_right) {
        prior->copy.stored = found.stored;
        prior->copy.etag = writer.etag;
        prior->copy.version_id = writer.version_id;
    }
    return is_right;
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
    struct verification verification = { .path = prior->path };
    const enum outcome outcome =
        verify_copy(job_place(job), &verification, &prior->copy.stored, report);
    const bool may_have_right_head =
        prior->copy.chain > 0 && verification.entry.size > prior->copy.stored.size;

    verification_fini(&verification);
    if (!is_wrong_copy(outcome, report) && !is_absent(outcome, report))
        return outcome;
    if (!write_again(job, prior) || !job_await_index(job))
        return report_set(report, REFUSED, may_have_right_head ? CAUSE_CONFLICT : CAUSE_DAMAGED,
            "%s: no right copy was found for a version of %.*s", name, VIEW(prior->row.origin));
    manifest_put(&job->backup->manifest, prior, 0);
    return DONE;
}

enum outcome
repair_version(struct job *job, bool may_give_up, struct report *report)
{
    struct item *prior = &job->old;
    enum outcome outcome;

    if (!expiry_await_item(job, job->item.path) || !item_is_prior(prior) || !prior->copy.exists)
        return DONE;
    job_hold_source(job, prior->path);
    outcome = repair(job, prior, report);
    job_drop_source(job);
    if (may_give_up && outcome == REFUSED && report->cause == CAUSE_DAMAGED &&
        expiry_free_content(job, prior)) {
        manifest_want_segment(&job->backup->manifest);
        return DONE;
    }
    return outcome;
}

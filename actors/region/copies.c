/*
 * copies - reads the backup's files, but only those that have the hash of their row.
 *
 * A copy is *verified* if the backup has reported its row as applied, or if we have hashed it. The
 * row records that as its ETag, which the next row of the path forgets. From then on, the block
 * checksums (base/sums/sums.h) reveal damage, and the gateway may read the file itself.
 */
#include "actors/region/region_internal.h"

#include "actors/backup/backup.h"
#include "actors/reader/content.h"
#include "base/cleanup.h"

enum {
    IS_VERIFIED = 1,
    AWAITED_BYTES_MAX = 64 << 20, /* no client waits for the hash of a larger copy */
};

static struct blocking
place_of(const struct region *self, struct fiber *fiber)
{
    return (struct blocking){ backend_kind_find("local"), self->store.copies, fiber };
}

static void
permit(struct region *self, const char *path, const struct entry *row)
{
    if (!holds_cover(&self->holds, path))
        board_set_permit(self->board, path, board_permit_for(path, row->size, row->mtime_ns));
}

/* Record that the copy is verified, if the path still has this row. */
static bool
note_verified(struct region *self, const char *path, uint64_t position, struct file *file)
{
    struct report ignored;

    if (files_find(self->store.catalog, nullptr, path, file, nullptr, &ignored) != DONE ||
        file->position != position || !fingerprint_is_known(&file->recorded))
        return false;
    catalog_row_note_etag(self->store.catalog, path, IS_VERIFIED);
    return true;
}

void
copies_take_results(struct region *self, struct view results)
{
    struct message message;
    struct file file;

    while (self->store.catalog && results.length > 0 && message_next(&results, &message)) {
        const struct message_result *m = &message.result;

        if (message.tag == RESULT)
            arrivals_end(self, m->path, m->position);
        if (message.tag != RESULT || m->kind != RESULT_ROW || m->outcome != DONE || m->orphaned ||
            !served_has_path(self->store.grant.served, m->path))
            continue;
        AUTO_FREE char *path = view_dup(m->path);

        if (note_verified(self, path, m->position, &file))
            permit(self, path, &file.entry);
    }
}

/* Stop trusting the copy, and have the server check it. */
static enum outcome
suspect(struct region *self, const char *path, struct report *report)
{
    board_set_permit(self->board, path, 0);
    catalog_row_note_etag(self->store.catalog, path, 0);
    free(self->suspect);
    self->suspect = view_dup(view_of(path));
    return report_elsewhere(report, "has no good copy");
}

/* Hash the copy, and note it as verified. Other requests go on meanwhile. */
static enum outcome
verify(struct region *self, struct fiber *fiber, const char *path, struct file *file,
    struct report *report)
{
    [[gnu::cleanup(content_hash_free)]] struct content_hash *hash = content_hash_new();
    AUTO_FREE char *piece = memory_resize(nullptr, CHUNK_BYTES);
    struct reading reading = { .path = path, .into = piece, .length = CHUNK_BYTES };

    for (;; fiber_pause(fiber)) {
        const enum outcome outcome = blocking_read(place_of(self, fiber), &reading, report);

        if (outcome != DONE && report->cause == CAUSE_DAMAGED)
            return suspect(self, path, report);
        if (outcome != DONE || !file_fits(file, &reading.entry))
            return report_elsewhere(report, "has no copy");
        content_hash_add(hash, piece, reading.got);
        reading.offset += reading.got;
        reading.if_version = reading.entry.version;
        if (reading.offset >= file->entry.size || reading.got == 0)
            break;
    }
    if (!content_hash_is(hash, file->recorded.hash))
        return suspect(self, path, report);
    return note_verified(self, path, file->position, file)
        ? DONE
        : report_elsewhere(report, "has a newer row");
}

static enum outcome
verify_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    AUTO_FREE char *path = arg;
    struct region *self = owner;
    struct file file;
    enum outcome outcome = files_find(self->store.catalog, fiber, path, &file, nullptr, report);

    if (outcome == DONE)
        outcome = verify(self, fiber, path, &file, report);
    self->is_hashing = false;
    return outcome;
}

static enum outcome
require_verified(struct region *self, struct fiber *fiber, const char *path, struct file *file,
    struct report *report)
{
    if (file->object.etag == IS_VERIFIED)
        return DONE;
    if (file->entry.size <= AWAITED_BYTES_MAX)
        return verify(self, fiber, path, file, report);
    if (!self->is_hashing) {
        self->is_hashing = true;
        fiber_start(&self->hashes, verify_job, nullptr, view_dup(view_of(path)));
    }
    return report_elsewhere(report, "has not verified its copy yet");
}

enum outcome
copies_read(struct region *self, struct fiber *fiber, struct reading *reading, struct file *file,
    struct report *report)
{
    const char *path = reading->path;
    struct attributes wanted, stored;
    enum outcome outcome = files_find(self->store.catalog, fiber, path, file, &wanted, report);

    if (outcome != DONE)
        return outcome;
    if (!fingerprint_is_known(&file->recorded))
        return report_elsewhere(report, "knows no hash");
    if (arrivals_read(self, file, reading))
        return DONE;
    if (require_verified(self, fiber, path, file, report) != DONE)
        return REFUSED;
    reading->attributes = &stored;
    outcome = blocking_read(place_of(self, fiber), reading, report);
    reading->attributes = nullptr;
    if (fiber_is_cancelled(fiber))
        return RETRY;
    if (outcome != DONE || !file_fits(file, &reading->entry))
        return suspect(self, path, report);
    if (reading->is_unchecked) /* the disk keeps no checksums, so only the hash can tell */
        return file->entry.size <= CHUNK_BYTES ? verify(self, fiber, path, file, report)
                                               : report_elsewhere(report, "has no checksums");
    if (view_equal(attributes_view(&stored), attributes_view(&wanted)))
        permit(self, path, &file->entry);
    return DONE;
}

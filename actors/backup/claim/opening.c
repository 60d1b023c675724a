/*
 * opening - opens the place for a session.
 *
 *     check the marker ──▶ lock the place ──▶ redo the intake log ──▶ read the manifest
 */
#include "actors/backup/claim/claim.h"

#include "backends/request.h"
#include "backends/shorthand.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/log.h"

#include <fcntl.h>

enum { INDEX_FAULTS_MAX = 2 }; /* then the index is kept in memory */

static enum outcome
open_writer(struct backup *self, struct backend **backend, struct report *report)
{
    const struct backend_kind *kind = self->args.kind;
    struct backend_args args = self->args.backend;
    enum outcome outcome;

    args.pool = backup_pool(self);
    args.must_exist = true;
    args.fence = self->claim ? &self->claim->fence : NULL;
    outcome = kind->open(backend, &args, report);
    if (outcome != DONE)
        *backend = NULL;
    if (outcome == DONE)
        outcome = place_lock(kind, *backend, &self->args.backend, report);
    return outcome == DONE ? intake_redo(kind, *backend, &self->args.backend, report) : outcome;
}

void
claim_redo_intake(struct backup *self)
{
    struct backend *backend = NULL;
    struct report ignored;
    struct marker marker;
    struct entry log;

    if (self->args.kind->directory && !self->args.is_read_only &&
        backend_lookup(self->args.kind, self->backend, "/" INTAKE_NAME, &log, &ignored) == DONE &&
        marker_read(self->args.kind, self->backend, self->args.backend.place, &marker, &ignored) ==
            DONE)
        open_writer(self, &backend, &ignored);
    self->args.kind->close(&backend);
}

char *
claim_make_index(const struct backup *self, const char *id)
{
    char *path = memory_print("%s/%s", self->args.indexes, id);

    disk->mkdirat(AT_FDCWD, self->args.indexes, 0700);
    disk->mkdirat(AT_FDCWD, path, 0700);
    return path;
}

void
claim_remove_index(const struct backup *self, const char *id)
{
    AUTO_FREE char *path = memory_print("%s/%s", self->args.indexes, id);
    const int directory = self->args.indexes[0]
        ? disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0)
        : -1;

    if (directory < 0)
        return;
    disk->unlinkat(directory, "catalog.db-wal", 0);
    disk->unlinkat(directory, "catalog.db", 0);
    disk->close(directory);
}

static enum outcome
note_plain_in(const char *path, struct report *report)
{
    struct catalog *index = NULL;
    enum outcome outcome = catalog_open_index(&index, path, report);

    if (outcome == DONE) {
        catalog_note_number(index, WAS_PLAIN, true);
        outcome = catalog_checkpoint(index, catalog_checkpoint_seq(index), report);
    }
    catalog_close(&index);
    return outcome;
}

/*
 * If the place has only rows without a copy, nothing but its guard shows that their hashes are
 * plain. So the index must know that before the guard changes, since a restart may follow at once.
 * We replace an index that fails, as open_manifest() would.
 *
 * Test: the_plain_hash_of_an_excluded_file_goes_although_no_copy_was_plain, in plain_hashes_story.py.
 */
enum outcome
claim_note_plain(struct backup *self, const char *id, struct report *report)
{
    enum outcome outcome;
    char *path;

    if (!is_encrypting(&self->args.backend.encrypted) || !self->args.indexes[0] || !id[0])
        return DONE;
    path = claim_make_index(self, id);
    outcome = note_plain_in(path, report);
    if (outcome != DONE) {
        claim_remove_index(self, id);
        outcome = note_plain_in(path, report);
    }
    free(path);
    return outcome == DONE ? DONE : RETRY;
}

/*
 * Open the manifest with its index. We remove an index that has failed, and build it again. If the
 * new one fails, too, its disk may be full, so we keep the index in memory.
 */
static enum outcome
open_manifest(struct backup *self, struct fiber *fiber, struct report *report)
{
    const char *id = self->claim->marker.id;
    enum outcome outcome = DONE;

    while (!self->manifest.index) {
        const bool is_on_disk = !backup_is_volatile(self) && self->args.indexes[0] &&
            self->index_faults < INDEX_FAULTS_MAX;
        AUTO_FREE char *path = is_on_disk ? claim_make_index(self, id) : nullptr;

        if (self->index_faults > 0)
            claim_remove_index(self, id);
        outcome = manifest_open(&self->manifest, backup_place(self, fiber), path, report);
        if (!self->manifest.index)
            self->index_faults++;
        if (!is_on_disk) /* memory is the last resort */
            break;
    }
    self->manifest.has_secrets =
        self->manifest.had_plain && is_encrypting(&self->args.backend.encrypted);
    return outcome;
}

/*
 * Remove the index that the place had while it was plain, or at a worker. Nobody updates it any
 * more, so its plain hashes would stay for ever.
 */
static void
remove_former_index(struct backup *self, struct fiber *fiber)
{
    const struct backend_args *args = &self->args.backend;
    const struct blocking place = backup_place(self, fiber);
    struct change removal = { .kind = REMOVE_TREE, .path = INDEX_DIRECTORY };
    const bool is_in_use = strstr(self->args.indexes, INDEX_DIRECTORY) != NULL;
    struct report report;

    if (is_in_use || args->bucket || !is_encrypting(&args->encrypted) ||
        blocking_lookup(place, &(struct lookup){ .path = INDEX_DIRECTORY }, &report) != DONE)
        return;
    removal.seq = ++self->number;
    if (blocking_change(place, &removal, NULL, &report) != DONE)
        LOG(WARN, "old_hashes_not_erased", "in=%s reason=%s", log_quote(args->place),
            log_quote(report.text));
}

/* Remove the versions that the place retained as a primary. No catalog names them any more. */
static void
remove_retained(struct backup *self, struct fiber *fiber)
{
    const struct blocking place = backup_place(self, fiber);
    struct report ignored;

    if ((place.kind->traits & HAS_NO_NETWORK) && self->claim->marker.demoted_seq > 0)
        blocking_change(place,
            &(struct change){ .kind = REMOVE_TREE,
                .path = RETAINED_DIRECTORY,
                .seq = ++self->number },
            NULL, &ignored);
}

enum outcome
claim_open(struct backup *self, struct fiber *fiber, struct report *report)
{
    enum outcome outcome = claim_check(self, fiber, report);

    if (outcome == DONE)
        outcome = open_writer(self, &self->backend, report);
    if (outcome == DONE)
        outcome = claim_check_writer(self, report);
    if (outcome == DONE)
        outcome = open_manifest(self, fiber, report);
    if (outcome == DONE)
        outcome =
            manifest_renew_head(&self->manifest, backup_place(self, fiber), ++self->number, report);
    if (outcome == DONE) {
        remove_former_index(self, fiber);
        remove_retained(self, fiber);
    }
    return outcome;
}

/*
 * moved - keeps content while a pending row needs the content.
 *
 * A rename is a new row and a tombstone. Usually the new row comes first, and takes its content
 * from the old name. But the new row may fail, or a later change may put the new row behind the
 * tombstone. The copy under the old name may then be the last right copy anywhere.
 *
 *     the row of the old name    while the content may be needed
 *     -----------------------    ------------------------------------------------
 *     a tombstone                waits among the failed paths
 *     any other row              first links the content to /.knarr-moved/HASH
 *
 * Content is not needed when the backup has seen all rows, and no unfinished row has its hash.
 * A client may also have changed the renamed file, as a log rotation does. The copy is then the last
 * good version until the newer files have arrived, and waits in /.knarr-moved, too.
 */
#include "actors/backup/backup_internal.h"

#include "backends/place/aside.h"
#include "base/clock.h"
#include "base/hex.h"

enum { RELEASE_MS = 1000, FAILED_ITEMS = 256 };

const char *
moved_path(const uint8_t hash[CONTENT_HASH_BYTES], char path[MOVED_PATH_BYTES])
{
    memcpy(path, MOVED_DIRECTORY "/", sizeof MOVED_DIRECTORY);
    hex_write(path + sizeof MOVED_DIRECTORY, hash, CONTENT_HASH_BYTES);
    return path;
}

/* A crash has come between a file and its item. Unreadable bytes could serve no other row. */
enum outcome
moved_identify(struct job *job, const struct entry *entry, struct report *report)
{
    struct proof proof = { .path = job->item.path };
    const enum outcome outcome =
        prove_copy(job_place(job), &proof, &(struct fingerprint){ .size = entry->size }, report);

    if (outcome == DONE && !content_hash_is(proof.hash, job->old.copy.stored.hash)) {
        job->old.copy = content_found(&proof, entry->mtime_ns);
        job->old.copy.label = LABEL_UNKNOWN;
        job->item.copy = job->old.copy;
    }
    proof_fini(&proof);
    return outcome == RETRY ? RETRY : DONE;
}

static bool
may_be_needed(const struct job *job, const struct copy *copy)
{
    struct backup *self = job->backup;

    if (!self->jobs.has_all ||
        manifest_wants(&self->manifest, content_hash_view(copy->hash),
            job->item.path ? job->item.path : ""))
        return true;
    for (const struct job *other = self->jobs.all; other; other = other->newer)
        if (other != job && other->run == apply_row && other->state < JOB_ENDED &&
            copy_has(copy, other->item.row.hash))
            return true;
    return false;
}

static bool
is_newer_file(const struct job *job, const struct item *other, const struct copy *copy)
{
    return other->row.kind == PUT && other->row.seq > copy->seq &&
        !view_equal(other->row.path, job->item.row.path);
}

static bool
has_newer_failed(const struct job *job, const struct copy *copy)
{
    struct bytes found = { NULL, 0, 0 };
    struct item failed = { .path = NULL };
    bool is_found = catalog_items(job->backup->manifest.index,
                        &(struct item_search){ ITEMS_FAILED, "/", .limit = FAILED_ITEMS },
                        &found) == FAILED_ITEMS;

    for (struct view rest = bytes_view(&found); item_next(&rest, &failed);)
        is_found |= is_newer_file(job, &failed, copy);
    bytes_free(&found);
    return is_found;
}

/* The backup keeps no list of renames, so any newer file may be the renamed file. */
static bool
may_lack_successor(const struct job *job, const struct copy *copy)
{
    for (const struct job *other = job->backup->jobs.all; other; other = other->newer)
        if (other->run == apply_row && other->state < JOB_ENDED &&
            is_newer_file(job, &other->item, copy))
            return true;
    return has_newer_failed(job, copy);
}

/* Both rows of a rename have the same number. */
static bool
has_arrived(const struct job *job)
{
    struct bytes found = { NULL, 0, 0 };
    struct item other = { .path = NULL };
    bool is_there = false;

    manifest_find(&job->backup->manifest, &job->old.copy, job->item.row.seq, 1, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &other);)
        is_there |= other.copy.seq == job->item.row.seq &&
            strcmp(other.path, job->item.path) != 0 &&
            copy_has(&other.copy, content_hash_view(job->old.copy.hash));
    bytes_free(&found);
    return is_there;
}

/* That file may be the very row that needs the content. */
static bool
is_in_the_way(const struct job *job)
{
    char *path = view_dup(job->item.row.path);
    struct item parent = { .path = NULL };
    bool is_found = false;

    while (path[1] && !is_found) {
        path[path_parent(view_of(path)).length] = '\0';
        is_found = manifest_get(&job->backup->manifest, path, &parent) && parent.row.kind == PUT;
    }
    item_fini(&parent);
    free(path);
    return is_found;
}

static bool
is_in_use(const struct job *job, const char *path)
{
    const struct jobs *jobs = &job->backup->jobs;

    for (struct job *other = jobs->running; other && jobs->source_count > 0; other = other->next)
        if (other->source && strcmp(other->source, path) == 0) {
            other->is_awaited_source = true;
            return true;
        }
    return false;
}

static void
await_unused(struct job *job, const char *path)
{
    while (is_in_use(job, path) && job_await_news(job))
        ;
}

/*
 * After a crash, the job's path may already have its new file. The first link then stays. A crash
 * during a release leaves an item without a file.
 */
static enum outcome
link_content(struct job *job, struct item *moved, struct report *report)
{
    struct item known = { .path = NULL };
    const bool is_known = manifest_get(&job->backup->manifest, moved->path, &known);
    enum outcome outcome;

    moved->copy = known.copy;
    item_fini(&known);
    if (is_known) {
        outcome = blocking_lookup(job_place(job), &(struct lookup){ .path = moved->path }, report);
        if (!is_absent(outcome, report))
            return outcome;
    }
    moved->copy = job->old.copy;
    outcome = job_change(job,
        (struct change){ .kind = MKDIR, .path = MOVED_DIRECTORY, .mode = ASIDE_MODE }, report);
    if (outcome != DONE)
        return outcome;
    return job_change(job,
        (struct change){ .kind = LINK, .path = job->item.path, .to = moved->path, .mode = 0600 },
        report);
}

static enum outcome
keep_content(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    char path[MOVED_PATH_BYTES];
    struct item moved = { .path = path,
        .row = { .path = view_of(moved_path(job->old.copy.hash, path)),
            .position = job->item.row.position,
            .seq = job->item.row.seq,
            .kind = NO_ROW,
            .state = ITEM_APPLIED,
            .series = self->manifest.head.series } };
    enum outcome outcome;

    await_unused(job, path);
    job_hold_source(job, path);
    outcome = link_content(job, &moved, report);
    if (outcome == DONE && job_await_index(job))
        manifest_put(&self->manifest, &moved, 0);
    job_drop_source(job);
    if (outcome != DONE)
        return cause_is_absent(report->cause) || report->cause == CAUSE_IS_A_DIRECTORY ? DONE
                                                                                       : outcome;
    self->rounds.release_ms = clock_ms() + RELEASE_MS;
    return job_await_flush(job, true, report);
}

static enum outcome
protect(struct job *job, const struct copy *copy, struct report *report)
{
    const struct rounds *rounds = &job->backup->rounds;
    const bool is_there = has_arrived(job);
    const bool is_needed = !is_there && may_be_needed(job, copy);

    if (is_needed && job->item.row.kind == REMOVE && !is_in_the_way(job))
        return job_defer(job, "stays until the file has arrived under its new name", report);
    if (is_needed || (!is_there && job->offer.moved && may_lack_successor(job, copy)))
        return keep_content(job, report);
    return rounds->placed > rounds->flushed ? job_await_flush(job, false, report) : DONE;
}

/* The catalog forgets renames that only a place of an earlier series has missed. */
bool
moved_is_possible(const struct job *job)
{
    return job->offer.moved || job->old.row.state != ITEM_APPLIED ||
        (job->old.copy.exists && job->old.row.series != job->backup->manifest.head.series);
}

/* A cache keeps nothing: the primary has the only copy that counts. */
enum outcome
moved_protect(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    const struct copy *copy = &job->old.copy;
    enum outcome outcome = DONE;

    if (copy->exists)
        await_unused(job, job->item.path);
    if (job->item.copy.exists && !self->anchor && !copy_has(copy, job->item.row.hash) &&
        moved_is_possible(job))
        outcome = protect(job, copy, report);
    if (outcome == DONE && copy->exists)
        await_unused(job, job->item.path);
    job->is_replacing = outcome == DONE;
    return outcome;
}

/* ---- release ------------------------------------------------------------------------------- */

/* Content from before a restore may belong to a row that the catalog has lost. */
static enum outcome
release(struct job *job, const struct item *item, struct report *report)
{
    struct backup *self = job->backup;
    const struct proof lost = { .path = item->path,
        .entry = { .size = item->copy.stored.size, .mode = 0600 } };
    enum outcome outcome = item->row.series == self->manifest.head.series
        ? DONE
        : content_set_aside(job, &lost, false, report);

    if ((outcome == DONE || is_absent(outcome, report)) &&
        self->rounds.placed > self->rounds.flushed)
        outcome = job_await_flush(job, false, report);
    if (outcome == DONE || is_absent(outcome, report))
        outcome = job_change(job, (struct change){ .kind = REMOVE, .path = item->path }, report);
    if (outcome == DONE && job_await_index(job))
        manifest_put_copy(&self->manifest, item->path, NULL);
    return outcome;
}

static enum outcome
release_all(struct job *job, struct report *report)
{
    struct backup *self = job->backup;
    char after[MOVED_PATH_BYTES] = "";
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    while (
        catalog_items(self->manifest.index,
            &(struct item_search){ ITEMS_BELOW, MOVED_DIRECTORY, after, .limit = 1 }, &found) > 0 &&
        item_next(&(struct view){ found.at, found.length }, &item) &&
        strlen(item.path) < sizeof after) {
        strcpy(after, item.path);
        found.length = 0;
        self->rounds.release_ms = clock_ms() + RELEASE_MS;
        if ((item.row.position <= self->rounds.cursor.complete.position ||
                item.row.series != self->manifest.head.series) &&
            !may_be_needed(job, &item.copy) && !has_newer_failed(job, &item.copy) &&
            !is_in_use(job, item.path)) {
            job_hold_source(job, item.path);
            release(job, &item, report);
            job_drop_source(job);
        }
        fiber_pause(job->fiber);
    }
    item_fini(&item);
    bytes_free(&found);
    return DONE;
}

/* In a bucket, each further removal of a key in doubt would prolong the doubt. */
static bool
is_releasing(const struct backup *self)
{
    for (const struct job *job = self->jobs.running; job; job = job->next)
        if (job->run == release_all)
            return true;
    return false;
}

void
moved_release(struct backup *self)
{
    struct bytes found = { NULL, 0, 0 };

    if (clock_ms() < self->rounds.release_ms || !self->jobs.has_all || is_releasing(self))
        return;
    self->rounds.release_ms = UINT64_MAX;
    if (catalog_items(self->manifest.index,
            &(struct item_search){ ITEMS_BELOW, MOVED_DIRECTORY, .limit = 1 }, &found) > 0)
        job_start_own(self, release_all);
    bytes_free(&found);
}

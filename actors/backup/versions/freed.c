/*
 * freed - tells the next session what a full place has freed while no segment could say so.
 *
 * Freeing content must need no space, so it comes before the manifest's record. We leave *notes*
 * instead. Without them:
 *
 *     1. We remove some versions. The disk is still too full for a segment.
 *     2. We crash, so their items come back.
 *     3. A scan reports the versions as damaged.
 *
 * A note is a time and a path. On a disk, it is a file with that modification time, which is empty
 * unless it has a path. A full bucket takes no object at all, and a full disk may refuse even an
 * empty file. The note then lies in args.notes, and begins with the time.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: a_scan_does_not_miss_a_version_that_was_pruned_in_a_full_place, in
 * backup_full_place_test.c.
 * Test: the scenes month_of_a_full_bucket and month_of_a_plain_bucket.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/prune.h"
#include "backends/request.h"
#include "base/cleanup.h"
#include "base/disk.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

constexpr uint64_t USE_STEP_NS = 60 * SECOND_NS; /* a NOTE_USE is a multiple of it */
constexpr uint64_t COARSE_NS = 2 * SECOND_NS;    /* a disk may round a time down by so much */

static const char *const paths[] = {
    [NOTE_PRUNE] = "/" PRUNE_BEGUN,
    [NOTE_MONTH] = "/" PRUNE_ORDER "-month",
    [NOTE_USE] = "/" PRUNE_ORDER "-use",
};

/* ---- the files ------------------------------------------------------------------------------ */

/* Return the note's path outside the place, on the heap; or NULL. */
static char *
path_outside(const struct backup *self, enum note note)
{
    return self->args.notes[0]
        ? memory_print("%s/%s%s", self->args.notes, self->claim->marker.id, paths[note])
        : nullptr;
}

static bool
change_outside(const struct backup *self, enum note note, enum change_kind kind, const char *path,
    uint64_t time_ns)
{
    AUTO_FREE char *file = path_outside(self, note);

    if (!file)
        return false;
    if (kind == REMOVE)
        return disk->unlinkat(AT_FDCWD, file, 0) == 0;
    AUTO_FREE char *directory = view_dup(path_parent(view_of(file)));
    AUTO_FREE char *text = memory_print("%" PRIu64 "%s", time_ns, path);

    disk->mkdirat(AT_FDCWD, self->args.notes, 0700);
    disk->mkdirat(AT_FDCWD, directory, 0700);
    return disk_replace_file(file, text, strlen(text)) && disk_sync_parent(directory) &&
        disk_sync_parent(self->args.notes);
}

/* Write or remove a note. Nothing may depend on our success, because all disks may be full. */
static bool
change_note(struct job *job, enum note note, enum change_kind kind, const char *path,
    uint64_t time_ns)
{
    const struct change change = { .kind = kind,
        .path = paths[note],
        .seq = ++job->backup->number,
        .mode = 0600,
        .mtime_ns = time_ns,
        .size = strlen(path),
        .is_durable = kind == PUT };
    struct report ignored;
    const bool is_in_place = job->backup->args.kind->directory &&
        blocking_change(job_place(job), &change, path, &ignored) == DONE;

    return change_outside(job->backup, note, is_in_place ? REMOVE : kind, path, time_ns) ||
        is_in_place;
}

/* False: there is no such note. */
static bool
read_note(const struct backup *self, struct blocking place, enum note note,
    char path[PATH_BYTES_MAX + 1], uint64_t *time_ns)
{
    AUTO_FREE char *file = path_outside(self, note);
    AUTO_FREE char *text = file ? disk_read_file(file, 2 * PATH_BYTES_MAX, nullptr) : nullptr;
    struct reading reading = { .path = paths[note], .into = path, .length = PATH_BYTES_MAX };
    struct report ignored;
    char *rest;

    if (text) {
        *time_ns = strtoull(text, &rest, 10);
        snprintf(path, PATH_BYTES_MAX + 1, "%s", rest);
        return true;
    }
    if (!self->args.kind->directory || blocking_read(place, &reading, &ignored) != DONE)
        return false;
    path[reading.got] = '\0';
    *time_ns = reading.entry.mtime_ns;
    return true;
}

/* ---- prunes --------------------------------------------------------------------------------- */

void
freed_note(struct job *job, enum note note, const char *path, uint64_t time_ns)
{
    char old_path[PATH_BYTES_MAX + 1];
    struct prune_scope old = { .path = old_path };

    if (!read_note(job->backup, job_place(job), note, old_path, &old.before_ns))
        change_note(job, note, PUT, path, time_ns);
    else if (!prune_reaches(&old, view_of(path), time_ns))
        change_note(job, note, PUT, strcmp(path, old_path) == 0 ? path : "",
            MAX(time_ns, old.before_ns));
}

void
freed_remove_note(struct job *job, enum note note, const char *path, uint64_t time_ns)
{
    char old_path[PATH_BYTES_MAX + 1];
    uint64_t old_ns;

    if (read_note(job->backup, job_place(job), note, old_path, &old_ns) &&
        prune_reaches(&(struct prune_scope){ path, .before_ns = time_ns }, view_of(old_path),
            old_ns))
        change_note(job, note, REMOVE, "", 0);
}

/* ---- the time of use ------------------------------------------------------------------------ */

/*
 * A crash must not take back the time by which versions have expired. Otherwise:
 *
 *     1. The place is full for days, so no segment records the time of use.
 *     2. The retention of a version ends, and we free its content.
 *     3. We crash, and the clock goes back. The version seems young, so a scan reports damage.
 *
 * Test: a_scan_does_not_miss_an_expired_version_after_the_clock_has_gone_back, in
 * backup_months_test.c.
 */
void
freed_save_use(struct job *job)
{
    struct backup *self = job->backup;
    const uint64_t use_ns = (self->manifest.head.use_ns / USE_STEP_NS + 1) * USE_STEP_NS;

    if (self->rounds.is_full && backup_keeps_versions(self) && use_ns > self->expiry.noted_use_ns &&
        change_note(job, NOTE_USE, PUT, "", use_ns))
        self->expiry.noted_use_ns = use_ns;
}

/*
 * A time between the steps is not ours, and could end versions early: somebody has copied the place
 * without the times of its files.
 *
 * Test: a_note_that_has_lost_its_time_ends_no_version, in backup_months_test.c.
 */
void
freed_restore_use(struct backup *self)
{
    struct message_segment *head = &self->manifest.head;
    char path[PATH_BYTES_MAX + 1];
    uint64_t use_ns;

    if (!backup_keeps_versions(self) ||
        !read_note(self, backup_place(self, nullptr), NOTE_USE, path, &use_ns) ||
        use_ns % USE_STEP_NS != 0)
        return;
    backup_use_ns(self);
    head->use_ns = MAX(head->use_ns, use_ns);
    self->expiry.noted_use_ns = use_ns;
    self->expiry.found_use_ns = use_ns;
}

/* ---- missing content ------------------------------------------------------------------------ */

/*
 * Return true if we may have freed the redirected content before its end was durable:
 *
 *     1. A client removes a redirected file. No segment fits, but we free its content in the end.
 *     2. We crash, so the content has its row and its item again.
 *     3. The removal comes again, and ends the version later than any note of a prune reaches.
 *
 * Test: the scene unsaved_end_of_a_redirected_file.
 */
static bool
may_have_ended_twice(const struct backup *self, const struct item *prior)
{
    return self->expiry.found_use_ns > 0 && item_is_history(prior) &&
        path_is_under(prior->row.path, view_of(REDIRECTED_DIRECTORY)) &&
        prior->row.end_use_ns >= self->expiry.found_use_ns;
}

static bool
is_noted(struct backup *self, enum note note, const struct item *prior)
{
    char path[PATH_BYTES_MAX + 1];
    struct prune_scope scope = { .path = path };

    if (!read_note(self, backup_place(self, nullptr), note, path, &scope.before_ns))
        return false;
    if (note == NOTE_MONTH)
        scope = (struct prune_scope){ "", .last_arrival = ARRIVAL_MAX,
            .last_use_ns = scope.before_ns + COARSE_NS };
    return prune_covers_content(&self->manifest, &scope, prior);
}

bool
freed_explains(struct backup *self, const struct item *missing)
{
    if (!may_have_ended_twice(self, missing) && !is_noted(self, NOTE_PRUNE, missing) &&
        !is_noted(self, NOTE_MONTH, missing))
        return false;
    expiry_give_up_content(self, missing);
    manifest_forget(&self->manifest, missing->path);
    manifest_want_segment(&self->manifest);
    return true;
}

/* Forget the missing content that has ended twice. False: the place has not answered. */
static bool
forget_ended_twice(struct job *job)
{
    struct backup *self = job->backup;
    struct item_pages pages = { ITEMS_BELOW, .directory = REDIRECTED_DIRECTORY };
    bool is_complete = true;
    struct report report;

    while (job_await_index(job) && manifest_next_page(&self->manifest, &pages)) {
        while (item_pages_next(&pages)) {
            if (!may_have_ended_twice(self, &pages.item))
                continue;
            const enum outcome outcome = blocking_lookup(job_place(job),
                &(struct lookup){ .path = pages.item.path }, &report);

            if (!is_absent(outcome, &report))
                is_complete &= outcome == DONE;
            else if (expiry_await_item(job, pages.item.path))
                freed_explains(self, &job->old);
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
    return is_complete;
}

bool
freed_can_settle(const struct backup *self)
{
    return self->expiry.noted_use_ns > 0 && self->point.is_saved && !self->point.lacks_room &&
        self->jobs.has_all && !target_has_review(self);
}

void
freed_settle(struct job *job)
{
    struct backup *self = job->backup;
    struct report ignored;

    if (!freed_can_settle(self) || !forget_ended_twice(job))
        return;
    manifest_want_segment(&self->manifest);
    if (job_await_manifest(job, &ignored) != DONE || self->rounds.is_full)
        return;
    change_note(job, NOTE_USE, REMOVE, "", 0);
    self->expiry.noted_use_ns = self->expiry.found_use_ns = 0;
}

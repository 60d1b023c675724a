/*
 * claim - checks that the place belongs to this backup (backends/place/ownership.h).
 *
 * We repeat the check each time we open the place, and neither read nor write a foreign one. While
 * the place is open, we read its marker for each scan, and soon after a change. We then write the
 * highest applied seq into it, which later reveals a primary that was set back.
 *
 * In between, a bucket's marker is read once a minute. A disk must be able to sleep, so its marker
 * is only watched (backends/place/file_watch.h): every few seconds, and before new rows.
 *
 * A disk is locked, but a bucket is not. So each read of a bucket's marker allows changes for ten
 * seconds, and the backend has it read again while changes go on (struct fence). Without that:
 *
 *     1. This server is idle, and has just read the marker.
 *     2. A new server takes the bucket over, and stores a file.
 *     3. Half a minute later, a client of this server overwrites that file.
 *
 * Test: the scene bucket_taken_over.
 */
#include "actors/backup/claim/claim.h"

#include "backends/place/unescape.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/param.h>

enum {
    WATCH_MS = 60000,        /* between two checks of an open bucket */
    FENCE_MS = 10000,        /* from a read of the marker to the last byte that it allows */
    MARKING_MS = 10000,      /* between two markers that differ only in their numbers */
    MARKING_LOCAL_MS = 1000, /* the same in a directory */
};

/* Return the descriptor of the handle's directory, or -1. */
static int
directory_of(const struct backup *self, struct backend *handle)
{
    return handle && self->args.kind->directory ? self->args.kind->directory(handle) : -1;
}

/* ---- the server's facts -------------------------------------------------------------------- */

static enum outcome
ask_key(struct key_holder *holder, const char *path, struct view header, bool *is_retired,
    struct report *report)
{
    const struct claim *self = (struct claim *) holder;

    return pull_verification(&self->backup->pulls, self->fiber,
        (struct message_verify_copy){ .path = view_of(path), .header = header }, is_retired,
        report);
}

static void
add_backup(struct claim *self, const struct message_place_fact *m, struct view own_name)
{
    struct known_place *known = &self->places.backups[self->places.count];

    snprintf(known->name, sizeof known->name, "%.*s", VIEW(m->name));
    snprintf(known->id, sizeof known->id, "%.*s", VIEW(m->place));
    known->may_be_marked = m->kind == KNOWN_OLDER_BACKUP;
    known->may_have_missing = m->may_have_missing;
    known->recovered_seq = m->recovered_seq;
    if (view_equal(m->name, own_name))
        self->index = self->places.count;
    self->places.count++;
}

static enum outcome renew_fence(struct fence *, struct fiber *, struct report *);

struct claim *
claim_new(struct backup *backup, const struct message_assign *assign, struct view knowns)
{
    struct claim *self = memory_new(sizeof *self);
    struct encrypted_args *encrypted = &backup->args.backend.encrypted;
    struct message m;

    self->backup = backup;
    self->fence.renew = renew_fence;
    marker_parse(&self->places.primary, assign->marker);
    bytes_add(&self->guard, assign->guard);
    self->holder = (struct key_holder){ ask_key, bytes_view(&self->guard) };
    encrypted->is_plain = assign->guard.length == 0;
    encrypted->holder = !encrypted->is_plain || assign->mixed ? &self->holder : NULL;
    while (message_next(&knowns, &m) && m.tag == PLACE_FACT) {
        if (m.place_fact.kind == KNOWN_ACCOUNT) {
            bytes_add(&self->accounts, m.place_fact.name);
            bytes_add(&self->accounts, (struct view){ "", 1 });
        } else if (self->places.count < BACKUPS_MAX) {
            add_backup(self, &m.place_fact, assign->name);
        }
    }
    self->places.backups[self->index].is_narrow = assign->is_narrow;
    return self;
}

void
claim_free(struct claim **self)
{
    if (!*self)
        return;
    bytes_free(&(*self)->accounts);
    bytes_free(&(*self)->guard);
    bytes_free(&(*self)->kit.sealed);
    bytes_free(&(*self)->folder_file.record);
    free(*self);
    *self = NULL;
}

/* ---- files without a marker ---------------------------------------------------------------- */

bool
claim_has_account(const struct claim *self, const char *name)
{
    return bytes_has_text(&self->accounts, name);
}

struct foreign_search {
    const struct claim *claim;
    bool has_others;
};

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    struct foreign_search *search = context;

    search->has_others = !place_is_own_name(name) &&
        !(entry->is_directory && claim_has_account(search->claim, name));
    return !search->has_others;
}

/* Check whether the place has more than copies of the primary's accounts, as made by rclone. */
static enum outcome
find_others(struct backup *self, struct foreign_search *search, struct report *report)
{
    struct backend_args args = self->args.backend;
    struct backend *place;
    enum outcome outcome;

    args.is_reader = true;
    outcome = self->args.kind->open(&place, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = backend_each(self->args.kind, place, "/", on_found, search, report);
    self->args.kind->close(&place);
    return outcome;
}

/* ---- the check ----------------------------------------------------------------------------- */

static void
log_name(const struct marker *found, const char *name)
{
    char text[2 * MARKER_NAME_BYTES + 32];

    if (!found->name[0] || strcmp(found->name, name) == 0)
        return;
    snprintf(text, sizeof text, "backup '%s' is called '%s' now", found->name, name);
    LOG(INFO, "backup_renamed", "reason=%s", log_quote(text));
}

static enum outcome
open_reader(struct backup *self, struct blocking *place, struct report *report)
{
    struct backend_args args = self->args.backend;

    *place = (struct blocking){ self->args.kind, NULL, self->claim->fiber };
    args.is_reader = true;
    args.pool = backup_pool(self);
    return place->kind->open(&place->backend, &args, report);
}

/* The manifest of a place that is not open yet. We read it only if a file seems encrypted. */
struct records {
    struct backup *backup;
    struct manifest manifest;
    enum outcome outcome;
    struct report report;
};

static bool
is_plain_copy(void *records, const char *path, uint64_t size, uint64_t mtime_ns)
{
    struct records *self = records;
    struct item item = { .path = NULL };
    struct blocking place;
    bool is_plain;

    (void) mtime_ns;
    if (self->outcome == DONE && !self->manifest.index) {
        self->outcome = open_reader(self->backup, &place, &self->report);
        if (self->outcome == DONE)
            self->outcome = manifest_open(&self->manifest, place, NULL, &self->report);
        place.kind->close(&place.backend);
    }
    if (self->outcome == DONE)
        manifest_get(&self->manifest, path, &item);
    is_plain = copy_is_plain(&item.copy) && item.copy.label != LABEL_UNKNOWN &&
        item.copy.stored.size == size;
    item_fini(&item);
    return is_plain;
}

/*
 * Call place_mark(). After a decryption, the place gets its guard only if all files are plain. Clients
 * can store encrypted content, though, so the manifest has the last word.
 */
static enum outcome
mark_place(struct backup *self, struct backend_args args, const struct marker *wanted,
    struct place *place, struct report *report)
{
    struct records records = { self, .manifest.filter.omits_history = true, .outcome = DONE };
    enum outcome outcome;

    if (place->encryption == ENCRYPTION_UNKNOWN && !args.encrypted.holder) {
        args.encrypted.is_recorded = is_plain_copy;
        args.encrypted.records = &records;
    }
    outcome = place_mark(self->args.kind, self->claim->fiber, &args, wanted, place, report);
    manifest_close(&records.manifest);
    if (records.outcome == DONE)
        return outcome;
    *report = records.report;
    return records.outcome;
}

/*
 * Write this backup's marker. A full disk keeps its old marker and stays usable, because removals
 * may free space. But a new place does not open until its first marker is durable. Otherwise:
 *
 *     1. We write the first marker of a nearly full disk, and the flush fails.
 *     2. We go on, and the server records the marker's id.
 *     3. A power cut takes the marker. From now on, the server believes that the disk is missing.
 *
 * Test: a_new_place_opens_only_with_a_durable_marker, in backup_test.c.
 */
static enum outcome
take_place(struct backup *self, struct place *place, struct report *report)
{
    struct claim *claim = self->claim;
    struct backend_args args = self->args.backend;
    struct marker wanted = claim->places.primary;
    const struct place found = *place;
    const bool is_new = found.is_empty && !claim->places.backups[claim->index].id[0];
    enum outcome outcome;

    /* If the check has taken long, a new actor may have taken over. Leave the marker to it. */
    if (host_is_stopping(self->host))
        return report_set(report, RETRY, CAUSE_BUSY, "%s: this backup is stopping",
            self->args.backend.name);
    memcpy(wanted.id, found.marker.id, sizeof wanted.id);
    memcpy(wanted.name, claim->places.backups[claim->index].name, sizeof wanted.name);
    wanted.is_narrow = claim->places.backups[claim->index].is_narrow;
    wanted.seq = found.marker.seq;
    wanted.demoted_seq = found.marker.demoted_seq;
    wanted.lost_seq = found.marker.lost_seq;
    wanted.used_s = clock_wall_ns() / 1000000000;
    marker_set_escaped(&wanted, args.bucket ? bucket_escaped(args.bucket) : "");
    log_name(&found.marker, wanted.name);
    args.must_exist = found.marker.id[0] != '\0';
    if (!args.bucket && found.marker.escaped[0] &&
        place_unescape(self->args.kind, &args, &found.marker, report) != DONE)
        return RETRY;
    outcome = mark_place(self, args, &wanted, place, report);
    claim->lacks_run = outcome != DONE;
    if (outcome != DONE && wanted.id[0] && !is_new && report->cause == CAUSE_NO_SPACE) {
        *place = found;
        place->marker = wanted;
        place->marker.name_of_seq = found.marker.name_of_seq;
        outcome = DONE;
    }
    return outcome == DONE ? place_check_encryption(place, &self->args.backend, report) : outcome;
}

static enum outcome
summarize_manifest(struct backup *self, struct manifest_summary *summary, struct report *report)
{
    const struct backend_args *args = &self->args.backend;
    struct blocking place;
    enum outcome outcome = open_reader(self, &place, report);

    if (outcome != DONE)
        return outcome;
    outcome = manifest_summarize(place, args->bucket ? NULL : args->place, summary, report);
    place.kind->close(&place.backend);
    return outcome;
}

/*
 * Read the marker. If there has been a recovery since we used the place, its manifest tells us how
 * far it has got, because the marker lags. Otherwise:
 *
 *     1. Only a bucket acknowledges a write, and the primary dies before the next marker is due.
 *     2. The link is down, so a disk takes over without the bucket.
 *     3. The bucket returns. By its marker it has nothing new, so we put the older file back.
 *
 * Test: a_returning_backup_is_judged_by_its_manifest, in failback_story.py.
 */
static enum outcome
inspect_place(struct backup *self, struct place *place, struct report *report)
{
    struct claim *claim = self->claim;
    struct marker *found = &place->marker;
    struct manifest_summary summary;
    enum outcome outcome = place_inspect(self->args.kind, &self->args.backend, place, report);

    if (outcome != DONE || !found->name[0] ||
        !ownership_is_from_before_recovery(&claim->places.primary, found))
        return outcome;
    if (strcmp(claim->returned.id, found->id) == 0) {
        found->seq = MAX(found->seq, claim->returned.seq);
        return DONE;
    }
    outcome = summarize_manifest(self, &summary, report);
    if (outcome != DONE)
        return outcome;
    memcpy(claim->returned.id, found->id, sizeof found->id);
    claim->returned.seq = summary.row_seq;
    return inspect_place(self, place, report); /* another server may have come meanwhile */
}

static enum outcome
check_and_claim(struct backup *self, struct report *report)
{
    struct claim *claim = self->claim;
    struct foreign_search search = { .claim = claim };
    struct place place;
    enum outcome outcome = inspect_place(self, &place, report);
    enum ownership verdict;

    if (outcome == DONE && !place.marker.id[0] && !place.is_empty)
        outcome = find_others(self, &search, report);
    if (outcome != DONE)
        return outcome;
    verdict = ownership_of_backup(&claim->places, claim->index, self->args.backend.place, &place,
        search.has_others, report);
    claim->is_promoted = verdict == PLACE_PROMOTED;
    claim->is_absent = verdict == PLACE_UNUSABLE && !place.marker.id[0];
    claim->is_foreign = verdict == PLACE_UNUSABLE || claim->is_promoted;
    if (claim->is_foreign || verdict == PLACE_AHEAD)
        return RETRY;
    if (place.encryption == ENCRYPTION_NONE)
        outcome = claim_note_plain(self, place.marker.id, report);
    if (outcome == DONE)
        outcome = take_place(self, &place, report);
    if (outcome != DONE)
        return outcome;
    claim->marker = place.marker;
    claim->was_empty = place.is_empty;
    memcpy(claim->places.backups[claim->index].id, place.marker.id, PLACE_ID_BYTES);
    return DONE;
}

/* Return true if both markers are of the same place, and of the same run of the server. */
static bool
is_same(const struct marker *one, const struct marker *other)
{
    const struct server_run *last = marker_last_run(one), *other_last = marker_last_run(other);
    const bool has_same_run =
        last && other_last ? last->id == other_last->id : !last && !other_last;

    return strcmp(one->id, other->id) == 0 && one->promoted_s == other->promoted_s && has_same_run;
}

enum outcome
claim_check(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct claim *claim = self->claim;
    struct marker found;

    claim->fiber = fiber;
    claim->highest = 0;
    claim->is_compared = claim->is_rescued = false;
    claim->refusal.text[0] = '\0';
    claim->checked_ms = clock_ms();
    claim->fence.until_ms = clock_boot_ms() + FENCE_MS; /* no handle uses it after a failure */
    claim->was_empty = backup_is_volatile(self);
    if (backup_is_volatile(self))
        return DONE;
    if (!claim->marker.id[0] ||
        place_read_marker(self->args.kind, &self->args.backend, &found, report) != DONE ||
        !is_same(&claim->marker, &found))
        return check_and_claim(self, report);
    claim->marker = found;
    claim->is_foreign = claim->is_promoted = false;
    return DONE;
}

static void
watch_marker(struct backup *self)
{
    file_watch_start(&self->marker_watch, directory_of(self, self->backend), PLACE_MARKER);
}

enum outcome
claim_check_writer(struct backup *self, struct report *report)
{
    struct marker found;
    enum outcome outcome;

    if (!self->args.kind->directory || !self->claim->marker.id[0])
        return DONE;
    watch_marker(self);
    outcome = marker_read(self->args.kind, self->backend, self->args.backend.place, &found, report);
    if (outcome == DONE && strcmp(found.id, self->claim->marker.id) != 0)
        return place_report_replaced(&self->args.backend, report);
    return outcome;
}

enum outcome
claim_check_reader(struct backup *self, struct fiber *fiber, struct report *report)
{
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    const struct claim *claim = self->claim;
    struct marker found = { .seq = 0 };

    if (claim && (backup_is_volatile(self) || !self->assigned.receives))
        return DONE;
    if (claim && !claim->is_foreign &&
        blocking_read(backup_place(self, fiber), &reading, report) == DONE)
        marker_parse(&found, (struct view){ text, reading.got });
    if (found.id[0] &&
        (strcmp(found.id, claim->places.backups[claim->index].id) == 0 ||
            strcmp(found.workspace, claim->places.primary.workspace) == 0))
        return DONE;
    return report_set(report, RETRY, CAUSE_NETWORK, "backup '%s' is not open%s%s",
        self->args.backend.name, self->down.text[0] ? ": " : "", self->down.text);
}

/* ---- an open place ------------------------------------------------------------------------- */

/*
 * Return true if the path still names the open directory. If we cannot open the path, we cannot
 * tell, and answer false. Without this check:
 *
 *     1. Somebody unmounts the disk with `umount -l`, or replaces the directory.
 *     2. Our handle still leads to the old directory, so all writes succeed.
 *     3. We acknowledge changes that the place at the configured path does not have.
 *
 * Test: a_change_is_not_acknowledged_by_a_disk_that_was_replaced, in places_story.py.
 */
static bool
leads_here(int directory, const char *path)
{
    const int now = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct stat opened, found;
    bool is_same;

    if (now < 0)
        return false;
    is_same = disk->stat(directory, &opened) != 0 || disk->stat(now, &found) != 0 ||
        (opened.st_dev == found.st_dev && opened.st_ino == found.st_ino);
    disk->close(now);
    return is_same;
}

bool
claim_is_at_path(const struct backup *self, struct backend *handle)
{
    const int directory = directory_of(self, handle);

    return directory >= 0 && leads_here(directory, self->args.backend.place);
}

enum outcome
claim_check_path(struct backup *self, struct report *report)
{
    const struct backend_args *args = &self->args.backend;
    const int directory = directory_of(self, self->backend);

    if (directory < 0 || args->place[0] != '/' || leads_here(directory, args->place))
        return DONE;
    return report_set(report, RETRY, CAUSE_IO, "%s: the directory %.200s was replaced", args->name,
        args->place);
}

bool
claim_precedes_segments(const struct claim *self)
{
    return self->lacks_run || self->marker.demoted_seq == DEMOTED_UNKNOWN ||
        (self->is_rescued && self->marker.lost_seq > 0);
}

/* Return true if the marker needs a higher seq, or may lose its line `demoted`. */
static bool
has_news(const struct claim *self)
{
    const bool ends_demotion = self->is_compared && self->marker.demoted_seq > 0;

    return (self->highest > self->marker.seq || ends_demotion) && !claim_precedes_segments(self);
}

/*
 * Only one renewal runs at a time. Otherwise:
 *
 *     1. A renewal writes seq 5 into the marker, and its request is slow.
 *     2. A scan starts a second renewal, which writes seq 6. Then the slow request puts 5 back.
 *     3. The next read finds a lower seq than we have written. We take the place for a restored
 *        snapshot, and close it.
 *
 * Test: a_slow_write_of_the_marker_is_not_taken_for_a_restored_snapshot, in claim_test.c.
 */
uint64_t
claim_due_ms(const struct backup *self)
{
    const uint64_t marking_ms = backup_has(self, HAS_NO_NETWORK) ? MARKING_LOCAL_MS : MARKING_MS;
    const uint64_t watch_ms = directory_of(self, self->backend) >= 0 ? REPORT_MS : WATCH_MS;

    if (backup_is_volatile(self) || self->claim->is_renewing)
        return UINT64_MAX;
    return has_news(self->claim) ? self->claim->written_ms + marking_ms
                                 : self->claim->checked_ms + watch_ms;
}

void
claim_want_read(struct backup *self)
{
    file_watch_stop(&self->marker_watch);
    self->claim->checked_ms = self->claim->written_ms = 0;
}

/*
 * Return true if this backup has written the marker. On a full disk, it may still be the marker of
 * an earlier run. A lower seq than we have written means that somebody has restored a snapshot.
 */
static bool
is_our_marker(const struct marker *written, const struct marker *found)
{
    const struct server_run *last = marker_last_run(found);
    const bool is_set_back = found->seq < written->seq;
    const bool is_promoted = found->promoted_s > written->promoted_s;
    const bool is_of_other_server = last && !marker_find_run(written, last->id);

    return strcmp(written->id, found->id) == 0 && !is_set_back && !is_promoted &&
        !is_of_other_server;
}

/*
 * Return the seq for the marker's line `demoted`. An unknown one voids every recovery point, so the
 * first new point must replace it. Otherwise:
 *
 *     1. The operator accepts a former primary. It reaches a recovery point, and reports that.
 *     2. The primary dies before the line has gone, which a single failed path can delay for good.
 *     3. The recovery takes the point for one from before the place was the primary.
 *
 * Test: the_first_point_of_a_former_primary_counts_while_a_path_fails, in claim_test.c.
 */
static uint64_t
demoted_seq(const struct backup *self)
{
    const uint64_t seq = self->claim->marker.demoted_seq;

    if (self->claim->is_compared)
        return 0;
    return seq == DEMOTED_UNKNOWN && self->point.is_reached ? self->manifest.head.recovery_seq + 1
                                                            : seq;
}

/* Raise the seq of a bucket's marker. Without a name so far, the bucket has the text of ours. */
static enum outcome
name_seq(struct backup *backup, struct blocking place, struct report *report)
{
    struct marker *marker = &backup->claim->marker;
    struct seq_name next = { marker->name_of_seq.tag, backup->claim->highest };
    char text[MARKER_TEXT_BYTES];

    if (next.seq <= marker->seq)
        return DONE;
    if (marker->name_of_seq.seq == 0)
        next.tag = marker_tag((struct view){ text, marker_print(marker, text) });
    const enum outcome outcome =
        seq_name_store(place, &marker->name_of_seq, next, ++backup->number, report);

    if (outcome == DONE)
        marker->seq = next.seq;
    return outcome;
}

static enum outcome
write_marker(struct backup *backup, struct blocking place, struct report *report)
{
    struct claim *self = backup->claim;
    struct change put = { .kind = PUT,
        .path = PLACE_MARKER,
        .seq = ++backup->number,
        .mode = 0600 };
    struct marker marker = self->marker;
    char text[MARKER_TEXT_BYTES];
    enum outcome outcome;

    if (self->highest > marker.seq)
        marker.seq = self->highest;
    marker.demoted_seq = demoted_seq(backup);
    if (self->is_rescued)
        marker.lost_seq = 0;
    if (backup_is_bucket(backup) && !self->lacks_run &&
        marker.demoted_seq == self->marker.demoted_seq && marker.lost_seq == self->marker.lost_seq)
        return name_seq(backup, place, report);
    marker.name_of_seq = (struct seq_name){};
    put.size = marker_print(&marker, text);
    file_watch_stop(&backup->marker_watch);
    outcome = blocking_change(place, &put, text, report);
    if (outcome != DONE)
        return outcome;
    self->marker = marker;
    self->lacks_run = false;
    watch_marker(backup);
    return DONE;
}

enum outcome
claim_prepare_segment(struct backup *self, struct blocking place, struct report *report)
{
    return claim_precedes_segments(self->claim) ? write_marker(self, place, report) : DONE;
}

static enum outcome
end_session(struct backup *self, struct report *report)
{
    place_report_replaced(&self->args.backend, report);
    backup_fail(self, report);
    return RETRY;
}

/* Read the marker, and renew the fence. Another server's marker ends the session. */
static enum outcome
check_marker(struct backup *self, struct blocking place, struct report *report)
{
    const struct marker written = self->claim->marker; /* a newer one may overtake the read */
    const uint64_t until_ms = clock_boot_ms() + FENCE_MS;
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    struct marker found;

    if (blocking_read(place, &reading, report) != DONE && !cause_is_absent(report->cause)) {
        file_watch_stop(&self->marker_watch);
        if (cause_withholds(report->cause))
            self->claim->refusal = *report;
        return RETRY; /* the marker may still be ours */
    }
    self->claim->refusal.text[0] = '\0';
    marker_parse(&found, (struct view){ text, reading.got });
    if (written.name_of_seq.tag == marker_tag((struct view){ text, reading.got }))
        found.seq = written.seq; /* see has_lost_name() */
    if (!is_our_marker(&written, &found))
        return end_session(self, report);
    self->claim->fence.until_ms = MAX(self->claim->fence.until_ms, until_ms);
    return DONE;
}

/* Return true if the bucket was set back. The name may also go because a segment gets the next one. */
static bool
has_lost_name(const struct claim *self, struct blocking place)
{
    const struct seq_name name = self->marker.name_of_seq;

    return name.seq > 0 && seq_name_is_gone(place, name) &&
        self->marker.name_of_seq.seq == name.seq;
}

static enum outcome
renew_fence(struct fence *fence, struct fiber *fiber, struct report *report)
{
    struct claim *self = (void *) ((char *) fence - offsetof(struct claim, fence));

    self->checked_ms = clock_ms();
    return check_marker(self->backup, backup_place(self->backup, fiber), report);
}

/*
 * Return true if an idle disk has an I/O error, or an idle bucket has not answered for two minutes.
 * No change would end its session, so it would count as healthy until the next scan.
 */
static bool
is_unreachable(const struct backup *self, const struct report *failure)
{
    if (self->jobs.all)
        return false;
    if (!backup_is_bucket(self))
        return failure->cause == CAUSE_IO;
    return !self->claim->refusal.text[0] &&
        clock_boot_ms() + FENCE_MS >= self->claim->fence.until_ms + 2 * WATCH_MS;
}

/* Check the marker, and renew its numbers. */
static enum outcome
renew_marker(struct backup *self, struct blocking place, struct report *report)
{
    self->claim->written_ms = clock_ms();
    watch_marker(self);
    if (check_marker(self, place, report) != DONE) {
        if (is_unreachable(self, report))
            backup_fail(self, report);
        return RETRY;
    }
    if (has_lost_name(self->claim, place))
        return end_session(self, report);
    if (has_news(self->claim))
        write_marker(self, place, report); /* after a failure, the next renewal tries again */
    return DONE;
}

enum outcome
claim_renew(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    const struct blocking place = backup_place(self, fiber);
    enum outcome outcome = claim_check_path(self, report);

    (void) arg;
    self->claim->checked_ms = clock_ms();
    self->claim->is_renewing = true;
    if (outcome != DONE)
        backup_fail(self, report);
    else if (has_news(self->claim) || file_watch_state(&self->marker_watch) != FILE_UNCHANGED)
        outcome = renew_marker(self, place, report);
    self->claim->is_renewing = false;
    if (outcome == DONE && fiber)
        manifest_watch(&self->manifest, place, directory_of(self, self->backend));
    return outcome;
}

const char *
claim_refusal(const struct backup *self)
{
    if (self->claim->refusal.text[0])
        return self->claim->refusal.text;
    return self->manifest.refusal.text[0] ? self->manifest.refusal.text
                                          : self->claim->kit.refusal.text;
}

/*
 * Checks that a backup's place belongs to the backup. Only the backup's store accesses the place,
 * in its own thread, so a hanging place blocks no other actor. A foreign place is neither read nor
 * written, and the journal gets the reason. Every attempt to open the place repeats the check.
 */

#include "actors/store/store_internal.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <fcntl.h>
#include <string.h>

enum {
    WATCH_MS = 60000,        /* between two checks of an open place */
    MARKING_MS = 10000,      /* between two markers that differ only in the highest change */
    MARKING_LOCAL_MS = 1000, /* the same in a directory */
};

/* Markers and guards bypass encryption. */
static const struct backend_kind *
stored_kind(const struct store *self)
{
    return self->opened.encrypted.kind ? self->opened.encrypted.kind : self->kind;
}

/* ---- files without a marker --------------------------------------------------------------- */

struct search {
    const struct backend_kind *kind; /* of the primary */
    struct backend *primary;
    bool has_others;
};

/* Accounts are top-level directories. */
static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    struct search *search = context;
    char path[PATH_BYTES_MAX + 1];
    struct entry ours;
    struct report report;

    snprintf(path, sizeof path, "/%s", name);
    search->has_others = !path_is_internal(view_of(path)) &&
        (!entry->is_directory ||
            backend_look(search->kind, search->primary, path, &ours, &report) != DONE ||
            !ours.is_directory);
    return !search->has_others;
}

static enum outcome
search_place(struct store *self, struct search *search, struct report *report)
{
    const struct backend_kind *kind = stored_kind(self);
    struct backend_args args = self->opened;
    struct backend *place;
    enum outcome outcome;

    args.is_reader = true;
    outcome = kind->open(&place, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = backend_each(kind, place, "/", on_found, search, report);
    kind->close(&place);
    return outcome;
}

/* Does the place contain more than copies of the primary's accounts, as made by rclone? */
static enum outcome
find_others(struct store *self, bool *has_others, struct report *report)
{
    struct search search = { .kind = self->primary_kind };
    struct backend_args args = self->primary;
    enum outcome outcome;

    args.is_reader = true;
    outcome = search.kind->open(&search.primary, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = search_place(self, &search, report);
    search.kind->close(&search.primary);
    *has_others = search.has_others;
    return outcome;
}

/* ---- the judgement ------------------------------------------------------------------------ */

static void
send_placed(const struct store *self, const char *id)
{
    host_post(self->host, "journal",
        &(struct message){
            .tag = PLACED,
            .placed = { self->number, view_of(id) },
        },
        NULL);
}

/* Base the marker on the primary's marker of this run, so the two can be compared later. */
static struct marker
marker_wanted(const struct store *self, const struct marker *found)
{
    struct marker marker = self->places->primary;

    memcpy(marker.id, found->id, sizeof marker.id);
    memcpy(marker.name, self->places->backups[self->place_index].name, sizeof marker.name);
    marker.seq = found->seq;
    marker.complete = found->complete;
    marker.used_s = clock_wall_ns() / 1000000000;
    return marker;
}

/* A full disk keeps its old marker and stays usable, because files can still be removed. */
static enum outcome
write_marker(const struct store *self, enum verdict verdict, struct place *place,
    struct report *report)
{
    const struct marker wanted = marker_wanted(self, &place->marker);
    const struct place found = *place;
    const enum outcome outcome =
        place_mark(stored_kind(self), &self->opened, &wanted, place, report);

    if (outcome == DONE || verdict != IS_OURS || report->cause != CAUSE_NO_SPACE)
        return outcome;
    *place = found;
    place->marker = wanted; /* written with the next change that finds space */
    return DONE;
}

static enum outcome
take_place(struct store *self, enum verdict verdict, struct place *place, struct report *report)
{
    enum outcome outcome = DONE;

    /* The check may have taken long. Then a new store has the place and writes the marker. */
    if (store_is_dropping(self))
        return report_set(report, RETRY, CAUSE_BUSY, "%s: this store is to end", self->opened.name);
    if (!place_is_fleeting(place->marker.id))
        outcome = write_marker(self, verdict, place, report);
    if (outcome == DONE)
        outcome = place_check_shape(place, &self->opened, report);
    return outcome;
}

static void
log_name(const struct store *self, const struct marker *found)
{
    char text[2 * MARKER_NAME_BYTES + 32];

    if (!found->name[0] || strcmp(found->name, self->opened.name) == 0)
        return;
    snprintf(text, sizeof text, "backup '%s' is called '%s' now", found->name, self->opened.name);
    LOG(INFO, "backup_renamed", "reason=%s", log_quote(text));
}

static enum outcome
judge(struct store *self, struct report *report)
{
    struct known_place *known = &self->places->backups[self->place_index];
    struct place place;
    bool has_others = false;
    enum verdict verdict;
    enum outcome outcome = place_look(stored_kind(self), &self->opened, &place, report);

    if (outcome == DONE && !place.marker.id[0] && !place.is_empty && !known->id[0])
        outcome = find_others(self, &has_others, report);
    if (outcome != DONE)
        return outcome;
    verdict = judge_backup(self->places, self->place_index, self->opened.place, &place, has_others,
        report);
    self->is_ahead = verdict == IS_AHEAD;
    if (verdict == IS_AWAY || verdict == IS_AHEAD)
        return RETRY;
    log_name(self, &place.marker);
    outcome = take_place(self, verdict, &place, report);
    if (outcome != DONE)
        return outcome;
    free(self->marker);
    self->marker = memory_copy(&place.marker, sizeof place.marker);
    self->marked_seq = place.marker.seq;
    self->complete = 0; /* the journal may have meant another disk */
    self->checking_ms = clock_ms() + WATCH_MS;
    memcpy(known->id, place.marker.id, sizeof known->id);
    if (verdict == IS_NEW)
        send_placed(self, known->id);
    return DONE;
}

/* true: no other server has written to the place since this store judged the place. */
static bool
is_same(const struct marker *one, const struct marker *other)
{
    const struct life *last = marker_last_life(one), *other_last = marker_last_life(other);

    return strcmp(one->id, other->id) == 0 && !last == !other_last &&
        (!last || last->id == other_last->id);
}

enum outcome
place_check(struct store *self, struct report *report)
{
    struct marker found;

    self->is_ahead = false;
    if (!self->places || !(self->kind->traits & KEEPS_OVER_RESTART))
        return DONE;
    if (!self->marker ||
        place_read_marker(stored_kind(self), &self->opened, &found, report) != DONE ||
        !is_same(self->marker, &found))
        return judge(self, report);
    self->marked_seq = found.seq;
    self->marking_next_ms = 0;
    return DONE;
}

/* ---- an open directory and its path --------------------------------------------------------- */

/*
 * An unmounted disk (umount -l) or a replaced directory still accepts changes through the old
 * handle. If the path cannot be opened, its target is unknown, and the handle is reopened, too.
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
place_is_there(struct store *self)
{
    const struct backend_kind *kind = self->kind;
    const int directory = self->places && kind->directory ? kind->directory(self->backend) : -1;

    self->watch_ms = clock_ms() + WATCH_MS;
    if (directory < 0 || self->opened.place[0] != '/' || leads_here(directory, self->opened.place))
        return true;
    report_set(&self->down, RETRY, CAUSE_IO, "%s: %.200s is another directory now",
        self->opened.name, self->opened.place);
    return false;
}

/* ---- the marker of an open place -------------------------------------------------------------- */

static void
set_marked_seq(struct store *self, uint64_t seq)
{
    if (self->marked_seq == seq)
        return;
    self->marked_seq = seq;
    handle_send_reached(self);
}

/*
 * With is_careless, a power cut may shorten the journal, so a seq cannot show which side is ahead.
 */
static bool
has_news(const struct store *self)
{
    return !self->opened.is_careless &&
        (self->highest > self->marker->seq || self->complete > self->marker->complete);
}

/* After a failure, the next change brings the next attempt. */
static void
write_highest(struct store *self, struct blocking place, struct report *report)
{
    char text[MARKER_TEXT_BYTES];
    struct change put = { .kind = PUT,
        .path = PLACE_MARKER,
        .seq = CONTENT_ID_GENERATED,
        .mode = 0600,
        .mtime_ns = clock_wall_ns() }; /* the clock of the files, for a restore */

    if (self->highest > self->marker->seq)
        self->marker->seq = self->highest;
    if (self->complete > self->marker->complete)
        self->marker->complete = self->complete;
    put.size = marker_print(self->marker, text);
    if (blocking_change(place, &put, text, report) == DONE)
        set_marked_seq(self, self->marker->seq);
}

/* A full disk may have kept the marker of an earlier life. */
static bool
is_our_marker(const struct store *self, const struct marker *found)
{
    const struct life *last = marker_last_life(found);

    return strcmp(self->marker->id, found->id) == 0 &&
        (!last || marker_find_life(self->marker, last->id));
}

/*
 * The store reads its marker once a minute, and soon after a change:
 *
 *     read ──▶ another marker, or none ──▶ the handle is given up, and the place is judged again
 *       └────▶ our marker ──▶ write the highest applied change, if the marker lacks that change
 *
 * The journal gets every number that the store reads or writes.  A lower number than before shows
 * that an older copy has replaced the backup.
 */
static enum outcome
marker_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct store *self = owner;
    const struct blocking place = { self->kind, self->backend, fiber };
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    const enum outcome outcome = blocking_read(place, &reading, report);
    struct marker found;

    (void) arg;
    marker_parse(&found, (struct view){ text, outcome == DONE ? reading.got : 0 });
    if (is_our_marker(self, &found)) {
        set_marked_seq(self, found.seq);
        if (has_news(self) && !self->is_lost)
            write_highest(self, place, report);
    } else if (outcome == DONE || report->cause == CAUSE_NOT_FOUND) {
        self->is_lost = true;
        report_set(&self->down, RETRY, CAUSE_IO, "%s: the marker at %.200s is gone or replaced",
            self->opened.name, self->opened.place);
    }
    if (outcome != DONE) /* the place fails, so wait longer than usual */
        self->marking_next_ms = self->checking_ms;
    self->is_marking = false;
    return outcome;
}

uint64_t
place_marker_due_ms(const struct store *self)
{
    if (!self->backend || self->is_lost || !self->marker || self->is_marking ||
        place_is_fleeting(self->marker->id))
        return UINT64_MAX;
    return has_news(self) ? self->marking_next_ms : self->checking_ms;
}

void
place_tend_marker(struct store *self, bool is_last)
{
    const uint64_t now = clock_ms(), due_ms = place_marker_due_ms(self);
    const bool is_local = self->kind->traits & ENDS_AT_ONCE;

    if (is_last ? due_ms == UINT64_MAX || !is_local || !has_news(self) : now < due_ms)
        return;
    self->checking_ms = now + WATCH_MS;
    self->marking_next_ms = now + (is_local ? MARKING_LOCAL_MS : MARKING_MS);
    self->is_marking = true;
    if (is_local) /* never behind other jobs, which a stop would cancel */
        marker_job(NULL, self, NULL, &(struct report){ 0 });
    else
        fiber_start(&self->fibers, marker_job, NULL, NULL);
}

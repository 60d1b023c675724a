/*
 * intake_redo - redoes the changes that a crash left in the log of a place.
 *
 * We read all records before we redo the first, so an unreadable log changes nothing. Then we redo
 * only the last record of each path, in the order of the log. So even a redo that is interrupted
 * never leaves a path with an older version than we have acknowledged.
 */

#include "actors/manifest/intake_internal.h"

#include "actors/manifest/manifest.h"
#include "backends/shorthand.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal.h"

#include <errno.h>
#include <fcntl.h>
#include <uthash.h>
#include <utlist.h>

enum { NO_EPOCH = 2, SMALL_BYTES = 8192 }; /* placeholders: a redo writes no records */

/* The last record of a path. uthash keeps the insertion order. */
struct record {
    UT_hash_handle hh;
    struct record *prev, *next; /* in `group` */
    struct message_item item;   /* its views point into `data` */
    struct view content;
    char *data;
};

struct redoing {
    struct record *records;
    struct record *group; /* whose end is not read yet */
    struct bytes redone;  /* the end of the last group, and then the items */
    const struct backend_kind *kind;
    struct backend *backend;
    char path[PATH_BYTES_MAX + 1];
};

static void
forget(struct redoing *self, struct record *record)
{
    HASH_DEL(self->records, record);
    free(record->data);
    free(record);
}

static void
forget_all(struct redoing *self)
{
    struct record *record, *next;

    HASH_ITER(hh, self->records, record, next)
    {
        forget(self, record);
    }
}

/* ---- reading -------------------------------------------------------------------------- */

static enum outcome
is_unknown(struct report *report)
{
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "it has records that this program does not know: use the version of knarr that wrote them");
}

static bool
is_history(const struct message_item *row)
{
    return item_is_history(&(struct item){ .row = *row });
}

static bool
is_change(const struct message *message)
{
    const uint64_t kind = message->item.kind;

    return message->tag == ITEM && message->item.path.length <= PATH_BYTES_MAX &&
        (kind == PUT || kind == MKDIR || kind == REMOVE || is_history(&message->item));
}

static bool
is_head(struct view data)
{
    struct message head;

    return message_next(&data, &head) && head.tag == SEGMENT &&
        head.segment.format == MANIFEST_FORMAT;
}

static enum outcome
keep(struct redoing *self, struct view data, struct report *report)
{
    struct record *record = memory_new(sizeof *record);
    struct message message;

    record->data = memory_copy(data.at, data.length);
    record->content = (struct view){ record->data, data.length };
    if (!message_next(&record->content, &message) || !is_change(&message)) {
        free(record->data);
        free(record);
        return is_unknown(report);
    }
    record->item = message.item;
    DL_APPEND(self->group, record);
    return DONE;
}

static void
end_group(struct redoing *self, struct view end)
{
    while (self->group) {
        struct record *record = self->group, *before;
        const struct view path = record->item.path;

        DL_DELETE(self->group, record);
        HASH_FIND(hh, self->records, path.at, path.length, before);
        if (before)
            forget(self, before);
        HASH_ADD_KEYPTR(hh, self->records, path.at, path.length, record);
    }
    self->redone.length = 0;
    bytes_add(&self->redone, end);
}

static enum outcome
on_record(void *context, const struct wal_record *record, struct report *report)
{
    if (record->type == INTAKE_CHANGE)
        return keep(context, record->data, report);
    if (record->type != INTAKE_FLUSHED && (record->type != INTAKE_POINT || !is_head(record->data)))
        return is_unknown(report);
    end_group(context, record->data);
    if (record->type == INTAKE_FLUSHED)
        forget_all(context);
    return DONE;
}

static enum outcome
read_log(struct redoing *self, int directory, struct report *report)
{
    const struct wal_args args = {
        .directory = directory,
        .segment_bytes = SMALL_BYTES,
        .epoch = NO_EPOCH,
    };
    struct wal_found found;
    struct wal *wal;
    enum outcome outcome = wal_open(&wal, &args, on_record, self, &found, report);

    wal_close(&wal);
    return outcome;
}

static enum outcome
note_last_type(void *type, const struct wal_record *record, struct report *report)
{
    (void) report;
    *(uint8_t *) type = record->type;
    return DONE;
}

/* Visit the records of the place's log, and change nothing. */
static bool
peek(const char *place, enum outcome (*each)(void *, const struct wal_record *, struct report *),
    void *context, struct report *report)
{
    const int root = disk->openat(AT_FDCWD, place, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const int directory = root < 0 ? -1 : intake_directory(root);
    struct wal_found found;
    const bool is_read =
        directory >= 0 && wal_read(directory, each, context, &found, report) == DONE;

    if (directory >= 0)
        disk->close(directory);
    if (root >= 0)
        disk->close(root);
    return is_read;
}

bool
intake_is_flushed(const char *place, struct report *report)
{
    uint8_t type = INTAKE_FLUSHED;

    return peek(place, note_last_type, &type, report) && type == INTAKE_FLUSHED;
}

/* ---- redo ----------------------------------------------------------------------------- */

/* Return true for a harmless refusal. Later records may have filled or removed a directory. */
static bool
is_harmless(uint64_t kind, enum outcome outcome, enum cause cause)
{
    if (outcome == REFUSED && kind == REMOVE)
        return cause == CAUSE_DIRECTORY_NOT_EMPTY || cause == CAUSE_NOT_A_DIRECTORY;
    /* The disk cannot store this name, so the item stays unapplied. */
    return outcome == REFUSED && (cause == CAUSE_INVALID_PATH || cause == CAUSE_ALREADY_EXISTS);
}

/* Append the record's item, which the manifest may lack. */
static void
add_item(struct redoing *self, const struct record *record, bool is_applied)
{
    struct fingerprint stored = { .size = record->content.length };
    struct view end = bytes_view(&self->redone);
    struct item item = { .row = record->item };
    struct message head;

    if (is_applied && message_next(&end, &head)) {
        row_apply(&item.row, head.segment.series);
        content_hash_of(record->content, stored.hash);
        if (item.row.kind == PUT)
            item.copy = item_copy(&item, stored);
    }
    item_pack(&item, &self->redone);
}

void
intake_read(const char *place, struct bytes *redone)
{
    struct redoing self = { .records = NULL };
    struct report ignored;

    peek(place, on_record, &self, &ignored);
    for (const struct record *record = self.records; record; record = record->hh.next)
        if (!is_history(&record->item))
            add_item(&self, record, true);
    bytes_add(redone, bytes_view(&self.redone));
    end_group(&self, view_of(""));
    forget_all(&self);
    bytes_free(&self.redone);
}

/* Append an item of the history, and write its file if it is a prior. */
static enum outcome
redo_history(struct redoing *self, const struct record *record, struct report *report)
{
    const struct change change = { .kind = PUT,
        .path = self->path,
        .seq = 1,
        .size = record->content.length,
        .mode = 0600,
        .mtime_ns = copy_mtime_ns(record->item.copy_mtime_ns) };

    message_append(&(struct message){ .tag = ITEM, .item = record->item }, &self->redone);
    if (record->item.kind != NO_ROW)
        return DONE;
    return backend_change(self->kind, self->backend, &change, record->content.at, report);
}

static enum outcome
redo_one(struct redoing *self, const struct record *record, struct report *report)
{
    const struct message_item *m = &record->item;
    const struct change change = {
        .kind = (enum change_kind) m->kind,
        .path = self->path,
        .seq = 1,
        .size = record->content.length,
        .mode = (uint32_t) m->mode,
        .mtime_ns = copy_mtime_ns(m->mtime_ns),
        .attributes = row_copy_attributes(m),
    };
    enum outcome outcome;

    memcpy(self->path, m->path.at, m->path.length);
    self->path[m->path.length] = '\0';
    if (is_history(m))
        return redo_history(self, record, report);
    outcome = backend_change(self->kind, self->backend, &change, record->content.at, report);
    add_item(self, record, outcome == DONE);
    return outcome == DONE || is_harmless(m->kind, outcome, report->cause) ? DONE : RETRY;
}

static enum outcome
redo_all(struct redoing *self, const char *name, struct report *report)
{
    enum outcome outcome = DONE;
    struct record *record, *next;

    HASH_ITER(hh, self->records, record, next)
    {
        if (outcome == DONE)
            outcome = redo_one(self, record, report);
    }
    if (outcome == DONE && self->records)
        outcome = backend_change(self->kind, self->backend,
            &(struct change){ .kind = PUT,
                .path = MANIFEST_REDONE,
                .seq = 1,
                .size = self->redone.length,
                .mode = 0600 },
            self->redone.at, report);
    if (outcome != DONE)
        return outcome;
    if (self->records)
        LOG(INFO, "intake_redone", "backup=%s changes=%u", log_quote(name),
            HASH_COUNT(self->records));
    return backend_flush(self->kind, self->backend, report);
}

/* Add the backup's name to the report, and say that the log has acknowledged changes. */
static enum outcome
failed(const struct backend_args *args, struct report *report)
{
    const struct report why = *report;

    return report_set(report, RETRY, why.cause,
        "%s: acknowledged changes in the log %.150s/" INTAKE_NAME " cannot be replayed: %s",
        args->name, args->place, why.text);
}

static enum outcome
redo(struct redoing *self, int root, int directory, const struct backend_args *args,
    struct report *report)
{
    enum outcome outcome;

    if (disk->lock(directory, LOCK_EX) != 0)
        return report_errno(report, errno, "%s: another process uses the log %.150s/" INTAKE_NAME,
            args->name, args->place);
    outcome = read_log(self, directory, report);
    if (outcome == DONE)
        outcome = redo_all(self, args->name, report);
    if (outcome != DONE)
        return failed(args, report);
    return intake_remove(root, directory, args->name, report);
}

enum outcome
intake_redo(const struct backend_kind *kind, struct backend *backend,
    const struct backend_args *args, struct report *report)
{
    const int root = kind->directory ? kind->directory(backend) : -1;
    const int directory = root < 0 ? -1 : intake_directory(root);
    struct redoing *self;
    enum outcome outcome;

    if (root < 0 || (directory < 0 && errno == ENOENT))
        return DONE;
    if (directory < 0)
        return report_errno(report, errno, "%s: cannot open the log %.150s/" INTAKE_NAME,
            args->name, args->place);
    self = memory_new(sizeof *self);
    self->kind = kind;
    self->backend = backend;
    outcome = redo(self, root, directory, args, report);
    end_group(self, view_of(""));
    forget_all(self);
    bytes_free(&self->redone);
    free(self);
    disk->close(directory);
    return outcome == DONE ? DONE : RETRY;
}

/*
 * Rows from the intake log are outdated once a segment has followed them. That segment has these rows,
 * too, and may have later ones. If we replayed them on top of it:
 *
 *     1. We redo version 1 of /a after a crash. The disk is full, so the next segment has to wait.
 *     2. Version 2 arrives and fails. When the segment fits at last, it has both rows.
 *     3. We crash before we have removed the file. Version 1 would be the present row again.
 *
 * Test: redone_rows_do_not_replace_those_of_a_later_segment, in manifest_test.c.
 */
bool
intake_read_head(struct message_segment *head, struct view *items, struct message_segment *logged)
{
    struct message first;

    if (items->length == 0 || !message_next(items, &first) || first.tag != SEGMENT ||
        head->number > first.segment.number)
        return false;
    *logged = first.segment;
    if (logged->arrival > head->arrival)
        head->arrival = logged->arrival;
    if (logged->series == head->series && logged->recovery_seq >= head->recovery_seq) {
        head->recovery_seq = logged->recovery_seq;
        head->recovery_ns = logged->recovery_ns;
        head->recovery_series = logged->recovery_series;
        head->recovery_mac = logged->recovery_mac;
        head->folder_ns = logged->folder_ns;
    }
    return true;
}

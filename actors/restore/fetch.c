/*
 * fetch - finds the content of a version, and proves the content on its way.
 *
 *     a location ──▶ decrypt ──▶ the first `size` bytes ──▶ hash ──▶ the primary, or nothing
 *
 * A location is only a guess, because the hash decides. The file appears on the primary after the
 * proof. A version without a hash takes only the file at its own path, and is named.
 */
#include "actors/restore/restore_internal.h"

#include "actors/encryption/stream.h"
#include "base/mtime.h"
#include "base/names/past.h"

#include <sys/param.h>

enum { PIECE_BYTES = 1 << 20, PAST_VERSIONS_MAX = 256 };

struct transfer {
    struct wish *wish;
    struct source *source;
    struct reading reading;
    struct attributes attributes; /* of the copy */
    struct bytes piece;           /* as it was read, and then plain */
    struct stream *stream;
    uint64_t left; /* plain bytes */
    struct upload upload;
};

static void
take_attributes(struct wish *wish, struct view stored)
{
    const struct form plain = form_plain(wish->run->conf->keys);

    form_attributes(&plain, wish->path, stored, &wish->attributes);
    wish->row.attributes = attributes_if_valid(&wish->attributes);
}

void
wish_describe(struct wish *wish)
{
    const struct message_item *version = wish->version;

    wish->row = (struct catalog_row){ .path = wish->path,
        .seq = version->seq,
        .changed_ns = version->changed_ns,
        .kind = (enum change_kind) version->kind,
        .size = version->size,
        .mtime_ns = version->mtime_ns,
        .mode = version->mode & 0777 };
    if (!wish->run->conf->keys)
        content_hash_from(wish->row.hash, version->hash);
    take_attributes(wish, version->attributes);
}

/* ---- one location -------------------------------------------------------------------------- */

static enum outcome
refuse(const struct transfer *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED, "%s: the copy has other bytes",
        self->source->name);
}

static enum outcome
read_piece(struct transfer *self, struct report *report)
{
    struct reading *reading = &self->reading;
    uint64_t until_ms = 0;
    enum outcome outcome;

    reading->offset += reading->got;
    self->piece.length = 0;
    reading->into = bytes_more(&self->piece, reading->length);
    do
        outcome = blocking_read(source_place(self->source, self->wish->fiber), reading, report);
    while (outcome != DONE &&
        source_may_return(self->wish->run, self->source, self->wish->fiber, &until_ms, report));
    reading->attributes = NULL;
    self->piece.length = reading->got;
    return outcome == DONE && reading->got == 0 && (reading->offset > 0 || reading->entry.size > 0)
        ? refuse(self, report)
        : outcome;
}

/* The first piece shows the form and the size of the copy. */
static enum outcome
open_copy(struct transfer *self, struct report *report)
{
    const struct conf *conf = self->wish->run->conf;
    const struct conf_backend *backup = self->source->backup;
    const struct entry *entry = &self->reading.entry;
    struct catalog_row *row = &self->wish->row;
    uint64_t size = entry->size;
    bool is_encrypted = false;

    if (backup && !form_examine_copy(conf, backup, bytes_view(&self->piece), &is_encrypted, &size))
        return refuse(self, report);
    if (self->wish->version->hash.length == 0 && row->size == SIZE_UNKNOWN) {
        row->mtime_ns = entry->mtime_ns;
        row->mode = entry->has_no_mode ? 0644 : entry->mode & 0777;
    }
    self->left = row->size = row->size == SIZE_UNKNOWN ? size : row->size;
    if (size < row->size ||
        (self->wish->version->hash.length == 0 &&
            (size != row->size || !mtime_is_near(entry->mtime_ns, row->mtime_ns))))
        return refuse(self, report);
    if (self->wish->version->excluded)
        take_attributes(self->wish, attributes_view(&self->attributes));
    self->stream = stream_new(&(struct stream_args){ .pool = host_pool(self->wish->run->host),
        .fiber = self->wish->fiber,
        .path = row->path,
        .size = row->size,
        .is_encrypted = is_encrypted,
        .form = form_plain(conf->keys) });
    return DONE;
}

/* Without a hash, only the cipher's last tag proves the content. So read to that tag. */
static bool
has_more(const struct transfer *self)
{
    const struct reading *reading = &self->reading;

    return self->left > 0 ||
        (self->wish->version->hash.length == 0 &&
            reading->offset + reading->got < reading->entry.size);
}

static enum outcome
pass_piece(struct transfer *self, struct report *report)
{
    const struct reading *reading = &self->reading;
    const bool is_last = reading->offset + reading->got >= reading->entry.size;
    const enum outcome outcome = stream_convert(self->stream, &self->piece, is_last, report);

    if (outcome != DONE)
        return outcome == REFUSED ? refuse(self, report) : outcome;
    self->left -= self->piece.length;
    self->wish->run->summary.done.bytes += self->piece.length;
    if (is_last && self->left > 0) /* a shorter file has replaced the copy */
        return refuse(self, report);
    if (self->wish->writes)
        upload_write(&self->upload, bytes_view(&self->piece));
    return DONE;
}

/* Also DONE if the upload has failed. */
static enum outcome
pass_all(struct transfer *self, struct report *report)
{
    struct wish *wish = self->wish;
    enum outcome outcome = pass_piece(self, report);

    while (outcome == DONE && self->upload.outcome == DONE && has_more(self)) {
        outcome = read_piece(self, report);
        if (outcome == DONE)
            outcome = pass_piece(self, report);
        if (!self->source->backup && wish->row.size > 16 * PIECE_BYTES) /* as in verify_copy() */
            fiber_pause(wish->fiber);
    }
    if (outcome != DONE || self->upload.outcome != DONE)
        return outcome;
    stream_plain_hash(self->stream, wish->row.hash);
    return wish->version->hash.length == 0 ||
            form_recognizes(wish->run->conf->keys, wish->path, wish->row.hash, wish->version->hash)
        ? DONE
        : refuse(self, report);
}

/* A primary that fails ends the run. A refused name concerns only this file. */
static enum outcome
write_all(struct transfer *self, struct report *report)
{
    struct wish *wish = self->wish;
    struct run *run = wish->run;
    enum outcome outcome;

    self->upload.change = (struct change){ .kind = PUT,
        .path = wish->path,
        .seq = ++run->number,
        .size = wish->row.size,
        .mode = wish->row.mode,
        .mtime_ns = copy_mtime_ns(wish->row.mtime_ns),
        .attributes = wish->row.attributes };
    upload_start(&self->upload, source_place(&run->sources[SOURCE_PRIMARY], wish->fiber));
    outcome = pass_all(self, report);
    if (outcome != DONE)
        return upload_end(&self->upload, outcome, report);
    if (self->upload.outcome == DONE)
        outcome = target_make_way(run, wish->fiber, wish->path, report);
    outcome = upload_end(&self->upload, outcome, report);
    if (outcome != DONE && report->cause != CAUSE_INVALID_PATH)
        run_check(run, outcome, report);
    return outcome;
}

static void
note_failure(const struct transfer *self, bool is_recorded, const struct report *report)
{
    struct wish *wish = self->wish;
    struct run *run = wish->run;

    wish->has_hope |=
        (is_recorded || report->cause != CAUSE_DAMAGED) && !cause_is_absent(report->cause);
    if (is_recorded && run->is_served && !run->is_recheck)
        plan_add_suspect(run->plan, wish->path, wish->version->seq);
    else if (is_recorded && self->source->answers)
        summary_note(run, NOTE_DAMAGED, wish->path, report->text);
    if (is_recorded && run->is_recheck && self->source->answers && self->source->backup &&
        (report->cause == CAUSE_DAMAGED || cause_is_absent(report->cause)))
        host_post(run->host, "journal",
            &(struct message){ .tag = BAD_COPY,
                .bad_copy = { self->source->backup->serial, view_of(self->reading.path),
                    cause_is_absent(report->cause) } },
            NULL);
}

bool
fetch_from(struct wish *wish, const struct copy_location *location)
{
    const bool has_hash = wish->version->hash.length > 0;
    const size_t length =
        (size_t) MIN(form_size_max(MIN(wish->version->size, PIECE_BYTES)), PIECE_BYTES);
    struct transfer self = { .wish = wish, .source = &wish->run->sources[location->source] };
    struct report report;
    enum outcome outcome;

    if (!self.source->answers || wish->run->outcome != DONE ||
        (!has_hash &&
            (strcmp(location->path, wish->path) != 0 || self.source->limit != UINT64_MAX)))
        return false;
    self.reading = (struct reading){ .path = location->path,
        .owner = wish->path,
        .length = length,
        .shows_damage = has_hash,
        .attributes = wish->version->excluded ? &self.attributes : NULL };
    wish_describe(wish);
    outcome = read_piece(&self, &report);
    if (outcome == DONE)
        outcome = open_copy(&self, &report);
    if (outcome == DONE)
        outcome = (wish->writes ? write_all : pass_all)(&self, &report);
    if (outcome != DONE)
        note_failure(&self, location->is_recorded, &report);
    else if (!has_hash && self.source->backup)
        summary_note(wish->run, NOTE_UNPROVED, wish->path, self.source->name);
    self.source->has_given |= outcome == DONE;
    stream_free(&self.stream);
    bytes_free(&self.piece);
    return outcome == DONE;
}

/* ---- all locations ------------------------------------------------------------------------- */

/* `tried` is by source, for the path itself. */
static bool
fetch_listed(struct wish *wish, enum search_scope scope, bool *tried)
{
    struct copy_location found[LOCATIONS_MAX];
    const size_t count = plan_locations(wish->run->plan, scope, wish, found);
    bool is_done = false;

    for (size_t i = 0; i < count; free(found[i++].path)) {
        const bool is_own = strcmp(found[i].path, wish->path) == 0;

        is_done = is_done || fetch_from(wish, &found[i]);
        tried[found[i].source] |= is_own;
    }
    return is_done;
}

/* A bucket has an overwritten file only among the versions of keep_days. */
static bool
fetch_past(struct wish *wish, unsigned index)
{
    const struct source *source = &wish->run->sources[index];
    uint64_t at_ns = source->backup->keep_days > 0 ? PAST_NEWEST : 0;
    bool is_done = false;
    struct report untold;

    for (int i = 0; i < PAST_VERSIONS_MAX && at_ns > 0 && source->answers && !is_done; i++) {
        const struct copy_location location = { index, past_path(at_ns, wish->path), false };
        struct lookup version = { .path = location.path };
        const bool is_there =
            blocking_lookup(source_place(source, wish->fiber), &version, &untold) == DONE;

        is_done = is_there && !version.entry.is_directory && fetch_from(wish, &location);
        at_ns = is_there && version.entry.since_ns - 1 < at_ns ? version.entry.since_ns - 1 : 0;
        free(location.path);
    }
    return is_done;
}

/* A retired key gives the same content another hash, but a rename keeps the time. */
bool
fetch_anywhere(struct wish *wish)
{
    struct run *run = wish->run;
    bool tried[SOURCE_BACKUPS + BACKUPS_MAX] = { [SOURCE_JOURNAL] = true };
    struct copy_location own = { .path = view_dup(view_of(wish->path)) };
    bool is_done = fetch_listed(wish, AT_PATH, tried);

    for (; own.source < run->source_count && !is_done; own.source++)
        is_done = !tried[own.source] && fetch_from(wish, &own);
    free(own.path);
    is_done = is_done || fetch_listed(wish, BY_HASH, tried) ||
        (run->conf->keys && fetch_listed(wish, BY_TIME, tried));
    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && !is_done; i++)
        is_done = fetch_past(wish, i);
    if (is_done && !run->is_recheck) {
        run->summary.fetched.files++;
        run->summary.fetched.bytes += wish->row.size;
    }
    return is_done;
}

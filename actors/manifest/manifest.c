/*
 * A segment is written only once, so the format also suits a bucket. To get rid of old segments, we
 * *compact* the manifest: each new segment repeats a few more items of the index, until the new
 * ones have them all. A compaction begins when the manifest has grown by a factor, so the cost of a
 * write does not depend on the number of files.
 *
 * The index remembers its last segment, with the checksum. A start reads on from there, and need
 * not list a bucket. If the place has another segment of that number, we build the index again.
 */
#include "actors/manifest/manifest.h"

#include "actors/manifest/intake.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    NAME_BYTES = sizeof MANIFEST_DIRECTORY + 17,
    SEGMENT_BYTES_MAX = 256 << 20,
    UNWRITTEN_BYTES_MAX = 8 << 20,   /* of items that wait for space in the place */
    FORGOTTEN_BYTES_MAX = 256 << 10, /* of items that wait for news */
    FILE_COST_BYTES = 4096,          /* of a small segment */
    COMPACTION_FROM_BYTES = 256 << 10,
    COMPACTION_GROWTH = 6,
    COMPACTION_ITEMS = 64,
    COMPACTION_IDLE_ITEMS = 4096,
    SAVE_BYTES = 16 << 20, /* a start reads at most these bytes, and these segments */
    SAVE_SEGMENTS = 256,
    PAGE_NAMES = 1000,
    TURN_FILES = 32, /* then other work may run */
};

/* ---- new items ----------------------------------------------------------------------------- */

/*
 * Assert what our own code guarantees. Most items begin as a copy of a stored one, and a hostile place
 * may have supplied that, so the other fields must never be asserted here.
 */
static void
assert_storable(const struct item *item, uint64_t due_ms)
{
    assert(view_is(item->row.path, item->path)); /* the index and a replay use the same key */
    assert(due_ms == 0 || item->row.state == ITEM_FAILED);
}

void
manifest_announce(struct manifest *self, const struct item *item)
{
    assert(item->row.state == ITEM_ANNOUNCED && !item_is_history(item));
    if (self->has_segments)
        item_pack(&(struct item){ .row = item->row }, &self->ready.items);
    self->ready.is_news = self->has_segments;
}

void
manifest_want_segment(struct manifest *self)
{
    self->fresh.is_news = self->has_segments;
}

/* Add the item to a stage, and to the index. */
static void
put_in_stage(struct manifest *self, struct manifest_stage *stage, const struct item *item,
    uint64_t due_ms)
{
    const size_t begin = stage->items.length;

    assert_storable(item, due_ms);
    item_pack(item, &stage->items);
    index_put(self, item, view_after(bytes_view(&stage->items), begin), due_ms);
    self->fresh_count++;
}

void
manifest_put(struct manifest *self, const struct item *item, uint64_t due_ms)
{
    put_in_stage(self, &self->fresh, item, due_ms);
    if (!self->has_segments)
        self->fresh.items.length = 0;
    manifest_want_segment(self);
}

void
manifest_put_again(struct manifest *self, const struct item *item, uint64_t due_ms)
{
    struct bytes packed = { NULL, 0, 0 };
    struct item known = { .path = NULL };

    if (manifest_get(self, item->path, &known) && item_repeats(item, &known)) {
        item_pack(item, &packed);
        index_put(self, item, bytes_view(&packed), due_ms);
    } else {
        manifest_put(self, item, due_ms);
    }
    item_fini(&known);
    bytes_free(&packed);
}

void
manifest_put_now(struct manifest *self, const struct item *item, uint64_t due_ms)
{
    put_in_stage(self, &self->ready, item, due_ms);
    self->ready.is_news = true;
}

void
manifest_put_copy(struct manifest *self, const char *path, const struct copy *copy)
{
    struct item item = { .path = view_dup(view_of(path)),
        .row = row_of_file(view_of(path), view_of(""), self->head.series),
        .copy = copy ? *copy : (struct copy){ .exists = false } };

    manifest_put(self, &item, 0);
    item_fini(&item);
}

void
manifest_forget(struct manifest *self, const char *path)
{
    const bool was_news = self->fresh.is_news;

    manifest_put_copy(self, path, NULL);
    self->fresh.is_news = was_news;
}

static void
move_stage(struct manifest_stage *source, struct manifest_stage *target)
{
    bytes_add(&target->items, bytes_view(&source->items));
    target->is_news |= source->is_news;
    source->items.length = 0;
    source->is_news = false;
}

void
manifest_flushing(struct manifest *self)
{
    move_stage(&self->fresh, &self->flushing);
    self->fresh_count = 0;
}

void
manifest_flushed(struct manifest *self)
{
    move_stage(&self->flushing, &self->ready);
}

void
manifest_logged(struct manifest *self)
{
    move_stage(&self->fresh, &self->ready);
}

bool
manifest_needs_rewrite(const struct manifest *self)
{
    return self->has_segments && (self->has_gap || self->has_secrets || self->may_be_replaced);
}

bool
manifest_has_news(const struct manifest *self)
{
    const bool has_items = self->ready.is_news || self->ready.items.length > FORGOTTEN_BYTES_MAX;

    return has_items || self->compaction.first > 0 || manifest_needs_rewrite(self) ||
        manifest_wants_save(self);
}

/* ---- segments ------------------------------------------------------------------------------ */

static const char *
segment_path(uint64_t number, char path[NAME_BYTES])
{
    snprintf(path, NAME_BYTES, MANIFEST_DIRECTORY "/%016" PRIx64, number);
    return path;
}

bool
manifest_begin_compaction(struct manifest *self, bool is_idle)
{
    const bool has_grown =
        self->bytes >= COMPACTION_FROM_BYTES + COMPACTION_GROWTH * self->compacted_bytes;

    if (self->compaction.first > 0 || !((has_grown && !is_idle) || manifest_needs_rewrite(self)))
        return false;
    self->is_erasing |= self->has_secrets;
    self->has_secrets = self->may_be_replaced = false;
    self->compaction =
        (struct compaction){ .first = self->head.number + 1, .after = memory_new(1) };
    return true;
}

/* Copy more items than have changed, so that the compaction ends. */
void
manifest_compact(struct manifest *self, bool is_idle)
{
    struct compaction *compaction = &self->compaction;
    const size_t begin = self->fresh.items.length;
    const size_t limit = is_idle ? COMPACTION_IDLE_ITEMS : COMPACTION_ITEMS + 2 * self->fresh_count;
    struct message last;
    struct view rest;
    bool has_more;

    if (!compaction->after)
        return;
    has_more = catalog_items(self->index,
                   &(struct item_search){ ITEMS_BELOW, "/", compaction->after, .limit = limit },
                   &self->fresh.items) == limit;
    rest = view_after(bytes_view(&self->fresh.items), begin);
    compaction->bytes += rest.length;
    while (rest.length > 0 && message_next(&rest, &last))
        ;
    free(compaction->after);
    compaction->after = has_more ? view_dup(last.item.path) : NULL;
}

/* Return true if the next segment ends a compaction. */
static bool
is_compaction_complete(const struct manifest *self)
{
    return self->compaction.first > 0 && !self->compaction.after;
}

static void
end_compaction(struct manifest *self)
{
    free(self->compaction.after);
    self->compaction = (struct compaction){ .first = 0 };
}

static void
note_written(struct manifest *self, const struct message_segment *head, struct view file)
{
    memcpy(self->checksum, file.at + file.length - CONTENT_HASH_BYTES, CONTENT_HASH_BYTES);
    self->head.number = head->number;
    self->head.first = head->first;
    self->bytes += file.length + FILE_COST_BYTES;
    self->indexed.unsaved_bytes += file.length;
}

static void
drop_ready(struct manifest *self, size_t length)
{
    struct bytes rest = { NULL, 0, 0 };

    if (length < self->ready.items.length)
        bytes_add(&rest, view_after(bytes_view(&self->ready.items), length));
    bytes_free(&self->ready.items);
    self->ready.items = rest;
}

static enum outcome
put_segment(struct blocking place, const char *path, const struct bytes *file, uint64_t seq,
    struct report *report)
{
    const struct change put = { .kind = PUT,
        .path = path,
        .seq = seq,
        .size = file->length,
        .mode = 0600 };

    return blocking_change(place, &put, file->at, report);
}

enum outcome
manifest_write(struct manifest *self, struct blocking place, struct intake *log, uint64_t seq,
    struct report *report)
{
    const bool ends_compaction = is_compaction_complete(self);
    const size_t written = self->ready.items.length; /* jobs may add items during the PUT */
    struct message head = { .tag = SEGMENT, .segment = self->head };
    uint8_t checksum[CONTENT_HASH_BYTES];
    struct bytes file = { NULL, 0, 0 };
    char path[NAME_BYTES];
    enum outcome outcome;

    if (!self->has_segments)
        return DONE;
    head.segment.format = MANIFEST_FORMAT;
    head.segment.number++;
    head.segment.previous = content_hash_view(self->checksum);
    if (ends_compaction)
        head.segment.first = self->compaction.first;
    else if (self->has_gap)
        head.segment.series = head.segment.recovery_ns = 0;
    message_append(&head, &file);
    bytes_add(&file, bytes_view(&self->ready.items));
    content_hash_of(bytes_view(&file), checksum);
    bytes_add(&file, (struct view){ (const char *) checksum, sizeof checksum });
    outcome = put_segment(place, segment_path(head.segment.number, path), &file, seq, report);
    if (outcome != DONE && report->cause == CAUSE_NO_SPACE && log &&
        !fiber_is_cancelled(place.fiber))
        outcome = intake_save_segment(log, path, bytes_view(&file), report);
    if (outcome == DONE && ends_compaction) {
        self->bytes = self->compacted_bytes = self->compaction.bytes;
        self->has_gap = false;
        end_compaction(self);
    }
    if (outcome == DONE) {
        note_written(self, &head.segment, bytes_view(&file));
    } else if (self->ready.items.length > UNWRITTEN_BYTES_MAX) {
        self->has_gap = true;
        end_compaction(self);
    }
    if (outcome == DONE || self->ready.items.length > UNWRITTEN_BYTES_MAX)
        drop_ready(self, written);
    self->ready.is_news = outcome != DONE || self->ready.items.length > 0;
    bytes_free(&file);
    return outcome;
}

bool
manifest_wants_save(const struct manifest *self)
{
    const bool start_would_be_slow = self->indexed.saved == 0 ||
        self->indexed.unsaved_bytes >= SAVE_BYTES ||
        self->head.number - self->indexed.saved >= SAVE_SEGMENTS;
    const bool frees_segments =
        self->obsolete < self->head.first && self->oldest < self->head.first;

    return self->has_segments &&
        (start_would_be_slow || frees_segments || is_compaction_complete(self) ||
            self->wants_shrink);
}

enum outcome
manifest_save(struct manifest *self, struct report *report)
{
    const bool has_secrets = self->has_secrets || self->will_have_secrets;
    const bool is_rewritten = !has_secrets && !self->has_gap && self->compaction.first == 0;
    enum outcome outcome;

    catalog_note_number(self->index, "secrets", has_secrets || self->is_erasing);
    catalog_note_number(self->index, "checksum", manifest_key(content_hash_view(self->checksum)));
    catalog_note_number(self->index, "oldest", self->oldest);
    catalog_note_number(self->index, "bytes", self->bytes);
    catalog_note_number(self->index, "swept_bytes", self->compacted_bytes);
    self->indexed.saved = self->head.number;
    self->obsolete = self->head.first;
    self->indexed.unsaved_bytes = 0;
    outcome = catalog_checkpoint(self->index, self->indexed.saved, report);
    if (outcome == DONE && self->wants_shrink && catalog_should_shrink(self->index))
        catalog_shrink(self->index);
    self->wants_shrink = false;
    if (outcome != DONE || !self->is_erasing || !is_rewritten)
        return outcome;
    self->is_erasing = false;
    catalog_erase_remnants(self->index);
    catalog_note_number(self->index, "secrets", false);
    return catalog_checkpoint(self->index, self->indexed.saved, report);
}

void
manifest_remove_obsolete(struct manifest *self, struct blocking place, uint64_t seq)
{
    struct change removal = { .kind = REMOVE, .path = MANIFEST_REDONE, .seq = seq };
    char path[NAME_BYTES];
    struct report ignored;

    if (self->has_redone)
        blocking_change(place, &removal, NULL, &ignored);
    self->has_redone = false;
    while (self->oldest < self->obsolete && clock_ms() >= self->read_until_ms) {
        const uint64_t number = self->oldest;

        removal.path = segment_path(number, path);
        if (blocking_change(place, &removal, NULL, &ignored) != DONE || self->oldest != number)
            return;
        if (++self->oldest % TURN_FILES == 0)
            fiber_pause(place.fiber);
    }
}

/* ---- opening ------------------------------------------------------------------------------- */

struct segment {
    struct bytes file; /* empty: missing */
    bool is_valid;
    struct message_segment head;
    struct view items;
};

/* Read a whole file. A missing or unreadable file is empty. */
static enum outcome
read_file(struct blocking place, const char *path, struct bytes *file, struct report *report)
{
    const struct reading reading = { .path = path, .shows_damage = true, .is_check = true };
    const enum outcome outcome =
        blocking_read_file(place, reading, SEGMENT_BYTES_MAX, file, report);

    return is_absent(outcome, report) || (outcome != DONE && report->cause == CAUSE_DAMAGED)
        ? DONE
        : outcome;
}

bool
segment_has_right_checksum(struct view file)
{
    uint8_t checksum[CONTENT_HASH_BYTES];

    if (file.length <= sizeof checksum)
        return false;
    file.length -= sizeof checksum;
    content_hash_of(file, checksum);
    return memcmp(checksum, file.at + file.length, sizeof checksum) == 0;
}

/*
 * Return the format of a segment, whatever fields follow: the byte after the array's header and the
 * tag. Bytes that are no segment count as damage in this format.
 */
static int
format_of(struct view segment)
{
    static const char tag[] = "\xa7SEGMENT";
    const size_t start_bytes = 3 + strlen(tag);
    const char *found =
        segment.length > start_bytes ? memmem(segment.at, start_bytes, tag, strlen(tag)) : NULL;

    return found ? (uint8_t) found[strlen(tag)] : MANIFEST_FORMAT;
}

static enum outcome
read_segment(struct blocking place, uint64_t number, struct segment *segment, struct report *report)
{
    char path[NAME_BYTES];
    const enum outcome outcome =
        read_file(place, segment_path(number, path), &segment->file, report);
    struct view items = bytes_view(&segment->file);
    struct message head;

    segment->is_valid = false;
    if (outcome != DONE || !segment_has_right_checksum(items))
        return outcome;
    items.length -= CONTENT_HASH_BYTES;
    if (format_of(items) != MANIFEST_FORMAT)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "the manifest has format %d, and this knarr reads format %d", format_of(items),
            MANIFEST_FORMAT);
    if (!message_next(&items, &head) || head.tag != SEGMENT)
        return DONE;
    segment->is_valid = head.segment.number == number && head.segment.first <= number;
    segment->head = head.segment;
    segment->items = items;
    return DONE;
}

static void
replay(struct manifest *self, const struct segment *segment)
{
    self->head = segment->head;
    index_replay(self, segment->items);
    note_written(self, &segment->head, bytes_view(&segment->file));
}

static bool
continues(const struct manifest *self, const struct segment *segment)
{
    return segment->is_valid &&
        view_equal(segment->head.previous, content_hash_view(self->checksum));
}

enum listed { ALL_SEGMENTS, UNARCHIVED_SEGMENTS };

/* Collect the numbers of the segments, ascending. */
static enum outcome
list_segments(struct blocking place, enum listed which, struct bytes *numbers,
    struct report *report)
{
    struct names names = { .has_more = true };
    enum outcome outcome = DONE;

    while (names.has_more) {
        outcome = blocking_list(place,
            &(struct listing){ .path = MANIFEST_DIRECTORY, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count; i++) {
            char *end;
            const uint64_t number = strtoull(names.at[i].name, &end, 16);

            if (names.at[i].entry.may_be_archived && which == UNARCHIVED_SEGMENTS)
                continue;
            if (end == names.at[i].name + 16 && !*end && number > 0 && number < INT64_MAX)
                bytes_add(numbers, (struct view){ (const char *) &number, sizeof number });
        }
    }
    names_free(&names);
    return is_absent(outcome, report) ? DONE : outcome;
}

/*
 * Make sure that a disk has no segments beyond the one after the head. Otherwise:
 *
 *     1. A compaction ends in segment 60. We save the index, and remove the segments up to 52.
 *     2. A power cut undoes that save, and the removal of segment 1, which the old index names.
 *     3. Segments 2 and 3 are gone, so we would take segment 1 for the head.
 *
 * A bucket removes the segments in order.
 *
 * Test: an_old_index_takes_no_leftover_segment_for_the_head, in manifest_test.c.
 */
static enum outcome
check_end(struct manifest *self, struct blocking place, bool *fits, struct report *report)
{
    struct bytes listed = { NULL, 0, 0 };
    const enum outcome outcome = list_segments(place, ALL_SEGMENTS, &listed, report);
    const uint64_t *numbers = (void *) listed.at;
    const size_t count = listed.length / sizeof *numbers;

    *fits = count > 0 && numbers[count - 1] <= self->head.number + 1;
    bytes_free(&listed);
    return outcome;
}

/*
 * Replay the segments since the last save of the index, and set `*fits` if it is up to date then. A
 * crash may have torn the newest segment, but no further one may follow it.
 */
static enum outcome
catch_up(struct manifest *self, struct blocking place, struct segment *segment, bool *fits,
    struct report *report)
{
    enum outcome outcome = read_segment(place, self->indexed.saved, segment, report);

    if (!segment->is_valid ||
        catalog_number(self->index, "checksum") !=
            manifest_key(
                view_after(bytes_view(&segment->file), segment->file.length - CONTENT_HASH_BYTES)))
        return outcome;
    self->oldest = catalog_number(self->index, "oldest");
    self->bytes = catalog_number(self->index, "bytes");
    self->compacted_bytes = catalog_number(self->index, "swept_bytes");
    do {
        replay(self, segment);
        outcome = read_segment(place, self->head.number + 1, segment, report);
    } while (continues(self, segment));
    if (outcome == DONE && !segment->is_valid)
        outcome = read_segment(place, self->head.number + 2, segment, report);
    *fits = segment->file.length == 0;
    return outcome == DONE && *fits && place.kind->directory ? check_end(self, place, fits, report)
                                                             : outcome;
}

/*
 * Replay the readable segments since the last save of the index. The archived ones leave a gap, but
 * we keep the index, because only its items can identify archived copies.
 */
static enum outcome
skip_archived(struct manifest *self, struct blocking place, struct segment *segment,
    struct report *report)
{
    enum outcome outcome;

    self->oldest = self->head.first = catalog_number(self->index, "oldest");
    for (uint64_t number = self->indexed.saved;; number++) {
        outcome = read_segment(place, number, segment, report);
        if (outcome == DONE ? segment->file.length == 0 : report->cause != CAUSE_ARCHIVED)
            break;
        if (segment->is_valid)
            replay(self, segment);
        self->head.number = number;
    }
    self->head.series = self->head.recovery_ns = 0;
    return outcome;
}

/*
 * Replay the listed segments. After damage, the readable segments still tell which files are
 * knarr's own copies.
 */
static enum outcome
replay_all(struct manifest *self, struct blocking place, struct segment *segment,
    const uint64_t *numbers, size_t count, struct report *report)
{
    enum outcome outcome = read_segment(place, numbers[count - 1], segment, report);
    uint64_t first;

    if (outcome == DONE && !segment->is_valid && --count > 0)
        outcome = read_segment(place, numbers[count - 1], segment, report);
    first = segment->is_valid ? segment->head.first : numbers[0];
    if (segment->is_valid)
        self->newest = segment->head;
    for (size_t i = 0; i < count && outcome == DONE; i++) {
        if (numbers[i] < first)
            continue;
        outcome = read_segment(place, numbers[i], segment, report);
        self->has_gap |= !segment->is_valid || (numbers[i] > first && !continues(self, segment));
        if (segment->is_valid)
            replay(self, segment);
        self->head.number = numbers[i];
        /* A listing may lack segments that exist, above all after the service has crashed. */
        while (outcome == DONE && i + 1 < count && self->head.number + 1 < numbers[i + 1]) {
            outcome = read_segment(place, self->head.number + 1, segment, report);
            if (!continues(self, segment))
                break;
            replay(self, segment);
        }
        if (i % TURN_FILES == 0)
            fiber_pause(place.fiber);
    }
    self->oldest = numbers[0];
    self->compacted_bytes = self->bytes / COMPACTION_GROWTH;
    return outcome;
}

static enum outcome
rebuild(struct manifest *self, struct blocking place, struct segment *segment,
    struct report *report)
{
    struct bytes numbers = { NULL, 0, 0 };
    enum outcome outcome = list_segments(place, ALL_SEGMENTS, &numbers, report);

    *self = (struct manifest){ .index = self->index,
        .has_segments = true,
        .filter = { self->filter.omits_history, self->filter.focus, .omitted_seq = 0 },
        .head.first = 1,
        .oldest = 1 };
    catalog_items_clear(self->index);
    if (outcome == DONE && numbers.length > 0)
        outcome = replay_all(self, place, segment, (void *) numbers.at,
            numbers.length / sizeof(uint64_t), report);
    if (outcome == DONE && self->has_gap) {
        LOG(WARN, "manifest_damaged", "segments=%zu", numbers.length / sizeof(uint64_t));
        self->head.series = self->head.recovery_ns = 0;
    }
    bytes_free(&numbers);
    return outcome;
}

/* Replay the items of MANIFEST_REDONE. The next segment gets them, too. */
static void
replay_redone(struct manifest *self, struct view items)
{
    struct message_segment logged;

    self->has_redone = items.length > 0;
    if (!intake_read_head(&self->head, &items, &logged))
        return;
    items.length = index_replay(self, items);
    bytes_add(&self->ready.items, items);
}

enum outcome
manifest_open(struct manifest *self, struct blocking place, const char *directory,
    struct report *report)
{
    struct segment segment = { .is_valid = false };
    enum outcome outcome = catalog_open_index(&self->index, directory, report);
    bool fits = false;

    self->has_segments = place.kind->traits & IS_PERSISTENT;
    if (outcome != DONE || !self->has_segments)
        return outcome;
    self->indexed.saved = catalog_checkpoint_seq(self->index);
    if (self->indexed.saved > 0)
        outcome = catch_up(self, place, &segment, &fits, report);
    if (outcome != DONE && report->cause == CAUSE_ARCHIVED)
        outcome = skip_archived(self, place, &segment, report);
    else if (outcome == DONE && !fits)
        outcome = rebuild(self, place, &segment, report);
    self->had_plain |= catalog_number(self->index, "secrets") != 0;
    self->has_gap |= self->head.number > 0 && self->head.series == 0;
    if (outcome == DONE && place.kind->directory) {
        outcome = read_file(place, MANIFEST_REDONE, &segment.file, report);
        replay_redone(self, bytes_view(&segment.file));
    }
    bytes_free(&segment.file);
    return outcome;
}

enum outcome
manifest_renew_head(struct manifest *self, struct blocking place, uint64_t seq,
    struct report *report)
{
    struct segment segment = { .is_valid = false };
    char path[NAME_BYTES];
    enum outcome outcome = DONE;

    if (place.kind->directory && self->head.number > self->indexed.saved)
        outcome = read_segment(place, self->head.number, &segment, report);
    if (segment.is_valid)
        outcome =
            put_segment(place, segment_path(self->head.number, path), &segment.file, seq, report);
    if (segment.is_valid && outcome == DONE) /* the next flush may fail, and drop this write, too */
        outcome = blocking_flush(place, report);
    bytes_free(&segment.file);
    return outcome == DONE || report->cause == CAUSE_NO_SPACE ? DONE : outcome;
}

enum outcome
manifest_each_segment(struct blocking place, segment_visitor *each, void *context,
    struct report *report)
{
    struct segment segment = { .is_valid = false };
    struct bytes numbers = { NULL, 0, 0 };
    enum outcome outcome = list_segments(place, UNARCHIVED_SEGMENTS, &numbers, report);

    for (size_t i = numbers.length / sizeof(uint64_t); i > 0; i--) {
        if (read_segment(place, ((uint64_t *) (void *) numbers.at)[i - 1], &segment, report) !=
            DONE)
            outcome = RETRY;
        if (segment.is_valid && !each(context, &segment.head, segment.items))
            break;
    }
    bytes_free(&numbers);
    bytes_free(&segment.file);
    return outcome;
}

/*
 * Read a segment, and have the manifest written again if it is lost. If the place denies the read,
 * it may deny the new segments, too, so we try that only once.
 */
static void
check_segment(struct manifest *self, struct blocking place, uint64_t number)
{
    struct segment segment = { .is_valid = false };
    struct report report = { CAUSE_NONE, "" };
    const enum outcome outcome = read_segment(place, number, &segment, &report);
    const bool is_denied = outcome != DONE && report.cause == CAUSE_PERMISSION_DENIED;

    bytes_free(&segment.file);
    /* A compaction may begin, and even end, during the read. */
    if ((outcome != DONE && !cause_withholds(report.cause)) || number < self->head.first ||
        self->compaction.first > 0)
        return;
    if (!segment.is_valid && !(is_denied && self->refusal.text[0])) {
        LOG(WARN, "manifest_damaged", "segment=%" PRIu64, number);
        self->has_gap = true;
    }
    self->refusal = is_denied ? report : (struct report){ CAUSE_NONE, "" };
}

void
manifest_check(struct manifest *self, struct blocking place)
{
    const uint64_t number = self->checked < self->head.first || self->checked >= self->head.number
        ? self->head.first
        : self->checked + 1;

    if (self->compaction.first > 0 || number > self->head.number)
        return;
    self->checked = number;
    check_segment(self, place, number);
}

void
manifest_check_missing(struct manifest *self, struct blocking place)
{
    struct bytes listed = { NULL, 0, 0 };
    uint64_t missing = self->head.first;
    struct report ignored;

    if (self->has_segments &&
        list_segments(place, UNARCHIVED_SEGMENTS, &listed, &ignored) == DONE) {
        const uint64_t *numbers = (void *) listed.at;

        for (size_t i = 0; i < listed.length / sizeof *numbers; i++)
            if (numbers[i] == missing)
                missing++;
        if (missing <= self->head.number)
            self->checked = missing - 1;
    }
    bytes_free(&listed);
    manifest_check(self, place);
}

void
manifest_watch(struct manifest *self, struct blocking place, int directory)
{
    char path[NAME_BYTES];

    if (directory >= 0 && !self->has_gap &&
        !file_watch_start(&self->first_watch, directory, segment_path(self->head.first, path)))
        manifest_check_missing(self, place);
}

void
manifest_close(struct manifest *self)
{
    file_watch_stop(&self->first_watch);
    catalog_close(&self->index);
    small_times_fini(&self->indexed.small_times);
    bytes_free(&self->fresh.items);
    bytes_free(&self->flushing.items);
    bytes_free(&self->ready.items);
    free(self->compaction.after);
    *self = (struct manifest){ .index = NULL };
}

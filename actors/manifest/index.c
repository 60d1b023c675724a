/* index - stores the items of a manifest in its index, and finds them there. */
#include "actors/manifest/manifest.h"

#include "actors/manifest/thinning.h"
#include "base/names/object.h"

#include <stdlib.h>
#include <sys/param.h>

enum { PAGE_ITEMS = 256 };
enum { DUE_AT_ONCE_MS = 1 }; /* a time that has long passed */

uint64_t
manifest_key(struct view hash)
{
    uint64_t number = 0;

    for (size_t i = 0; i < sizeof number && i < hash.length; i++)
        number = number << 8 | (uint8_t) hash.at[i];
    return number;
}

/*
 * Return the key by which the index finds content. Small files sort by their time, which a rename
 * keeps, because a random key would touch another page of the index for each file.
 */
static uint64_t
content_key(const struct copy *copy, bool is_small)
{
    const uint64_t number = manifest_key(content_hash_view(copy->hash));

    return is_small ? copy->mtime_ns + (number & 0xfffff) : number;
}

bool
manifest_finds_after(const struct copy *copy, const struct message_item *row)
{
    return copy->stored.size > SMALL_COPY_BYTES || copy->mtime_ns == row->mtime_ns;
}

void
manifest_review_priors(struct manifest *self, const struct message_item *old_row)
{
    catalog_priors_make_due(self->index, manifest_key(old_row->hash), old_row->chain);
}

/* Add the keys by which we find an item of the history. */
static void
describe_history(const struct item *item, struct catalog_item *entry)
{
    const struct message_item *row = &item->row;

    entry->review_ns = row->end_use_ns + (path_is_in_snapshot(row->origin) ? 0 : HOUR_NS);
    if (item->copy.exists) {
        entry->version = manifest_key(content_hash_view(item->copy.hash));
    } else if (row->kind != NO_ROW) {
        entry->origin = row->origin;
        entry->arrival = row->arrival > 0 ? row->arrival : 1;
        entry->version = row->excluded && !row->holds ? 0 : manifest_key(row->hash);
        entry->chain = row->chain;
    }
}

/*
 * Return true if a reader of the present state can do without the item: a row that has ended before
 * the point, or a prior that its hash alone finds. Most items of a long history are of these kinds.
 */
static bool
index_omits(const struct manifest *self, const struct item *item)
{
    const bool is_whole_version = item->copy.exists && item->copy.chain == 0 && !item->row.moved;
    char path[PRIOR_PATH_BYTES];

    if (!self->filter.omits_history)
        return false;
    return item_ended_before_point(item, &self->newest) ||
        (is_whole_version && strcmp(item->path, prior_path(item->copy.hash, path)) == 0);
}

bool
item_is_in_focus(const struct item *item, const char *focus)
{
    const struct view path = item_origin(item), top = view_of(focus);

    return (path.length <= top.length && memcmp(path.at, focus, path.length) == 0) ||
        path_is_under(path, top) || path_is_internal(path) || path_is_in_snapshot(path);
}

/* Keep the sums of the versions right. Content of an unknown file counts under its own name. */
static void
count_version(struct manifest *self, const struct item *item)
{
    const struct view origin = item->row.origin.length > 0 ? item->row.origin : item->row.path;

    if (item->row.kind == NO_ROW && path_is_internal(item->row.path))
        catalog_version_put(self->index, item->path,
            item->copy.exists && item_is_history(item) ? origin : view_of(""),
            item->copy.stored.size);
}

/* For an unfinished item. */
static bool
is_failed_file(const struct message_item *row)
{
    return row->kind == PUT && !view_is(row->cause, cause_name(CAUSE_NONE));
}

void
index_put(struct manifest *self, const struct item *item, struct view packed, uint64_t due_ms)
{
    const struct copy *copy = &item->copy;
    struct catalog_item entry = { .path = item->path,
        .packed = packed,
        .content_id = item_content_id(item),
        .seq = copy->seq,
        .chain = copy->exists ? copy->chain : 0,
        .content = copy->exists ? content_key(copy, copy->stored.size <= SMALL_COPY_BYTES) : 0 };

    if (item->row.state != ITEM_APPLIED) {
        char *cause = view_dup(item->row.cause);

        entry.wanted = manifest_key(item->row.hash);
        entry.due_ms = due_ms;
        entry.lack = item_is_lacking(item) ? 1 + item->row.seq : 0;
        entry.position = item->row.position;
        cause_find(cause, &entry.cause);
        free(cause);
        if (is_failed_file(&item->row) && item->row.seq >= self->indexed.failures_below)
            self->indexed.failures_below = 0;
    }
    if (item_is_history(item))
        describe_history(item, &entry);
    self->indexed.old_rows_put += entry.arrival > 0;
    count_version(self, item);
    if (copy->exists && copy->stored.size <= SMALL_COPY_BYTES)
        small_times_put(&self->indexed.small_times,
            (struct small_time){ manifest_key(content_hash_view(copy->hash)), copy->mtime_ns });
    if (item->row.state == ITEM_APPLIED && !row_is_live(&item->row) && !copy->exists &&
        !item_is_history(item))
        catalog_item_delete(self->index, item->path);
    else
        catalog_item_put(self->index, &entry);
}

/*
 * Return true if the announced row `old` is newer than `next`, although `next` comes later in the
 * manifest. If the last item simply won:
 *
 *     1. Version 1 of /a is under way, and segment 10 announces version 2.
 *     2. Segment 11 calls version 1 applied. We write version 2, and crash.
 *     3. The replay ends with version 1, and has forgotten the hash of the file at /a.
 *
 * Positions are comparable only within a series, because a recovery or a snapshot may lower them.
 *
 * Test: an_announcement_keeps_the_copy_and_a_late_result_keeps_the_announcement, in
 * manifest_test.c.
 */
static bool
is_announced_later(const struct manifest *self, const struct message_item *old,
    const struct message_item *next)
{
    const bool series_differ = old->series != next->series && old->series != 0 && next->series != 0;

    if (old->state != ITEM_ANNOUNCED)
        return false;
    if (next->kind == NO_ROW) /* has no position */
        return next->arrival > 0 && next->arrival < old->arrival;
    if (series_differ && (old->series == self->head.series || next->series == self->head.series))
        return old->series == self->head.series;
    return old->position > next->position;
}

static void
note_removal(struct manifest *self, const struct item *item)
{
    const struct message_item *row = &item->row;

    if (row->kind == REMOVE && row->state == ITEM_APPLIED && !row->excluded &&
        item_is_valid_row(item, &self->newest) && row->seq > self->removed_seq)
        self->removed_seq = row->seq;
}

/*
 * Put the items of a segment into the index, and return how many of the bytes were valid. An
 * announcement says nothing about the copy, so the known copy stays.
 */
size_t
index_replay(struct manifest *self, struct view items)
{
    struct item item = { .path = NULL }, old = { .path = NULL };
    struct bytes packed = { NULL, 0, 0 };
    struct view rest = items;
    size_t length = 0;

    for (; item_next(&rest, &item); length = items.length - rest.length) {
        struct item merged = item;

        if (index_omits(self, &item))
            continue;
        row_replay(&merged.row, &self->head);
        note_removal(self, &merged);
        if (self->filter.focus && !item_is_in_focus(&item, self->filter.focus)) {
            if (item_is_valid_row(&merged, &self->newest))
                self->filter.omitted_seq = MAX(self->filter.omitted_seq, merged.row.seq);
            continue;
        }
        manifest_get(self, item.path, &old);
        if (item.row.state == ITEM_ANNOUNCED && !item.copy.exists)
            merged.copy = old.copy;
        if (old.row.state == ITEM_FAILED && item.row.state == ITEM_ANNOUNCED &&
            old.row.position == item.row.position)
            merged.row = old.row;
        if (is_announced_later(self, &old.row, &merged.row))
            merged.row = old.row;
        /* A saved index may still say that the row needs content which it has just given up. */
        if (item_is_history(&old) && old.row.kind == PUT &&
            (item.row.kind == NO_ROW || !view_equal(item.row.hash, old.row.hash)))
            manifest_review_priors(self, &old.row);
        self->had_plain |= item_has_plain_hash(&old) && !item_has_plain_hash(&merged);
        packed.length = 0;
        item_pack(&merged, &packed);
        index_put(self, &merged, bytes_view(&packed), DUE_AT_ONCE_MS);
    }
    item_fini(&old);
    bytes_free(&packed);
    return length;
}

bool
manifest_first(struct manifest *self, struct item_search search, struct item *item)
{
    struct bytes found = { NULL, 0, 0 };
    bool is_found;

    search.limit = 1;
    catalog_items(self->index, &search, &found);
    is_found = item_next(&(struct view){ found.at, found.length }, item);
    bytes_free(&found);
    return is_found;
}

bool
manifest_get(struct manifest *self, const char *path, struct item *item)
{
    return manifest_first(self, (struct item_search){ ITEMS_AT, .path = path }, item);
}

/*
 * Near the limit between small and large files, we search with both kinds of key. The caller may
 * know only the plain size, which is a little less than the stored size.
 */
void
manifest_find(struct manifest *self, const struct copy *wanted, uint64_t seq, size_t limit,
    struct bytes *found)
{
    struct item_search search = { ITEMS_WITH, .number = content_key(wanted, true), .seq = seq,
        .limit = limit };

    if (wanted->stored.size <= SMALL_COPY_BYTES)
        catalog_items(self->index, &search, found);
    search.number = content_key(wanted, false);
    if (wanted->stored.size > SMALL_COPY_BYTES / 2)
        catalog_items(self->index, &search, found);
}

bool
manifest_wants(struct manifest *self, struct view hash, const char *except)
{
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    bool is_wanted = false;

    catalog_items(self->index,
        &(struct item_search){ ITEMS_WANTING, .number = manifest_key(hash), .limit = 2 }, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);)
        is_wanted |= strcmp(item.path, except) != 0;
    bytes_free(&found);
    return is_wanted;
}

bool
manifest_has_below(struct manifest *self, enum item_query query, const char *path)
{
    struct bytes found = { NULL, 0, 0 };
    const size_t count =
        catalog_items(self->index, &(struct item_search){ query, path, .limit = 1 }, &found);

    bytes_free(&found);
    return count > 0;
}

/*
 * Read the next page. A page without a valid item ends the pages, so a damaged index causes no
 * endless loop.
 */
bool
manifest_next_page(struct manifest *self, struct item_pages *pages)
{
    pages->page.length = 0;
    catalog_items(self->index,
        &(struct item_search){ pages->query, pages->directory, pages->after, .limit = PAGE_ITEMS },
        &pages->page);
    pages->rest = bytes_view(&pages->page);
    return item_next(&(struct view){ pages->rest.at, pages->rest.length }, &pages->item);
}

bool
item_pages_next(struct item_pages *self)
{
    if (!item_next(&self->rest, &self->item))
        return false;
    strcpy(self->after, self->item.path);
    return true;
}

void
item_pages_fini(struct item_pages *self)
{
    item_fini(&self->item);
    bytes_free(&self->page);
}

/* Thousands of deferred rows may ask in turn, so remember a search that has found nothing. */
bool
manifest_has_failure_after(struct manifest *self, uint64_t seq)
{
    struct item_pages failed = { ITEMS_FAILED, .directory = "/" };
    uint64_t newest = 0;

    if (self->indexed.failures_below > 0 && self->indexed.failures_below - 1 <= seq)
        return false;
    while (newest <= seq && manifest_next_page(self, &failed))
        while (item_pages_next(&failed))
            if (is_failed_file(&failed.item.row) && failed.item.row.seq > newest)
                newest = failed.item.row.seq;
    item_pages_fini(&failed);
    if (newest <= seq)
        self->indexed.failures_below = newest + 1;
    return newest > seq;
}

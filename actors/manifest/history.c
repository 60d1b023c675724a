#include "actors/manifest/history.h"

#include "backends/place/place.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

const char *
history_point_path(uint64_t arrival, char path[PRIOR_PATH_BYTES])
{
    snprintf(path, PRIOR_PATH_BYTES, KEPT_POINTS "/%016" PRIx64, arrival);
    return path;
}

bool
history_point_has(uint64_t arrival, const struct message_item *row)
{
    return row_is_live(row) && row->arrival <= arrival &&
        (row->origin.length == 0 || arrival < row->end_arrival);
}

bool
history_is_left_behind(const struct message_item *row, const struct message_segment *head)
{
    const bool is_of_old_series = row->state == ITEM_APPLIED && row->series != head->series;

    return row->origin.length == 0 && is_of_old_series && head->series_arrival > 0 &&
        head->point_arrival > head->series_arrival;
}

/* ---- searches ------------------------------------------------------------------------------ */

bool
history_point_from(struct manifest *manifest, uint64_t arrival, struct item *point)
{
    char before[PRIOR_PATH_BYTES];

    history_point_path(arrival > 0 ? arrival - 1 : 0, before);
    return manifest_first(manifest,
        (struct item_search){ ITEMS_BELOW, KEPT_POINTS, .after = before }, point);
}

bool
history_row_after(struct manifest *manifest, const char *path, uint64_t arrival, struct item *row)
{
    return manifest_first(manifest, (struct item_search){ ITEMS_LATER, path, .arrival = arrival },
        row);
}

bool
history_row_before(struct manifest *manifest, const char *path, uint64_t arrival, struct item *row)
{
    return manifest_first(manifest, (struct item_search){ ITEMS_EARLIER, path, .arrival = arrival },
        row);
}

bool
history_row_with(struct manifest *manifest, const uint8_t hash[CONTENT_HASH_BYTES],
    uint64_t arrival, struct item *row)
{
    return manifest_first(manifest,
        (struct item_search){ ITEMS_ROWS_WITH, .number = manifest_key(content_hash_view(hash)),
            .arrival = arrival },
        row);
}

bool
history_row_of_chain(struct manifest *manifest, uint64_t chain, struct item *row)
{
    return manifest_first(manifest, (struct item_search){ ITEMS_CHAIN_ROWS, .number = chain }, row);
}

void
history_later_rows(struct manifest *manifest, const struct message_item *row, size_t limit,
    struct bytes *found)
{
    const struct item_search search = { ITEMS_ROWS_WITH, .number = manifest_key(row->hash),
        .arrival = row->arrival, .limit = limit };

    catalog_items(manifest->index, &search, found);
}

/* Append an item for the version of each found copy that an unfinished row may have replaced. */
static void
add_object_versions(struct bytes *found, size_t begin)
{
    struct bytes versions = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    for (struct view rest = view_after(bytes_view(found), begin); item_next(&rest, &item);) {
        char *path = item_replaced_version(&item);

        if (path)
            item_pack(&(struct item){ .row = row_of_file(view_of(path), item.row.path, 0),
                          .copy = item.copy },
                &versions);
        free(path);
    }
    bytes_add(found, bytes_view(&versions));
    bytes_free(&versions);
}

/*
 * Append the copies of a search. If there may be more than the limit, add the copy that has ended
 * first after the row. That copy has the row's own bytes, whatever a server has sent later.
 */
static void
find_nearest(struct manifest *manifest, struct item_search search, const struct message_item *row,
    struct bytes *found)
{
    struct bytes all = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    uint64_t nearest = UINT64_MAX;
    size_t end;

    if (catalog_items(manifest->index, &search, found) < search.limit || search.limit == 1)
        return;
    end = found->length;
    search.limit = SIZE_MAX;
    catalog_items(manifest->index, &search, &all);
    for (struct view rest = bytes_view(&all); item_next(&rest, &item);) {
        const uint64_t ended = item_is_history(&item) ? item.row.end_arrival : ARRIVAL_MAX;

        if (ended < row->end_arrival || ended >= nearest || item.copy.stored.size < row->size)
            continue;
        nearest = ended;
        found->length = end;
        item_pack(&item, found);
    }
    bytes_free(&all);
}

/*
 * Append the content files with the row's id. Their items may lack the row's hash for good, and the
 * row may not name them:
 *
 *     1. A crash loses the item of /a's content file, so we record it again with unknown bytes.
 *     2. A client renames /a to /b. We announce a new name for the content, but then use that file.
 *     3. A second crash loses that result, and the row of /b ends with the announced name.
 *
 * Test: a_version_finds_its_content_file_by_the_id, in query_test.c.
 */
static void
find_content_files(struct manifest *manifest, const struct message_item *row, size_t limit,
    struct bytes *found)
{
    char prefix[REDIRECTED_PATH_BYTES];
    const struct item_search search = { ITEMS_BELOW, REDIRECTED_DIRECTORY,
        .after = redirected_path(prefix, row->content_id), .limit = limit };
    struct bytes files = { NULL, 0, 0 };
    struct item file = { .path = NULL };

    if (row->holds)
        catalog_items(manifest->index, &search, &files);
    for (struct view rest = bytes_view(&files); item_next(&rest, &file);)
        if (redirected_id(file.row.path) == row->content_id && file.copy.exists)
            item_pack(&file, found);
    bytes_free(&files);
}

/*
 * Append the content files of later old rows with the same hash, since only they may have the id:
 *
 *     1. A client renames /a to /b, and a new rule moves our copy of /b into a content file.
 *     2. A crash loses the file's item, so we record the file again with unknown bytes.
 *     3. The row of /b ends before we have read the file. Now only that old row can tell where the
 *        content of /a is.
 *
 * Test: a_version_finds_the_content_file_of_a_later_name, in query_test.c.
 */
static void
find_later_content_files(struct manifest *manifest, const struct message_item *row, size_t limit,
    struct bytes *found)
{
    const size_t begin = found->length;
    struct bytes rows = { NULL, 0, 0 };
    struct item later = { .path = NULL };

    history_later_rows(manifest, row, LATER_ROWS, &rows);
    for (struct view rest = bytes_view(&rows); item_next(&rest, &later);)
        if (found->length == begin)
            find_content_files(manifest, &later.row, limit, found);
    bytes_free(&rows);
}

static void
find_content(struct manifest *manifest, const struct message_item *row, size_t limit,
    bool wants_nearest_prior, struct bytes *found)
{
    const struct item_search priors = { ITEMS_PRIORS_WITH, .number = manifest_key(row->hash),
        .limit = limit };
    const struct copy wanted =
        item_copy(&(struct item){ .row = *row }, (struct fingerprint){ .size = row->size });
    const struct view origin = row->origin.length > 0 ? row->origin : row->path;
    struct item present = { .path = NULL };
    char *path = view_dup(origin);
    const size_t begin = found->length;

    if (manifest_get(manifest, path, &present) && copy_has(&present.copy, row->hash))
        item_pack(&present, found);
    if (row->content_path.length > 0) {
        free(path);
        path = view_dup(row->content_path);
        if (manifest_get(manifest, path, &present) && present.copy.exists)
            item_pack(&present, found);
    }
    if (wants_nearest_prior)
        find_nearest(manifest, priors, row, found);
    else
        catalog_items(manifest->index, &priors, found);
    manifest_find(manifest, &wanted, 0, limit, found);
    find_nearest(manifest,
        (struct item_search){ ITEMS_CHAIN_COPIES, .number = row->chain, .limit = limit }, row,
        found);
    find_content_files(manifest, row, limit, found);
    if (found->length == begin && row->hash.length > 0)
        find_later_content_files(manifest, row, limit, found);
    add_object_versions(found, begin);
    item_fini(&present);
    free(path);
}

void
history_find_content(struct manifest *manifest, const struct message_item *row, size_t limit,
    struct bytes *found)
{
    find_content(manifest, row, limit, /* wants_nearest_prior: */ true, found);
}

void
history_sample_content(struct manifest *manifest, const struct message_item *row, size_t limit,
    struct bytes *found)
{
    find_content(manifest, row, limit, /* wants_nearest_prior: */ false, found);
}

enum availability
history_availability(struct manifest *manifest, const struct message_item *row)
{
    enum { CHAIN_COPIES = 4 }; /* the first one may be too short */
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    enum availability best = CONTENT_MISSING;

    history_find_content(manifest, row, row->chain > 0 ? CHAIN_COPIES : 1, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);)
        if (best != CONTENT_AVAILABLE)
            best = copy_lacks_append(&item.copy, row) ? CONTENT_DOUBTFUL : CONTENT_AVAILABLE;
    bytes_free(&found);
    return best;
}

/* ---- months --------------------------------------------------------------------------------- */

/* Return the time of the next daily point, or else that of the point in force. */
static uint64_t
next_day_ns(struct manifest *manifest, const struct message_item *point)
{
    const struct message_segment *head = &manifest->head;
    struct item next = { .row.arrival = point->arrival };
    uint64_t since_ns = head->point_arrival > 0 ? head->point_ns : head->clock_ns;

    for (uint64_t after = point->arrival;
         history_point_from(manifest, after + 1, &next) && next.row.arrival > after;
         after = next.row.arrival) {
        if (next.row.period_ns >= DAY_NS) {
            since_ns = next.row.since_ns;
            break;
        }
    }
    item_fini(&next);
    return since_ns;
}

struct month_facts
history_month_facts(struct manifest *manifest, const struct message_item *point)
{
    return (struct month_facts){ .end_ns = point->end_use_ns,
        .since_ns = point->since_ns,
        .next_ns = next_day_ns(manifest, point),
        .is_first_copy = point->is_first_copy };
}

bool
history_ends_month(struct manifest *manifest, const struct message_item *point)
{
    return point->period_ns >= DAY_NS &&
        (point->is_first_copy ||
            thinning_month_end_ns(point->since_ns) !=
                thinning_month_end_ns(next_day_ns(manifest, point)));
}

/*
 * The history around a month may become incomplete before its own retention has ended:
 *
 *     1. A backup lags from 31 October until 10 November, so October's point stays in force.
 *     2. On 2 December, a version from 2 November expires, which moves `complete_ns` past that point.
 *     3. Until 10 December, a reader would get no state at all for the end of October.
 *
 * Test: a_month_that_has_ended_late_is_offered_all_the_time, in query_test.c.
 *
 * After such a lag, an earlier point of that month is old by the calendar, too, and still whole.
 * Test: a_point_before_a_late_month_is_offered_while_it_is_kept, in query_test.c.
 *
 * A month's end stays one when keep_days is raised. Test: more_days_hide_no_month, in months_story.py.
 */
bool
history_is_month(struct manifest *manifest, const struct message_item *point)
{
    const struct message_segment *head = &manifest->head;
    const uint64_t keep_ns = head->keep_days * DAY_NS;
    const bool is_overtaken = point->since_ns < head->complete_ns &&
        (point->since_ns + keep_ns <= head->clock_ns || history_ends_month(manifest, point));

    return head->keep_months > 0 && point->since_ns >= head->months_ns &&
        (point->end_use_ns + keep_ns <= head->use_ns || is_overtaken);
}

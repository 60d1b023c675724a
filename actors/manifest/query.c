#include "actors/manifest/query.h"

#include "actors/manifest/thinning.h"
#include "backends/place/marker.h"
#include "base/names/object.h"

#include <stdio.h>
#include <sys/param.h>

enum { PAGE_STEPS = 512, PAGE_BYTES = 256 << 10, CHANGES_BYTES = 64 << 10 };
enum { SOURCES_MAX = 4, FORMS_MAX = 4, RECENT_ROWS = 64 };

struct history_query
history_query_of(const struct message_list_past *m, const char *path, const char *after)
{
    struct history_query query = { path, after,
        m->scope <= SCOPE_TREE ? (enum history_scope) m->scope : SCOPE_PATH, m->at_ns,
        m->is_consistent || path_is_in_snapshot(view_of(path)),
        m->rows <= ROWS_ALL ? (enum history_rows) m->rows : ROWS_AT_TIME, UINT64_MAX,
        m->rows == ROWS_ENDED };
    char *rest;

    if (query.wants_ended)
        query.rows = ROWS_LAST;
    if (query.rows == ROWS_ALL && *after) {
        query.until_ns = strtoull(after, &rest, 10);
        query.after = rest;
    }
    return query;
}

bool
history_query_has(const struct history_query *query, struct view path)
{
    if (path_is_internal(path) || path_is_in_uploads(path) ||
        (path_is_in_snapshot(path) && !path_is_in_snapshot(view_of(query->path))))
        return false;
    if (query->scope == SCOPE_PATH)
        return view_is(path, query->path);
    return path_is_under(path, view_of(query->path)) &&
        (query->scope == SCOPE_TREE || view_is(path_parent(path), query->path));
}

/*
 * The seq alone is not enough, because it may repeat. Nor can we require the same `changed_ns`: a
 * replay after a crash, or a lost catalog, gives a change a new time.
 */
bool
history_is_same_change(const struct message_item *one, const struct message_item *other)
{
    const bool has_same_entry = one->kind == other->kind && one->size == other->size &&
        one->mode == other->mode && (one->kind != PUT || one->mtime_ns == other->mtime_ns);
    const bool has_same_hash = one->hash.length > 0 && view_equal(one->hash, other->hash);

    if (one->seq == 0 || other->seq == 0)
        return has_same_entry && (has_same_hash || one->changed_ns == other->changed_ns);
    return has_same_entry && one->seq == other->seq;
}

/* ---- points --------------------------------------------------------------------------------- */

/* Take the points in the order of arrival. After a wrong clock, their times are in no order. */
static void
add_point(struct history_span *span, const struct message_segment *head, struct history_point point,
    uint64_t at_ns)
{
    const uint64_t usable_ns =
        point.is_month ? point.since_ns : MAX(point.since_ns, head->complete_ns);

    if (span->first_ns == 0 || usable_ns < span->first_ns)
        span->first_ns = usable_ns;
    if (point.since_ns > at_ns &&
        (span->nearest.arrival == 0 || point.since_ns < span->nearest.since_ns))
        span->nearest = point;
    if (span->point.is_month && point.since_ns <= at_ns && at_ns < usable_ns)
        return; /* it cannot answer, and must not hide the month */
    if (point.since_ns <= at_ns && point.since_ns >= span->point.since_ns) {
        span->point = point;
        span->next_point = (struct history_point){ .arrival = 0 };
    } else if (point.since_ns > at_ns && span->next_point.arrival == 0) {
        span->next_point = point;
    }
}

/*
 * Return true if files may have come and gone unseen between the span's point and the time:
 *
 *     1. A disk is away while a client creates a file, and removes it again.
 *     2. The catalog is lost. We promote the other backup, and later prune its history.
 *     3. The disk returns and reaches its next point, but gets no tombstone. No row shows the file.
 *
 * Test: a_backup_that_has_lagged_is_unsure_of_the_files_that_only_the_lost_catalog_knew, in
 * promote_loss_story.py.
 */
static bool
has_missed_tombstones(const struct history *self, const struct history_span *span,
    const struct history_query *query)
{
    const uint64_t next_seq = span->next_point.arrival > 0 ? span->next_point.seq : UINT64_MAX;

    return self->marker && !query->is_consistent && query->at_ns >= span->point.end_ns &&
        marker_lacks_tombstones(self->marker, span->point.seq, next_seq);
}

static struct history_span
points_around(struct manifest *manifest, uint64_t at_ns, bool is_of_snapshot)
{
    const struct message_segment *head = &manifest->head;
    struct item_pages pages = { ITEMS_BELOW, .directory = KEPT_POINTS };
    const struct message_item *kept = &pages.item.row;
    struct history_span span = { .reached_ns = 0 };

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages))
            if (!is_of_snapshot || thinning_keeps_snapshot(kept->period_ns))
                add_point(&span, head,
                    (struct history_point){ kept->arrival, kept->seq, kept->since_ns, kept->end_ns,
                        history_is_month(manifest, kept) },
                    at_ns);
    item_pages_fini(&pages);
    if (head->point_arrival > 0)
        add_point(&span, head,
            (struct history_point){ head->point_arrival, head->point_seq, head->point_ns,
                .end_ns = head->point_end_ns },
            at_ns);
    return span;
}

/*
 * A prune forgets all points that have arrived before the result. If we went by the date alone:
 *
 *     1. A machine starts with its clock in 1970, and the backup keeps a point with that date.
 *     2. The operator prunes what is older than a year, which should be nothing.
 *     3. The point from 1970 is the newest up to that time, and takes all earlier months with it.
 *
 * Test: a_point_from_a_clock_that_was_behind_lets_no_prune_take_later_months, in
 * backup_months_test.c.
 */
struct history_point
history_last_point(struct manifest *manifest, uint64_t at_ns)
{
    const struct message_segment *head = &manifest->head;
    struct item_pages pages = { ITEMS_BELOW, .directory = KEPT_POINTS };
    const struct message_item *kept = &pages.item.row;
    struct history_point last = { .arrival = 0 };
    bool has_later = false;

    while (!has_later && manifest_next_page(manifest, &pages))
        while (!has_later && item_pages_next(&pages)) {
            if (kept->since_ns <= at_ns)
                last = (struct history_point){ kept->arrival, kept->seq, kept->since_ns,
                    .end_ns = kept->end_ns };
            has_later = at_ns < kept->since_ns && kept->since_ns <= head->clock_ns;
        }
    item_pages_fini(&pages);
    if (has_later || head->point_arrival == 0 || head->point_ns > at_ns)
        return last;
    return (struct history_point){ head->point_arrival, head->point_seq, head->point_ns,
        .end_ns = head->point_end_ns };
}

/*
 * A month was the primary's state for an instant at least, but never beyond the date of another point:
 *
 *     1. On 2 September, the clock jumps ten years ahead, and a change ends the point at that date.
 *     2. The clock is corrected. The point stays as a month, and the rest of September expires.
 *     3. A reader would get it as the exact state of 15 September.
 *
 * Test: a_clock_that_has_jumped_makes_no_month_pass_for_a_later_state, in months_story.py.
 */
static void
bound_month(struct history_span *span)
{
    const bool has_false_end =
        span->nearest.arrival > 0 && span->nearest.since_ns < span->point.end_ns;

    span->point.end_ns = MAX(has_false_end ? 0 : span->point.end_ns, span->point.since_ns + 1);
    span->next_point = span->nearest;
}

static struct history_span
span_at(const struct history *self, const struct history_query *query)
{
    const uint64_t at_ns = query->at_ns;
    const struct message_segment *head = &self->manifest->head;
    struct history_span span =
        points_around(self->manifest, at_ns, path_is_in_snapshot(view_of(query->path)));
    const bool is_month = span.point.is_month && head->series != 0;

    if (is_month)
        bound_month(&span);
    span.reached_ns = MAX(span.next_point.since_ns, MAX(span.point.since_ns, span.point.end_ns));
    if (is_month && (query->is_consistent || at_ns < span.point.end_ns))
        return span;
    if (at_ns < head->complete_ns || head->series == 0 ||
        has_missed_tombstones(self, &span, query)) {
        span.month_ns = is_month ? span.point.since_ns : 0;
        span.point = (struct history_point){ .arrival = 0 };
    }
    return span;
}

/* ---- the rows of one path ------------------------------------------------------------------- */

/* Return the number of pending rows up to this path. */
static size_t
pending_up_to(const struct history *self, const char *path)
{
    size_t low = 0, high = self->pending_count;

    while (low < high) {
        const size_t middle = (low + high) / 2;

        if (strcmp(self->pending[middle]->path, path) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool
present_row(const struct history *self, const char *path, struct item *item)
{
    const struct message_segment *head = &self->manifest->head;
    const size_t count = pending_up_to(self, path);
    struct bytes packed = { NULL, 0, 0 };

    if (count > 0 && strcmp(self->pending[count - 1]->path, path) == 0) {
        item_pack(self->pending[count - 1], &packed);
        item_next(&(struct view){ packed.at, packed.length }, item);
        bytes_free(&packed);
    } else if (manifest_get(self->manifest, path, item) &&
        history_is_left_behind(&item->row, head)) {
        row_end_with_series(&item->row, head);
    }
    if (item->row.kind == NO_ROW)
        item_fini(item);
    row_to_answer(&item->row);
    return item->path;
}

/* Find the nearest old row on one side of the arrival. */
static bool
old_row(const struct history *self, enum item_query side, const char *path, uint64_t arrival,
    struct item *item)
{
    manifest_first(self->manifest, (struct item_search){ side, path, .arrival = arrival }, item);
    old_row_to_answer(&item->row);
    return item->path;
}

bool
history_previous(const struct history *self, const char *path, struct item *row)
{
    const uint64_t arrival = row->path ? row->row.arrival : ARRIVAL_MAX;

    return (!row->path && present_row(self, path, row)) ||
        old_row(self, ITEMS_EARLIER, path, arrival, row);
}

/*
 * Return true if the row counts at the time of the query. A row that has arrived after the point,
 * but claims a time well before it, has a false date.
 */
static bool
has_begun(const struct message_item *row, const struct history_point *point,
    const struct history_query *query)
{
    const uint64_t since_ns = row_since_ns(row);

    if (point->arrival > 0 && row->arrival <= point->arrival)
        return true;
    return !query->is_consistent && since_ns <= query->at_ns &&
        since_ns + SECOND_NS >= point->since_ns;
}

/*
 * Return true if the old row `form` only repeats the change `last`, and the path's next change has
 * begun. A new key gives a change another row, which may count only from its arrival:
 *
 *     1. The key changes, and a client removes the file at 12:00.
 *     2. The lagging backup gets the row with the new key at 12:05, and then the tombstone.
 *     3. At 12:02 the file was gone, although the row before the tombstone has not begun.
 *
 * The row of that next change may have been thinned out, but the end of the form still dates it.
 *
 * Test: a_late_row_with_a_new_key_hides_no_earlier_removal, in query_test.c.
 */
static bool
is_overtaken_form(const struct history *self, const struct history_query *query, const char *path,
    const struct history_point *point, const struct item *last, const struct item *form)
{
    struct item later = { .row = form->row };
    bool has_later = last->path != NULL, is_overtaken = false;

    while (has_later && !is_overtaken && later.row.end_arrival > 0 &&
        history_is_same_change(&last->row, &later.row)) {
        const struct message_item end = { .arrival = later.row.end_arrival,
            .since_ns = later.row.end_ns };

        has_later = old_row(self, ITEMS_LATER, path, later.row.arrival, &later) ||
            present_row(self, path, &later);
        is_overtaken =
            has_begun(&end, point, query) || (has_later && has_begun(&later.row, point, query));
    }
    item_fini(&later);
    return is_overtaken;
}

static void
find_rows_around(const struct history *self, const struct history_query *query, const char *path,
    const struct history_point *point, struct item *last, struct item *next)
{
    old_row(self, ITEMS_EARLIER, path, point->arrival + 1, last);
    while (old_row(self, ITEMS_LATER, path, last->path ? last->row.arrival : 0, next) &&
        (has_begun(&next->row, point, query) ||
            is_overtaken_form(self, query, path, point, last, next)))
        item_move(last, next);
    if (!next->path && present_row(self, path, next) && has_begun(&next->row, point, query))
        item_move(last, next);
}

/* Find the last file or directory of a path, whether or not it has ended. */
static void
find_last_row(const struct history *self, const char *path, struct item *last)
{
    while (history_previous(self, path, last) && last->row.kind == REMOVE)
        ;
}

/*
 * A new key gives a version a second row with the same dates. If the reader cannot verify that row,
 * take the values of an earlier row of the same change. The row then points into `earlier`.
 */
static void
choose_form(const struct history *self, const char *path, struct message_item *row,
    struct item *earlier)
{
    uint64_t arrival = row->arrival;

    if (!self->is_authentic || row->kind != PUT || self->is_authentic(self->context, row))
        return;
    while (arrival > 1 && old_row(self, ITEMS_EARLIER, path, arrival, earlier) &&
        history_is_same_change(&earlier->row, row)) {
        if (self->is_authentic(self->context, &earlier->row)) {
            row_take_proof(row, &earlier->row);
            return;
        }
        arrival = earlier->row.arrival;
    }
}

/* In a new series, a path may be gone although its present row has not ended. */
static bool
omits_present_rows(const struct history *self, const struct history_query *query)
{
    const struct message_segment *head = &self->manifest->head;

    return query->wants_ended && head->series != 0 && head->series_arrival == 0 &&
        head->cursor >= head->since;
}

static bool
exists_now(const struct history *self, const char *path)
{
    struct item present = { .path = NULL };
    const bool exists = present_row(self, path, &present) && present.row.kind != REMOVE;

    item_fini(&present);
    return exists;
}

static void
add_pair(const struct history *self, const struct history_query *query, const char *path,
    struct history_page *page)
{
    struct item last = { .path = NULL }, next = { .row.kind = NO_ROW }, earlier = { .path = NULL };

    if (omits_present_rows(self, query) && exists_now(self, path))
        return;
    if (query->rows == ROWS_LAST)
        find_last_row(self, path, &last);
    else
        find_rows_around(self, query, path, &page->span.point, &last, &next);
    if (last.path)
        choose_form(self, path, &last.row, &earlier);
    if (last.path || next.path) {
        row_relocate(&last.row, view_of(path));
        row_relocate(&next.row, view_of(path));
        item_pack(&(struct item){ .row = last.row }, &page->rows);
        item_pack(&(struct item){ .row = next.row }, &page->rows);
    }
    item_fini(&earlier);
    item_fini(&last);
    item_fini(&next);
}

/* Add the path's rows up to a time, the newest first. A full page ends within the path. */
static void
add_changes(const struct history *self, const char *path, uint64_t until_ns,
    struct history_page *page)
{
    struct item item = { .path = NULL };

    while (!page->end && history_previous(self, path, &item)) {
        if (row_since_ns(&item.row) > until_ns)
            continue;
        row_report_content(&item.row,
            item.row.kind != PUT ||
                history_availability(self->manifest, &item.row) == CONTENT_AVAILABLE);
        item_pack(&(struct item){ .row = item.row }, &page->rows);
        if (page->rows.length >= CHANGES_BYTES)
            page->end = view_dup(view_of(path));
    }
    item_fini(&item);
}

static void
add_rows(const struct history *self, const struct history_query *query, const char *path,
    struct history_page *page)
{
    if (query->rows == ROWS_ALL)
        add_changes(self, path, UINT64_MAX, page);
    else
        add_pair(self, query, path, page);
}

/* ---- pages ---------------------------------------------------------------------------------- */

static struct view
lower(struct view one, struct view other)
{
    return one.length == 0 || (other.length > 0 && view_compare(other, one) < 0) ? other : one;
}

/* Replace `path` with the next path below the query's that has a present, old or pending row. */
static bool
next_path(const struct history *self, const struct history_query *query,
    char path[PATH_BYTES_MAX + 1])
{
    const char *directory = query->path;
    const size_t index = pending_up_to(self, path);
    struct item present = { .path = NULL }, old = { .path = NULL };
    struct view next;

    if (!omits_present_rows(self, query))
        manifest_first(self->manifest,
            (struct item_search){ ITEMS_BELOW, directory, .after = path }, &present);
    manifest_first(self->manifest,
        (struct item_search){ ITEMS_OLD_BELOW, directory, .after = path }, &old);
    next = lower(present.row.path, old.row.origin);
    if (index < self->pending_count &&
        path_is_under(self->pending[index]->row.path, view_of(directory)))
        next = lower(next, self->pending[index]->row.path);
    if (next.length > 0)
        snprintf(path, PATH_BYTES_MAX + 1, "%.*s", VIEW(next));
    item_fini(&present);
    item_fini(&old);
    return next.length > 0;
}

bool
history_query_skip_tree(const struct history_query *query, char path[PATH_BYTES_MAX + 1])
{
    char *slash = strchr(path + strlen(query->path) + 1, '/');

    if (!slash || slash[1] == '\xff' ||
        (query->scope == SCOPE_TREE &&
            !path_is_internal((struct view){ path, (size_t) (slash - path) })))
        return false;
    strcpy(slash + 1, "\xff");
    return true;
}

void
history_page(const struct history *self, const struct history_query *query,
    struct history_page *page)
{
    const bool resumes_path =
        query->rows == ROWS_ALL && query->after && history_query_has(query, view_of(query->after));
    char path[PATH_BYTES_MAX + 1];

    history_page_fini(page);
    page->span = span_at(self, query);
    if (resumes_path)
        add_changes(self, query->after, query->until_ns, page);
    else if (query->scope == SCOPE_PATH)
        add_rows(self, query, query->path, page);
    if (query->scope == SCOPE_PATH || page->end)
        return;
    snprintf(path, sizeof path, "%s/", query->path[1] ? query->path : "");
    if (query->after && strcmp(query->after, path) > 0)
        snprintf(path, sizeof path, "%s", query->after);
    for (size_t steps = 0; steps < PAGE_STEPS && page->rows.length < PAGE_BYTES; steps++) {
        if (!next_path(self, query, path))
            return;
        if (history_query_has(query, view_of(path)))
            add_rows(self, query, path, page);
        else
            history_query_skip_tree(query, path);
        if (page->end)
            return;
    }
    page->end = view_dup(view_of(path));
}

void
history_page_fini(struct history_page *page)
{
    bytes_free(&page->rows);
    free(page->end);
    *page = (struct history_page){ .end = NULL };
}

/* ---- content -------------------------------------------------------------------------------- */

/* Append a source, unless the list has that source. */
static void
add_source(struct item source, struct view hash, struct bytes *found)
{
    struct item known = { .path = NULL };
    bool is_known = false;

    for (struct view rest = bytes_view(found); item_next(&rest, &known);)
        is_known |= view_equal(known.row.path, source.row.path) && view_equal(known.row.hash, hash);
    row_to_source(&source.row, hash);
    if (!is_known)
        item_pack(&source, found);
}

/* Guess the paths of other rows with this hash: a crash may have lost a renamed file's item. */
static void
add_other_names(struct manifest *manifest, const struct message_item *row, struct bytes *found)
{
    const struct item_search search = { ITEMS_WANTING, .number = manifest_key(row->hash),
        .limit = SOURCES_MAX };
    struct bytes items = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    catalog_items(manifest->index, &search, &items);
    history_later_rows(manifest, row, SOURCES_MAX, &items);
    for (struct view rest = bytes_view(&items); item_next(&rest, &item);) {
        add_source((struct item){ .row = { .path = item_origin(&item), .kind = NO_ROW } },
            row->hash, found);
        if (item.row.content_path.length > 0)
            add_source((struct item){ .row = { .path = item.row.content_path, .kind = NO_ROW } },
                row->hash, found);
    }
    bytes_free(&items);
}

static void
add_prior(const uint8_t hash[CONTENT_HASH_BYTES], const struct message_item *row,
    struct bytes *found)
{
    char path[PRIOR_PATH_BYTES];

    add_source((struct item){ .row = { .path = view_of(prior_path(hash, path)), .kind = NO_ROW } },
        row->hash, found);
}

/*
 * Guess the prior of a file that has the row as its prefix. A crash may have come after the file was
 * replaced or removed, and before the item of its prior. That file was a recorded copy; or, if the
 * items of the last appends are lost as well, a later version of the chain.
 */
static void
add_unlisted_priors(struct manifest *manifest, struct view items, const struct message_item *row,
    struct bytes *found)
{
    const struct history history = { .manifest = manifest };
    struct item item = { .path = NULL }, later = { .path = NULL };
    char *path = view_dup(row->path);

    while (item_next(&items, &item))
        if (item.copy.exists && !item_is_history(&item))
            add_prior(item.copy.hash, row, found);
    for (int i = 0; i < RECENT_ROWS && history_previous(&history, path, &later); i++)
        if (later.row.chain == row->chain && later.row.size > row->size &&
            later.row.hash.length > 0)
            add_prior((const uint8_t *) later.row.hash.at, row, found);
    item_fini(&item);
    item_fini(&later);
    free(path);
}

/*
 * Append the files that may have the row's content. The prior's name comes last: a job may be
 * moving the content there right now, and in the other order a reader could miss it under both
 * names.
 */
static void
add_sources(struct manifest *manifest, const struct message_item *row, struct bytes *found)
{
    struct bytes items = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    if (row->hash.length == 0)
        return;
    history_find_content(manifest, row, SOURCES_MAX, &items);
    for (struct view rest = bytes_view(&items); item_next(&rest, &item);)
        add_source(item, row->hash, found);
    add_source((struct item){ .row = row_of_file(row->path, view_of(""), 0) }, row->hash, found);
    add_other_names(manifest, row, found);
    if (row->chain > 0)
        add_unlisted_priors(manifest, bytes_view(&items), row, found);
    add_prior((const uint8_t *) row->hash.at, row, found);
    bytes_free(&items);
}

/* Append the listed copies with the row's hash. */
static void
add_copies(struct manifest *manifest, const struct message_item *row, struct bytes *found)
{
    struct bytes items = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    history_find_content(manifest, row, SOURCES_MAX, &items);
    for (struct view rest = bytes_view(&items); item_next(&rest, &item);)
        add_source(item, row->hash, found);
    bytes_free(&items);
}

/* Append the small copies that have the row's hash, but another time. */
static void
add_small_copies(struct manifest *manifest, const struct message_item *row, struct bytes *found)
{
    const struct small_time time = small_times_get(manifest, manifest_key(row->hash));

    if (time.key != 0)
        add_copies(manifest,
            &(struct message_item){ .path = row->path,
                .size = row->size,
                .mtime_ns = time.mtime_ns,
                .hash = row->hash },
            found);
}

void
history_copies(const struct history *self, struct view rows, struct bytes *found)
{
    struct item wanted = { .path = NULL };
    const struct message_item *row = &wanted.row;

    for (struct view rest = rows; item_next(&rest, &wanted) && row->hash.length > 0;)
        add_copies(self->manifest, row, found);
    for (struct view rest = rows; found->length == 0 && item_next(&rest, &wanted);)
        if (row->size > 0 && row->size <= SMALL_COPY_BYTES)
            add_small_copies(self->manifest, row, found);
    for (struct view rest = rows; item_next(&rest, &wanted) && row->hash.length > 0;) {
        add_other_names(self->manifest, row, found);
        add_prior((const uint8_t *) row->hash.at, row, found);
    }
    item_fini(&wanted);
}

void
history_sources(const struct history *self, const struct message_item *row, struct bytes *found)
{
    struct item own = { .path = NULL };
    char *path = view_dup(row->path);

    add_sources(self->manifest, row, found);
    for (unsigned forms = 0; forms < FORMS_MAX && history_previous(self, path, &own);)
        if (history_is_same_change(&own.row, row)) {
            add_sources(self->manifest, &own.row, found);
            forms++;
        }
    item_fini(&own);
    free(path);
}

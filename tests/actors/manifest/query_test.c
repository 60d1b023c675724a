/* Questions about the past, to an index in memory. Arrivals are times here. */

#include "actors/past/past.h"

#include "actors/manifest/prune_scope.h"
#include "actors/manifest/thinning.h"
#include "backends/place/place.h"
#include "tests/actors/support/catalog_fixture.h"
#include "tests/check.h"

enum { FILES = 3000 };

static struct manifest manifest;
static struct history history = { .manifest = &manifest };
static struct bytes listed;

static void
begin(void)
{
    struct report report;

    manifest_close(&manifest);
    check(catalog_open_index(&manifest.index, NULL, &report) == DONE);
    manifest.head =
        (struct message_segment){ .series = 1, .keep_days = 1, .point_arrival = 1, .point_ns = 1 };
    history.pending_count = 0;
}

static struct message_item
row_of(const char *path, uint64_t time)
{
    return (struct message_item){ .path = view_of(path),
        .seq = time,
        .changed_ns = time,
        .arrival = time,
        .state = ITEM_APPLIED,
        .series = 1 };
}

/* Store a row. A row with an end is an old row. */
static void
put_row(struct message_item row, uint64_t end)
{
    static unsigned count;
    char *name = end > 0 ? memory_print(OLD_ROWS "/%08u", count++) : view_dup(row.path);
    struct item item = { row, .path = name };

    item.row.path = view_of(name);
    item.row.origin = end > 0 ? row.path : view_of("");
    item.row.end_arrival = item.row.end_use_ns = end;
    item.row.end_ns = row.end_ns > 0 ? row.end_ns : end;
    manifest_put(&manifest, &item, 0);
    item_fini(&item);
}

static void
put(const char *path, enum change_kind kind, uint64_t time, uint64_t end)
{
    struct message_item row = row_of(path, time);

    row.kind = kind;
    put_row(row, end);
}

static bool has_gap; /* of the last path that was listed */

static bool
add_path(void *context, const char *path, const struct past_version *version)
{
    (void) context;
    if (version->row) {
        bytes_add_text(&listed, path);
        bytes_add_text(&listed, " ");
        has_gap = version->has_gap;
    }
    return true;
}

/* Return true if a single page has the whole directory, and has these paths. */
static bool
lists(const char *directory, uint64_t time, const char *paths)
{
    const struct history_query query = { directory, .scope = SCOPE_CHILDREN, .at_ns = time };
    struct history_page page = { .end = NULL };
    char after[PATH_BYTES_MAX + 1];
    bool has_more;

    listed.length = 0;
    history_page(&history, &query, &page);
    has_more = past_merge_pages(&page, 1, &query, add_path, NULL, after);
    history_page_fini(&page);
    return !has_more && view_is(bytes_view(&listed), paths);
}

static void
a_listing_skips_the_trees_of_its_children(void)
{
    char path[32];

    begin();
    put("/a", MKDIR, 10, 0);
    put("/a-1", PUT, 10, 0);
    put("/a/\xff\xff", PUT, 10, 0);
    put("/a0", PUT, 10, 30);
    put("/a0", REMOVE, 30, 30);
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(path, sizeof path, "/a/%08u", i);
        put(path, PUT, 10, 20);
        put(path, PUT, 20, 0);
    }
    check(lists("/", 9, ""));
    check(lists("/", 29, "/a /a-1 /a0 "));
    check(lists("/", 30, "/a /a-1 "));
}

static void
a_pending_row_replaces_the_row_of_the_index(void)
{
    struct item removed = { row_of("/d/a", 20), .path = (char[]){ "/d/a" } };
    const struct item new = { row_of("/d/b", 20), .path = (char[]){ "/d/b" } };

    begin();
    put("/d/a", PUT, 10, 0);
    put("/d/a", PUT, 10, 20);
    removed.row.kind = REMOVE;
    history = (struct history){ &manifest, (const struct item *[]){ &removed, &new },
        .pending_count = 2 };
    check(lists("/d", 19, "/d/a "));
    check(lists("/d", 20, "/d/b "));
}

static void
a_row_of_an_earlier_series_ends_with_that_series(void)
{
    begin();
    put("/a", PUT, 10, 0);
    manifest.head.series = 2;
    manifest.head.series_arrival = manifest.head.series_ns = 20;
    manifest.head.point_arrival = manifest.head.point_ns = 30;
    check(lists("/", 19, "/a "));
    check(lists("/", 30, ""));
}

static void
a_late_row_with_a_new_key_hides_no_earlier_removal(void)
{
    struct message_item form = row_of("/a", 10), removal = row_of("/a", 20);

    begin();
    put("/a", PUT, 10, 30);
    form.arrival = form.since_ns = 30;
    put_row(form, 31);
    removal.kind = REMOVE;
    removal.arrival = 31;
    put_row(removal, 31);
    check(lists("/", 19, "/a "));
    check(lists("/", 25, ""));
}

static bool
has_path(struct bytes *take, const char *path)
{
    struct item item = { .path = NULL };
    bool is_found = false;

    for (struct view rest = bytes_view(take); item_next(&rest, &item);)
        is_found |= view_is(item.row.path, path);
    bytes_free(take);
    return is_found;
}

/* A client has renamed /a to /b, and then to /c. A crash has lost the item of /c's content file. */
static void
a_version_finds_the_content_file_of_a_later_name(void)
{
    char path[] = REDIRECTED_DIRECTORY "/0000000000000002-0000000000000003";
    const struct item unknown = { { view_of(path), .kind = NO_ROW, .state = ITEM_APPLIED },
        { .exists = true, .stored.hash = { 1 } }, path };
    struct message_item a = row_of("/a", 10), b = row_of("/b", 20), c = row_of("/c", 30);
    struct bytes found = { NULL, 0, 0 }, sources = { NULL, 0, 0 };
    uint8_t hash[CONTENT_HASH_BYTES];

    begin();
    content_hash_of(view_of("text"), hash);
    a.hash = b.hash = c.hash = content_hash_view(hash);
    c.holds = true;
    c.content_id = 2;
    c.content_path = view_of(path);
    put_row(a, 20);
    put_row(b, 30);
    put_row(c, 40);
    history_sources(&history, &a, &sources);
    check(has_path(&sources, path));
    manifest_put(&manifest, &unknown, 0); /* as the next session does */
    history_find_content(&manifest, &a, 1, &found);
    check(has_path(&found, path));
}

/* The row has ended with its announced name, which no file has got. */
static void
a_version_finds_its_content_file_by_the_id(void)
{
    char path[] = REDIRECTED_DIRECTORY "/0000000000000002-0000000000000003";
    const struct item unknown = { { view_of(path), .kind = NO_ROW, .state = ITEM_APPLIED },
        { .exists = true, .stored.hash = { 1 } }, path };
    struct message_item row = row_of("/a", 10);
    struct bytes found = { NULL, 0, 0 };
    uint8_t hash[CONTENT_HASH_BYTES];

    begin();
    manifest_put(&manifest, &unknown, 0);
    content_hash_of(view_of("text"), hash);
    row.hash = content_hash_view(hash);
    row.holds = true;
    row.content_id = 1;
    history_find_content(&manifest, &row, 1, &found);
    check(found.length == 0);
    row.content_id = 2;
    row.content_path = view_of(REDIRECTED_DIRECTORY "/0000000000000002-0000000000000004");
    history_find_content(&manifest, &row, 1, &found);
    check(has_path(&found, path));
}

/* A crash has lost the result of an append, and the item of the prior that a removal has made. */
static void
a_version_finds_its_content_in_the_prior_of_a_later_append(void)
{
    const uint8_t head[CONTENT_HASH_BYTES] = { 1 }, whole[CONTENT_HASH_BYTES] = { 2 };
    struct message_item first = row_of("/a", 10), appended = row_of("/a", 20);
    struct bytes sources = { NULL, 0, 0 };
    char prior[PRIOR_PATH_BYTES];

    begin();
    first.chain = appended.chain = 20;
    first.hash = content_hash_view(head);
    appended.hash = content_hash_view(whole);
    appended.size = 1;
    put_row(first, 20);
    put_row(appended, 30);
    history_sources(&history, &first, &sources);
    check(has_path(&sources, prior_path(whole, prior)));
}

static void
a_late_row_with_a_new_key_hides_no_thinned_version(void)
{
    struct message_item form = row_of("/a", 10), last = row_of("/a", 40);

    begin();
    put("/a", PUT, 10, 30);
    form.arrival = form.since_ns = 30;
    form.end_ns = last.previous_seq = 20; /* the thinned version */
    put_row(form, 31);
    put_row(last, 0);
    check(lists("/", 19, "/a ") && !has_gap);
    check(lists("/", 25, "/a ") && has_gap);
}

/* Preview a prune of so many deleted files with one content, and return the steps of the index. */
static int
steps_of_preview(unsigned files, uint64_t before_ns, unsigned lost)
{
    const struct copy copy = { .exists = true,
        .hash = { 1 },
        .stored = { .size = 4, .hash = { 1 } } };
    char name[PRIOR_PATH_BYTES], path[32], text[REPORT_TEXT_BYTES];
    struct item prior;

    begin();
    prior_path(copy.hash, name);
    prior = item_prior(&copy, name, view_of("/0"), false, (struct item_end){ .use_ns = 1 });
    manifest_put(&manifest, &prior, 0);
    for (unsigned i = 0; i < files; i++) {
        struct message_item row;

        snprintf(path, sizeof path, "/%u", i);
        row = row_of(path, 10 + i);
        row.hash = content_hash_view(copy.hash);
        put_row(row, 1000 + i);
    }
    catalog_steps(manifest.index);
    prune_describe_losses(&manifest, &(struct prune_scope){ "", .before_ns = before_ns }, NULL,
        text);
    check(strtoul(text, NULL, 10) == lost);
    return catalog_steps(manifest.index);
}

static void
a_preview_of_a_prune_takes_linear_time_with_equal_files(void)
{
    check(steps_of_preview(400, 2000, 400) < 5 * steps_of_preview(100, 2000, 100));
    /* The last file has ended too late, so its content stays for all of them. */
    check(steps_of_preview(400, 1398, 0) < 5 * steps_of_preview(100, 1098, 0));
}

/* ---- equal files in a versioned bucket, which has a prior for each of them ---- */

static const struct copy equal_copy = { .exists = true,
    .hash = { 1 },
    .stored = { .size = 4, .hash = { 1 } } };

static void
put_equal_file(unsigned number, uint64_t end)
{
    char *path = memory_print("/%u", number);
    char *name = memory_print(OBJECT_VERSIONS "/v%s", path);
    const struct item prior =
        item_prior(&equal_copy, name, view_of(path), false, (struct item_end){ .use_ns = end });
    struct message_item row = row_of(path, 10 + number);

    row.hash = content_hash_view(equal_copy.hash);
    put_row(row, end);
    manifest_put(&manifest, &prior, 0);
    free(name);
    free(path);
}

static void
begin_with_equal_files(unsigned files)
{
    begin();
    for (unsigned i = 0; i < files; i++)
        put_equal_file(i, 1000 + i);
    catalog_steps(manifest.index);
}

/* Preview a prune, and then ask about each prior as the prune does. */
static int
steps_of_prune(unsigned files)
{
    const struct prune_scope scope = { "", .before_ns = 2000 };
    struct prune_cache cache = { &manifest, &scope, .known = NULL };
    char text[REPORT_TEXT_BYTES];

    begin_with_equal_files(files);
    prune_describe_losses(&manifest, &scope, NULL, text);
    check(strtoul(text, NULL, 10) == files);
    for (unsigned i = 0; i < files; i++)
        check(prune_cache_covers(&cache, &(struct item){ .copy = equal_copy }));
    prune_cache_fini(&cache);
    return catalog_steps(manifest.index);
}

static void
a_prune_takes_linear_time_with_equal_priors(void)
{
    check(steps_of_prune(400) < 5 * steps_of_prune(100));
}

static void
a_prune_sees_a_row_that_ends_meanwhile(void)
{
    const struct prune_scope scope = { "", .before_ns = 2000 };
    struct prune_cache cache = { &manifest, &scope, .known = NULL };

    begin_with_equal_files(100);
    check(prune_cache_covers(&cache, &(struct item){ .copy = equal_copy }));
    put_equal_file(100, 3000);
    check(!prune_cache_covers(&cache, &(struct item){ .copy = equal_copy }));
    prune_cache_fini(&cache);
}

/* Review as expiry.c does: a due row goes, and a prior stays while any row is left. */
static void
review_until(uint64_t time, unsigned *rows, unsigned *priors)
{
    struct item due = { .path = NULL };

    while (
        manifest_first(&manifest, (struct item_search){ ITEMS_TO_REVIEW, .number = time }, &due)) {
        if (due.copy.exists && *rows > 0) {
            catalog_item_postpone(manifest.index, due.path, INT64_MAX);
            continue;
        }
        if (!due.copy.exists)
            manifest_review_priors(&manifest, &due.row);
        --*(due.copy.exists ? priors : rows);
        manifest_forget(&manifest, due.path);
    }
    item_fini(&due);
}

static int
steps_of_expiry(unsigned files)
{
    unsigned rows = files, priors = files;

    begin_with_equal_files(files);
    review_until(HOUR_NS + 1000 + files / 2, &rows, &priors);
    check(rows > 0 && rows < files && priors == files);
    review_until(2 * HOUR_NS, &rows, &priors);
    check(rows == 0 && priors == 0);
    return catalog_steps(manifest.index);
}

static void
an_expiry_takes_linear_time_with_equal_priors(void)
{
    check(steps_of_expiry(400) < 5 * steps_of_expiry(100));
}

/* ---- failed rows ---- */

static void
put_failure(unsigned seq, enum change_kind kind, enum cause cause)
{
    char path[32];
    struct item item = { .path = path };

    snprintf(path, sizeof path, "/%u", seq);
    item.row = row_of(path, seq);
    item.row.kind = kind;
    row_fail(&item.row, 1, 1, RETRY, &(struct report){ cause, "" });
    manifest_put(&manifest, &item, 1);
}

/* Each deferred row asks about newer failures, as moved.c does for an archived file. */
static int
steps_of_deferred_rows(unsigned rows)
{
    begin();
    put_failure(1, PUT, CAUSE_IO);
    for (unsigned seq = 2; seq < rows; seq++)
        put_failure(seq, seq % 2 ? PUT : REMOVE, CAUSE_NONE);
    catalog_steps(manifest.index);
    for (unsigned seq = 2; seq < rows; seq++)
        check(!manifest_has_failure_after(&manifest, seq));
    return catalog_steps(manifest.index);
}

static void
deferred_rows_share_a_search_for_newer_failures(void)
{
    check(steps_of_deferred_rows(400) < 5 * steps_of_deferred_rows(100));
    check(manifest_has_failure_after(&manifest, 0));
    put_failure(7, PUT, CAUSE_IO);
    check(manifest_has_failure_after(&manifest, 6) && !manifest_has_failure_after(&manifest, 7));
}

constexpr uint64_t STEP_NS = DAY_NS / 2; /* so that a hundred steps always cross a month's end */

static void
put_point(uint64_t time, uint64_t next_change, uint64_t end_use_ns)
{
    const struct message_segment head = { .point_arrival = time,
        .point_seq = time,
        .point_ns = time * STEP_NS,
        .point_end_ns = next_change * STEP_NS };
    char path[PRIOR_PATH_BYTES];

    history_point_path(time, path);
    const struct item point = item_kept_point(&head, path, end_use_ns, DAY_NS);

    manifest_put(&manifest, &point, 0);
}

/* The points at 100 and 200 are months, and the one at 300 is within keep_days. */
static void
a_month_answers_for_its_own_state_and_is_named_for_later_times(void)
{
    static const struct {
        const char *reason;
        uint64_t at_ns, keep_months, months_ns, point_ns, month_ns, first_ns;
        bool is_consistent;
    } rows[] = {
        { "before the history", 50, 12, 0, 0, 0, 100, false },
        { "while the state lasted", 119, 12, 0, 100, 0, 100, false },
        { "after its end", 120, 12, 0, 0, 100, 100, false },
        { "a consistent reader", 120, 12, 0, 100, 0, 100, true },
        { "the instant of a point with an unknown end", 200, 12, 0, 200, 0, 100, false },
        { "just after that", 201, 12, 0, 0, 200, 100, false },
        { "no version has expired since", 260, 12, 0, 200, 0, 100, false },
        { "a month that may lack rows", 110, 12, 101, 0, 0, 200, false },
        { "no months", 110, 0, 0, 0, 0, 250, false },
    };
    struct history_page page = {};

    begin();
    put_point(100, 120, 1);
    put_point(200, 0, 2);
    put_point(300, 0, 5 * DAY_NS);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct history_query query = { "/", .at_ns = rows[i].at_ns * STEP_NS,
            .is_consistent = rows[i].is_consistent };

        manifest.head = (struct message_segment){ .series = 1,
            .keep_days = 1,
            .keep_months = rows[i].keep_months,
            .months_ns = rows[i].months_ns * STEP_NS,
            .complete_ns = 250 * STEP_NS,
            .use_ns = 5 * DAY_NS,
            .point_arrival = 400,
            .point_ns = 400 * STEP_NS };
        history_page(&history, &query, &page);
        const bool is_right = page.span.point.since_ns == rows[i].point_ns * STEP_NS &&
            past_month_ns(&page, 1, &query) == rows[i].month_ns * STEP_NS &&
            page.span.first_ns == rows[i].first_ns * STEP_NS;

        if (!is_right)
            fprintf(stderr, "%s\n", rows[i].reason);
        check(is_right);
    }
    history_page_fini(&page);
}

/* The point was in force until today, and versions that came after it have expired. */
static void
a_month_that_has_ended_late_is_offered_all_the_time(void)
{
    const struct history_query query = { "/", .at_ns = 150 * STEP_NS };
    struct history_page page = {};

    begin();
    put_point(100, 120, 5 * DAY_NS);
    manifest.head = (struct message_segment){ .series = 1,
        .keep_days = 1,
        .keep_months = 12,
        .complete_ns = 250 * STEP_NS,
        .use_ns = 5 * DAY_NS,
        .point_arrival = 400,
        .point_ns = 400 * STEP_NS };
    history_page(&history, &query, &page);
    check(past_month_ns(&page, 1, &query) == 100 * STEP_NS && page.span.first_ns == 100 * STEP_NS);
    history_page_fini(&page);
}

/*
 * A backup has lagged over the month's end, so the point at 100 has ended late, although the one at 102
 * has turned out to be the month's last. Until then, it is the best answer.
 */
static void
a_point_before_a_late_month_is_offered_while_it_is_kept(void)
{
    const struct history_query query = { "/", .at_ns = 102 * STEP_NS - 1 };
    struct history_page page = {};

    begin();
    put_point(50, 51, DAY_NS);
    put_point(100, 101, 5 * DAY_NS);
    put_point(102, 103, 5 * DAY_NS);
    manifest.head = (struct message_segment){ .series = 1,
        .keep_days = 3,
        .keep_months = 12,
        .complete_ns = 102 * STEP_NS,
        .clock_ns = 400 * STEP_NS,
        .use_ns = 6 * DAY_NS,
        .point_arrival = 400,
        .point_ns = 400 * STEP_NS };
    history_page(&history, &query, &page);
    check(past_month_ns(&page, 1, &query) == 100 * STEP_NS);
    history_page_fini(&page);
}

/* The point at 102 is in the month of the one at 110, and no expiry has removed it yet. */
static void
a_day_of_a_former_primary_is_no_month_and_hides_none(void)
{
    const struct history_query query = { "/", .at_ns = 105 * STEP_NS };
    struct history_page page = {};

    begin();
    put_point(50, 51, 5 * DAY_NS);
    put_point(102, 103, 5 * DAY_NS);
    put_point(110, 111, 5 * DAY_NS);
    manifest.head = (struct message_segment){ .series = 1,
        .keep_days = 30,
        .keep_months = 12,
        .complete_ns = 120 * STEP_NS,
        .clock_ns = 130 * STEP_NS,
        .use_ns = 6 * DAY_NS,
        .point_arrival = 120,
        .point_ns = 120 * STEP_NS };
    history_page(&history, &query, &page);
    check(past_month_ns(&page, 1, &query) == 50 * STEP_NS);
    history_page_fini(&page);
}

static size_t
count_last_rows(void)
{
    const struct message_list_past asked = { .scope = SCOPE_TREE, .rows = ROWS_ENDED, .at_ns = 9 };
    const struct history_query query = history_query_of(&asked, "/d", "");
    struct history_page page = { .end = NULL };
    struct item item = { .path = NULL };
    size_t count = 0;

    history_page(&history, &query, &page);
    for (struct view rest = bytes_view(&page.rows); item_next(&rest, &item);)
        count += item.row.kind == PUT;
    history_page_fini(&page);
    return count;
}

static void
a_list_of_ended_rows_has_present_ones_only_in_a_new_series(void)
{
    begin();
    put("/d/a", PUT, 2, 0);
    put("/d/b", PUT, 3, 4);
    put("/d/c", PUT, 4, 5);
    put("/d/c", PUT, 5, 0);
    check(count_last_rows() == 1);
    manifest.head.series_arrival = 6;
    check(count_last_rows() == 3);
}

static void
an_index_with_a_focus_takes_only_the_rows_of_that_tree(void)
{
    static const struct {
        const char *path;
        bool is_taken;
    } rows[] = { { "/a", true }, { "/a/db", true }, { "/a/db-wal", true }, { "/a/db-wal/x", true },
        { "/a/db-wall", false }, { "/a/db/x", false }, { "/a/other", false }, { "/b", false } };
    constexpr size_t count = sizeof rows / sizeof *rows;
    struct bytes packed = { NULL, 0, 0 };
    struct item item = { .path = NULL };

    begin();
    manifest.newest = manifest.head;
    manifest.filter.focus = "/a/db-wal";
    for (size_t i = 0; i < count; i++)
        item_pack(&(struct item){ .row = row_of(rows[i].path, 1 + i) }, &packed);
    check(index_replay(&manifest, bytes_view(&packed)) == packed.length);
    for (size_t i = 0; i < count; i++)
        check(manifest_get(&manifest, rows[i].path, &item) == rows[i].is_taken);
    check(manifest.filter.omitted_seq == count);
    item_fini(&item);
    bytes_free(&packed);
}

static const struct test tests[] = {
    { "a list of ended rows has present ones only in a new series",
        a_list_of_ended_rows_has_present_ones_only_in_a_new_series },
    { "an index with a focus takes only the rows of that tree",
        an_index_with_a_focus_takes_only_the_rows_of_that_tree },
    { "a point before a late month is offered while it is kept",
        a_point_before_a_late_month_is_offered_while_it_is_kept },
    { "a day of a former primary is no month, and hides none",
        a_day_of_a_former_primary_is_no_month_and_hides_none },
    { "a month that has ended late is offered all the time",
        a_month_that_has_ended_late_is_offered_all_the_time },
    { "a month answers for its own state, and is named for later times",
        a_month_answers_for_its_own_state_and_is_named_for_later_times },
    { "a late row with a new key hides no thinned version",
        a_late_row_with_a_new_key_hides_no_thinned_version },
    { "a version finds its content in the prior of a later append",
        a_version_finds_its_content_in_the_prior_of_a_later_append },
    { "a version finds its content file by the id", a_version_finds_its_content_file_by_the_id },
    { "a version finds the content file of a later name",
        a_version_finds_the_content_file_of_a_later_name },
    { "a late row with a new key hides no earlier removal",
        a_late_row_with_a_new_key_hides_no_earlier_removal },
    { "a listing skips the trees of its children", a_listing_skips_the_trees_of_its_children },
    { "a pending row replaces the row of the index", a_pending_row_replaces_the_row_of_the_index },
    { "a row of an earlier series ends with that series",
        a_row_of_an_earlier_series_ends_with_that_series },
    { "a preview of a prune takes linear time with equal files",
        a_preview_of_a_prune_takes_linear_time_with_equal_files },
    { "a prune takes linear time with equal priors", a_prune_takes_linear_time_with_equal_priors },
    { "a prune sees a row that ends meanwhile", a_prune_sees_a_row_that_ends_meanwhile },
    { "an expiry takes linear time with equal priors",
        an_expiry_takes_linear_time_with_equal_priors },
    { "deferred rows share a search for newer failures",
        deferred_rows_share_a_search_for_newer_failures },
};

TEST_MAIN(tests)

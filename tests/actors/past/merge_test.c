/* What a path had at the time 100, from the rows of two backups. */

#include "actors/past/past.h"

#include "tests/check.h"

/* Arrivals are times here. A row has a seq, a time, and the seq of its predecessor. */
#define ROW(number, time, ...)                                                          \
    &(const struct message_item)                                                        \
    {                                                                                   \
        .seq = number, .changed_ns = time, .arrival = time, .previous_seq = __VA_ARGS__ \
    }
#define UNTIL(time) .end_arrival = time, .end_ns = time

static const struct history_span none,
    current = { { 50, 5, 50, .end_ns = 0 }, .reached_ns = 200 },
    away = { { 20, 2, 20, .end_ns = 0 }, .reached_ns = 200 },
    quiet = { { 50, 5, 50, .end_ns = 110 }, .reached_ns = 200 },
    between = { { 50, 5, 50, .end_ns = 0 }, { 120, 7, 120, .end_ns = 0 }, .reached_ns = 200 },
    mirror = { .reached_ns = 200 }, unplugged = { { 55, 5, 55, .end_ns = 0 }, .reached_ns = 55 },
    invented = { { 99, 9, 99, .end_ns = 0 }, .reached_ns = 200 };

static const struct {
    const char *reason;
    uint64_t seq; /* 0: absent */
    bool has_gap;
    struct past_rows one, other;
} cases[] = {
    { "an unchanged file", 1, false, { &current, ROW(1, 10, 0), NULL }, { &none, NULL, NULL } },
    { "one backup was away", 4, false, { &away, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 4) },
        { &current, ROW(4, 40, 1, UNTIL(150)), ROW(9, 150, 4) } },
    { "the only backup was away", 1, true, { &away, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 4) },
        { &none, NULL, NULL } },
    { "the newest point lacks the path", 0, false, { &away, ROW(1, 10, 0), NULL },
        { &current, NULL, NULL } },
    { "a row has ended before the point", 0, false, { &current, ROW(1, 10, 0, UNTIL(30)), NULL },
        { &none, NULL, NULL } },
    { "a later tombstone of another backup", 0, false,
        { &current, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 6) },
        { &away, ROW(6, 60, 1, .kind = REMOVE), ROW(9, 150, 6) } },
    { "a backup without versions has a later row", 6, false, { &current, ROW(1, 10, 0), NULL },
        { &mirror, ROW(6, 60, 1), NULL } },
    { "only a tombstone shows a file", 0, true, { &current, NULL, ROW(9, 150, 8, .kind = REMOVE) },
        { &none, NULL, NULL } },
    { "nothing has changed between the point and the time", 0, false,
        { &quiet, NULL, ROW(9, 150, 8) }, { &none, NULL, NULL } },
    { "the gap is after the next point", 1, false,
        { &between, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 8) }, { &none, NULL, NULL } },
    { "a new path has a gap after the next point", 0, false, { &between, NULL, ROW(9, 150, 8) },
        { &none, NULL, NULL } },
    { "a new path has a gap before the next point", 0, true, { &between, NULL, ROW(9, 150, 7) },
        { &none, NULL, NULL } },
    { "the gap is before the point", 0, false, { &current, NULL, ROW(9, 150, 4) },
        { &none, NULL, NULL } },
    { "the successor is thinned", 1, true, { &current, ROW(1, 10, 0, UNTIL(70)), ROW(9, 150, 1) },
        { &none, NULL, NULL } },
    { "another backup has that successor", 6, false,
        { &current, ROW(1, 10, 0, UNTIL(70)), ROW(9, 150, 6) },
        { &away, ROW(6, 70, 1, UNTIL(150)), ROW(9, 150, 6) } },
    { "another backup has forgotten the file and its tombstone", 6, true,
        { &unplugged, ROW(6, 60, 0), NULL }, { &between, NULL, NULL } },
    { "another backup has kept only an older version of the removed file", 6, true,
        { &unplugged, ROW(6, 60, 1), NULL }, { &between, ROW(1, 10, 0, UNTIL(60)), NULL } },
    { "a backup that was unplugged before the file came casts no doubt", 6, false,
        { &unplugged, ROW(6, 60, 0), NULL }, { &unplugged, NULL, NULL } },
    { "a new series has ended the row", 1, true, { &current, ROW(1, 10, 0, UNTIL(150)), NULL },
        { &none, NULL, NULL } },
    { "a lost catalog knows no predecessor", 1, true,
        { &current, ROW(1, 10, 0, UNTIL(150)), ROW(0, 150, UNKNOWN_SEQ) }, { &none, NULL, NULL } },
    { "a lost catalog has a new path", 0, true, { &between, NULL, ROW(0, 150, UNKNOWN_SEQ) },
        { &none, NULL, NULL } },
    { "the successor has come before the loss of the catalog", 1, false,
        { &current, ROW(1, 10, 0, UNTIL(150)), ROW(0, 150, 1) }, { &none, NULL, NULL } },
    { "a new backup has the next change earlier, and without its predecessor", 0, true,
        { &current, NULL, ROW(9, 150, 8) }, { &none, NULL, ROW(9, 149, 0) } },
    { "a new backup casts no doubt on a known predecessor", 1, false,
        { &current, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 1) }, { &none, NULL, ROW(9, 149, 0) } },
    { "a new key is no change", 1, false, { &current, ROW(1, 10, 0, UNTIL(150)), ROW(1, 150, 1) },
        { &none, NULL, NULL } },
    { "a false date alone", 1, true, { &current, ROW(1, 10, 0, UNTIL(150)), ROW(9, 3, 1) },
        { &none, NULL, NULL } },
    { "a worker corrects a false date", 1, false,
        { &current, ROW(1, 10, 0, UNTIL(150)), ROW(9, 3, 1) },
        { &away, ROW(1, 10, 0, UNTIL(150)), ROW(9, 3, 1, .since_ns = 150) } },
    { "the later of two credible dates counts", 1, true, { &current, ROW(9, 90, 1), NULL },
        { &away, ROW(1, 10, 0, UNTIL(150)), ROW(9, 90, 1, .since_ns = 150) } },
    { "a worker's clock is slow", 1, false, { &current, ROW(9, 150, 1, .since_ns = 90), NULL },
        { &away, ROW(1, 10, 0, UNTIL(150)), ROW(9, 150, 1) } },
    { "an invented point has an old version", 4, true, { &current, ROW(4, 40, 1, .mac = 1), NULL },
        { &invented, ROW(1, 10, 0, .mac = 1), NULL } },
    { "an invented point lacks the file", 4, true, { &current, ROW(4, 40, 1, .mac = 1), NULL },
        { &invented, NULL, NULL } },
};

static void
a_version_is_right_or_has_a_gap(void)
{
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct past_rows rows[] = { cases[i].one, cases[i].other, cases[i].one };

        for (size_t first = 0; first < 2; first++) {
            const struct past_version found =
                past_merge(rows + first, 2, &(struct history_query){ .at_ns = 100 });
            const bool is_right = (found.row ? found.row->seq : 0) == cases[i].seq &&
                found.has_gap == cases[i].has_gap;

            if (!is_right)
                fprintf(stderr, "%s\n", cases[i].reason);
            check(is_right);
        }
    }
}

static void
the_row_comes_from_a_backup_that_gets_the_file(void)
{
    const struct past_rows rows[] = { { &current, ROW(1, 10, 0, .excluded = true), NULL },
        { &away, ROW(1, 10, 0), NULL } };

    check(past_merge(rows, 2, &(struct history_query){ .at_ns = 100 }).backup == 1);
}

static void
a_witness_has_the_same_content_mode_and_attributes(void)
{
    const struct view hash = view_of("false");
    const struct past_rows rows[] = { { &invented, ROW(1, 10, 0, .hash = hash), NULL },
        { &away, ROW(1, 10, 0, .hash = hash), NULL },
        { &away, ROW(1, 10, 0, .hash = hash, .mode = 0600), NULL },
        { &away, ROW(1, 10, 0, .hash = hash, .attributes = view_of("a: b\n")), NULL },
        { &away, ROW(1, 10, 0, .hash = view_of("true")), NULL },
        { &current, ROW(1, 10, 0, .hash = hash, UNTIL(30)), NULL } };

    check(past_merge(rows, 6, &(struct history_query){ .at_ns = 100 }).witnesses == 3);
}

static void
a_point_from_a_clock_that_was_ahead_is_doubted(void)
{
    const uint64_t hour = 3600 * UINT64_C(1000000000);
    const struct history_span ahead = { { 50, 5, .since_ns = 3 * hour }, .reached_ns = 3 * hour };
    const struct history_query query = { .at_ns = 4 * hour, .is_consistent = true };
    struct message_item next = { .seq = 6, .changed_ns = hour, .arrival = 60 };
    const struct past_rows rows = { &ahead, ROW(1, 10, 0, UNTIL(60)), &next };

    check(past_merge(&rows, 1, &query).has_gap);
    next.changed_ns = 3 * hour + 1;
    check(!past_merge(&rows, 1, &query).has_gap);
}

static void
add_change(struct history_page *page, const struct message_item *row)
{
    struct item item = { .row = *row };

    item.row.path = view_of("/a");
    item.row.kind = MKDIR;
    item_pack(&item, &page->rows);
}

static bool
count_gap(void *gaps, const struct past_change *change)
{
    *(unsigned *) gaps += change->has_gap;
    return true;
}

static void
a_list_of_changes_has_the_gap_that_any_backup_knows(void)
{
    const struct history_query query = { .path = "/a", .after = "", .scope = SCOPE_PATH };
    struct history_page pages[3] = { 0 };
    struct past_position next;

    add_change(&pages[0], ROW(9, 90, 0));
    add_change(&pages[1], ROW(9, 90, 4));
    add_change(&pages[1], ROW(1, 10, 0));
    pages[2] = pages[0];
    for (size_t first = 0; first < 2; first++) {
        unsigned gaps = 0;

        past_merge_changes(pages + first, 2, &query, count_gap, &gaps, &next);
        check(gaps == 1);
    }
    bytes_free(&pages[0].rows);
    bytes_free(&pages[1].rows);
}

static const struct test tests[] = {
    { "a list of changes has the gap that any backup knows",
        a_list_of_changes_has_the_gap_that_any_backup_knows },
    { "a point from a clock that was ahead is doubted",
        a_point_from_a_clock_that_was_ahead_is_doubted },
    { "a version is right, or has a gap", a_version_is_right_or_has_a_gap },
    { "a witness has the same content, mode and attributes",
        a_witness_has_the_same_content_mode_and_attributes },
    { "the row comes from a backup that gets the file",
        the_row_comes_from_a_backup_that_gets_the_file },
};

TEST_MAIN(tests)

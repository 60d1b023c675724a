/* The turns of pulls, and the end of partial files. */

#include "actors/backup/transfer/transfer.h"

#include "tests/check.h"

enum { MIB = 1 << 20 };

static char turns[16]; /* the ticket of each PULL with credit, as a digit */

static void
note_turn(void *owner, struct message message)
{
    (void) owner;
    check(strlen(turns) + 1 < sizeof turns);
    if (message.pull.credit > 0)
        turns[strlen(turns)] = (char) ('0' + message.pull.ticket);
}

/* Return true if two large files and a third file share an empty window in this order. */
static bool
has_turns(const char *expected, uint64_t size, struct pull_request third)
{
    const struct item large = { .row = { .path = view_of("/a"), .size = 100 * MIB } };
    const struct item other = { .row = { .path = view_of("/b"), .size = size } };
    struct pulls all = { .post = note_turn, .window_bytes = 4 * MIB };
    struct pull *pulls[3];

    memset(turns, 0, sizeof turns);
    third.item = &other;
    for (size_t i = 0; i < 3; i++)
        pulls[i] =
            pull_begin(&all, NULL, i < 2 ? &(struct pull_request){ .item = &large } : &third);
    pulls_work(&all);
    for (size_t i = 0; i < 3; i++)
        pull_end(&pulls[i]);
    check(all.under_way == 0 && pulls_count(&all) == 0);
    return strcmp(turns, expected) == 0;
}

static void
pulls_take_turns(void)
{
    check(has_turns("1231", 100 * MIB, (struct pull_request){ .offset = 0 }));
    check(has_turns("3121", 1000, (struct pull_request){ .offset = 0 }));
    check(has_turns("3121", 100 * MIB, (struct pull_request){ .offset = 100 * MIB - 10 }));
    check(has_turns("3123", 100 * MIB, (struct pull_request){ .is_awaited = true }));
    check(has_turns("3121", 100 * MIB,
        (struct pull_request){ .is_awaited = true, .may_start_late = true }));
}

static void
a_partial_file_stays_only_while_a_row_may_need_it(void)
{
    const uint64_t hour_ns = UINT64_C(3600000000000), now_ns = 1000 * hour_ns;
    static const struct {
        struct sweep_facts facts;
        uint64_t age_hours;
        bool stays;
    } rows[] = {
        { { .has_caught_up = false }, 100, true },
        { { .has_caught_up = true }, 0, false },
        { { .has_caught_up = true, .has_failed_paths = true }, 23, true },
        { { .has_caught_up = true, .has_failed_paths = true }, 25, false },
        { { .is_place_full = true, .has_failed_paths = true }, 0, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const uint64_t written_ns = now_ns - rows[i].age_hours * hour_ns;

        check((written_ns >= partials_abandoned_before_ns(rows[i].facts, now_ns)) == rows[i].stays);
    }
}

static const struct test tests[] = {
    { "pulls take turns", pulls_take_turns },
    { "a partial file stays only while a row may need it",
        a_partial_file_stays_only_while_a_row_may_need_it },
};

TEST_MAIN(tests)

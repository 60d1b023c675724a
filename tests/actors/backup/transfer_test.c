/* The turns of pulls, the check of their bytes, and the end of partial files. */

#include "actors/backup/transfer/transfer.h"

#include "base/clock.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <sys/param.h>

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

/* ---- a link ---------------------------------------------------------------------------------- */

enum { CREDITS_MAX = 1024, PIECE_MAX = 128 << 10 };

/* A server that answers each credit at once, in order, through a link with a rate and a delay. */
static struct test_link {
    uint64_t bytes_per_ms, round_trip_ms;
    uint64_t now_ms, free_ms; /* the link is busy until then */
    struct arrival {
        uint64_t ticket, bytes, at_ms;
    } queue[CREDITS_MAX];
    size_t first, end;
} line;

static struct fibers fibers = { .limit = 1 };
static struct fiber *idle; /* stands for the jobs that pieces wake */

static enum outcome
wait_forever(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    (void) owner, (void) arg, (void) report;
    idle = fiber;
    fiber_wait(fiber, &(bool){ false });
    return DONE;
}

static void
queue_credit(void *owner, struct message message)
{
    (void) owner;
    for (uint64_t left = message.pull.credit; left > 0;) {
        const uint64_t bytes = MIN(left, PIECE_MAX);

        line.free_ms =
            MAX(line.free_ms, line.now_ms + line.round_trip_ms) + bytes / line.bytes_per_ms;
        line.queue[line.end++ % CREDITS_MAX] =
            (struct arrival){ message.pull.ticket, bytes, line.free_ms };
        left -= bytes;
    }
}

/* Give credit, and let the next piece arrive. */
static struct arrival
deliver(struct pulls *all, uint64_t size)
{
    static const char zeros[PIECE_MAX];
    struct envelope *envelope;
    struct arrival next;
    struct body body;

    pulls_work(all);
    check(line.first < line.end);
    next = line.queue[line.first++ % CREDITS_MAX];
    still_clock_pass_ms(next.at_ms - line.now_ms);
    line.now_ms = next.at_ms;
    body_copy(&body, (struct view){ zeros, next.bytes });
    envelope = envelope_make(
        &(struct message){ .tag = PIECE, .piece = { .ticket = next.ticket, .size = size } }, &body);
    pulls_receive(all, envelope);
    envelope_close(&envelope);
    return next;
}

/* Transfer for ten seconds. The link must be in use, and its queue must be short. */
static void
check_transfer(struct pulls *all, struct pull *pull, uint64_t bytes_per_ms)
{
    const uint64_t end_ms = line.now_ms + 10000;
    uint64_t bytes = 0;
    struct piece piece;

    line.bytes_per_ms = bytes_per_ms;
    while (line.now_ms < end_ms) {
        bytes += deliver(all, UINT64_MAX).bytes;
        check(pull_next(pull, &piece, &(struct report){ CAUSE_NONE, "" }) == DONE);
        body_clear(&piece.body);
    }
    check(bytes > 7000 * bytes_per_ms);
    check(line.free_ms - line.now_ms < 1000 + 2 * line.round_trip_ms);
}

static void
the_window_follows_the_link(void)
{
    const struct item large = { .row = { .path = view_of("/a"), .size = UINT64_C(1) << 40 } };

    still_clock_begin();
    fiber_start(&fibers, wait_forever, NULL, NULL);
    for (uint64_t round_trip_ms = 1; round_trip_ms < 500; round_trip_ms *= 7) {
        struct pulls all = { .post = queue_credit, .window_bytes = 4 * MIB, .fits_link = true };
        struct pull *pull = pull_begin(&all, idle, &(struct pull_request){ .item = &large });

        line = (struct test_link){ .round_trip_ms = round_trip_ms };
        check_transfer(&all, pull, 250);
        check_transfer(&all, pull, 8000);
        check_transfer(&all, pull, 1000);
        pull_end(&pull);
    }
    fibers_cancel(&fibers);
}

static void
small_files_leave_turns_to_a_large_file(void)
{
    const struct item large = { .row = { .path = view_of("/a"), .size = 100 * MIB } };
    const struct item small = { .row = { .path = view_of("/b"), .size = SMALL_FILE_BYTES } };
    struct pulls all = { .post = queue_credit, .window_bytes = MIB };
    struct pull *pulls[100];
    size_t passed = 0;

    still_clock_begin();
    fiber_start(&fibers, wait_forever, NULL, NULL);
    line = (struct test_link){ .bytes_per_ms = 1000 };
    for (size_t i = 0; i < 100; i++)
        pulls[i] = pull_begin(&all, idle, &(struct pull_request){ .item = i ? &small : &large });
    while (deliver(&all, SMALL_FILE_BYTES).ticket != 1)
        passed++;
    check(passed > 10 && passed < 20);
    for (size_t i = 0; i < 100; i++)
        pull_end(&pulls[i]);
    fibers_cancel(&fibers);
}

/* ---- a rate ---------------------------------------------------------------------------------- */

enum { RATE = 300 << 10, QUEUED_FILES = 100 };

static struct message_pull last_credit;

static void
note_credit(void *owner, struct message message)
{
    (void) owner;
    if (message.pull.credit > 0)
        last_credit = message.pull;
}

/* Wait until the rate allows the next credit. Returns the milliseconds of that wait. */
static uint64_t
await_credit(struct pulls *all)
{
    const uint64_t began_ms = clock_ms();

    last_credit.ticket = 0;
    for (pulls_work(all); last_credit.ticket == 0; pulls_work(all))
        still_clock_pass_ms(1);
    return clock_ms() - began_ms;
}

static void
answer_with_not_found(struct pulls *all, uint64_t ticket)
{
    struct envelope *envelope = envelope_make(
        &(struct message){ .tag = PIECE,
            .piece = { .ticket = ticket, .outcome = REFUSED, .cause = CAUSE_NOT_FOUND } },
        NULL);

    pulls_receive(all, envelope);
    envelope_close(&envelope);
}

static void
removed_files_use_none_of_the_rate(void)
{
    const struct item file = { .row = { .path = view_of("/a"), .size = MIB } };
    struct pulls all = { .post = note_credit, .window_bytes = 4 * MIB, .rate.bytes_per_s = RATE };

    still_clock_begin();
    fiber_start(&fibers, wait_forever, NULL, NULL);
    for (size_t i = 0; i < QUEUED_FILES; i++) {
        struct pull *pull = pull_begin(&all, idle, &(struct pull_request){ .item = &file });

        check(await_credit(&all) <= 1);
        answer_with_not_found(&all, last_credit.ticket);
        pull_end(&pull);
    }
    fibers_cancel(&fibers);
}

static void
a_large_file_has_a_turn_in_each_second_of_a_rate(void)
{
    const struct item large = { .row = { .path = view_of("/a"), .size = MIB } };
    const struct item small = { .row = { .path = view_of("/b"), .size = SMALL_FILE_BYTES / 4 } };
    struct pulls all = { .post = note_credit, .window_bytes = 4 * MIB, .rate.bytes_per_s = RATE };
    struct pull *pulls[QUEUED_FILES];
    uint64_t waited_ms = 0;

    still_clock_begin();
    for (size_t i = 0; i < QUEUED_FILES; i++)
        pulls[i] = pull_begin(&all, NULL, &(struct pull_request){ .item = i ? &small : &large });
    do
        waited_ms += await_credit(&all);
    while (last_credit.ticket != 1);
    check(waited_ms > 100 && waited_ms < 1000);
    for (size_t i = 0; i < QUEUED_FILES; i++)
        pull_end(&pulls[i]);
}

/* ---- the check ------------------------------------------------------------------------------- */

static const char content[MIB];

struct fetch {
    struct transfer transfer;
    enum outcome outcome;
    bool has_waited; /* for the pool */
};

static enum outcome
fetch_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct fetch *self = arg;
    struct bytes got = { NULL, 0, 0 };

    (void) owner;
    self->transfer.place.fiber = fiber;
    self->outcome = transfer_to_memory(&self->transfer, &got, report);
    bytes_free(&got);
    return DONE;
}

/* Transfer the content in one piece. The row and the piece both have this hash. */
static struct fetch
fetch_with_hash(struct transfer transfer, struct view hash)
{
    const struct item file = { .row = { .path = view_of("/a"), .size = MIB, .hash = hash },
        .path = (char[]){ "/a" } };
    struct pulls all = { .post = note_credit, .window_bytes = 4 * MIB };
    struct fetch self = { .transfer = transfer };
    struct envelope *envelope;
    struct body body;

    self.transfer.pulls = &all;
    self.transfer.item = &file;
    self.transfer.hash = content_hash_new();
    self.transfer.pool = pool_new();
    fiber_start(&fibers, fetch_job, NULL, &self);
    pulls_work(&all);
    body_copy(&body, (struct view){ content, MIB });
    envelope =
        envelope_make(&(struct message){ .tag = PIECE,
                          .piece = { .ticket = last_credit.ticket, .size = MIB, .hash = hash } },
            &body);
    pulls_receive(&all, envelope);
    envelope_close(&envelope);
    fibers_resume(&fibers);
    for (self.has_waited = fibers.running; fibers.running;)
        pool_serve(self.transfer.pool);
    fibers_cancel(&fibers);
    pool_free(&self.transfer.pool);
    content_hash_free(&self.transfer.hash);
    return self;
}

static void
only_encrypted_bytes_inside_the_server_keep_the_readers_hash(void)
{
    const uint8_t wrong[CONTENT_HASH_BYTES] = { 1 };
    uint8_t right[CONTENT_HASH_BYTES];

    content_hash_of((struct view){ content, MIB }, right);
    for (unsigned i = 0; i < 4; i++) {
        const struct transfer transfer = { .is_encrypted = i & 1, .is_in_server = i & 2 };
        const bool hashes = !transfer.is_encrypted || !transfer.is_in_server;
        const struct fetch good = fetch_with_hash(transfer, content_hash_view(right));

        check(good.outcome == DONE && good.has_waited == hashes);
        check(memcmp(good.transfer.whole.hash, right, sizeof right) == 0);
        check(fetch_with_hash(transfer, content_hash_view(wrong)).outcome ==
            (hashes ? REFUSED : DONE));
        check(fetch_with_hash(transfer, view_of("")).outcome == REFUSED);
    }
}

/* ---- partial files --------------------------------------------------------------------------- */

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
    { "the window follows the link", the_window_follows_the_link },
    { "small files leave turns to a large file", small_files_leave_turns_to_a_large_file },
    { "removed files use none of the rate", removed_files_use_none_of_the_rate },
    { "a large file has a turn in each second of a rate",
        a_large_file_has_a_turn_in_each_second_of_a_rate },
    { "only encrypted bytes inside the server keep the reader's hash",
        only_encrypted_bytes_inside_the_server_keep_the_readers_hash },
    { "a partial file stays only while a row may need it",
        a_partial_file_stays_only_while_a_row_may_need_it },
};

TEST_MAIN(tests)

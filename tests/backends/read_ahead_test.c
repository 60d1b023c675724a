/* Sequential reads from a place that answers after a round trip. The clock is simulated. */

#include "backends/read_ahead.h"

#include "base/clock.h"
#include "base/crypto/cipher.h"
#include "tests/check.h"

#include <sys/param.h>

enum { MIB = 1 << 20, FILE_BYTES = 100 * MIB + 5, TRIP_MS = 30, MARK_BYTES = 4096 };

static struct backend {
    uint64_t version;
    uint64_t fails_at; /* the next request for this byte fails; or 0 */
    enum cause failure;
    uint64_t bytes_per_ms, line_free_ms; /* of a slow line; or 0 */
    uint64_t longest_ms;                 /* of all requests */
    uint64_t requests, requested_bytes;
} place;
static struct read_ahead ahead;
static uint64_t now_ms;
static char piece[2 * MIB];

static uint64_t
now_ns(void)
{
    return now_ms * 1000000;
}

/* The file's byte at a multiple of MARK_BYTES. No other byte is written or compared. */
static char
mark(uint64_t offset, uint64_t version)
{
    return (char) (offset / MARK_BYTES % 251 + version);
}

/* Wait for the bytes. On a slow line, all requests end together. False: the job is cancelled. */
static bool
travel(struct backend *self, struct fiber *fiber, uint64_t bytes)
{
    struct waiter waiter = { .pool = ahead.pool, .fiber = fiber };
    const uint64_t began_ms = now_ms;

    if (self->bytes_per_ms > 0)
        self->line_free_ms = MAX(self->line_free_ms, now_ms) + bytes / self->bytes_per_ms;
    while (pool_wait(&waiter, now_ms + TRIP_MS) && now_ms < self->line_free_ms)
        continue;
    self->longest_ms = MAX(self->longest_ms, now_ms - began_ms);
    return !fiber_is_cancelled(fiber);
}

static enum outcome
fetch(struct backend *self, struct fiber *fiber, struct reading *r, struct report *report)
{
    const uint64_t end = MIN(r->offset + r->length, FILE_BYTES);

    self->requests++;
    self->requested_bytes += end - r->offset;
    r->entry = (struct entry){ .size = FILE_BYTES, .version = self->version };
    if (!travel(self, fiber, end - r->offset))
        return RETRY;
    if (r->if_version && r->if_version != r->entry.version)
        return report_set(report, RETRY, CAUSE_CONFLICT, "replaced");
    if (self->fails_at > r->offset && self->fails_at < end) {
        self->fails_at = 0;
        return report_set(report, RETRY, self->failure, "failed");
    }
    for (uint64_t at = roundup(r->offset, (uint64_t) MARK_BYTES); at < end; at += MARK_BYTES)
        ((char *) r->into)[at - r->offset] = mark(at, r->entry.version);
    r->got = (size_t) (end - r->offset);
    return DONE;
}

static void
begin(void)
{
    static const struct clock_source simulated = { now_ns, now_ns };

    clock_source = &simulated;
    now_ms = 0;
    place = (struct backend){ .version = 1 };
    ahead = (struct read_ahead){ .fetch = fetch,
        .backend = &place,
        .pool = pool_new(),
        .requests_max = 12 };
}

static void
end(void)
{
    read_ahead_fini(&ahead);
    pool_free(&ahead.pool);
}

static void
pass_time(uint64_t ms)
{
    now_ms += ms;
    pool_turn(ahead.pool);
}

static enum outcome
read_job(struct fiber *fiber, void *cause, void *reading, struct report *report)
{
    *(enum cause *) cause =
        read_ahead_read(&ahead, fiber, reading, report) == DONE ? CAUSE_NONE : report->cause;
    return DONE;
}

/* Read, and check that all bytes are of the reported version. */
static enum cause
try_read(struct reading *r)
{
    enum cause cause = CAUSE_NONE;
    struct fibers job = { .owner = &cause, .limit = 1 };

    r->path = r->path ? r->path : "/f";
    r->into = piece;
    fiber_start(&job, read_job, NULL, r);
    while (job.running)
        pass_time(TRIP_MS);
    fibers_cancel(&job);
    check(cause != CAUSE_NONE || r->got == MIN(r->length, FILE_BYTES - r->offset));
    for (uint64_t at = roundup(r->offset, (uint64_t) MARK_BYTES); at < r->offset + r->got;
         at += MARK_BYTES)
        check(piece[at - r->offset] == mark(at, r->entry.version));
    return cause;
}

/* Read the pieces from `first` to before `last`, up to a failure. */
static enum cause
read_pieces(uint64_t ahead_key, uint64_t first, uint64_t last)
{
    enum cause cause = CAUSE_NONE;

    for (uint64_t i = first; i < last && cause == CAUSE_NONE; i++)
        cause =
            try_read(&(struct reading){ .ahead_key = ahead_key, .offset = i * MIB, .length = MIB });
    return cause;
}

static uint64_t
version_read(struct reading reading)
{
    check(try_read(&reading) == CAUSE_NONE);
    return reading.entry.version;
}

static void
a_long_read_takes_few_round_trips_and_each_byte_once(void)
{
    begin();
    check(read_pieces(1, 0, 101) == CAUSE_NONE);
    check(now_ms <= 8 * TRIP_MS && place.requests <= 40);
    check(place.requested_bytes == FILE_BYTES && !ahead.windows);
    end();
}

static void
small_pieces_are_read_ahead_also_after_many_random_reads(void)
{
    uint64_t began_ms;

    begin();
    for (uint64_t ahead_key = 2; ahead_key < 100; ahead_key++)
        read_pieces(ahead_key, 50, 51);
    began_ms = now_ms;
    for (uint64_t at = 0; at < 20 * MIB; at += 60000)
        version_read((struct reading){ .ahead_key = 1, .offset = at, .length = 60000 });
    check(now_ms - began_ms <= 15 * TRIP_MS);
    end();
}

static void
the_header_of_an_encrypted_file_is_not_fetched_for_each_piece(void)
{
    const struct reading header = { .ahead_key = 1, .length = CIPHER_HEADER };

    begin();
    for (uint64_t at = CIPHER_HEADER; at < 50 * MIB; at += MIB + 256) {
        version_read(header);
        version_read(
            (struct reading){ .ahead_key = 1, .offset = at, .length = MIB + SEGMENT_BYTES });
    }
    check(now_ms <= 10 * TRIP_MS);
    place.version = 2;
    check(try_read(&(struct reading){ .ahead_key = 1, .length = MIB, .if_version = 1 }) ==
        CAUSE_CONFLICT);
    check(version_read(header) == 2);
    end();
}

static void
only_the_same_key_gets_earlier_bytes(void)
{
    static const struct reading others[] = {
        { .ahead_key = 0, .offset = 2 * MIB, .length = MIB },
        { .ahead_key = 2, .offset = 2 * MIB, .length = MIB },
        { .ahead_key = 1, .offset = 2 * MIB, .length = MIB, .path = "/g" },
        { .ahead_key = 1, .offset = 2 * MIB, .length = MIB, .if_version = 2 },
        { .ahead_key = 1, .offset = 2 * MIB, .length = MIB, .shows_damage = true },
    };

    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        begin();
        read_pieces(1, 0, 2);
        place.version = 2;
        check(version_read(others[i]) == 2);
        end();
    }
}

static void
a_new_download_gets_no_bytes_of_an_abandoned_download(void)
{
    begin();
    read_pieces(1, 0, 2);
    place.version = 2;
    for (uint64_t at = 0; at < 8 * MIB; at += MIB)
        check(version_read((struct reading){ .ahead_key = 1, .offset = at, .length = MIB }) == 2);
    end();
}

static void
no_piece_mixes_two_versions(void)
{
    begin();
    for (uint64_t at = 0; at < 30 * MIB; at += MIB / 2, place.version++)
        version_read((struct reading){ .ahead_key = 1, .offset = at, .length = MIB });
    end();
}

static void
a_wrong_etag_reaches_the_reader_but_damage_is_read_again(void)
{
    begin();
    place.fails_at = 9 * MIB + 1;
    place.failure = CAUSE_DAMAGED;
    check(read_pieces(1, 0, 20) == CAUSE_NONE && place.fails_at == 0);
    place.fails_at = FILE_BYTES - 1;
    place.failure = CAUSE_CONFLICT;
    check(read_pieces(1, 20, 101) == CAUSE_CONFLICT);
    end();
}

static void
a_range_or_a_slow_reader_wastes_few_bytes(void)
{
    begin();
    read_pieces(1, 0, 1);
    read_pieces(1, 32, 48);
    check(place.requested_bytes == 17 * MIB);
    place.requested_bytes = 0;
    for (uint64_t i = 0; i < 30; i++) {
        pass_time(1000);
        read_pieces(2, i, i + 1);
    }
    check(place.requested_bytes <= 34 * MIB);
    end();
}

static void
a_slow_line_gets_no_long_queue(void)
{
    static const struct {
        uint64_t bytes_per_ms, longest_ms;
    } rows[] = { { 150, 8000 }, { 1000, 5000 }, { 15000, 1000 } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin();
        place.bytes_per_ms = rows[i].bytes_per_ms;
        check(read_pieces(1, 0, 60) == CAUSE_NONE);
        check(place.longest_ms <= rows[i].longest_ms);
        end();
    }
}

static void
all_readers_share_the_memory_and_idle_readers_return_it(void)
{
    enum { READERS = 20, PIECES = 8 };

    begin();
    for (uint64_t ahead_key = 1; ahead_key <= READERS; ahead_key++)
        check(read_pieces(ahead_key, 0, PIECES) == CAUSE_NONE);
    check(place.requested_bytes <= READERS * PIECES * MIB + READ_AHEAD_BYTES);
    pass_time(READ_AHEAD_IDLE_MS);
    check(!ahead.windows && pool_due_ms(ahead.pool) == NO_DEADLINE);
    end();
    a_long_read_takes_few_round_trips_and_each_byte_once();
}

static void
many_readers_ask_for_large_ranges(void)
{
    enum { READERS = READ_AHEAD_BYTES / READ_AHEAD_CHUNK_MAX, PIECES = 33 };

    begin();
    for (uint64_t i = 0; i < PIECES; i++)
        for (uint64_t ahead_key = 1; ahead_key <= READERS; ahead_key++)
            check(read_pieces(ahead_key, i, i + 1) == CAUSE_NONE);
    check(place.requests <= READERS * PIECES / 2);
    end();
}

static void
a_waiting_reader_can_be_cancelled(void)
{
    struct reading second = { .path = "/f",
        .ahead_key = 1,
        .offset = MIB,
        .into = piece,
        .length = MIB };
    enum cause cause = CAUSE_NONE;
    struct fibers job = { .owner = &cause, .limit = 1 };

    begin();
    read_pieces(1, 0, 1);
    fiber_start(&job, read_job, NULL, &second);
    fibers_cancel(&job);
    check(cause != CAUSE_NONE && ahead.request_count > 0);
    end();
    check(ahead.request_count == 0);
}

static const struct test tests[] = {
    { "a long read takes few round trips and each byte once",
        a_long_read_takes_few_round_trips_and_each_byte_once },
    { "small pieces are read ahead, also after many random reads",
        small_pieces_are_read_ahead_also_after_many_random_reads },
    { "the header of an encrypted file is not fetched for each piece",
        the_header_of_an_encrypted_file_is_not_fetched_for_each_piece },
    { "only the same key gets earlier bytes", only_the_same_key_gets_earlier_bytes },
    { "a new download gets no bytes of an abandoned download",
        a_new_download_gets_no_bytes_of_an_abandoned_download },
    { "no piece mixes two versions", no_piece_mixes_two_versions },
    { "a wrong ETag reaches the reader but damage is read again",
        a_wrong_etag_reaches_the_reader_but_damage_is_read_again },
    { "a range or a slow reader wastes few bytes", a_range_or_a_slow_reader_wastes_few_bytes },
    { "a slow line gets no long queue", a_slow_line_gets_no_long_queue },
    { "all readers share the memory and idle readers return it",
        all_readers_share_the_memory_and_idle_readers_return_it },
    { "many readers ask for large ranges", many_readers_ask_for_large_ranges },
    { "a waiting reader can be cancelled", a_waiting_reader_can_be_cancelled },
};

TEST_MAIN(tests)

/* An encrypted place that answers reads later, like a bucket. */

#include "backends/encrypted/encrypted.h"
#include "backends/shorthand.h"
#include "base/crypto/cipher.h"
#include "tests/check.h"

enum { PIECE = 256 << 10, PIECES = 8, SMALL = 100 };

/* ---- a place in memory that keeps the reads until the next turn ----------------------------- */

static const struct backend_kind *memory;
static struct pool *pool;
static size_t waiting_count, bytes_read;

static enum outcome
late_read(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    waiting_count++;
    if (!pool_wait(&(struct waiter){ .pool = pool, .fiber = fiber }, 0))
        return RETRY;
    bytes_read += reading->length;
    return memory->read(self, fiber, reading, report);
}

/* ---- the tests ------------------------------------------------------------------------------ */

static const struct backend_kind *kind;
static struct backend *backend;
static char content[PIECES * PIECE], copy[PIECES * PIECE];
static struct reading readings[PIECES];
static struct fibers jobs = { .limit = PIECES };
static size_t ended;

static enum outcome
read_job(struct fiber *fiber, void *owner, void *reading, struct report *report)
{
    (void) owner;
    ended += blocking_read((struct blocking){ kind, backend, fiber }, reading, report) == DONE;
    return DONE;
}

static void
stop(void)
{
    fibers_cancel(&jobs);
    kind->close(&backend);
    pool_free(&pool);
}

/* Write one file that is encrypted as a whole, and ask for all its pieces at once. */
static void
begin(size_t piece)
{
    static struct backend_kind late;
    struct backend_args args = { .name = "bucket", .place = "late" };
    const struct change put = { .kind = PUT, .path = "/a/f", .size = PIECES * piece, .mode = 0644 };
    struct report report;

    memory = backend_kind_find("memory");
    late = *memory;
    late.traits &= ~(unsigned) HAS_NO_NETWORK;
    late.read = late_read;
    args.pool = pool = pool_new();
    kind = encrypted_kind(&late);
    args.encrypted = (struct encrypted_args){ .kind = &late,
        .keys = keys_new((const uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL),
        .segments_from = UINT64_MAX };
    check(kind->open(&backend, &args, &report) == DONE);
    keys_free(&args.encrypted.keys);
    for (size_t i = 0; i < sizeof content; i++)
        content[i] = (char) (i % 251);
    check(backend_change(kind, backend, &put, content, &report) == DONE);
    memset(copy, 0, sizeof copy);
    ended = waiting_count = bytes_read = 0;
    for (size_t i = 0; i < PIECES; i++) {
        readings[i] = (struct reading){ .path = "/a/f",
            .offset = i * piece,
            .into = copy + i * piece,
            .length = piece };
        fiber_start(&jobs, read_job, NULL, &readings[i]);
    }
}

static void
end(size_t piece)
{
    while (jobs.running)
        pool_serve(pool);
    check(ended == PIECES);
    check(memcmp(copy, content, PIECES * piece) == 0);
    stop();
}

static void
reads_wait_side_by_side(void)
{
    begin(SMALL);
    check(waiting_count == PIECES && ended == 0);
    end(SMALL);
}

static void
the_pieces_of_a_whole_file_fetch_the_file_once(void)
{
    begin(PIECE);
    end(PIECE);
    check(bytes_read < 2 * sizeof content);
}

static void
a_cancel_fails_the_reads_in_line(void)
{
    begin(PIECE);
    pool_turn(pool);
    stop();
    check(ended == 0);
}

static const struct test tests[] = {
    { "reads wait side by side", reads_wait_side_by_side },
    { "the pieces of a whole file fetch the file once",
        the_pieces_of_a_whole_file_fetch_the_file_once },
    { "a cancel fails the reads in line", a_cancel_fails_the_reads_in_line },
};

TEST_MAIN(tests)

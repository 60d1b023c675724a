/* An encrypted place that answers reads later, like a bucket. */

#include "backends/encrypted/encrypted.h"
#include "base/crypto/cipher.h"
#include "tests/check.h"

enum { PIECE = 256 << 10, PIECES = 8, SMALL = 100 };

/* ---- a place in memory that keeps the reads until the next turn ----------------------------- */

static const struct backend_kind *memory;
static struct reading *waiting[PIECES];
static size_t waiting_count, bytes_read;

static void
late_read(struct backend *backend, struct reading *reading)
{
    (void) backend;
    check(waiting_count < PIECES);
    waiting[waiting_count++] = reading;
}

static void
late_turn(struct backend *backend)
{
    struct reading *reading = waiting[0];

    check(waiting_count > 0);
    memmove(waiting, waiting + 1, --waiting_count * sizeof *waiting);
    bytes_read += reading->length;
    memory->read(backend, reading);
}

static int
late_watch(struct backend *backend, struct pollfd *fds, int limit, int *timeout_ms)
{
    (void) backend, (void) fds, (void) limit;
    *timeout_ms = 0;
    return 0;
}

/* ---- the tests ------------------------------------------------------------------------------ */

static const struct backend_kind *kind;
static struct backend *backend;
static char content[PIECES * PIECE], copy[PIECES * PIECE];
static struct reading readings[PIECES];
static size_t ended;

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    (void) report;
    check(outcome == DONE && reading->got == reading->length);
    ended++;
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
    late.traits &= ~(unsigned) ENDS_AT_ONCE;
    late.read = late_read;
    late.turn = late_turn;
    late.watch = late_watch;
    kind = encrypted_kind(&late);
    args.encrypted = (struct encrypted_args){ .kind = &late,
        .keys = keys_new((const uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL),
        .segments_from = UINT64_MAX };
    check(kind->open(&backend, &args, &report) == DONE);
    keys_free(&args.encrypted.keys);
    for (size_t i = 0; i < sizeof content; i++)
        content[i] = (char) (i % 251);
    check(backend_do(kind, backend, &put, content, &report) == DONE);
    memset(copy, 0, sizeof copy);
    ended = waiting_count = bytes_read = 0;
    for (size_t i = 0; i < PIECES; i++) {
        readings[i] = (struct reading){ .path = "/a/f",
            .offset = i * piece,
            .into = copy + i * piece,
            .length = piece,
            .ended = on_read };
        kind->read(backend, &readings[i]);
    }
}

static void
end(size_t piece)
{
    while (ended < PIECES)
        kind->turn(backend);
    check(memcmp(copy, content, PIECES * piece) == 0);
    kind->close(&backend);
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
a_close_ends_no_read(void)
{
    begin(PIECE);
    for (int i = 0; i < PIECES; i++)
        kind->turn(backend);
    kind->close(&backend);
    check(ended == 0);
}

static const struct test tests[] = {
    { "reads wait side by side", reads_wait_side_by_side },
    { "the pieces of a whole file fetch the file once",
        the_pieces_of_a_whole_file_fetch_the_file_once },
    { "a close ends no read", a_close_ends_no_read },
};

TEST_MAIN(tests)

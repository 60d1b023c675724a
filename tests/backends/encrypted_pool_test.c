/* Large pieces of an encrypted place without a network, in the encryption pool. */

#include "backends/encrypted/encrypted.h"
#include "tests/check.h"

enum { PIECE = 1 << 20, PIECES_MAX = 18, TAIL = 100 };

static struct pool *pool;
static struct fibers jobs = { .limit = PIECES_MAX };
static const struct backend_kind *kind;
static struct backend *writer, *reader;
static char content[PIECES_MAX * PIECE], copy[PIECES_MAX * PIECE];
static size_t size, read_bytes;
static enum outcome outcome; /* of the job that has ended last */

static enum outcome
put_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    const struct change put = { .kind = PUT, .path = "/a/f", .size = size, .mode = 0644 };

    (void) owner, (void) arg;
    outcome = blocking_change((struct blocking){ kind, writer, fiber }, &put, content, report);
    return DONE;
}

static enum outcome
read_job(struct fiber *fiber, void *handle, void *arg, struct report *report)
{
    struct reading reading = *(struct reading *) arg;

    outcome = blocking_read((struct blocking){ kind, handle, fiber }, &reading, report);
    if (outcome == DONE) {
        check(reading.offset == read_bytes);
        read_bytes += reading.got;
    }
    return DONE;
}

static void
await_jobs(void)
{
    while (jobs.running)
        pool_serve(pool);
}

/* Open both handles, and start to write a file of so many pieces and a short tail. */
static void
begin(size_t pieces, uint64_t segments_from)
{
    struct backend_args args = { .name = "primary", .place = "pooled" };
    struct report report;

    args.pool = pool = pool_new();
    args.encrypted = (struct encrypted_args){ .kind = backend_kind_find("memory"),
        .keys = keys_new((const uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL),
        .segments_from = segments_from };
    kind = encrypted_kind(args.encrypted.kind);
    check(kind->open(&writer, &args, &report) == DONE);
    args.is_reader = true;
    check(kind->open(&reader, &args, &report) == DONE);
    keys_free(&args.encrypted.keys);
    size = pieces * PIECE + TAIL;
    for (size_t i = 0; i < size; i++)
        content[i] = (char) (i % 251);
    fiber_start(&jobs, put_job, NULL, NULL);
    check(jobs.running_count == 1);
}

static void
end(void)
{
    fibers_cancel(&jobs);
    kind->close(&reader);
    kind->close(&writer);
    pool_free(&pool);
}

/* Ask for all pieces at once. */
static void
start_reads(struct backend *handle)
{
    jobs.owner = handle;
    read_bytes = 0;
    memset(copy, 0, size);
    for (size_t at = 0; at < size; at += PIECE)
        fiber_start(&jobs, read_job, NULL,
            &(struct reading){ .path = "/a/f", .offset = at, .into = copy + at, .length = PIECE });
}

static void
the_pieces_of_a_download_end_in_order(void)
{
    static const struct {
        size_t pieces;
        uint64_t segments_from;
    } rows[] = {
        { 4, SEGMENTS_MIN },            /* in segments */
        { 4, UINT64_MAX },              /* as a whole, decrypted once */
        { PIECES_MAX - 1, UINT64_MAX }, /* as a whole, too large for the memory */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin(rows[i].pieces, rows[i].segments_from);
        await_jobs();
        start_reads(reader);
        check(read_bytes == 0);
        await_jobs();
        check(read_bytes == size && memcmp(copy, content, size) == 0);
        end();
    }
}

static void
a_read_of_a_writer_waits_only_if_it_may_yield(void)
{
    char byte;

    begin(2, UINT64_MAX);
    await_jobs();
    jobs.owner = writer;
    fiber_start(&jobs, read_job, NULL,
        &(struct reading){ .path = "/a/f", .into = &byte, .length = 1, .may_yield = true });
    check(jobs.running_count == 1);
    start_reads(writer);
    check(read_bytes == size);
    end();
}

static void
a_cancelled_upload_leaves_no_file(void)
{
    begin(2, SEGMENTS_MIN);
    fibers_cancel(&jobs);
    check(outcome == RETRY);
    start_reads(reader);
    check(outcome == REFUSED && !jobs.running);
    end();
}

static const struct test tests[] = {
    { "the pieces of a download end in order", the_pieces_of_a_download_end_in_order },
    { "a read of a writer waits only if it may yield",
        a_read_of_a_writer_waits_only_if_it_may_yield },
    { "a cancelled upload leaves no file", a_cancelled_upload_leaves_no_file },
};

TEST_MAIN(tests)

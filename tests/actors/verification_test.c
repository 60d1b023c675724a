#include "backends/place/verified_read.h"

#include "backends/place/verification.h"
#include "base/clock.h"
#include "base/memory.h"
#include "tests/check.h"

enum { PIECE_BYTES = 1 << 20, PIECES = 17, FILE_BYTES = PIECES * PIECE_BYTES };

static struct blocking place;
static struct fingerprint wanted = { .size = FILE_BYTES, .mtime_ns = 7 };
static struct verified_copies copies;
static struct report report;

/* The copy has the wanted size and time, and maybe one other byte. */
static void
begin(bool is_right)
{
    const struct change put = { .kind = PUT,
        .path = "/f",
        .size = FILE_BYTES,
        .mode = 0644,
        .mtime_ns = 7 };
    char *content = memory_new(FILE_BYTES);

    place.kind = backend_kind_find("memory");
    check(place.kind->open(&place.backend, &(struct backend_args){ .name = "b", .place = "b" },
              &report) == DONE);
    content_hash_of((struct view){ content, FILE_BYTES }, wanted.hash);
    content[PIECE_BYTES] = !is_right;
    check(blocking_change(place, &put, content, &report) == DONE);
    free(content);
}

static void
end(void)
{
    verified_copies_fini(&copies);
    place.kind->close(&place.backend);
}

static enum cause
verify(struct fiber *fiber, const char *path)
{
    struct verification verification = { .path = path };
    const enum outcome outcome = verify_copy((struct blocking){ place.kind, place.backend, fiber },
        &verification, &wanted, &report);

    verification_fini(&verification);
    return outcome == DONE ? CAUSE_NONE : report.cause;
}

static enum cause
read_piece(uint64_t piece, uint64_t first_bytes)
{
    static char bytes[PIECE_BYTES];
    struct reading reading = { .path = "/f",
        .offset = piece * PIECE_BYTES,
        .into = bytes,
        .length = sizeof bytes };

    return read_verified(&copies, place, &reading, &wanted, first_bytes, &report) == DONE
        ? CAUSE_NONE
        : report.cause;
}

static void
the_hash_decides(void)
{
    begin(true);
    check(verify(NULL, "/f") == CAUSE_NONE);
    check(verify(NULL, "/other") == CAUSE_NOT_FOUND);
    end();
    begin(false);
    check(verify(NULL, "/f") == CAUSE_DAMAGED);
    end();
}

static enum outcome
verify_job(struct fiber *fiber, void *owner, void *cause, struct report *unused)
{
    (void) owner, (void) unused;
    *(enum cause *) cause = verify(fiber, "/f");
    return DONE;
}

static void
a_file_that_is_replaced_in_a_pause_is_neither_right_nor_wrong(void)
{
    struct fibers fibers = { .limit = 1 };
    enum cause cause = CAUSE_NONE;

    begin(true);
    fiber_start(&fibers, verify_job, NULL, &cause);
    check(fibers_resume(&fibers));
    check(blocking_change(place, &(struct change){ .kind = PUT, .path = "/f", .size = 1 }, "x",
              &report) == DONE);
    check(!fibers_resume(&fibers) && cause == CAUSE_BUSY);
    fibers_cancel(&fibers);
    end();
}

/* Each look at this clock takes a second, so every read seems slow. */
static uint64_t
racing_ns(void)
{
    static uint64_t now_ns;

    return now_ns += 1000000000;
}

static void
a_small_file_on_a_very_slow_disk_has_pauses_too(void)
{
    static char content[5 * PIECE_BYTES];
    const struct clock_source *real = clock_source, racing = { racing_ns, real->wall_ns };
    struct fibers fibers = { .limit = 1 };
    enum cause cause = CAUSE_NONE;

    begin(true);
    check(blocking_change(place,
              &(struct change){ .kind = PUT, .path = "/f", .size = sizeof content }, content,
              &report) == DONE);
    wanted.size = sizeof content;
    content_hash_of((struct view){ content, sizeof content }, wanted.hash);
    clock_source = &racing;
    fiber_start(&fibers, verify_job, NULL, &cause);
    check(fibers.paused);
    while (fibers_resume(&fibers))
        continue;
    check(cause == CAUSE_NONE);
    clock_source = real;
    wanted.size = FILE_BYTES;
    fibers_cancel(&fibers);
    end();
}

static void
no_part_of_a_wrong_copy_is_read(void)
{
    begin(false);
    check(read_piece(5, FILE_BYTES) == CAUSE_DAMAGED);
    end();
}

static void
a_larger_wrong_copy_loses_its_last_piece_and_then_all(void)
{
    begin(false);
    for (uint64_t piece = 0; piece < PIECES - 1; piece++)
        check(read_piece(piece, 0) == CAUSE_NONE);
    check(read_piece(PIECES - 1, 0) == CAUSE_CONFLICT);
    check(read_piece(0, 0) == CAUSE_DAMAGED);
    end();
}

static void
pieces_out_of_order_do_not_skip_the_comparison(void)
{
    static const uint64_t order[] = { 0, 4, 2, 3, 1, 5, 7, 6, 8, 9, 10, 11, 12, 13 };

    for (int is_right = 0; is_right < 2; is_right++) {
        begin(is_right);
        for (size_t i = 0; i < sizeof order / sizeof *order; i++)
            check(read_piece(order[i], 0) == CAUSE_NONE);
        check(read_piece(PIECES - 1, 0) == (is_right ? CAUSE_NONE : CAUSE_CONFLICT));
        end();
    }
}

static const struct test tests[] = {
    { "the hash decides", the_hash_decides },
    { "a file that is replaced in a pause is neither right nor wrong",
        a_file_that_is_replaced_in_a_pause_is_neither_right_nor_wrong },
    { "a small file on a very slow disk has pauses, too",
        a_small_file_on_a_very_slow_disk_has_pauses_too },
    { "no part of a wrong copy is read", no_part_of_a_wrong_copy_is_read },
    { "a larger wrong copy loses its last piece, and then all",
        a_larger_wrong_copy_loses_its_last_piece_and_then_all },
    { "pieces out of order do not skip the comparison",
        pieces_out_of_order_do_not_skip_the_comparison },
};

TEST_MAIN(tests)

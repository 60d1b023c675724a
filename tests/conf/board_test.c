/*
 * board_test - when a region's rows may answer, and the permits.
 */
#include "conf/gateway/board.h"
#include "tests/check.h"

#include <unistd.h>

enum { ASKED_MS = 50000, WALL_MS = 1000000000 };

static struct board *
new_board(void)
{
    const int fd = board_create();
    struct board *board = board_map(fd);

    check(board && ftruncate(fd, 0) != 0);
    close(fd);
    return board;
}

static void
the_mode_follows_from_the_age_of_the_last_answer(void)
{
    static const struct {
        const char *why;
        bool has_rows, is_current, is_cut;
        int64_t boot_age_ms, wall_age_ms;
        enum board_mode mode;
    } rows[] = {
        { "no answer yet", false, false, true, 20000, 20000, PASSES_ON },
        { "a new answer", true, true, false, 0, 0, IS_FRESH },
        { "its last moment", true, true, false, FRESH_MS, FRESH_MS, IS_FRESH },
        { "a moment later", true, true, false, FRESH_MS + 1, FRESH_MS + 1, PASSES_ON },
        { "only the S3 port is cut", true, true, true, 100, 100, IS_FRESH },
        { "the wall clock does not count", true, true, false, 100, -5000, IS_FRESH },
        { "rows are half-way, or of the last run", true, false, false, 100, 100, PASSES_ON },
        { "cut, but not for long", true, true, true, SILENCE_MS - 1, SILENCE_MS - 1, PASSES_ON },
        { "an outage", true, true, true, SILENCE_MS, SILENCE_MS, IN_OUTAGE },
        { "also after a restart", true, false, true, 3600000, 3600000, IN_OUTAGE },
        { "requests still get through", true, true, false, 3600000, 3600000, PASSES_ON },
        { "the day is over", true, true, true, OUTAGE_MS, OUTAGE_MS, PASSES_ON },
        { "a slow clock does not prolong it", true, true, true, OUTAGE_MS, 1000, PASSES_ON },
        { "nor does a boot", true, false, true, SILENCE_MS, OUTAGE_MS, PASSES_ON },
        { "the clock is before the answer", true, true, true, SILENCE_MS, -1, PASSES_ON },
    };
    [[gnu::cleanup(board_unmap)]] struct board *board = new_board();

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        board->asked_ms = ASKED_MS;
        board->asked_wall_ms = rows[i].has_rows ? WALL_MS : 0;
        board->is_current = rows[i].is_current;
        board->cut_ms = rows[i].is_cut;
        const enum board_mode mode = board_mode(board,
            (struct board_time){ ASKED_MS + rows[i].boot_age_ms,
                (uint64_t) (WALL_MS + rows[i].wall_age_ms) });

        if (mode != rows[i].mode)
            fprintf(stderr, "%s\n", rows[i].why);
        check(mode == rows[i].mode);
    }
}

static void
a_permit_is_for_one_version_of_one_path(void)
{
    [[gnu::cleanup(board_unmap)]] struct board *board = new_board();
    const uint64_t permit = board_permit_for("/a", 1, 2);

    check(permit != board_permit_for("/b", 1, 2) && permit != board_permit_for("/a", 2, 2) &&
        permit != board_permit_for("/a", 1, 3));
    board_set_permit(board, "/a", permit);
    check(board_read_permit(board, "/a") == permit && board_read_permit(board, "/b") == 0);
    board->holds_tree = true;
    check(board_read_permit(board, "/a") == 0);
    board->holds_tree = false;
    board_clear_permits(board);
    check(board_read_permit(board, "/a") == 0);
}

static const struct test tests[] = {
    { "the mode follows from the age of the last answer",
        the_mode_follows_from_the_age_of_the_last_answer },
    { "a permit is for one version of one path", a_permit_is_for_one_version_of_one_path },
};

TEST_MAIN(tests)

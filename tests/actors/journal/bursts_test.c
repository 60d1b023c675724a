/* The time that the alarm suggests. tests/stories/files/alarm_story.py follows it to the files. */

#include "actors/journal/alarm/bursts.h"

#include "tests/check.h"

#include <stdlib.h>
#include <sys/param.h>

constexpr uint64_t SECOND_NS = 1'000'000'000;

enum act { END, EDIT, REMOVE_FILE, RENAME_FILE, EDIT_RENAMED, EDIT_YOUNG, EDIT_BUSY };

/* One act on some files, with `gap_s` between them. */
struct run {
    enum act act;
    uint64_t at_s, files, gap_s;
};

static void
lose(struct bursts *bursts, struct damage damage)
{
    bursts_place(bursts, &damage);
    bursts_count(bursts, &damage);
}

static void
play(struct bursts *bursts, const struct run *run, uint64_t *renamed_ns)
{
    for (uint64_t i = 0; i < run->files; i++) {
        const uint64_t at_ns = (run->at_s + (i * run->gap_s)) * SECOND_NS;
        const struct damage damage = { .at_ns = at_ns,
            .written_ns = run->act == EDIT_BUSY ? at_ns - (run->gap_s * SECOND_NS) : 0,
            .renamed_ns = run->act == EDIT_RENAMED ? *renamed_ns : 0,
            .is_overwrite = run->act != REMOVE_FILE,
            .is_young = run->act == EDIT_YOUNG || run->act == EDIT_BUSY };

        if (run->act != RENAME_FILE)
            lose(bursts, damage);
        else if (bursts_note_rename(bursts, &damage))
            *renamed_ns = at_ns;
    }
}

static void
the_worst_burst_starts_where_the_manual_says(void)
{
    static const struct {
        const char *what;
        struct run runs[4];
        uint64_t start_s, files;
    } rows[] = {
        { "edits before and after",
            { { EDIT, 100, 5, 0 }, { EDIT, 161, 40, 0 }, { EDIT, 300, 1, 0 } }, 161, 40 },
        { "no pause of a minute", { { EDIT, 100, 8, 0 }, { EDIT, 160, 40, 59 } }, 100, 48 },
        { "a removal after a save", { { EDIT, 100, 19, 0 }, { REMOVE_FILE, 103, 40, 0 } }, 103,
            40 },
        { "a removal during saves", { { EDIT, 100, 3, 0 }, { REMOVE_FILE, 102, 40, 0 } }, 100, 43 },
        { "a removal after an attack", { { EDIT, 100, 20, 0 }, { REMOVE_FILE, 110, 40, 0 } }, 100,
            60 },
        { "slow removals", { { REMOVE_FILE, 100, 40, 5 } }, 100, 40 },
        { "renames first", { { RENAME_FILE, 100, 40, 30 }, { EDIT_RENAMED, 1300, 40, 0 } }, 100,
            40 },
        { "renames, and a pause", { { RENAME_FILE, 100, 40, 0 }, { EDIT_RENAMED, 161, 40, 0 } },
            161, 40 },
        { "renames of other files", { { RENAME_FILE, 100, 40, 0 }, { EDIT, 110, 40, 0 } }, 110,
            40 },
        { "renames in turns",
            { { EDIT, 100, 5, 0 }, { RENAME_FILE, 150, 9, 30 }, { EDIT_RENAMED, 400, 9, 0 } }, 100,
            14 },
        { "two steps within an hour", { { EDIT, 100, 20, 0 }, { EDIT, 3700, 90, 0 } }, 100, 110 },
        { "two steps far apart", { { EDIT, 100, 20, 0 }, { EDIT, 3701, 90, 0 } }, 3701, 90 },
        { "a program's young files", { { EDIT_YOUNG, 100, 30, 0 }, { EDIT, 200, 90, 0 } }, 200,
            90 },
        { "a file that is always saved", { { EDIT_BUSY, 100, 100, 25 }, { EDIT, 2580, 40, 0 } },
            2575, 41 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct bursts bursts = {};
        uint64_t renamed_ns = 0;
        struct burst worst;

        for (const struct run *run = rows[i].runs; run->act != END; run++)
            play(&bursts, run, &renamed_ns);
        worst = bursts_worst(&bursts);
        if (worst.start_ns != rows[i].start_s * SECOND_NS ||
            worst.lost + worst.young != rows[i].files)
            printf("# %s\n", rows[i].what);
        check(worst.start_ns == rows[i].start_s * SECOND_NS);
        check(worst.lost + worst.young == rows[i].files);
    }
}

static uint64_t
draw(unsigned *seed, uint64_t least, uint64_t most)
{
    return least + ((uint64_t) rand_r(seed) % (most - least + 1));
}

/* Play small bursts with pauses before, between and after them. Returns the time at the end. */
static uint64_t
work(struct bursts *bursts, unsigned *seed, uint64_t at_s)
{
    for (uint64_t left = draw(seed, 0, 30); left > 0; left--) {
        const struct run run = { .act = (enum act) draw(seed, EDIT, RENAME_FILE),
            .at_s = at_s + draw(seed, 61, 4000),
            .files = draw(seed, 1, BURST_LARGE_FILES - 1),
            .gap_s = draw(seed, 0, 60) };

        play(bursts, &run, &(uint64_t){ 0 });
        at_s = run.at_s + (run.files * run.gap_s);
    }
    return at_s + 61;
}

static void
no_ordinary_work_moves_the_time_of_an_attack(void)
{
    for (unsigned first_seed = 0; first_seed < 2000; first_seed++) {
        unsigned seed = first_seed;
        struct bursts bursts = {};
        const uint64_t start_s = work(&bursts, &seed, 1);
        struct run run = { .act = (enum act) draw(&seed, EDIT, RENAME_FILE),
            .at_s = start_s,
            .files = draw(&seed, BURST_LARGE_FILES, 200),
            .gap_s = draw(&seed, 0, 60) };
        uint64_t renamed_ns = 0;

        play(&bursts, &run, &renamed_ns);
        if (run.act == RENAME_FILE) {
            run.act = EDIT_RENAMED;
            run.at_s += run.files * run.gap_s;
            check(bursts_reach_ns(&bursts, run.at_s * SECOND_NS) == start_s * SECOND_NS);
            play(&bursts, &run, &renamed_ns);
        }
        work(&bursts, &seed, run.at_s + (run.files * run.gap_s));
        check(bursts_worst(&bursts).start_ns == start_s * SECOND_NS);
        check(bursts_worst(&bursts).lost == run.files);
    }
}

static void
a_burst_whose_files_are_back_dates_nothing(void)
{
    const struct damage removal = { .at_ns = 100 * SECOND_NS };
    struct bursts bursts = {};

    play(&bursts, &(struct run){ REMOVE_FILE, 100, 50, 0 }, &(uint64_t){ 0 });
    for (int i = 0; i < 50; i++)
        bursts_note_back(&bursts, &removal);
    play(&bursts, &(struct run){ EDIT, 500, 30, 0 }, &(uint64_t){ 0 });
    check(bursts_worst(&bursts).start_ns == 500 * SECOND_NS);
}

static const struct test tests[] = {
    { "the worst burst starts where the manual says",
        the_worst_burst_starts_where_the_manual_says },
    { "no ordinary work moves the time of an attack",
        no_ordinary_work_moves_the_time_of_an_attack },
    { "a burst whose files are back dates nothing", a_burst_whose_files_are_back_dates_nothing },
};

TEST_MAIN(tests)

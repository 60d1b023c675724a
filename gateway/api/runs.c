#include "gateway/api/runs.h"

#include <stdlib.h>
#include <string.h>

constexpr uint64_t LONGEST_PAUSE_NS = 60'000'000'000;
constexpr size_t OPEN_MAX = 64; /* runs that may still grow */

struct runs {
    struct run *at;
    size_t count;
};

static int
earliest_first(const void *a, const void *b)
{
    const struct ending *one = a, *other = b;

    return (one->ended_ns > other->ended_ns) - (one->ended_ns < other->ended_ns);
}

static int
oldest_first(const void *a, const void *b)
{
    const struct run *one = a, *other = b;

    return (one->before_ns > other->before_ns) - (one->before_ns < other->before_ns);
}

/* Of two runs of one size, the user is less likely to look for the older one. */
static bool
is_lesser(const struct run *one, const struct run *other)
{
    const uint64_t size = one->removed + one->replaced,
                   other_size = other->removed + other->replaced;

    return size != other_size ? size < other_size : one->before_ns < other->before_ns;
}

static struct run *
least_of(struct runs runs)
{
    struct run *least = runs.at;

    for (struct run *run = runs.at; run < runs.at + runs.count; run++)
        if (is_lesser(run, least))
            least = run;
    return least;
}

/* Move an open run to the kept ones, unless they are all greater. The open ones stay in their order. */
static void
close_run(struct runs *open, struct run *run, struct runs *kept)
{
    if (kept->count < RUNS_MAX)
        kept->at[kept->count++] = *run;
    else if (is_lesser(least_of(*kept), run))
        *least_of(*kept) = *run;
    open->count--;
    memmove(run, run + 1, (size_t) (open->at + open->count - run) * sizeof *run);
}

/* Return the oldest run that the ending fits, or a new one. */
static struct run *
run_for(const struct ending *ending, struct runs *open, struct runs *kept)
{
    for (struct run *run = open->at; run < open->at + open->count;) {
        if (ending->ended_ns - run->end_ns > LONGEST_PAUSE_NS)
            close_run(open, run, kept);
        else if (ending->written_ns <= run->before_ns)
            return run;
        else
            run++;
    }
    if (open->count == OPEN_MAX)
        close_run(open, least_of(*open), kept);
    open->at[open->count] = (struct run){ .before_ns = ending->ended_ns - 1 };
    return &open->at[open->count++];
}

size_t
runs_find(struct ending *endings, size_t count, struct run runs[RUNS_MAX])
{
    struct runs open = { (struct run[OPEN_MAX]){}, 0 }, kept = { runs, 0 };

    if (count > 0)
        qsort(endings, count, sizeof *endings, earliest_first);
    for (size_t i = 0; i < count; i++) {
        struct run *run = run_for(&endings[i], &open, &kept);

        run->end_ns = endings[i].ended_ns;
        run->removed += endings[i].is_removal;
        run->replaced += !endings[i].is_removal;
    }
    while (open.count > 0)
        close_run(&open, open.at, &kept);
    qsort(runs, kept.count, sizeof *runs, oldest_first);
    return kept.count;
}

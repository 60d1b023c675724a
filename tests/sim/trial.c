#include "tests/sim/trial.h"

#include "tests/sim/checks/macs.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/losses.h"
#include "tests/sim/past/past.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/process.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    RUNS_MAX = 500,
    BETWEEN_RUNS_MS = 50,
    AFTER_GIVING_UP_MS = 1000, /* supervisors wait, or a bad disk would fill their log */
    ORDERS = 3,                /* the number of orders to try for a shorter script */
    SHRINK_S = 40,
};

/*
 * Classify an exit status.  If an actor hangs, serve() itself ends the process, with the same
 * status as at rest.
 */
static enum end
end_of(int status)
{
    return status == END_IDLE && !world->is_idle ? END_STOP : (enum end) status;
}

static enum end
run_once(void)
{
    int status;

    fflush(NULL);
    status = process_run(run_server);
    if (WIFEXITED(status) && end_is_known(WEXITSTATUS(status)))
        return end_of(WEXITSTATUS(status));
    world_fail("crashed", "the server ended with %s %d", WIFEXITED(status) ? "status" : "signal",
        WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    return END_BROKEN;
}

/* Apply the end of a run to the world.  Return true if another run follows. */
static bool
has_next(enum end end)
{
    sim_clock()->ahead_ns = 0;
    sim_clock()->now_ns +=
        (uint64_t) (end == END_SELF ? AFTER_GIVING_UP_MS : BETWEEN_RUNS_MS) * 1000000;
    if (end == END_IDLE) {
        past_inspect(true);
        macs_check(true);
    }
    if (*world->rule || (end == END_IDLE && !past_age()))
        return false;
    world_note_run_ended();
    world_capture_backups(false);
    losses_before_cut();
    if (end == END_CUT) {
        sim_disk_cut(DEVICES_MAX);
        world_capture_points(~0U);
    }
    if (end == END_IDLE) {
        world->is_idle = false;
    } else {
        past_inspect(false);
        macs_check(false);
    }
    world->is_damaged |= end == END_CUT;
    world->is_openviking_next = end == END_STOP && world->script.settings.has_openviking;
    world_record("m %" PRIu64 " %s\n", sim_now_ns(),
        end == END_CUT                           ? "cut"
            : end == END_STOP || end == END_IDLE ? "stop"
                                                 : "kill");
    losses_after_run(end);
    if (++world->runs > RUNS_MAX)
        world_fail("I1 no progress", "the server does not last: %d runs", RUNS_MAX);
    return !*world->rule;
}

bool
trial_run(const struct trial *trial)
{
    enum end end;

    world_new(trial);
    for (size_t i = 0; i < world->script.count; i++)
        world->script.actions[i].is_left_out = trial->is_left_out[i];
    do
        end = run_once();
    while (has_next(end));
    if (end == END_IDLE)
        final_check();
    return !*world->rule;
}

/* ---- shrinking ---------------------------------------------------------------------------- */

static bool
fails_alike(struct trial *trial, const char *rule, time_t until)
{
    const uint64_t order = trial->order;

    for (trial->order = 0; trial->order < ORDERS; trial->order++)
        if (time(NULL) < until && !trial_run(trial) && strcmp(world->rule, rule) == 0)
            return true;
    trial->order = order;
    return false;
}

/* Leave out `count` actions from `first` on.  Return false if the failure needs these actions. */
static bool
leave_out(struct trial *trial, size_t first, size_t count, const char *rule, time_t until)
{
    struct trial shorter = *trial;

    for (size_t i = first; i < first + count && i < ACTIONS_MAX; i++)
        shorter.is_left_out[i] = true;
    if (memcmp(&shorter, trial, sizeof shorter) == 0)
        return true;
    if (!fails_alike(&shorter, rule, until))
        return false;
    *trial = shorter;
    return true;
}

void
trial_shrink(struct trial *trial)
{
    const time_t until = time(NULL) + SHRINK_S;
    const bool traced = sim_traces;
    const size_t count = world->script.count;
    char rule[FAULT_NAME_BYTES];

    sim_traces = false;
    strcpy(rule, world->rule);
    for (size_t size = (count + 1) / 2; size > 0; size /= 2)
        for (size_t at = 0; at < count; at += size)
            leave_out(trial, at, size, rule, until);
    sim_traces = traced;
    trial_run(trial);
}

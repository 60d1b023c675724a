/*
 * run - one process of the server, from start to end.
 *
 * A run calls serve(), like knarrd. Only the loop of the actors is replaced (host.c). Files, the
 * clock and random numbers are simulated.
 */

#include "actors/server/serve.h"
#include "base/disk.h"
#include "base/log.h"
#include "tests/sim/bucket/http.h"
#include "tests/sim/checks/last_copy.h"
#include "tests/sim/checks/leak.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/disk/vfs.h"
#include "tests/sim/losses.h"
#include "tests/sim/openviking.h"
#include "tests/sim/promotions/planned.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/workers.h"
#include "tests/sim/world.h"

#include <fcntl.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <sys/time.h>
#include <unistd.h>

enum {
    HANGS_S = 120,       /* of CPU time: detects a loop without a turn */
    MAIL_MAX = 1000,     /* messages that wait in one mailbox */
    SAMPLE_CHANGES = 41, /* of backups' disks, between two looks at a recovery point */
};

void
run_end(enum end end)
{
    requests_end(end == END_IDLE);
    world->turns += sim_turns();
    if (sim_mail_peak() > world->mail_peak)
        world->mail_peak = sim_mail_peak();
    if (world->mail_peak > MAIL_MAX && end != END_BROKEN) {
        world_fail("I6 queues", "%zu messages waited in one mailbox", world->mail_peak);
        end = END_BROKEN;
    }
    fflush(NULL);
    _exit((int) end);
}

/* Now and then, look at a backup in the middle of its work. */
static void
sample_point(const char *path)
{
    static unsigned changes;
    const unsigned backup = settings_place_of(&world->settings, path);

    if (backup > 0 && ++changes % SAMPLE_CHANGES == 0)
        world_capture_points(1U << backup);
}

/* Run the checks before a change of any disk, and crash here if the script says so. */
static void
at_change(const char *call, const char *path)
{
    sim_sum_add(view_of(path));
    sim_trace("           %s %s", call, path);
    last_copy_check(call, path);
    planned_check_change(call, path);
    sample_point(path);
    workers_change();
    if (world->changes_left == 0 || --world->changes_left > 0)
        return;
    sim_trace("%s, before %s of %s", world->is_kill ? "KILL" : "POWER CUT", call, path);
    world->changes_left = world->again;
    world->again = 0;
    run_end(world->is_kill ? END_KILL : END_CUT);
}

static void
took(uint64_t ns)
{
    sim_clock()->ahead_ns += ns;
}

static void
spins(const char *actor)
{
    world_fail("I6 spins", "%s is woken again and again, and there is nothing to do", actor);
    run_end(END_BROKEN);
}

/* ---- the server's environment --------------------------------------------------------------- */

/* Replace libcrypto's function, so that ids and nonces are repeatable. */
int
RAND_bytes(unsigned char *into, int count)
{
    for (int i = 0; i < count; i++)
        into[i] = (unsigned char) random_next(&world->random);
    return 1;
}

int
RAND_priv_bytes(unsigned char *into, int count)
{
    return RAND_bytes(into, count);
}

/* Return true if faults of the primary may end the server. */
static bool
may_lose_primary(void)
{
    const struct settings *settings = &world->settings;

    return world->may_end_itself || planned_may_fail() ||
        (settings_is_in_bucket(settings, 0) && settings->request_faults && !world->is_calm);
}

/* ---- the process ----------------------------------------------------------------------------- */

struct conf *
run_read_conf(const char *path)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;

    if (conf_load(&conf, path, &problems) != DONE)
        world_fail("conf", "%s", problems.count ? problems.at[0].text : "it cannot be read");
    conf_problems_free(&problems);
    if (!conf)
        run_end(END_BROKEN);
    return conf;
}

void
run_server(void)
{
    const struct settings *settings = &world->script.settings;
    const struct sim_host_args host = {
        .random = &world->random,
        .late_per_mille = world->is_calm ? 0 : settings->late_per_mille,
        .late_ms = settings->late_ms,
        .batch_max = settings->batch_max,
        .may_wait = settings_waits(settings),
        .next_ns = clients_next_ns,
        .act = clients_act,
        .spins = spins,
        .on_reply = clients_on_reply,
    };
    struct report report = { CAUSE_NONE, "" };
    struct conf *conf;
    enum outcome outcome;

    setitimer(ITIMER_PROF, &(struct itimerval){ .it_value.tv_sec = HANGS_S }, NULL);
    stdout = stderr; /* the server's output is part of the trace */
    disk = leak_disk();
    sim_disk_at_change = at_change;
    sim_disk_took = took;
    sim_clock_use();
    sim_vfs_use(&world->random);
    sim_host_use(&host);
    clients_start();
    workers_start();
    log_setup(sim_traces ? LEVEL_DEBUG : LEVEL_ERROR, 0);
    if (losses_need_recovery())
        losses_recover(run_read_conf(SIM_CONF));
    planned_before_start();
    conf = run_read_conf(SIM_CONF);
    if (world->is_openviking_next)
        openviking_run(conf);
    world_record("m %" PRIu64 " start\n", sim_now_ns());
    outcome = serve(&conf, (struct serve_options){ .named = SIM_CONF }, &report);
    conf_free(&conf);
    sim_trace("the server ended: %s", outcome == DONE ? "on request" : report.text);
    if (outcome != DONE && !may_lose_primary())
        world_fail("ended by itself", "%s", report.text);
    if (outcome == DONE && world->is_idle)
        workers_finish();
    run_end(outcome != DONE ? END_SELF : world->is_idle ? END_IDLE : END_STOP);
}

#include "tests/sim/workers.h"

#include "actors/worker/worker.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/runtime/network.h"
#include "tests/sim/runtime/sockets.h"
#include "tests/sim/world.h"

#include <czmq.h>
#include <inttypes.h>
#include <poll.h>

enum { MS_NS = 1000000, RESTART_MS = 1000, FINISH_MS = 500, CHANGES_MAX = 12 };

static struct {
    char name[8], place[16];
    uint64_t changes_left;       /* until the worker ends; 0: no end is planned */
    bool is_cut;                 /* the end is a power cut, not only a kill */
    uint64_t starts_ms;          /* the delay before the restart */
    zsock_t *stop_reader, *stop; /* a message in `stop` makes the program exit */
} workers[MACHINES_MAX];

/*
 * Return the backup that a worker serves.  A directory may have a second worker on the same
 * machine, which waits until the first fails.
 */
static unsigned
backup_of(unsigned machine)
{
    return machine > SCRIPT_BACKUPS_MAX ? machine - SCRIPT_BACKUPS_MAX : machine;
}

static bool
has_two(unsigned backup)
{
    return settings_is_shared(&world->settings, backup);
}

/* Give a worker a socket on which the script can ask it to exit. */
static void
open_stop_socket(unsigned machine, struct worker_args *args)
{
    sim_socket_pair(&workers[machine].stop, &workers[machine].stop_reader);
    args->stop = (int) zsock_fd(workers[machine].stop_reader);
}

static void
serve_once(unsigned machine)
{
    struct worker_args args = {
        .server = WORKERS_ENDPOINT,
        .backup = workers[machine].name,
        .kind = backend_kind_find("local"),
        .backend = { .name = workers[machine].name,
            .place = workers[machine].place,
            .keep_days = settings_keep_days(&world->settings, backup_of(machine)),
            .keep_months = settings_keep_months(&world->settings, backup_of(machine)) },
        .rate = world->settings.remote_rate,
        .stop = -1,
    };
    struct report report = { CAUSE_NONE, "" };

    if (has_two(backup_of(machine)))
        open_stop_socket(machine, &args);
    sim_trace("the worker of %s starts", args.backup);
    worker_run(&args, &report);
    sim_trace("the worker of %s ended: %s", args.backup, report.text);
    zsock_destroy(&workers[machine].stop);
    zsock_destroy(&workers[machine].stop_reader);
}

static void
serve_place(void *arg)
{
    const unsigned machine = (unsigned) (uintptr_t) arg;

    poll(NULL, 0, (int) workers[machine].starts_ms);
    for (;;) {
        serve_once(machine);
        poll(NULL, 0, RESTART_MS);
    }
}

static void
start(unsigned machine, uint64_t in_ms)
{
    workers[machine].starts_ms = in_ms;
    sim_thread_new(serve_place, (void *) (uintptr_t) machine, machine);
}

static bool
is_there(unsigned machine)
{
    const unsigned backup = backup_of(machine);

    return machine == backup ? settings_is_remote(&world->settings, backup) : has_two(backup);
}

void
workers_start(void)
{
    for (unsigned i = 1; i < MACHINES_MAX; i++) {
        if (!is_there(i))
            continue;
        snprintf(workers[i].name, sizeof workers[i].name, "b%u", backup_of(i));
        snprintf(workers[i].place, sizeof workers[i].place, "/d%u/copy", backup_of(i));
        sim_network_delay(i, world->is_calm ? MS_NS : world->settings.remote_ns);
        start(i, random_below(&world->random, RESTART_MS));
    }
}

void
workers_calm(void)
{
    for (unsigned i = 1; i < MACHINES_MAX; i++) {
        sim_network_partition(i, 0);
        sim_network_delay(i, MS_NS);
        sim_machine_freeze(i, 0);
        workers[i].changes_left = 0;
    }
}

void
workers_finish(void)
{
    poll(NULL, 0, FINISH_MS);
}

/* Pick an existing worker; 0: none exists. */
static unsigned
pick(uint64_t *chance)
{
    unsigned count = 0, picked = 0;

    for (unsigned i = 1; i <= SCRIPT_BACKUPS_MAX; i++)
        if (settings_is_remote(&world->settings, i) && *chance % ++count == 0)
            picked = i;
    *chance /= SCRIPT_BACKUPS_MAX * SCRIPT_BACKUPS_MAX;
    if (picked > 0 && is_there(picked + SCRIPT_BACKUPS_MAX) && *chance / 64 % 2 == 0)
        picked += SCRIPT_BACKUPS_MAX;
    return picked;
}

void
workers_disturb_network(uint64_t chance, uint64_t lasts_ms)
{
    const unsigned machine = pick(&chance);

    if (machine == 0)
        return;
    if (chance % 2 == 0) {
        sim_trace("b%u: the connection breaks", machine);
        sim_network_cut(machine);
    } else {
        sim_trace("b%u: nothing gets through for %" PRIu64 " ms", machine, lasts_ms);
        sim_network_partition(machine, sim_now_ns() + lasts_ms * MS_NS);
    }
}

void
workers_disturb_machine(uint64_t chance, uint64_t lasts_ms)
{
    const unsigned machine = pick(&chance);

    if (machine == 0)
        return;
    if (chance % 3 == 0) {
        sim_trace("b%u: the worker is frozen for %" PRIu64 " ms", machine, lasts_ms);
        sim_machine_freeze(machine, sim_now_ns() + lasts_ms * MS_NS);
        return;
    }
    if (has_two(backup_of(machine)) && chance / 3 % 3 == 0) {
        sim_trace("b%u: worker %u is told to leave", backup_of(machine), machine);
        if (workers[machine].stop)
            zmq_send(zsock_resolve(workers[machine].stop), "", 0, 0);
        return;
    }
    workers[machine].is_cut =
        chance % 3 == 1 && !settings_is_shared(&world->settings, backup_of(machine));
    workers[machine].changes_left = 1 + chance / 3 % CHANGES_MAX;
}

void
workers_change(void)
{
    const unsigned machine = sim_machine();

    if (machine == 0 || workers[machine].changes_left == 0 || --workers[machine].changes_left > 0)
        return;
    sim_trace("b%u: %s", machine, workers[machine].is_cut ? "POWER CUT" : "KILL");
    sim_machine_end(machine);
    sim_hosts_end(machine);
    sim_network_end(machine, !workers[machine].is_cut);
    workers[machine].stop = NULL;
    sim_disk_release(machine);
    if (workers[machine].is_cut) {
        sim_disk_cut(machine);
        world->is_damaged = true;
    }
    start(machine, random_below(&world->random, 10 * RESTART_MS));
    sim_thread_yield();
}

#include "tests/sim/world.h"

#include "backends/place/aside.h"
#include "base/memory.h"
#include "tests/sim/bucket/objects.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/points.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/losses.h"
#include "tests/sim/past/past.h"
#include "tests/sim/promotions/planned.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/scene.h"
#include "tests/sim/trial.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

enum { HISTORY_BYTES = 4 << 20, BEGIN_NS = 1000000000 };

struct simulation *world;

unsigned
world_unconfigured_backups(void)
{
    unsigned backups = 0;

    for (unsigned i = 1; i <= world->settings.known_backups; i++)
        backups |= (unsigned) !settings_has(&world->settings, i) << i;
    return backups;
}

/* A reload may take effect late, but the next start surely uses the present configuration. */
void
world_note_run_ended(void)
{
    for (unsigned i = 1; i <= SCRIPT_BACKUPS_MAX; i++)
        if (world->away >> i & 1)
            world->away_until_ns[i - 1] = sim_now_ns();
    world->away = world_unconfigured_backups();
}

void
world_write_file(const char *path, const char *text)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;
    int fd;

    sim_disk_at_change = NULL;
    fd = sim_disk.openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    sim_disk.pwrite(fd, text, strlen(text), 0);
    sim_disk.sync(fd);
    sim_disk.close(fd);
    sim_disk_at_change = at_change;
}

void
world_write_conf(void)
{
    char *text = settings_conf(&world->settings);

    world->away |= world_unconfigured_backups();
    world_write_file(SIM_CONF, text);
    free(text);
}

void
world_new(const struct trial *trial)
{
    arena_clear();
    world = arena_new(sizeof *world);
    world->history = arena_new(HISTORY_BYTES);
    world->last_capture = &world->captures;
    random_seed(&world->random, trial->seed, 'w' + (trial->order << 8));
    if (trial->scene)
        scene_read(&world->script, trial->scene);
    else
        script_write(&world->script, trial->seed, trial->scenario);
    sim_clock_new(BEGIN_NS);
    sim_clock()->drift_ppm = world->script.settings.drift_ppm;
    sim_sum_new();
    sim_disk_new(&world->random);
    for (unsigned i = 0; i < DEVICES_MAX; i++)
        sim_device(i)->is_ordered = world->script.settings.has_ordered_disks;
    world->settings = world->script.settings;
    world->had_bucket_primary = settings_is_in_bucket(&world->settings, 0);
    objects_new();
    past_new();
    losses_new();
    planned_new();
    world_write_conf();
    sim_disk_sync_all();
}

void
world_keep(struct snapshot *copy, struct snapshot *seen)
{
    copy->count = seen->count;
    copy->at = arena_new((seen->count + 1) * sizeof *seen->at);
    for (size_t i = 0; i < seen->count; i++) {
        copy->at[i] = seen->at[i];
        copy->at[i].path = arena_text(seen->at[i].path);
    }
    snapshot_free(seen);
}

static struct capture *
new_capture(void)
{
    struct capture *capture = arena_new(sizeof *capture);

    capture->at_ns = sim_now_ns();
    *world->last_capture = capture;
    world->last_capture = &capture->next;
    return capture;
}

/* No client wrote the name of a version that was set aside. At the end, `prune` must remove it. */
static bool
is_set_aside(const char *path)
{
    return strstr(path, ASIDE_INFIX);
}

static void
take_snapshot(unsigned place, struct snapshot *copy)
{
    struct snapshot seen = { 0 };

    inspect_snapshot(place, &seen);
    if (place > 0) {
        inspect_drop(&seen, is_set_aside);
        inspect_recovery_point(place, &seen);
    }
    world_keep(copy, &seen);
}

/*
 * Take a snapshot of the primary.  The disk has only placeholders for redirected files.  So with
 * redirects, only the first start counts.
 */
void
world_capture_primary(void)
{
    if (!world->captures || !world->settings.has_redirected)
        take_snapshot(0, &new_capture()->seen[0]);
}

/* Take snapshots of some backups, in no simulated time. */
static void
capture_backups(enum capture_kind kind, unsigned backups)
{
    void (*const took)(uint64_t) = sim_disk_took;
    struct capture *capture;

    if (!world->captures)
        return;
    sim_disk_took = NULL;
    capture = new_capture();
    capture->kind = kind;
    capture->backups = world->settings.known_backups;
    memcpy(capture->away_until_ns, world->away_until_ns, sizeof capture->away_until_ns);
    for (unsigned i = 1; i <= capture->backups; i++)
        if (backups >> i & 1) {
            take_snapshot(i, &capture->seen[i - 1]);
            points_check_snapshot(i, &capture->seen[i - 1]);
        }
    sim_disk_took = took;
}

void
world_capture_points(unsigned backups)
{
    const unsigned promoted =
        1U << losses_promoted_backup(); /* its files leave its manifest behind */

    capture_backups(CAPTURE_POINTS,
        backups &
            ~(promoted | world->rotten | world->locked_out | world->unplugged |
                world->settings.in_memory));
}

/*
 * Only the recovery points count once files may be damaged. In three more cases, the same is true
 * at the end of a run:
 *
 * - Policies keep files from backups. More backups then acknowledge a directory than have its whole
 *   content.
 * - Backups in memory are empty after a run.
 * - With backups in buckets, a run may end in the middle of a rename.
 */
void
world_capture_backups(bool is_busy)
{
    const bool has_policies =
        world->settings.excludes || world->settings.has_redirected || world->needs_config_apply;
    const bool must_be_busy =
        has_policies || world->settings.in_memory || world->settings.in_buckets;

    if (losses_promoted_backup() > 0 || world->is_damaged || (must_be_busy && !is_busy))
        world_capture_points(~0U);
    else
        capture_backups(is_busy ? CAPTURE_BUSY : CAPTURE_STILL, ~0U);
}

void
world_capture_loss(const struct loss *loss)
{
    struct capture *capture = new_capture();

    capture->kind = CAPTURE_LOSS;
    capture->loss = loss;
}

void
world_capture_caches(void)
{
    for (unsigned i = 1; i <= SCRIPT_BACKUPS_MAX; i++)
        if (settings_is_in_memory(&world->settings, i))
            take_snapshot(i, &world->cached[i]);
}

void
world_record(const char *format, ...)
{
    const size_t capacity = HISTORY_BYTES - world->history_length;
    va_list args;
    int length;

    va_start(args, format);
    length = vsnprintf(world->history + world->history_length, capacity, format, args);
    va_end(args);
    if (length < 0 || (size_t) length >= capacity)
        abort();
    world->history_length += (size_t) length;
}

void
world_fail(const char *rule, const char *format, ...)
{
    va_list args;

    if (*world->rule)
        return;
    snprintf(world->rule, sizeof world->rule, "%s", rule);
    va_start(args, format);
    vsnprintf(world->violation, sizeof world->violation, format, args);
    va_end(args);
    sim_trace("BROKEN: %s: %s", world->rule, world->violation);
}

bool
end_is_known(int status)
{
    return status == END_IDLE || status == END_SELF || (status >= END_CUT && status <= END_BROKEN);
}

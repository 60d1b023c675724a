#include "tests/sim/promotions/roles.h"

#include "actors/server/keyring.h"
#include "backends/place/marker.h"
#include "base/memory.h"
#include "conf/promotion.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#define DRAFT SIM_CONF ".next"

bool
roles_is_suited(unsigned backup)
{
    const struct settings *s = &world->settings;

    return settings_has(s, backup) && !((s->in_memory | s->remote | s->redirects) >> backup & 1) &&
        settings_encrypts(s, backup) == settings_encrypts(s, 0);
}

unsigned
roles_pick(unsigned backups, uint64_t chance)
{
    if (backups == 0)
        return 0;
    for (chance %= (unsigned) __builtin_popcount(backups); chance > 0; chance--)
        backups &= backups - 1;
    return (unsigned) __builtin_ctz(backups);
}

/* ---- ov.conf -------------------------------------------------------------------------------- */

static char *
read_text(const char *path)
{
    struct bytes text = { 0 };

    sim_disk_read(path, &text);
    return bytes_text(&text);
}

struct conf *
roles_draft(const char *backup, const char *old_name)
{
    struct conf *conf = run_read_conf(SIM_CONF);
    char *text = read_text(SIM_CONF);
    struct report report;
    enum outcome outcome = conf_check_promotion(conf, backup, old_name != NULL, 0, &report);

    if (outcome == DONE)
        outcome = conf_edit_promotion(&text, conf, backup, old_name, &report);
    conf_free(&conf);
    if (outcome == DONE) {
        world_write_file(DRAFT, text);
        conf = run_read_conf(DRAFT);
        outcome = keyring_fetch(conf, &report);
    }
    free(text);
    if (outcome == DONE)
        return conf;
    world_fail("conf", "%s", report.text);
    run_end(END_BROKEN);
}

void
roles_save_draft(void)
{
    char *text = read_text(DRAFT);

    sim_trace("the command saves ov.conf");
    world_write_file(SIM_CONF, text);
    free(text);
}

/* ---- the world ------------------------------------------------------------------------------ */

void
roles_plan_crash(uint64_t per_mille, uint64_t changes)
{
    if (world->is_calm || !random_chance(&world->random, per_mille))
        return;
    world->is_kill = random_chance(&world->random, 500);
    world->changes_left = 1 + random_below(&world->random, changes);
}

bool
roles_is_marked(unsigned backup)
{
    struct marker marker;

    inspect_marker(backup, &marker);
    return marker.id[0] && !marker.name[0];
}

static void
swap_with_primary(unsigned *bits, unsigned backup)
{
    if ((*bits ^ *bits >> backup) & 1)
        *bits ^= 1U | 1U << backup;
}

/* The faults of both devices end, because a primary gets other kinds of faults than a backup. */
void
roles_swap(unsigned backup, bool renames)
{
    struct settings *s = &world->settings;
    const unsigned device = s->devices[backup];

    sim_trace("PROMOTED: b%u; the primary is on d%u now", backup, device);
    s->devices[backup] = s->devices[0];
    s->devices[0] = device;
    s->renamed ^= (unsigned) renames << backup;
    swap_with_primary(&s->in_buckets, backup);
    swap_with_primary(&world->filled, backup);
    swap_with_primary(&world->may_give_up, backup);
    sim_device(s->devices[0])->bad_until_ns = sim_device(s->devices[backup])->bad_until_ns = 0;
    world->had_bucket_primary |= settings_is_in_bucket(s, 0);
    world->points[backup].exists = false;
    world->locked_out &= ~(1U << backup);
}

#include "tests/sim/promotions/takeover.h"

#include "actors/server/promotion.h"
#include "backends/place/place.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/promotions/roles.h"
#include "tests/sim/world.h"

#include <sys/param.h>

static bool
keeps_redirected(unsigned backup)
{
    struct snapshot seen = { 0 };
    bool keeps = false;

    inspect_snapshot(backup, &seen);
    for (size_t i = 0; i < seen.count; i++)
        keeps |= view_begins(view_of(seen.at[i].path), REDIRECTED_DIRECTORY "/");
    snapshot_free(&seen);
    return keeps;
}

/* A backup that has not caught up since the last recovery may belong to another history. */
static bool
is_candidate(unsigned backup)
{
    const unsigned unfit = world->unplugged | world->locked_out | world->may_be_contradicted;

    return roles_is_suited(backup) && world->points[backup].exists && !(unfit >> backup & 1) &&
        !keeps_redirected(backup);
}

struct takeover
takeover_choose(uint64_t chance)
{
    const struct settings *s = &world->settings;
    unsigned candidates = 0, others = 0;
    struct takeover self = { 0 };
    struct random random;

    random_seed(&random, chance, 't');
    if (!s->has_promotions || random_chance(&random, 150))
        return self;
    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++) {
        candidates |= (unsigned) is_candidate(b) << b;
        others |= (unsigned) (settings_has(s, b) && !settings_is_in_memory(s, b)) << b;
    }
    self.backup = roles_pick(candidates, random_next(&random));
    if (self.backup > 0 && !s->has_redirected && random_chance(&random, 200))
        self.without = (unsigned) random_next(&random) & others & ~(1U << self.backup);
    return self;
}

void
takeover_prepare(const struct takeover *self)
{
    struct settings *s = &world->settings;
    unsigned left = 0, durable = 0;

    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++) {
        const bool remains = b != self->backup && settings_has(s, b);

        left += remains;
        durable += remains && !settings_is_in_memory(s, b);
    }
    s->is_sync &= durable > 0;
    s->acks = MIN(s->acks, MAX(left, 1));
    world_write_conf();
}

static enum outcome
recover_in_place(const struct takeover *self, struct conf *conf, struct recovery_options *options,
    struct report *report)
{
    const struct backup_name name = settings_name(&world->settings, self->backup);
    struct conf *next = roles_draft(name.text, NULL);
    struct promotion record;
    enum outcome outcome = DONE;

    options->backup = name.text;
    options->promoted = next;
    for (size_t i = 0; i < conf->backup_count; i++)
        options->without |=
            (uint64_t) (self->without >> settings_backup_of(view_of(conf->backups[i].name)) & 1)
            << i;
    if (!promotion_is_recorded(conf, &record) || !roles_is_marked(self->backup))
        outcome = serve_recovery(conf, options, report);
    conf_free(&next);
    return outcome;
}

enum outcome
takeover_run(struct takeover *self, struct conf *conf, struct recovery_options *options,
    struct report *report)
{
    roles_plan_crash(400, PICK(&world->random, 30, 100, 300));
    if (!self->is_saved) {
        if (recover_in_place(self, conf, options, report) != DONE)
            return REFUSED;
        roles_save_draft();
        self->is_saved = true;
    }
    return promotion_close_record(conf, report);
}

void
takeover_conclude(const struct takeover *self)
{
    roles_swap(self->backup, random_chance(&world->random, 500));
    world->settings.vacant |= 1U << self->backup;
    world->unlisted &= ~(1U << self->backup);
    world->promotions.after_loss++;
}

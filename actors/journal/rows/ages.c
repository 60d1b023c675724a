#include "actors/journal/rows/ages.h"

#include "actors/journal/core/ladder.h"
#include "actors/journal/core/numbers.h"
#include "actors/manifest/thinning.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>

/* The time of use, the wall clock when it last advanced, and how far that clock has gone back. */
static constexpr char USE_NS[] = USE_CLOCK "use_ns";
static constexpr char WALL_NS[] = USE_CLOCK "wall_ns";
static constexpr char SET_BACK_NS[] = USE_CLOCK "set_back_ns";

constexpr uint64_t TICK_MS = HOUR_NS / 1'000'000; /* so that an idle day is no jump */

struct ages {
    uint64_t use_ns, wall_ns, set_back_ns;
    uint64_t saved_use_ns;
    struct ladder ladder;
    bool has_ladder; /* it is read late, because the start may still remove it */
};

void
ages_open(struct journal *self)
{
    struct ages *ages = self->ages = memory_new(sizeof *ages);

    ages->saved_use_ns = ages->use_ns = catalog_number(self->catalog, USE_NS);
    ages->wall_ns = catalog_number(self->catalog, WALL_NS);
    ages->set_back_ns = catalog_number(self->catalog, SET_BACK_NS);
}

void
ages_close(struct journal *self)
{
    ladder_fini(&self->ages->ladder);
    free(self->ages);
}

/*
 * A clock that returns from the past adds only what lies beyond its former time. Otherwise a machine
 * with a dead battery would age all objects by a day or two at each boot.
 * Test: a_clock_that_returns_from_the_past_ages_nothing, in expiry_story.py.
 */
uint64_t
ages_use_ns(struct journal *self)
{
    const uint64_t wall_ns = clock_wall_ns();
    struct ages *ages = self->ages;

    if (wall_ns < ages->wall_ns) {
        ages->set_back_ns += ages->wall_ns - wall_ns;
    } else if (wall_ns - ages->wall_ns >= ages->set_back_ns / 2) {
        ages->wall_ns += ages->set_back_ns;
        ages->set_back_ns = 0;
    }
    ages->use_ns += thinning_use_between(ages->wall_ns, wall_ns);
    ages->wall_ns = wall_ns;
    return ages->use_ns;
}

static struct ladder
saved_ladder(struct catalog *catalog)
{
    [[gnu::cleanup(bytes_free)]] struct bytes packed = catalog_bytes(catalog, LADDER);

    return ladder_unpack(bytes_view(&packed));
}

static void
save_ladder(struct catalog *catalog, const struct ladder *ladder)
{
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};

    ladder_pack(ladder, &packed);
    catalog_note_bytes(catalog, LADDER, bytes_view(&packed));
}

static void
tick(struct journal *self)
{
    struct ages *ages = self->ages;

    if (!ages->has_ladder)
        ages->ladder = saved_ladder(self->catalog);
    ages->has_ladder = true;
    ladder_note(&ages->ladder, ages_use_ns(self), catalog_head(self->catalog));
}

uint64_t
ages_work(struct journal *self)
{
    if (!journal_is_serving(self))
        return UINT64_MAX;
    tick(self);
    /* After a crash or a failover, the time since the last checkpoint is a jump. */
    if (self->ages->use_ns - self->ages->saved_use_ns >= DAY_NS && !self->is_checkpointing)
        journal_commit_soon(self);
    return clock_ms() + TICK_MS;
}

void
ages_save(struct journal *self)
{
    struct ages *ages = self->ages;

    if (self->standby)
        return;
    tick(self);
    ages->saved_use_ns = ages->use_ns;
    catalog_note_number(self->catalog, USE_NS, ages->use_ns);
    catalog_note_number(self->catalog, WALL_NS, ages->wall_ns);
    catalog_note_number(self->catalog, SET_BACK_NS, ages->set_back_ns);
    save_ladder(self->catalog, &ages->ladder);
}

void
on_aged_request(void *arg, struct envelope *envelope)
{
    const struct message_aged *m = &envelope_message(envelope)->aged;
    struct journal *self = arg;
    const struct ages *ages = self->ages;

    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = m->id,
                .count = ladder_find(&ages->ladder, ages_use_ns(self), m->days) } },
        nullptr);
}

void
ages_pack_saved(struct journal *self, struct bytes *facts)
{
    [[gnu::cleanup(ladder_fini)]] struct ladder ladder = saved_ladder(self->catalog);

    ladder_pack(&ladder, facts);
}

void
ages_take_from_leader(struct journal *self, struct view facts)
{
    [[gnu::cleanup(ladder_fini)]] struct ladder ladder = ladder_unpack(facts);

    save_ladder(self->catalog, &ladder);
}

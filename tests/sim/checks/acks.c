#include "tests/sim/checks/acks.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "tests/history/payload.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/logged.h"
#include "tests/sim/checks/redirects.h"
#include "tests/sim/past/ledger.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Requests of this run. A request may still run after its client has left without an answer. */
static struct {
    bool is_under_way, is_disturbed;
} asked[ACTIONS_MAX];

static const struct step *
step_of(size_t action)
{
    return &world->script.actions[action].step;
}

static bool
overlaps(const char *one, const char *other)
{
    return path_overlaps(view_of(one), view_of(other));
}

/* Return true if a path of the step overlaps `path`.  A rename has two paths. */
static bool
touches(const struct step *step, const char *path)
{
    return overlaps(step->path, path) || (step->kind == OP_RENAME && overlaps(step->to, path));
}

static bool
disturbs(const struct step *one, const struct step *other)
{
    return touches(one, other->path) || (other->kind == OP_RENAME && touches(one, other->to));
}

void
acks_on_request(size_t action)
{
    const struct step *step = step_of(action);

    asked[action].is_under_way = true;
    for (size_t i = 0; i < action; i++)
        if (asked[i].is_under_way && disturbs(step, step_of(i)))
            asked[i].is_disturbed = asked[action].is_disturbed = true;
}

/*
 * Return a bit for each backup with a copy that survives a restart. A worker's power may fail while
 * its report is on the way. Then only its log has the file.
 */
static unsigned
find_copies(const struct step *step, const char *path, uint64_t id)
{
    char *bytes = memory_new(step->size + 1);
    unsigned holders = 0;

    payload_fill(id, 0, bytes, step->size);
    for (unsigned i = 1; i <= SCRIPT_BACKUPS_MAX; i++)
        if (!settings_is_in_memory(&world->settings, i) &&
            (inspect_has(i, path, bytes, step->size) ||
                (world->settings.has_redirected &&
                    redirects_has(i, "/.knarr-kept/", (struct view){ bytes, step->size })) ||
                (world->is_damaged && settings_is_remote(&world->settings, i) &&
                    logged_has(i, path, (struct view){ bytes, step->size }))))
            holders |= 1U << i;
    free(bytes);
    return holders;
}

void
acks_on_answer(size_t action, uint64_t seq, uint64_t acked)
{
    const struct step *step = step_of(action);
    const bool is_put = step->kind == OP_PUT && !step->is_chmod;
    unsigned holders, count;
    char *path;

    asked[action].is_under_way = false;
    if (acked == 0 || world->rotten || asked[action].is_disturbed || !is_put)
        return;
    path = memory_print("/default/resources/" SIM_TOP "%s", step->path);
    holders = find_copies(step, path, action + 1);
    count = (unsigned) __builtin_popcount(holders);
    for (unsigned i = 1; i <= SCRIPT_BACKUPS_MAX; i++)
        if (count == acked && holders >> i & 1)
            ledger_note_acknowledged(i, path, seq);
    free(path);
    if (count < acked)
        world_fail("I2 acknowledged", "%s: %" PRIu64 " backups are said to have it, but %u do",
            step->path, acked, count);
}

/*
 * Counts the bytes at a place, and the bytes that each backup needs.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include "actors/place/walk.h"
#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/memory.h"

enum { COUNT_MS = 3000 };

static void
share_out(const struct conf *conf, const struct walk *walk, uint64_t wanted[BACKUPS_MAX])
{
    for (unsigned b = 0; b < conf->backup_count; b++)
        if (conf->backups[b].receives && !plan_rule(conf, b, walk->path, walk->entry.size))
            wanted[b] += walk->entry.size;
}

void
count_bytes(struct patient *patient, size_t number, const struct backend_kind *kind,
    struct backend *backend)
{
    const uint64_t until_ms = clock_ms() + COUNT_MS;
    struct sight *sight = &patient->sights[number];
    struct walk *walk = memory_new(sizeof *walk);
    enum walk_step step = WALK_ENTRY;
    uint64_t bytes = 0;

    walk_init(walk, kind, backend, "/", view_of(""));
    while (clock_ms() < until_ms && (step = walk_next(walk)) == WALK_ENTRY) {
        if (walk->entry.is_directory)
            continue;
        bytes += walk->entry.size;
        if (number == 0)
            share_out(patient->conf, walk, sight->wanted_bytes);
    }
    sight->own_bytes = step == WALK_OVER ? bytes : UINT64_MAX;
    walk_fini(walk);
    free(walk);
}

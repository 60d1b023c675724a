#include "cli/knarrd/server/caches.h"

#include "actors/worker/remote.h"
#include "cli/knarrd/places/identity.h"

#include <string.h>

static bool
outlives(const struct conf_backend *backup)
{
    return !(place_kind(backup->kind)->traits & KEEPS_OVER_RESTART) && backup->receives &&
        backup->refill == REFILL_BACKGROUND;
}

static bool
is_same(const struct conf_backend *held, const struct conf_backend *backup)
{
    return outlives(held) && outlives(backup) &&
        place_kind(held->kind) == place_kind(backup->kind) &&
        strcmp(held->name, backup->name) == 0 && strcmp(held->place, backup->place) == 0 &&
        held->is_sealed == backup->is_sealed;
}

static bool
goes_on(const struct conf_backend *backup, const struct conf *next)
{
    for (size_t i = 0; i < next->backup_count; i++)
        if (is_same(backup, &next->backups[i]))
            return true;
    return false;
}

void
caches_hold(struct caches *self, const struct conf *conf, const struct conf *next)
{
    for (size_t i = 0; i < conf->backup_count; i++) {
        const struct conf_backend *backup = &conf->backups[i];
        struct cache *cache = &self->at[self->count];
        struct backend_args args;
        struct report report;

        if (!goes_on(backup, next))
            continue;
        backend_args_of(conf, backup, &args);
        args.is_reader = true;
        if (place_kind(backup->kind)->open(&cache->backend, &args, &report) != DONE)
            continue;
        cache->of = backup;
        self->count++;
    }
}

bool
caches_has(const struct caches *self, const struct conf_backend *backup)
{
    for (size_t i = 0; i < self->count; i++)
        if (is_same(self->at[i].of, backup))
            return true;
    return false;
}

void
caches_release(struct caches *self)
{
    while (self->count > 0) {
        struct cache *cache = &self->at[--self->count];

        place_kind(cache->of->kind)->close(&cache->backend);
    }
}

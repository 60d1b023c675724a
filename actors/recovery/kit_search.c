#include "actors/recovery/kit_search.h"

#include "actors/encryption/kit.h"
#include "actors/encryption/root_keys.h"
#include "actors/recovery/recovery_internal.h"

#include <sys/param.h>

enum { NAMES_MAX = 256 };

/*
 * Note when the backup got its kit, and refuse that kit if the server has changed its key since. A
 * rotation leaves the kit of the old key in place.
 */
static enum outcome
check_other_keys(struct offered_kit *self, struct blocking place, const struct conf *conf,
    struct report *report)
{
    const struct listing listing = { .path = "/", .after = KIT_PREFIX, .limit = NAMES_MAX };
    struct names names = { .count = 0 };
    const enum outcome outcome = blocking_list(place, &listing, &names, report);
    uint64_t unknown_ns = 0;

    for (size_t i = 0; i < names.count && view_begins(view_of(names.at[i].name), KIT_PREFIX); i++) {
        const uint64_t id = strtoull(names.at[i].name + strlen(KIT_PREFIX), NULL, 16);

        if (id == kit_key_id(conf))
            self->stored_ns = names.at[i].entry.mtime_ns;
        else if (!root_keys_include(kit_keys(conf), id))
            unknown_ns = MAX(unknown_ns, names.at[i].entry.mtime_ns);
    }
    names_free(&names);
    self->needs_newer_key = unknown_ns > self->stored_ns;
    return self->needs_newer_key
        ? report_set(report, REFUSED, CAUSE_CONFIG, "they need a newer root key")
        : outcome;
}

enum outcome
kit_search_read(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct recovery_run *run = owner;
    struct recovery_source *source = arg;
    const struct blocking place = source_place(source, fiber);
    struct offered_kit *offer = &source->kit;
    struct keys *keys = kit_keys(run->conf);
    struct kit kit = { .settings = NULL };

    offer->is_seen = source->answers = source_reach(run, source, fiber, report) == DONE;
    if (!source->answers || !keys || source_is_narrow(source))
        return DONE;
    if (check_other_keys(offer, place, run->conf, report) != DONE ||
        kit_read_sealed(place, keys, &offer->sealed, report) != DONE ||
        kit_open(&kit, bytes_view(&offer->sealed), keys, report) != DONE)
        offer->failure = *report;
    offer->read_ns = kit.read_ns;
    kit_fini(&kit);
    return DONE;
}

static bool
has_other_kit(const struct recovery_run *run, const struct recovery_source *source)
{
    return source->kit.is_seen && !source_is_narrow(source) &&
        !view_equal(bytes_view(&source->kit.sealed), bytes_view(&run->named->kit.sealed));
}

bool
kit_search_needs_rows(const struct recovery_run *run)
{
    for (unsigned i = SOURCE_BACKUPS; i < run->source_count; i++)
        if (has_other_kit(run, &run->sources[i]))
            return true;
    return run->kit_search->path != NULL;
}

/* The keys of clients and workers change without a reload, and so without a new date in the kit. */
static bool
is_newer(const struct recovery_run *run, const struct recovery_source *one,
    const struct recovery_source *other)
{
    if (one->kit.needs_newer_key || other->kit.needs_newer_key) /* so we can verify no change */
        return one->kit.needs_newer_key &&
            strcmp(one->marker.workspace, other->marker.workspace) == 0;
    if (!one->has_rows || source_has_forked(one))
        return false;
    if (history_verified_seq(run, one) != history_verified_seq(run, other))
        return history_verified_seq(run, one) > history_verified_seq(run, other);
    if (one->kit.read_ns != other->kit.read_ns)
        return one->kit.read_ns > other->kit.read_ns;
    return one->kit.stored_ns > other->kit.stored_ns;
}

/* We cannot verify the rows of a backup with a newer key, but the server has used it later. */
static void
compare_changes(const struct recovery_run *run, const struct recovery_source *source)
{
    const uint64_t bit = UINT64_C(1) << source_index(run, source);
    struct kit_search *self = run->kit_search;

    if (source->has_rows && !source->has_forgery && !source->has_gap)
        self->compared |= bit;
    if (source->kit.needs_newer_key
            ? is_newer(run, source, run->named)
            : source->has_rows && inventory_is_ahead(run->inventory, source, self->path))
        self->ahead |= bit;
}

void
kit_search_conclude(const struct recovery_run *run)
{
    const struct recovery_source *best = run->named;
    struct kit_search *self = run->kit_search;

    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && run->named->answers; i++) {
        const struct recovery_source *source = &run->sources[i];

        self->seen |= (uint64_t) (source->kit.is_seen || source->marker.id[0])
            << source_index(run, source);
        if (!source_is_narrow(source) && is_newer(run, source, best))
            best = source;
        if (self->path && source != run->named)
            compare_changes(run, source);
    }
    self->has_newer = has_other_kit(run, best);
    self->backup = source_index(run, best);
    self->failure = best->kit.failure;
    self->sealed_bytes = MIN(best->kit.sealed.length, sizeof self->sealed);
    if (self->sealed_bytes > 0)
        memcpy(self->sealed, best->kit.sealed.at, self->sealed_bytes);
}

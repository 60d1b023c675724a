#include "actors/backup/transfer/partials.h"

#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#define KEEP_NS (UINT64_C(24) * 3600 * 1000000000)

enum { PAGE_NAMES = 256 };

static bool
is_in_use(const struct partials *all, const char *path)
{
    for (const struct partial *partial = all->in_use; partial; partial = partial->next)
        if (strcmp(partial->path, path) == 0)
            return true;
    return false;
}

bool
partial_hold(struct partials *all, struct partial *self, const char *path, uint64_t offset)
{
    uint8_t hash[CONTENT_HASH_BYTES];
    char digits[2 * CONTENT_HASH_BYTES + 1];
    bool is_free;

    content_hash_of(view_of(path), hash);
    hex_write(digits, hash, sizeof hash);
    snprintf(self->path, sizeof self->path, PARTIAL_DIRECTORY "/%s-%" PRIx64, digits, offset);
    is_free = !is_in_use(all, self->path);
    DL_APPEND(all->in_use, self);
    return is_free;
}

void
partial_release(struct partials *all, struct partial *self, bool may_remain)
{
    DL_DELETE(all->in_use, self);
    if (may_remain)
        all->swept_ns = 0;
}

void
partial_remove(struct blocking place, const char *partial_path)
{
    blocking_change(place, &(struct change){ .kind = REMOVE_TREE, .path = partial_path }, NULL,
        &(struct report){ CAUSE_NONE, "" });
}

/* ---- abandoned files ----------------------------------------------------------------------- */

uint64_t
partials_abandoned_before_ns(struct sweep_facts facts, uint64_t now_ns)
{
    if (facts.is_place_full)
        return UINT64_MAX;
    if (!facts.has_caught_up)
        return 0;
    return facts.has_failed_paths ? now_ns - MIN(now_ns, KEEP_NS) : UINT64_MAX;
}

static void
sweep_file(struct partials *all, struct blocking place, const struct name *file, uint64_t before_ns)
{
    char *path = memory_print(PARTIAL_DIRECTORY "/%s", file->name);

    if (file->entry.mtime_ns >= before_ns)
        all->swept_ns = MIN(all->swept_ns, file->entry.mtime_ns);
    else if (!is_in_use(all, path))
        partial_remove(place, path);
    free(path);
}

void
partials_sweep(struct partials *all, struct blocking place, struct sweep_facts facts)
{
    const uint64_t before_ns = partials_abandoned_before_ns(facts, clock_wall_ns());
    const struct listing listing = { .path = PARTIAL_DIRECTORY, .limit = PAGE_NAMES };
    struct names names = { .has_more = true };
    struct report ignored;

    if (before_ns <= all->swept_ns || !(place.kind->traits & HAS_NO_NETWORK))
        return;
    all->swept_ns = UINT64_MAX;
    place = encrypted_unwrap(place); /* half a file has no plain size */
    while (names.has_more && blocking_list(place, &listing, &names, &ignored) == DONE)
        for (size_t i = 0; i < names.count; i++)
            sweep_file(all, place, &names.at[i], before_ns);
    names_free(&names);
}

#include "actors/manifest/small_times.h"

#include "actors/manifest/manifest.h"
#include "base/memory.h"

#include <stdlib.h>

constexpr size_t SPARE_SLOTS = 4096;

/* A hostile server chooses the hashes, but can only make its own search slow. */
static struct small_time *
slot_of(const struct small_times *self, uint64_t key)
{
    size_t index = key % self->capacity;

    while (self->slots[index].key != 0 && self->slots[index].key != key)
        index = (index + 1) % self->capacity;
    return &self->slots[index];
}

void
small_times_put(struct small_times *self, struct small_time time)
{
    if (!self->slots)
        return;
    struct small_time *slot = slot_of(self, time.key);

    self->count += slot->key != time.key;
    *slot = time;
    if (self->count > self->capacity / 4 * 3)
        small_times_fini(self);
}

static void
fill(struct small_times *self, struct manifest *manifest)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    const struct copy *copy = &pages.item.copy;
    struct bytes found = {};

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            const struct small_time time = { manifest_key(content_hash_view(copy->hash)),
                copy->mtime_ns };

            if (copy->exists && copy->stored.size <= SMALL_COPY_BYTES)
                bytes_add(&found, (struct view){ (const char *) &time, sizeof time });
        }
    item_pages_fini(&pages);

    const struct small_time *times = (const void *) found.at;
    const size_t count = found.length / sizeof *times;

    self->capacity = 2 * count + SPARE_SLOTS;
    self->slots = memory_new(self->capacity * sizeof *self->slots);
    for (size_t i = 0; i < count; i++)
        small_times_put(self, times[i]);
    bytes_free(&found);
}

struct small_time
small_times_get(struct manifest *manifest, uint64_t key)
{
    if (!manifest->indexed.small_times.slots)
        fill(&manifest->indexed.small_times, manifest);
    return *slot_of(&manifest->indexed.small_times, key);
}

void
small_times_fini(struct small_times *self)
{
    free(self->slots);
    *self = (struct small_times){};
}

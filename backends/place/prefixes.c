#include "backends/place/prefixes.h"

#include "base/memory.h"

#include <xxhash.h>

struct prefix {
    uint64_t key, size, mtime_ns;
    struct content_hash *hash;
};

static uint64_t
key_of(const char *path)
{
    return XXH3_64bits(path, strlen(path));
}

static void
clear(struct prefixes *self, size_t slot)
{
    if (!self->slots[slot])
        return;
    content_hash_free(&self->slots[slot]->hash);
    free(self->slots[slot]);
    self->slots[slot] = NULL;
    self->count--;
}

void
prefixes_put(struct prefixes *self, const char *path, uint64_t size, uint64_t mtime_ns,
    const struct content_hash *hash)
{
    const struct prefix prefix = { key_of(path), size, mtime_ns, content_hash_new() };

    content_hash_copy(prefix.hash, hash);
    clear(self, prefix.key % PREFIXES_MAX);
    self->slots[prefix.key % PREFIXES_MAX] = memory_copy(&prefix, sizeof prefix);
    self->count++;
}

bool
prefixes_get(const struct prefixes *self, const char *path, const struct entry *entry,
    struct content_hash *into)
{
    const uint64_t key = key_of(path);
    const struct prefix *prefix = self->slots[key % PREFIXES_MAX];

    if (!prefix || prefix->key != key ||
        entry_difference(entry,
            &(struct entry){ .size = prefix->size,
                .mtime_ns = prefix->mtime_ns,
                .has_no_mode = true }))
        return false;
    content_hash_copy(into, prefix->hash);
    return true;
}

void
prefixes_forget(struct prefixes *self, const char *path)
{
    const uint64_t key = path && self->count > 0 ? key_of(path) : 0;
    const struct prefix *prefix = self->slots[key % PREFIXES_MAX];

    if (path && prefix && prefix->key == key)
        clear(self, key % PREFIXES_MAX);
    for (size_t slot = 0; !path && self->count > 0; slot++)
        clear(self, slot);
}

#include "actors/store/append/growth.h"

#include "base/memory.h"

enum { SLICE_BYTES = 4 << 20 }; /* other changes run between two slices */

struct growth *
growth_new(struct prefixes *prefixes, const char *path, const struct entry *copy, uint64_t size)
{
    struct growth *self = memory_new(sizeof *self);

    self->size = size;
    self->head = copy ? copy->size : 0;
    self->hash = content_hash_new();
    if (self->head > 0 && prefixes_get(prefixes, path, copy, self->hash))
        self->hashed = self->head;
    prefixes_forget(prefixes, path);
    return self;
}

void
growth_free(struct growth **growth)
{
    if (*growth)
        content_hash_free(&(*growth)->hash);
    free(*growth);
    *growth = NULL;
}

bool
growth_read(struct growth *self, const struct backend_kind *kind, struct backend *backend,
    const char *path)
{
    const uint64_t left = self->head - self->hashed;
    struct reading reading = { .path = path,
        .offset = self->hashed,
        .length = left < SLICE_BYTES ? (size_t) left : SLICE_BYTES,
        .shows_damage = true };
    struct report report;
    bool is_read;

    reading.into = memory_resize(NULL, reading.length);
    is_read =
        backend_read(kind, backend, &reading, &report) == DONE && reading.got == reading.length;
    if (is_read)
        content_hash_add(self->hash, reading.into, reading.got);
    self->hashed += reading.length;
    free(reading.into);
    return is_read;
}

bool
growth_add(struct growth *self, struct prefixes *prefixes, const struct change *change,
    struct view bytes)
{
    content_hash_add(self->hash, bytes.at, bytes.length);
    self->hashed += bytes.length;
    if (self->hashed < self->size)
        return bytes.length > 0;
    if (!content_hash_is(self->hash, change->hash))
        return false;
    prefixes_put(prefixes, change->path, self->size, change->mtime_ns, self->hash);
    return true;
}

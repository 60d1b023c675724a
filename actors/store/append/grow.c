/*
 * Fetch a file that grows: the version in the APPLY, even if the primary has appended more since.
 *
 *     hash the copy here, if the copy may be the head ──▶ fetch the rest ──▶ compare the hash
 *
 * The hash in the APPLY is the only proof. It shows that the copy here is the head of the file, and
 * that no other file has replaced the primary's file meanwhile. The backend gets the last bytes
 * only after that proof. After a difference, and after any other surprise, the store fetches the
 * whole file as usual (store_fetch.c). The reads skip the checksums of the places (base/sums/sums.h), so
 * damage in the primary's head does not keep a right tail from a backup with a right head.
 */

#include "actors/store/store_internal.h"

enum { SLICE_BYTES = 4 << 20 }; /* of the copy here; other changes run between two slices */

struct growth {
    uint64_t size, head; /* of the version; of the copy here, or 0 */
    uint64_t hashed;     /* bytes of the head */
    XXH3_state_t *hash;
};

void
grow_free(struct growth **growth)
{
    if (*growth)
        XXH3_freeState((*growth)->hash);
    free(*growth);
    *growth = NULL;
}

uint64_t
grow_left(const struct apply *apply)
{
    return apply->growth->size - apply->fetched;
}

/* A kept version needs a file of its own. */
static bool
find_head(const struct apply *apply, struct entry *here)
{
    const struct store *self = apply->store;
    struct report report;

    return apply->may_extend && !self->doubts_copies && (self->kind->traits & EXTENDS) &&
        self->opened.keep_days == 0 &&
        backend_look(self->kind, self->backend, apply->path, here, &report) == DONE &&
        here->size < apply->change.size;
}

/* A FETCH of no bytes comes back after the other messages of the store. */
static void
go_on(struct apply *apply)
{
    const struct growth *growth = apply->growth;

    apply->fetched = growth->head;
    tell_fetch(apply, apply->path, growth->hashed < growth->head ? 0 : UINT64_MAX);
}

void
grow_start(struct apply *apply)
{
    struct growth *growth = apply->growth = memory_new(sizeof *growth);
    struct entry here;

    growth->size = apply->change.size;
    growth->hash = content_hash_new();
    if (find_head(apply, &here))
        growth->head = here.size;
    if (growth->head > 0 && prefixes_get(&apply->store->prefixes, apply->path, &here, growth->hash))
        growth->hashed = growth->head;
    prefixes_forget(&apply->store->prefixes, apply->path);
    go_on(apply);
}

static bool
hash_slice(struct apply *apply)
{
    struct growth *growth = apply->growth;
    const uint64_t left = growth->head - growth->hashed;
    struct reading reading = { .path = apply->path,
        .offset = growth->hashed,
        .length = left < SLICE_BYTES ? (size_t) left : SLICE_BYTES,
        .shows_damage = true };
    struct report report;
    bool is_read;

    reading.into = memory_resize(NULL, reading.length);
    is_read = backend_read(apply->store->kind, apply->store->backend, &reading, &report) == DONE &&
        reading.got == reading.length;
    if (is_read)
        XXH3_128bits_update(growth->hash, reading.into, reading.got);
    growth->hashed += reading.length;
    free(reading.into);
    return is_read;
}

static void
give_up(struct apply *apply)
{
    apply_cancel(apply);
    apply->change.hash = NULL;
    fetch_anew(apply);
}

static bool
bytes_fit(struct apply *apply, struct view bytes)
{
    struct growth *growth = apply->growth;

    XXH3_128bits_update(growth->hash, bytes.at, bytes.length);
    if (bytes.length < grow_left(apply))
        return bytes.length > 0;
    if (!content_hash_is(growth->hash, apply->change.hash))
        return false;
    prefixes_put(&apply->store->prefixes, apply->path, growth->size, apply->change.mtime_ns,
        growth->hash);
    return true;
}

void
grow_heard(struct apply *apply, const struct message_chunk *m, struct body *take)
{
    const struct growth *growth = apply->growth;
    const bool is_hashing = growth->hashed < growth->head;

    if (m->outcome != DONE || m->kept || m->sealed_size ||
        !(is_hashing ? hash_slice(apply) : bytes_fit(apply, body_view(take)))) {
        give_up(apply);
        return;
    }
    if (is_hashing) {
        go_on(apply);
        return;
    }
    if (!apply->is_begun) {
        apply->change.whole = growth->head > 0 ? growth->size : 0;
        apply->change.size = growth->size - growth->head;
        if (!apply_begin(apply))
            return;
    }
    fetch_give(apply, take, growth->size);
}

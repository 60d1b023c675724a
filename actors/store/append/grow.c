/*
 * Fetch a file that grows: the version in the APPLY, even if the primary has appended more since.
 *
 *     hash the copy here, if the copy may be the head ──▶ fetch the rest ──▶ compare the hash
 *
 * The hash in the APPLY is the only proof (growth.h). It shows that the copy here is the head of the
 * file, and that no other file has replaced the primary's file meanwhile. A worker has the copy, so
 * the worker makes the proof. After a difference, and after any other surprise, the store fetches
 * the whole file as usual (store_fetch.c). The reads skip the checksums of the places
 * (base/sums/sums.h), so damage in the primary's head does not keep a right tail from a backup with
 * a right head.
 */

#include "actors/store/store_internal.h"

uint64_t
grow_left(const struct apply *apply)
{
    return apply->growth->size - apply->fetched;
}

static bool
backend_proves(const struct apply *apply)
{
    return apply->growth->head > 0 && (apply->store->kind->traits & PROVES_HEAD);
}

static bool
is_hashing(const struct apply *apply)
{
    return growth_lacks_head(apply->growth) && !backend_proves(apply);
}

/* A FETCH of no bytes comes back after the other messages of the store. */
static void
go_on(struct apply *apply)
{
    apply->fetched = apply->growth->head;
    fetch_request(apply, apply->path, is_hashing(apply) ? 0 : UINT64_MAX);
}

/* A kept version needs a file of its own. */
enum outcome
grow_job(struct apply *apply, struct report *report)
{
    struct store *self = apply->store;
    struct lookup copy = { .path = apply->path };
    const bool may_be_head = apply->may_extend && !self->doubts_copies &&
        (self->kind->traits & EXTENDS) && self->opened.keep_days == 0 &&
        blocking_lookup(apply_place(apply), &copy, report) == DONE &&
        copy.entry.size < apply->change.size;

    apply->growth = growth_new(&self->prefixes, apply->path, may_be_head ? &copy.entry : NULL,
        apply->change.size);
    go_on(apply);
    return DONE;
}

static void
give_up(struct apply *apply)
{
    apply_cancel(apply);
    apply->change.hash = NULL;
    fetch_from_start(apply);
}

static bool
bytes_fit(struct apply *apply, struct view bytes)
{
    struct store *self = apply->store;

    if (!apply->change.hash) /* the backend has refused the tail: see fetch_unnamed() */
        return false;
    if (is_hashing(apply))
        return growth_read(apply->growth, self->kind, self->backend, apply->path);
    if (backend_proves(apply))
        return bytes.length > 0;
    return growth_add(apply->growth, &self->prefixes, &apply->change, bytes);
}

void
grow_on_chunk(struct apply *apply, const struct message_chunk *m, struct body *take)
{
    const struct growth *growth = apply->growth;
    const bool was_hashing = is_hashing(apply);

    if (m->outcome != DONE || m->content_id || m->encrypted_size ||
        !bytes_fit(apply, body_view(take))) {
        give_up(apply);
        return;
    }
    if (was_hashing) {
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

/*
 * arrivals - the content of small objects, from their OFFER until the backup has stored it.
 *
 * Otherwise a read just after an overwrite would find a new row and an old copy, and would cross
 * the far link. An arrival shares its bytes with the backup's job, so it costs no memory of its own.
 */
#include "actors/region/region_internal.h"

#include <assert.h>
#include <sys/param.h>
#include <uthash.h>

struct arrival {
    UT_hash_handle hh;
    uint64_t position;
    struct body content;
    char path[];
};

static struct arrival *
arrival_at(const struct region *self, struct view path)
{
    struct arrival *arrival;

    HASH_FIND(hh, self->arrivals, path.at, path.length, arrival);
    return arrival;
}

static void
arrival_free(struct region *self, struct arrival *arrival)
{
    assert(arrival != self->arrivals || !arrival->hh.prev);
    HASH_DEL(self->arrivals, arrival);
    body_clear(&arrival->content);
    free(arrival);
}

void
arrivals_add(struct region *self, struct envelope *offer)
{
    struct view packed = envelope_message(offer)->offer.item;
    struct message row;

    if (!envelope_message(offer)->offer.inlined || !message_next(&packed, &row) ||
        row.tag != ITEM || !served_has_path(self->store.grant.served, row.item.path))
        return;
    const struct view path = row.item.path;
    struct arrival *arrival = memory_new(sizeof *arrival + path.length);

    arrivals_end(self, path, UINT64_MAX);
    arrival->position = row.item.position;
    body_share(&arrival->content, envelope_body(offer));
    memcpy(arrival->path, path.at, path.length);
    HASH_ADD_KEYPTR(hh, self->arrivals, arrival->path, path.length, arrival);
}

void
arrivals_end(struct region *self, struct view path, uint64_t position)
{
    struct arrival *arrival = arrival_at(self, path);

    if (arrival && arrival->position <= position)
        arrival_free(self, arrival);
}

void
arrivals_clear(struct region *self)
{
    while (self->arrivals)
        arrival_free(self, self->arrivals);
}

bool
arrivals_read(const struct region *self, const struct file *file, struct reading *reading)
{
    const struct arrival *arrival = arrival_at(self, view_of(reading->path));
    uint8_t hash[CONTENT_HASH_BYTES];

    if (!arrival)
        return false;
    const struct view content = body_view(&arrival->content);
    const struct view rest = view_after(content, (size_t) MIN(reading->offset, content.length));

    content_hash_of(content, hash);
    if (memcmp(hash, file->recorded.hash, sizeof hash) != 0)
        return false;
    reading->got = MIN(reading->length, rest.length);
    if (reading->got > 0)
        memcpy(reading->into, rest.at, reading->got);
    return true;
}

#ifndef ACTORS_STORE_GROWTH_H
#define ACTORS_STORE_GROWTH_H

/*
 * growth - shows that a backup's copy and the new bytes together are the wanted version of a file.
 *
 *     growth_new ──▶ growth_read* while growth_lacks_head ──▶ growth_add* for the new bytes
 *
 * The proof runs on the machine of the copy: in the store, or in the worker. Give bytes to the
 * backend only after growth_add has accepted the bytes. Then a wrong file never gets its last bytes.
 */

#include "actors/store/append/prefixes.h"

struct growth {
    uint64_t size, head; /* of the version; of the copy, or 0 */
    uint64_t hashed;     /* bytes of the head, and then of the rest */
    struct content_hash *hash;
};

/* `copy` is the file at the path, and shorter than `size`; NULL: no head is used. */
struct growth *growth_new(struct prefixes *, const char *path, const struct entry *copy,
    uint64_t size);
void growth_free(struct growth **);

static inline bool
growth_lacks_head(const struct growth *self)
{
    return self->hashed < self->head;
}

/* Hash the next slice of the copy. The kind must end requests at once. False: unreadable. */
bool growth_read(struct growth *, const struct backend_kind *, struct backend *, const char *path);
/* False: the bytes are empty, or complete a file that does not have the hash of the change. */
bool growth_add(struct growth *, struct prefixes *, const struct change *, struct view bytes);

#endif

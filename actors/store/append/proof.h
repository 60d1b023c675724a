#ifndef ACTORS_STORE_PROOF_H
#define ACTORS_STORE_PROOF_H

/*
 * proof - shows that a backup's copy and the new bytes together are the wanted version of a file.
 *
 *     proof_new ──▶ proof_read* while proof_lacks_head ──▶ proof_add* for the new bytes
 *
 * The proof runs on the machine of the copy: in the store, or in the worker. Give bytes to the
 * backend only after proof_add has accepted the bytes. Then a wrong file never gets its last bytes.
 */

#include "actors/store/append/prefixes.h"

struct proof {
    uint64_t size, head; /* of the version; of the copy, or 0 */
    uint64_t hashed;     /* bytes of the head, and then of the rest */
    XXH3_state_t *hash;
};

/* `copy` is the file at the path, and shorter than `size`; NULL: no head is used. */
struct proof *proof_new(struct prefixes *, const char *path, const struct entry *copy,
    uint64_t size);
void proof_free(struct proof **);

static inline bool
proof_lacks_head(const struct proof *self)
{
    return self->hashed < self->head;
}

/* Hash the next slice of the copy. The kind must end requests at once. False: unreadable. */
bool proof_read(struct proof *, const struct backend_kind *, struct backend *, const char *path);
/* False: the bytes are empty, or complete a file that does not have the hash of the change. */
bool proof_add(struct proof *, struct prefixes *, const struct change *, struct view bytes);

#endif

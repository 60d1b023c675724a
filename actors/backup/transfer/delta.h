#ifndef ACTORS_BACKUP_TRANSFER_DELTA_H
#define ACTORS_BACKUP_TRANSFER_DELTA_H
/*
 * delta - fetches only the changed blocks of a plain file from the server, and takes the others
 * from the backup's old copy. The caller gets the whole file, piece by piece, as from pulls.h.
 *
 * We divide the file into stretches of 16 MiB, and each takes at most two PULLs:
 *
 *     PULL the hashes of its blocks ──▶ compare with the old copy ──▶ PULL the blocks that differ
 *
 * Several stretches are under way at once, so a long round trip delays only the first. Blocks have
 * fixed offsets: an insertion shifts all later ones, and they travel again.
 *
 * The hashes are short, and the old copy may change or fail under us. Neither can do harm, because
 * the caller checks the SHA-256 of all pieces. The server keeps no state between two PULLs.
 */
#include "actors/backup/transfer/pulls.h"

/* `whole` is the request that would bring all bytes. The old copy is `base`, and has that size. */
struct delta *delta_new(struct pulls *, struct blocking, const struct pull_request *whole,
    const char *base, uint64_t base_bytes);
/* Like pull_next(). Call only while the file has more bytes. */
enum outcome delta_next(struct delta *, struct piece *, struct report *);
void delta_free(struct delta **);

#endif

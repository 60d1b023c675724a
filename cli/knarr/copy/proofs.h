#ifndef CLI_KNARR_COPY_PROOFS_H
#define CLI_KNARR_COPY_PROOFS_H

/*
 * proofs - remembers the hashes of local files, so that the next copy need not read the files.
 *
 * A proof says: the file with this stamp (cli/knarr/local.h) has this hash. The proof is a 64-bit
 * digest of both, and needs no clock of the server. Each local top has a file in the user's cache with
 * the sorted proofs of the last run. A lost or damaged file costs only time.
 */

#include "base/bytes.h"
#include "cli/knarr/local.h"

#include <stdint.h>

#define PROOFS_DIRECTORY ".knarr-proofs"

struct proofs {
    char *path;
    struct bytes earlier, present; /* arrays of uint64_t */
    bool has_read;                 /* a file lacked its proof */
};

void proofs_init(struct proofs *, const char *top);
void proofs_save(struct proofs *);
/* Between two runs in one process: the present proofs join the earlier proofs. */
void proofs_merge(struct proofs *);
void proofs_fini(struct proofs *);

/* Hashes are in hexadecimal. The stamp 0 and the hash "" prove nothing. */
void proofs_add(struct proofs *, uint64_t stamp, const char *hash);
bool proofs_have(struct proofs *, uint64_t stamp, const char *hash);
/* True if the local file has the hash. Reads the file if there is no proof. */
bool proofs_check(struct proofs *, struct tree_file, uint64_t stamp, uint64_t size,
    const char *hash);

#endif

#ifndef CLI_KNARR_REPAIR_CHECKED_H
#define CLI_KNARR_REPAIR_CHECKED_H

/*
 * checked - compares a downloaded file with the hash that the server has recorded.
 *
 *     equal, no recorded hash, or the file has changed meanwhile     the bytes pass
 *     a backup has the recorded content, with the time of the file   the bytes are damaged
 *     a backup has that content with another time; a longer file     the bytes pass, with a warning
 *     otherwise                                                      the bytes count as damaged
 *
 * The third row is a direct edit of the primary. The check costs one request after the read, so the
 * server's reads stay as fast as they are.
 *
 * The server checks most files itself (base/sums/sums.h). This check is for the other files.
 */

#include "base/content_hash.h"
#include "client/knarr.h"

/* The names of all backups. The caller frees every name and the array, which ends with NULL. */
char **checked_backups(struct knarr *);

/* The recorded size and hash of a file. False: the server has no hash now. */
bool checked_hash(struct knarr *, const char *uri, uint64_t *size,
    uint8_t hash[CONTENT_HASH_BYTES]);

/*
 * Call after knarr_read_batch(). A file gets KNARR_RETRY if the server has recorded other content,
 * or does not answer. The requests overlap, so the check costs one round trip for the whole batch.
 */
void checked_batch(struct knarr *, struct knarr_file *, size_t count);

/*
 * Call after a successful read of the whole file. `hash` has seen the bytes. True: the bytes are
 * damaged, and `read` has become an error.
 */
bool checked_is_damaged(struct knarr *, const char *uri, const XXH3_state_t *hash,
    struct knarr_result *read);

/*
 * Like knarr_get of a whole file. `take` gets the last piece only after the check. Instead of a
 * damaged file, a right copy is read if `take` has no piece yet, or if `rewind` succeeds. Else the
 * result is an error. `rewind` may be NULL.
 */
enum knarr_outcome checked_get(struct knarr *, const char *uri,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    bool (*rewind)(void *context), void *context, const struct knarr_need *, struct knarr_result *);

#endif

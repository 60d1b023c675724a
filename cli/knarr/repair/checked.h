#ifndef CLI_KNARR_REPAIR_CHECKED_H
#define CLI_KNARR_REPAIR_CHECKED_H

/*
 * checked - what commands need from the records of the server. The server itself finds damage.
 */

#include "base/content_hash.h"
#include "client/knarr.h"

/* The names of all backups. The caller frees every name and the array, which ends with NULL. */
char **checked_backups(struct knarr *);

/* The recorded size and hash of a file. False: the server has no hash now. */
bool checked_hash(struct knarr *, const char *uri, uint64_t *size,
    uint8_t hash[CONTENT_HASH_BYTES]);

/* The options of a read that the server proves. The argument may be NULL. */
struct knarr_need checked_need(const struct knarr_need *);

/* A proved knarr_get of a whole file. */
enum knarr_outcome checked_get(struct knarr *, const char *uri,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_need *, struct knarr_result *);

#endif

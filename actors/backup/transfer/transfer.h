#ifndef ACTORS_BACKUP_TRANSFER_TRANSFER_H
#define ACTORS_BACKUP_TRANSFER_TRANSFER_H
/*
 * transfer - brings the content of one row from the server, for a backup or a standby.
 *
 * Plain content must have the row's hash. For encrypted content, the reader has compared the plain
 * bytes with the row, and gives us the hash of what it has sent. A file gets its last bytes only
 * after this check, so wrong bytes never replace a copy. Inside the server, we get the reader's own
 * buffers, so we record its hash of the encrypted bytes without computing it again.
 *
 * Over a network, a large file collects in a partial file (partials.h), so that the next attempt
 * can resume:
 *
 *     hash the partial file ──▶ PULL with its size and hash ──▶ the rest ──▶ check, publish
 *                                 └─ the version begins with other bytes: again from the start
 *
 * The partial file is the only state, and we never trust it. So it needs no sync, and one
 * comparison covers a torn or damaged file, a new version, a new key and a new leader. The price is
 * that both sides read the bytes before the offset again.
 */
#include "actors/backup/transfer/partials.h"
#include "actors/backup/transfer/pulls.h"

enum { RESUMABLE_MIN_BYTES = 256 << 10 };

struct transfer {
    struct pulls *pulls;
    struct partials *partials; /* NULL: never resume */
    struct blocking place;
    struct pool *pool; /* hashes large pieces; or NULL */
    const struct item *item;
    const char *stage; /* as in PULL; or NULL */
    uint64_t offset;   /* of a plain tail; else 0 */
    /* Has seen the bytes before `offset`, and gets the rest. NULL: a tail without a check. */
    struct content_hash *hash;
    uint64_t base_bytes; /* of change.base, if only the changed blocks are to come; else 0 */
    bool is_encrypted;   /* the bytes on the way */
    bool is_in_server;   /* no network lies between the reader and us */
    bool is_awaited;     /* by a client */
    bool is_old;         /* as in PULL; such a transfer never resumes */
    /*
     * If not NULL, this is set to 0 while we wait for the server, and else to the time at which the
     * place began to work on a piece.
     */
    uint64_t *busy_since_ms;

    /* Results. */
    bool is_shared;           /* the file was to share blocks with change.base */
    struct fingerprint whole; /* size and hash of all bytes */
    uint64_t holes;           /* of the file; known only if it has not fitted without them */
    bool has_source_failed;   /* the failure came from the source, and not from the place */
};

/* Apply a PUT with the content. The transfer sets the size, unless the size is SIZE_UNKNOWN. */
enum outcome transfer_to_file(struct transfer *, struct change, struct report *);
enum outcome transfer_to_memory(struct transfer *, struct bytes *, struct report *);

#endif

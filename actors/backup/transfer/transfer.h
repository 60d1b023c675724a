#ifndef ACTORS_BACKUP_TRANSFER_TRANSFER_H
#define ACTORS_BACKUP_TRANSFER_TRANSFER_H
/*
 * transfer - brings the content of one row from the server, for a backup or a standby.
 *
 * Plain content must have the row's hash. Encrypted content must have the reader's hash of the sent
 * bytes; the reader has compared the plain content with the row. A file gets its last bytes only
 * after the check. So wrong bytes never replace a copy.
 *
 * Behind a link, a large file collects in a partial file (partials.h), and the next attempt resumes:
 *
 *     hash the partial file ──▶ PULL with its size and hash ──▶ the rest ──▶ check, publish
 *                                 └─ the version begins with other bytes: again from the start
 *
 * The partial file is the only state, and is not trusted. So the file needs no sync, and one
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
    const struct item *item;
    const char *stage; /* as in PULL; or NULL */
    uint64_t offset;   /* of a plain tail; else 0 */
    /* Has seen the bytes before `offset`, and gets the rest. NULL: a tail without a check. */
    struct content_hash *hash;
    bool is_encrypted; /* the bytes on the way */
    bool is_awaited;   /* by a client */
    bool is_old;       /* as in PULL; such a transfer never resumes */
    /* Gets the time at which the place has got its last piece, or 0 during a pull; or NULL. */
    uint64_t *busy_since_ms;

    /* Results. */
    struct fingerprint whole; /* size and hash of all bytes */
    bool has_source_failed;   /* and not the place */
};

/* Apply a PUT with the content. The transfer sets the size, unless the size is SIZE_UNKNOWN. */
enum outcome transfer_to_file(struct transfer *, struct change, struct report *);
enum outcome transfer_to_memory(struct transfer *, struct bytes *, struct report *);

#endif

#ifndef ACTORS_BACKUP_TRANSFER_PULLS_H
#define ACTORS_BACKUP_TRANSFER_PULLS_H
/*
 * pulls - fetches content from the server, for a backup or a standby.
 *
 * The receiver controls the flow. With each PULL it grants the server's reader *credit* for a
 * number of bytes, which then arrive in PIECEs:
 *
 *     PULL with credit ──▶ PIECE, PIECE ... ──▶ PULL for more ──▶ ... the last PIECE
 *
 * All pulls share one rate, and one window of bytes in flight. The window also bounds how long any
 * other message waits on a worker's connection, so it shrinks on a slow link (window.h). Small
 * files get their credit first, and the others take turns, each with a part of the window. So that
 * they do not starve, a large file gets a turn whenever the small ones have had the credit of four.
 */
#include "actors/backup/backup.h"
#include "actors/backup/transfer/window.h"
#include "actors/manifest/item.h"
#include "base/rate.h"

enum { SMALL_FILE_BYTES = 64 << 10 };

/* Set the first block of fields, and zero the rest. You may change window and rate at any time. */
struct pulls {
    void *owner;
    void (*post)(void *owner, struct message); /* sends a request */
    uint64_t ticket;                           /* the last; unique also across restarts */
    uint64_t window_bytes;
    struct rate rate;
    bool fits_link; /* use only the part of the window that the link needs */

    struct window window;
    struct pull *by_ticket;
    struct pull *small, *large; /* lack credit; in the order of their turns */
    uint64_t under_way;         /* bytes */
    uint64_t small_bytes;       /* of credit since the last turn of a large file */
};

void pulls_receive(struct pulls *, struct envelope *); /* a PIECE */
/* Give credit. Call after the jobs have run. Returns the next due time. */
uint64_t pulls_work(struct pulls *);
size_t pulls_count(const struct pulls *);

/* ---- for a job ---- */

struct pull_request {
    const struct item *item;
    uint64_t offset;                         /* in the stored bytes; at most the row's size */
    uint8_t prefix_hash[CONTENT_HASH_BYTES]; /* `head` in PULL; or zeros */
    const char *stage;                       /* as in PULL; or NULL */
    bool is_resumable, is_old, is_encrypted; /* as in PULL */
    bool is_awaited;                         /* by a client: gets the next turn */
    bool may_start_late;                     /* the reader reads much before the first piece */
    struct view blocks;                      /* as in PULL; must outlive the pull */
    bool wants_hashes;                       /* of these blocks */
};

struct piece {
    struct piece *prev, *next;
    struct body body;
    struct fingerprint whole; /* size and hash as in PIECE */
    uint64_t holes;           /* as in PIECE */
    uint64_t version;         /* as in PIECE */
};

struct pull *pull_begin(struct pulls *, struct fiber *, const struct pull_request *);
/* Wait for the next piece. The caller clears the body. */
enum outcome pull_next(struct pull *, struct piece *, struct report *);
bool pull_is_ready(const struct pull *);       /* pull_next() would not wait */
bool pull_has_all_credit(const struct pull *); /* so a later pull takes none from this one */
void pull_end(struct pull **);

/* Questions without content. */
enum outcome pull_ask(struct pulls *, struct fiber *, const struct item *, enum pull_kind,
    struct report *);
/* Return the bytes of the file that take no space on the primary; 0 after a failure. */
uint64_t pull_ask_holes(struct pulls *, struct fiber *, const struct item *);
enum outcome pull_verification(struct pulls *, struct fiber *, struct message_verify_copy,
    bool *is_outdated, struct report *);

#endif

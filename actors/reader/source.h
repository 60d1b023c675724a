#ifndef ACTORS_READER_SOURCE_H
#define ACTORS_READER_SOURCE_H

/*
 * source - chooses the place that answers a read, and reads from that place.
 *
 *     the row ──▶ each backup with the operation "read", by priority ──▶ the origin
 *                   its cached blocks (block_cache.h); a miss fills the cache
 *                   its copy, if the journal's ROUTED allows that
 *
 * A copy must have the row's hash, unless the client allows an older version, or the operator
 * manages the backup's files. The *origin* is the last resort, and depends on the row:
 *
 *     the row says     the primary has                  the bytes come from
 *     ---------------  -------------------------------  ---------------------------------------
 *     released         anything                         a holder of the content
 *     on the primary   the recorded file                the primary
 *                      a damaged file, or no file       any right copy; the primary is repaired
 *                      an edit by another program       any right copy; the edit stays
 *
 * A change reaches the primary before its row. So a difference counts only if the difference is
 * still there after a LOCATE, which the journal answers behind the changes in progress.
 *
 *     LOCATE ──▶ the journal ──LOCATED──▶ READ_BACKUP to each backup in turn ──▶ BACKUP_RESPONSE
 */

#include "actors/catalog/files.h"
#include "actors/runtime/actor.h"
#include "backends/place/verified_read.h"

struct conf;

/* The reader's view of the files. Set the first four fields, and call sources_init(). */
struct sources {
    struct host *host;
    struct catalog *catalog;
    const struct backend_kind *kind;
    struct backend *primary;

    struct read_order *order;
    struct verified_copies verified;
    struct scanner *scanner;
    struct question *questions; /* without an answer */
    uint64_t next_ticket;
    uint64_t slow; /* 1 + the serial number of the backup that has timed out last; or 0 */
    /* After a start or a reload, some place may not be open until then. */
    uint64_t opening_until_ms;
};

enum source_choice {
    READ_RECORDED, /* as in the table; the entry is the row's */
    READ_VERIFIED, /* also compare the hash, even if the file has block checksums */
    READ_STORED,   /* the primary's file with or without a row, unless released or unreadable */
    READ_BACKUPS,  /* any right copy on a backup */
};

/* Where the content comes from if the primary has only a placeholder. */
enum placeholder_source {
    PLACEHOLDERS_FROM_BACKUPS,
    PLACEHOLDERS_FROM_FOLDER, /* or else from the backups; the caller must check the hash */
    PLACEHOLDERS_FROM_OTHERS, /* from a backup that will keep it, so that `asker` may drop its copy */
};

struct source_options {
    enum source_choice choice;
    enum placeholder_source placeholders;
    uint64_t asker;             /* the serial number of a backup */
    bool asks_backups;          /* the backups that serve reads come before the origin */
    uint64_t version;           /* as in READ; such a backup with another version does not answer */
    uint64_t stale_ms, min_seq; /* as in ROUTE */
    bool is_hashed;             /* the caller hashes a placeholder's content: see transfers.h */
};

/* The source of an answer. The fields are as in READ_RESPONSE. */
struct source_receipt {
    uint64_t served_by, stale_ms, seq;
    bool is_hit;
    struct fingerprint placeholder; /* of the content, if the primary has no more; else zeros */
};

/*
 * Like blocking_read, for a job that may pause. The receipt may be NULL. With `shows_damage`, no
 * backup stands in for an unreadable file.
 */
enum outcome source_read(struct sources *, struct fiber *, const struct source_options *,
    struct reading *, struct source_receipt *, struct report *);

/* Read verified plain bytes of an old row, from the history of any backup. */
enum outcome source_read_version(struct sources *, struct fiber *, const struct message_item *row,
    struct reading *, struct report *);

static inline struct blocking
source_primary(const struct sources *self, struct fiber *fiber)
{
    return (struct blocking){ self->kind, self->primary, fiber };
}

/* Check that clients and backups may see the path. REFUSED for an illegal or internal path. */
enum outcome readable_path(struct view path, struct report *);

void sources_init(struct sources *, const struct conf *);
void sources_fini(struct sources *); /* after the end of all jobs */
/* Follow a reload. Backups may be new or gone, so every read of a holder begins again. */
void sources_reconfigure(struct sources *);
/* Take a ROUTED, LOCATED, SERVE, BACKUP_RESPONSE or BACKUP_ADVANCES. */
void sources_receive(struct sources *, struct envelope *);
void sources_woken(struct sources *);                             /* for timeouts */
void sources_scan(struct sources *, const struct message_scan *); /* primary_scan.c */

#endif

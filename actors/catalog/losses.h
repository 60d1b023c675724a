#ifndef ACTORS_CATALOG_LOSSES_H
#define ACTORS_CATALOG_LOSSES_H

/*
 * losses - the ledger of watched folders: the rows that their paths have lost lately.
 *
 * A loss is the whole row that a path had from `row.changed_ns` until just before `lost_ns`. So it is
 * a version of that path, even if no backup has seen the content under this name. The folder's alarm
 * (actors/journal/alarm/alarm.h) decides which losses are recorded, and for how long. It writes them
 * in the transaction of the rows, so the journal's replay keeps both in step.
 *
 * Hashes and attributes are encrypted like those of the rows. With encryption, the index by content
 * holds a MAC of the hash.
 *
 * These functions are for the catalog's owner. An `each` callback may put and delete single losses,
 * and read rows.
 */

#include "actors/catalog/catalog.h"

/* These numbers are stored. */
enum loss_kind {
    LOSS_REMOVED,
    LOSS_OVERWRITTEN,
    LOSS_MOVED, /* the folder still has the content, under another name */
};

struct catalog_loss {
    /* Only path, seq, changed_ns, kind, size, mtime_ns, mode, hash, attributes and is_placeholder. */
    struct catalog_row row;
    uint64_t lost_ns;
    enum loss_kind kind;
    bool is_young;    /* the folder's daily snapshot lacks the content */
    bool is_back;     /* the folder has held the content again */
    uint64_t undo_ns; /* the time of the alarm's undo that it belongs to; or 0 */
    bool is_refilled; /* from a backup, which may have missed a change before `lost_ns` */
};

static inline bool
loss_is_awaited(const struct catalog_loss *loss)
{
    return loss->undo_ns > 0 && !loss->is_back;
}

/* Return false to stop. The path and the attributes are valid until the callback returns. */
typedef bool catalog_loss_visit(void *context, const struct catalog_loss *);

void catalog_loss_put(struct catalog *, const struct catalog_loss *);
void catalog_loss_delete(struct catalog *, const char *path, uint64_t seq);
/* Delete the losses below `path` that are older than `before_ns`. */
void catalog_losses_drop(struct catalog *, const char *path, uint64_t before_ns);

/* The result has the caller's path. Its attributes are valid until the next row is read. */
bool catalog_loss_get(struct catalog *, const char *path, uint64_t seq, struct catalog_loss *);
/* Visit the losses of one path, in the order of their seqs. */
void catalog_losses_at(struct catalog *, const char *path, catalog_loss_visit *each, void *context);
/* Visit the losses below `path`, by path and then by seq, beginning after the path `after`, or "". */
void catalog_losses_below(struct catalog *, const char *path, const char *after,
    catalog_loss_visit *each, void *context);
/* Visit the losses of this kind below `path` that have this content, unless they are back. */
void catalog_losses_with(struct catalog *, const char *path,
    const uint8_t hash[static CONTENT_HASH_BYTES], enum loss_kind, catalog_loss_visit *each,
    void *context);

#endif

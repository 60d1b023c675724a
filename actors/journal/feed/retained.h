#ifndef ACTORS_JOURNAL_FEED_RETAINED_H
#define ACTORS_JOURNAL_FEED_RETAINED_H

/*
 * retained - the versions that the primary keeps while no backup takes changes.
 *
 * Before a change removes or replaces a file of a watched folder's second copy that no backup has, the
 * file gets a hard link in RETAINED_DIRECTORY, and its row goes into the catalog. A directory leaves
 * only its row. A file that merely grows loses nothing. No change writes into a file with a second
 * name (backends/local/local_extend.c), so the link keeps its bytes.
 *
 *     retained.c          adds versions, and removes them
 *     retained_rules.h    decides which of them stay
 *     retained_content.c  reads them for a READ_PAST, and renews their encryption
 *     lost_rows.c         lists them
 *
 * The link and the row become durable with the checkpoint of their change, and cost no flush of their
 * own. After a crash, the replay repeats both:
 *
 *     a change        record ──▶ link ──▶ retained row ──▶ the primary's files ──▶ rows
 *     a replay        all retained rows, with the rows ──▶ each link, before the primary's files
 *
 * Every start then drops the rows without a file, and the files without a row. So a listing promises
 * only what is there, and nothing stays for ever.
 *
 * Tests: retained_story.py.
 */

#include "actors/catalog/retained.h"
#include "actors/journal/primary/primary.h"

/* retained.c */
void retained_open(struct journal *);
void retained_cancel(struct journal *); /* its jobs, before the primary closes */
void retained_close(struct journal *);
void retained_keep(struct journal *, struct step *);     /* before a client's change */
void retained_date(struct journal *, const struct op *); /* after that change has its rows */
void retained_note_refused(struct journal *, const struct op *); /* or has failed */
void retained_note_again(struct journal *, const struct op *);   /* in a replay, before its rows */
void retained_reconcile(struct journal *);                       /* at the end of the replay */
uint64_t retained_work(struct journal *);                        /* returns the next due time */

bool retained_is_empty(const struct journal *);
uint64_t retained_bytes(const struct journal *);
bool retained_covers_path(const struct journal *, const char *path); /* it has such a second copy */
/* Give up versions until a tenth of the disk would be free after a write of this size. */
void retained_make_room(struct journal *, uint64_t bytes);
/* For a checkpoint. Returns the position from which listings need the tombstones; or UINT64_MAX. */
uint64_t retained_save(struct journal *);

/* retained_content.c */
/* Where the primary has a content: in a retained version, or at the row's own path. */
struct retained_source {
    char owner[PATH_BYTES_MAX + 1];
    struct catalog_row row; /* without its path and attributes */
    uint64_t id;            /* of the retained version */
    bool is_present;
};

/* Find the oldest version with this content, among those after the source's `id`. */
bool retained_find(struct journal *, const uint8_t hash[static CONTENT_HASH_BYTES],
    struct retained_source *);
/* Answer with a piece of the version. If the source fails, the request goes on to the verifier. */
void retained_read(struct journal *, const struct retained_source *, const struct catalog_row *,
    struct envelope *take_request);
void retained_outdate(struct journal *); /* any file may have another encryption now */
/*
 * Write the outdated files again with the present encryption. An unreadable file goes, and one that
 * cannot be written stays as it is. Returns true while that work goes on.
 */
bool retained_renew(struct journal *);

/* The files that have stayed outdated since retained_outdate(). */
struct retained_unrenewed {
    uint64_t count;
    char path[PATH_BYTES_MAX + 1]; /* of the last one */
    enum cause cause;
};

const struct retained_unrenewed *retained_unrenewed(const struct journal *);

#endif

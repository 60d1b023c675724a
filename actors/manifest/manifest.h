#ifndef ACTORS_MANIFEST_MANIFEST_H
#define ACTORS_MANIFEST_MANIFEST_H
/*
 * manifest - the rows of a backup and its cursor, in the backup's own place.
 *
 * The manifest is a sequence of files, the segments, in the format of docs/reference/manifest.md.
 * Each has a *head*, with the cursor and the recovery point, and then items (item.h). A
 * *compaction* repeats all items in new segments, so that the old ones can go. An SQLite catalog
 * serves as the *index*, but is only a cache. A new item takes one of two ways:
 *
 *     manifest_announce ──────────────────────────────────────────────┐
 *     manifest_put ──▶ manifest_flushing ──flush──▶ manifest_flushed ─┴─▶ manifest_write ──flush
 *
 * So a segment calls a row applied only after its file is durable. A place in memory has an index,
 * but no segments.
 *
 * A bucket charges for each segment, so we write one only for news. The end of a prior waits for
 * other news, and a repeated failure changes only the index.
 *
 * Each head begins with MANIFEST_FORMAT, and a segment with another number is refused.
 */
#include "actors/catalog/catalog.h"
#include "actors/manifest/item.h"
#include "actors/manifest/small_times.h"
#include "backends/backend.h"
#include "backends/place/file_watch.h"
#include "conf/retention.h"

#define MANIFEST_DIRECTORY "/" INTERNAL_PREFIX "-manifest"
/* The items of changes that intake_redo() has repeated, until a segment has these items. */
#define MANIFEST_REDONE MANIFEST_DIRECTORY "/redone"
#define INDEX_DIRECTORY "/" INTERNAL_PREFIX "-index" /* for an index inside the place */

enum { MANIFEST_FORMAT = 1 };         /* of SEGMENTs and ITEMs, also in the intake log */
enum { SMALL_COPY_BYTES = 64 << 10 }; /* up to this size, manifest_find() also needs the time */

/* True if the place answers, but delivers the file only after an operator has acted. */
static inline bool
cause_withholds(enum cause cause)
{
    return cause == CAUSE_PERMISSION_DENIED || cause == CAUSE_ARCHIVED;
}

struct intake;

/* Items on their way into a segment. */
struct manifest_stage {
    struct bytes items; /* packed */
    bool is_news;       /* they need a segment */
};

struct manifest {
    struct catalog *index; /* NULL: closed */
    /* The last segment's head. The owner sets the series, the cursor and the recovery point. */
    struct message_segment head;
    bool has_segments;
    uint64_t removed_seq;   /* for a reader: the newest applied removal, which may have no item */
    uint64_t read_until_ms; /* set by the owner: old segments stay for a drill */
    uint64_t doubted_until; /* set by the owner: a drill may have met damage in earlier segments */
    bool has_secrets; /* set by the owner: old items tell about content that is now encrypted */
    bool will_have_secrets; /* set by the owner: so will items that are not written yet */
    bool may_be_replaced;   /* set by the owner: a late request may have replaced a segment */
    bool wants_shrink;      /* set by the owner: save the index, and give its unused space back */
    struct index_filter {
        bool omits_history;   /* set by a reader before the opening: see index_omits() */
        const char *focus;    /* likewise, or NULL: see item_is_in_focus() */
        uint64_t omitted_seq; /* the highest one of the valid rows outside that focus */
    } filter;
    bool had_plain;        /* at the opening: old items may tell about former plain copies */
    struct report refusal; /* the place has denied the last check; or an empty text */

    /* Private. */
    uint8_t checksum[CONTENT_HASH_BYTES];         /* of the last segment */
    struct manifest_stage fresh, flushing, ready; /* in the order of the drawing */
    struct message_segment newest; /* in a rebuild: the head at which the replay will end */
    uint64_t fresh_count;
    uint64_t oldest, obsolete; /* the segments from `oldest` up to `obsolete` may go */
    struct index_progress {
        uint64_t saved, unsaved_bytes; /* the last committed segment; the later segments */
        uint64_t old_rows_put;         /* since the opening */
        uint64_t failures_below; /* no file with this seq or a higher one has failed; 0: unknown */
        struct small_times small_times;
    } indexed;
    uint64_t bytes, compacted_bytes; /* in all segments; in the last compaction */
    bool has_gap;                    /* items are lost, until the end of the next compaction */
    uint64_t checked;                /* the last segment that manifest_check() has read */
    struct file_watch first_watch;   /* on the first segment */
    bool has_redone;
    bool is_erasing; /* from the start of a compaction for secrets, until the index has none */
    struct compaction {
        uint64_t first; /* segment; 0: no compaction */
        uint64_t bytes;
        char *after; /* the last copied path; NULL: all items are copied */
    } compaction;
};

/*
 * Open the manifest, and bring its index up to date. The index lives in `directory`, or in memory
 * if that is NULL. A missing or damaged manifest is not a failure, but its series is then 0. An
 * archived segment counts as damage if an index exists. Without one, that segment has the only
 * record of its files, so the call fails.
 */
enum outcome manifest_open(struct manifest *, struct blocking, const char *directory,
    struct report *);
/*
 * Write the newest segment on a disk again, unless it is known to be durable. Call this before you
 * add a segment. Otherwise:
 *
 *     1. The sync of segment 24 fails. The kernel drops the write, but still shows the bytes.
 *     2. The next session reads segment 24, and adds segment 25.
 *     3. After a power cut, the manifest has a gap, and no recovery point.
 *
 * Test: a_segment_that_may_not_be_durable_leaves_no_gap, in claim_test.c.
 */
enum outcome manifest_renew_head(struct manifest *, struct blocking, uint64_t seq, struct report *);
/* Visit the valid segments, newest first, while `each` returns true. Skips unreadable ones. */
typedef bool segment_visitor(void *context, const struct message_segment *, struct view items);
enum outcome manifest_each_segment(struct blocking, segment_visitor *each, void *context,
    struct report *);
void manifest_close(struct manifest *); /* the index returns to its last save */

/*
 * Return true if a reader of the tree at `focus` needs the item in its index. It needs the rows of the
 * parents, too, and for a database's log those of the database, whose path the log's begins with.
 */
bool item_is_in_focus(const struct item *, const char *focus);

bool manifest_get(struct manifest *, const char *path, struct item *);     /* as item_next() */
bool manifest_first(struct manifest *, struct item_search, struct item *); /* the first match */
uint64_t manifest_key(struct view hash); /* for a search; 0 for an empty hash */
/* Append up to `limit` items whose copies may have this content, from this change on. */
void manifest_find(struct manifest *, const struct copy *wanted, uint64_t seq, size_t limit,
    struct bytes *found);
/* True if manifest_find() still finds the copy after that copy has got the time of the row. */
bool manifest_finds_after(const struct copy *, const struct message_item *row);
/* True if an unfinished item at another path has a row that may have this hash. */
bool manifest_wants(struct manifest *, struct view hash, const char *except);
/* True if the row of a file with a higher seq has failed. Rows that are only deferred do not count. */
bool manifest_has_failure_after(struct manifest *, uint64_t seq);
bool manifest_has_below(struct manifest *, enum item_query, const char *path);
/* Call when an old row gives up its content. The expiry then looks at the priors that have it. */
void manifest_review_priors(struct manifest *, const struct message_item *old_row);

/*
 * The items below a directory, in path order. The index may change between the pages.
 *
 *     struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
 *
 *     while (manifest_next_page(manifest, &pages))
 *         while (item_pages_next(&pages))
 *             use(&pages.item);
 *     item_pages_fini(&pages);
 */
struct item_pages {
    enum item_query query;
    const char *directory;
    struct item item;

    /* Private. */
    struct bytes page;
    struct view rest;
    char after[PATH_BYTES_MAX + 1];
};

bool manifest_next_page(struct manifest *, struct item_pages *);
bool item_pages_next(struct item_pages *);
void item_pages_fini(struct item_pages *);

void manifest_announce(struct manifest *, const struct item *);
/* `due_ms` is for a failed path. An applied item without a file and a live row leaves the index. */
void manifest_put(struct manifest *, const struct item *, uint64_t due_ms);
/* Put an item that the manifest may already have, from an earlier attempt. */
void manifest_put_again(struct manifest *, const struct item *, uint64_t due_ms);
/* Put an item without a file. It needs no flush, and goes into the next segment. */
void manifest_put_now(struct manifest *, const struct item *, uint64_t due_ms);
/* Record a file under an internal name. NULL: the file is gone. */
void manifest_put_copy(struct manifest *, const char *path, const struct copy *);
/* Drop the item of an internal name. Until the next segment, a crash brings the item back. */
void manifest_forget(struct manifest *, const char *path);
void manifest_want_segment(struct manifest *); /* for a change of the head */
/* Call these before and after a flush. They move the items along, as in the drawing. */
void manifest_flushing(struct manifest *);
void manifest_flushed(struct manifest *);
void manifest_logged(struct manifest *); /* instead of these two: the intake log has the files */
bool manifest_has_news(const struct manifest *); /* true if a segment is worth writing now */

/*
 * Call before a write. If it returns true, a compaction begins, and you must announce all
 * unfinished rows again. With `is_idle`, no further segments would carry the compaction along, so
 * only a repair begins one.
 */
bool manifest_begin_compaction(struct manifest *, bool is_idle);
bool manifest_needs_rewrite(const struct manifest *); /* old segments have a gap, or must go */
/*
 * Call between a write and manifest_flushing(): the next segment repeats some items of the index.
 */
void manifest_compact(struct manifest *, bool is_idle);
/* Write the next segment. `log` has rows of the segment, or is NULL. `seq` is as in a change. */
enum outcome manifest_write(struct manifest *, struct blocking, struct intake *log, uint64_t seq,
    struct report *);

/* Read one segment, a different segment each time. Damage begins a compaction. */
void manifest_check(struct manifest *, struct blocking);
/* Like manifest_check(), but a segment that a listing lacks or shows as archived comes first. */
void manifest_check_missing(struct manifest *, struct blocking);
/* Notice a removed manifest, and let the disk sleep. `directory` is the place's root, or -1. */
void manifest_watch(struct manifest *, struct blocking, int directory);

bool manifest_wants_save(const struct manifest *);
/*
 * Commit the index. All its items must be in flushed segments, and the last segment must announce
 * all unfinished rows, because the next start reads no earlier one.
 */
enum outcome manifest_save(struct manifest *, struct report *);
/* Remove the files that a saved index has made obsolete. A failure only wastes space. */
void manifest_remove_obsolete(struct manifest *, struct blocking, uint64_t seq);

/* summary.c: these need no index and change nothing, so the backup may be running. */
struct manifest_summary {
    uint64_t seq, changed_ns; /* of the newest change that the place has; 0: none */
    uint64_t row_seq; /* the highest seq of the rows that are still listed, and not excluded */
    uint64_t recovery_seq, recovery_ns; /* as in SEGMENT */
};

/* `directory` is the place's own, for its intake log; NULL for a bucket. */
enum outcome manifest_summarize(struct blocking, const char *directory, struct manifest_summary *,
    struct report *);
/* Return the retention of the last readable segment, or the defaults. */
struct keep_settings manifest_read_retention(struct blocking);

/* index.c, only for manifest.c */
size_t index_replay(struct manifest *, struct view items);
void index_put(struct manifest *, const struct item *, struct view packed, uint64_t due_ms);

bool segment_has_right_checksum(struct view file);

#endif

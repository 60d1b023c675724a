#ifndef ACTORS_CATALOG_CATALOG_H
#define ACTORS_CATALOG_CATALOG_H

/*
 * catalog - says what the files are, and keeps the state that outlives the journal's segments.
 *
 * The tables of one SQLite file, {workspace}/.knarr/catalog.db:
 *
 *     backup      id, name, place id, retired     the permanent identity of each backup
 *     file        path -> seq, size, hash, ...    a row or a tombstone for each path
 *     renamed     (target, seq) -> source         renames that a backup may still lack
 *     loss        (path, seq) -> a row, its end   what watched folders have lost; see losses.h
 *     retained    (path, seq) -> a row, its end   versions that the primary keeps; see retained.h
 *     finding     (place, path) -> kind           faults that are not repaired yet; see findings.def
 *     scan        place -> path, time             the progress of the scheduled scan
 *     failed      (path, backup id) -> reason     the failed paths that each backup has reported
 *     redirected  path -> content id, holders     holders: the backups with the content
 *     number      name -> a number                counters, cursors, and work for the next start
 *     bytes       name -> bytes                   texts, and secrets under the root key
 *     item        path -> a packed ITEM           only in a backup's index of its manifest
 *
 * All changes go into one open transaction. catalog_checkpoint() commits the transaction, with the
 * seq up to which the catalog is complete. A crash returns to the last checkpoint, and the journal
 * redoes the later changes. So the hot path never syncs the catalog. The journal actor owns the
 * catalog. Other threads use only files.h.
 *
 * The catalog is "broken" after SQLite fails in a function without a report, or abandons the
 * transaction. Then every call with a report returns that failure, and no commit happens. Close and
 * reopen the catalog to return to the last checkpoint.
 *
 * An `each` callback may get, put and delete single rows, but must not call the iterating function.
 * The iteration may or may not visit rows that are put meanwhile.
 */

#include "backends/backend.h"
#include "base/attributes.h"
#include "base/bytes.h"
#include "base/content_hash.h"
#include "base/names/path.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdbool.h>
#include <stdint.h>

struct catalog;

struct catalog_backup {
    uint32_t id; /* stable; never reused */
    char name[129];
    char place_id[37]; /* uuid in the place's marker; "": no marker */
    bool retired;
};

/* The newest change of a path. A row with the kind REMOVE is a tombstone. */
struct catalog_row {
    const char *path;      /* valid until `each` returns; after a get, the caller's string */
    uint64_t position;     /* unique, and higher for each new row; a cursor is a position */
    uint64_t seq;          /* 0: a scan has found the path */
    uint64_t changed_ns;   /* the time of the change, since the epoch */
    uint64_t previous_seq; /* the change of the path before `seq`, or 0; set by the catalog */
    enum change_kind kind; /* a directory always has MKDIR */
    uint64_t size;
    uint64_t mtime_ns; /* of a directory: from the last request that named it; else 0 */
    uint32_t mode;
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: not known yet */
    struct view attributes;           /* plain; valid until the next row is read */
    bool is_first;                    /* the path had no row before; set by the catalog */
    bool is_append;                   /* the change has only added bytes */
    bool is_placeholder;              /* the primary has no more than that (base/placeholder.h) */
    bool is_uncertain; /* a change has failed, and may or may not have reached the primary */
    /* If the primary is a bucket. Only catalog_row_note_etag() sets it. */
    struct checked_object object;
    /*
     * The position that the row got from the change that stored it; set by the catalog. It stays if
     * the row is put again with the same `seq` and `changed_ns`.
     */
    uint64_t stored_position;
};

/* A path that a backup could not apply. The strings are valid until the next such row is read. */
struct catalog_failed {
    const char *path;
    uint32_t backup;
    uint64_t session;             /* that has reported the path */
    uint64_t position, size;      /* of the row */
    uint64_t since_ns, since_seq; /* the oldest change that may be lacking; seq 0: unknown */
    uint64_t failures;            /* 0: the path only waits for another path */
    bool is_quarantined, is_refused;
    enum cause cause;
    const char *reason;
};

/* One path in a backup's index. The numbers select and order items; 0 keeps an item out. */
struct catalog_item {
    const char *path;
    uint64_t content, seq;             /* of the copy: a key made from its hash, and its seq */
    uint64_t wanted, due_ms, position; /* of a failed path; `wanted` is the key of the row's hash */
    uint64_t lack;                     /* 1 + seq, if the path delays a recovery point */
    enum cause cause;
    struct view origin; /* of an old row: the client's path; else empty */
    uint64_t arrival;   /* of an old row */
    uint64_t version,
        chain;           /* the content that an old row needs, or that a file offers to old rows */
    uint64_t review_ns;  /* when the expiry looks at this item again */
    uint64_t content_id; /* of a present row that names the backup, or of its content file */
    struct view packed;
};

enum finding_kind {
#define KIND(NAME, ...) FINDING_##NAME,
#include "actors/catalog/findings.def"
    FINDING_KINDS
};

struct catalog_finding {
    enum finding_kind kind;
    uint64_t size, since_ns;
    uint64_t scan; /* the ticket of the place's newest scan, when the fault was last seen */
    char path[PATH_BYTES_MAX + 1];
};

struct catalog_scan {
    uint64_t since_s; /* the end of the last scan, or else the first use of the place; 0: no row */
    bool has_ended;
    char after[PATH_BYTES_MAX + 1]; /* an unfinished scan goes on here; or "" */
};

/* A redirected file: backups keep the content, or will keep it. */
struct catalog_redirected {
    const char *path;    /* valid until `each` returns; after a get, the caller's string */
    uint64_t content_id; /* the change that wrote it; its name on the holders */
    struct view holders; /* stable ids, 4 bytes each, little-endian; valid until the next get */
    uint64_t size, mtime_ns;
    uint32_t mode;
    bool is_released; /* the primary no longer has the content */
    bool is_open;     /* work remains for this file */
    bool is_moved;    /* the content is to leave the holders that are no targets */
};

/* Open, migrate or create; `directory` is {workspace}/.knarr. DAMAGED: SQLite found corruption. */
enum outcome catalog_open(struct catalog **, const char *directory, struct report *);
/*
 * Open an existing catalog of any known format for reading, and change no byte. An empty file gives
 * DONE and NULL.
 */
enum outcome catalog_open_read_only(struct catalog **, const char *directory, struct report *);
/* Open a backup's index, without syncs. Directory NULL: in memory; "": a temporary file. */
enum outcome catalog_open_index(struct catalog **, const char *directory, struct report *);
/* Open a catalog of rows without syncs, for a region. A power cut may undo the last commits. */
enum outcome catalog_open_cache(struct catalog **, const char *directory, struct report *);
/*
 * Keep SQLite from resolving the links in an absolute path, in the whole process. It would otherwise
 * turn /proc/self/fd/N back into a path that another user may control. Call once, before any catalog is open.
 */
void catalog_use_paths_as_given(void);
bool catalog_is_broken(const struct catalog *, struct report *);
void catalog_close(struct catalog **); /* rolls back to the last commit */

/*
 * Check the integrity of the catalog and pass each known backup to `each`. Changes nothing. Do not
 * call while a server uses the catalog. Without a catalog: DONE, and *exists is false.
 */
enum outcome catalog_check(const char *directory, bool *exists,
    void (*each)(void *context, const struct catalog_backup *), void *context, struct report *);
/*
 * Refuse a file in a later format or of another program, with the cause CONFIG. Changes nothing. A file that
 * cannot be read passes: catalog_open() reports the reason.
 */
enum outcome catalog_check_format(const char *directory, struct report *);

uint64_t catalog_checkpoint_seq(const struct catalog *); /* of the last checkpoint; 0: none */
enum outcome catalog_checkpoint(struct catalog *, uint64_t seq, struct report *);

/* Small named numbers that are saved with the checkpoint, such as the epoch. */
uint64_t catalog_number(struct catalog *, const char *name); /* 0 if unset */
enum outcome catalog_set_number(struct catalog *, const char *name, uint64_t, struct report *);
void catalog_note_number(struct catalog *, const char *name,
    uint64_t); /* a failure breaks the catalog */
/* Named texts and bytes. The caller frees the result, which is empty if unset. */
char *catalog_text(struct catalog *, const char *name);
struct bytes catalog_bytes(struct catalog *, const char *name);
void catalog_note_bytes(struct catalog *, const char *name, struct view);
/* Named bytes of any length that tell about content, and so are encrypted like the hashes. */
struct bytes catalog_secret(struct catalog *, const char *name);
void catalog_note_secret(struct catalog *, const char *name, struct view);
/* Visit the nonzero numbers whose names start with `beginning`. `rest` omits that prefix. */
void catalog_numbers(struct catalog *, const char *beginning,
    void (*each)(void *context, const char *rest), void *context);
void catalog_forget_numbers(struct catalog *, const char *beginning);
bool catalog_has_numbers(struct catalog *, const char *beginning); /* any such number */

/* Backups: add and update commit at once, together with the rest of the transaction. */
enum outcome catalog_backup_add(struct catalog *, struct catalog_backup *,
    struct report *); /* sets the id */
/* Find the active backup, or else the newest retired backup. */
bool catalog_backup_find(struct catalog *, const char *name, struct catalog_backup *);
bool catalog_backup_by_place(struct catalog *, const char *place_id, struct catalog_backup *);
enum outcome catalog_backup_update(struct catalog *, const struct catalog_backup *,
    struct report *);
/*
 * Like catalog_backup_update, but durable only with the next checkpoint. While changes are in
 * progress, only a checkpoint may commit.
 */
enum outcome catalog_backup_note(struct catalog *, const struct catalog_backup *, struct report *);
void catalog_backup_put(struct catalog *,
    const struct catalog_backup *); /* the leader's row, with its id */
void catalog_backups(struct catalog *, void (*each)(void *context, const struct catalog_backup *),
    void *context);

/*
 * Set the keys for hashes and attributes, which tell about content.
 * With `encrypts`, the catalog stores both encrypted.
 * After a change of the root key or of `encrypts`, this call rewrites all rows and commits. Without
 * this call, an encrypted hash reads as unknown. `keys` may be NULL.
 */
enum outcome catalog_use_keys(struct catalog *, struct keys *, bool encrypts, struct report *);
/* Commit, and erase what is left of replaced rows in the database and in its write-ahead file. */
void catalog_erase_remnants(struct catalog *);
/* Make the commits of a cache durable. */
void catalog_sync(struct catalog *);
/* True if enough pages are unused to be worth a copy of the database, and the disk has room for it. */
bool catalog_should_shrink(struct catalog *);
/* Commit, and give the unused pages back to the disk. A failure changes nothing. */
void catalog_shrink(struct catalog *);
/* Convert between the plain and the stored form. A secret that cannot be read becomes empty. */
void catalog_encrypt(const struct catalog *, struct view plain, struct attributes *stored);
void catalog_decrypt(const struct catalog *, struct view stored, struct attributes *plain);
uint64_t catalog_size_bytes(struct catalog *);

typedef void catalog_visit(void *context, const struct catalog_row *);

/* Store a row. With the position 0, the row gets the next position, and so goes to every backup. */
void catalog_row_put(struct catalog *, const struct catalog_row *);
/* Return the highest position. After a crash or a rollback, the next rows are higher again. */
uint64_t catalog_head(const struct catalog *);
/* The files of all accounts, also redirected files.  The cost does not depend on their number. */
struct catalog_totals {
    uint64_t files, bytes;
};
struct catalog_totals catalog_totals(const struct catalog *);
/* With encryption: the digest of the set of all files, as in actors/encryption/mac.h. */
uint64_t catalog_digest(const struct catalog *);

/* For a standby, whose rows have the leader's positions. The next position follows the counter. */
uint64_t catalog_counter(const struct catalog *);
void catalog_set_counter(struct catalog *, uint64_t);
void catalog_reach(struct catalog *, uint64_t position); /* raises the head and the counter */

/* Record that the row's object has this ETag, and is right now. Each catalog_row_put() forgets that. */
void catalog_row_note_etag(struct catalog *, const char *path, uint64_t etag);
/* Record that the row's change has kept an earlier `stored_position`. Does nothing for 0. */
void catalog_row_note_stored(struct catalog *, const char *path, uint64_t stored_position);
/* Record that the primary has no placeholder any more. The rows keep their positions. */
void catalog_forget_placeholders(struct catalog *);
/* Give the row a predecessor that this catalog has not seen, unless it knows a later one. */
void catalog_row_note_previous(struct catalog *, const char *path, uint64_t previous_seq);
void catalog_row_delete(struct catalog *, const char *path); /* without a tombstone */
/* Visit rows and tombstones after a position, in order, until `each` returns false. */
typedef bool catalog_follow(void *context, const struct catalog_row *);
void catalog_rows_after(struct catalog *, uint64_t position, catalog_follow *each, void *context);
/*
 * Like catalog_rows_after(), but faster, because the rows have only path, position, seq, kind, size,
 * mtime_ns and is_placeholder.
 */
void catalog_brief_rows_after(struct catalog *, uint64_t position, catalog_follow *each,
    void *context);
/* Visit such brief rows below `path`, in path order. */
void catalog_brief_rows_below(struct catalog *, const char *path, uint64_t position,
    catalog_follow *each, void *context);
/* Likewise, but only the files whose last change came after this time. */
void catalog_brief_files_since(struct catalog *, const char *path, uint64_t after_ns,
    catalog_follow *each, void *context);
void catalog_tombstones(struct catalog *, const char *below, catalog_follow *each, void *context);
/* Return true if a file below `path` had its last change before `first_ns`, or after `last_ns`. */
bool catalog_has_file_outside(struct catalog *, const char *path, uint64_t first_ns,
    uint64_t last_ns);
bool catalog_has_uncertain(struct catalog *);
bool catalog_has_uncertain_below(struct catalog *, const char *path);
/* Return true if a path below exists, whatever becomes of the uncertain rows. */
bool catalog_has_certain_below(struct catalog *, const char *path);
/* Return the number of rows below a path, and the bytes of their longest path. */
uint64_t catalog_tree_size(struct catalog *, const char *path, size_t *longest);
/*
 * Read a row. False: no file or directory. The result is then the tombstone, or a tombstone with
 * seq 0.
 */
bool catalog_row_get(struct catalog *, const char *path, struct catalog_row *);
/* Visit files and directories at and below `path`, in path order, after `after` or "". */
size_t catalog_rows(struct catalog *, const char *path, const char *after, size_t limit,
    catalog_visit *each, void *context);
/* Like catalog_rows, but tombstones are visited and counted, too. So the limit bounds the work. */
size_t catalog_rows_with_tombstones(struct catalog *, const char *path, const char *after,
    size_t limit, catalog_visit *each, void *context);
/* Like catalog_rows, for uncertain rows and for files without a hash. */
size_t catalog_rows_incomplete(struct catalog *, const char *after, size_t limit,
    catalog_visit *each, void *context);

/* A change of all rows below `path`. The memory does not grow with the number of rows. */
struct catalog_tree {
    const char *path, *to; /* `to` is NULL unless the change is a rename */
    uint64_t seq, changed_ns;
};
/* Leave tombstones. With `to`, each file and directory first gets a row below `to`. */
void catalog_tree_remove(struct catalog *, const struct catalog_tree *);
/* Mark the rows; with `to`, also the paths that the rename would have made. */
void catalog_tree_mark_uncertain(struct catalog *, const struct catalog_tree *);
/*
 * Delete the rows before a new scan of the primary. Released files keep their rows: no scan could
 * find their attributes. These rows lose seq and hash, unless they are pending: after the cursor,
 * or failed.
 */
void catalog_rows_clear(struct catalog *, uint64_t cursor);

/*
 * Begin an atomic change. files.h shows the rows at and below these paths only before or after the
 * change. `to` may be NULL.
 */
void catalog_change_begin(struct catalog *, const char *path, const char *to);
void catalog_change_end(struct catalog *);
/*
 * After a recovery, hide the rows up to this position, whose files are missing, from files.h and
 * catalog_tree_remove().
 */
void catalog_hide_lost(struct catalog *, uint64_t position);

void catalog_rename_put(struct catalog *, const char *source, const char *target, uint64_t seq);
uint64_t catalog_renamed_seq(const struct catalog *); /* of the newest rename; or 0 */
/* Undo the newest rename of `path` before `*seq`: set both to the former values. False: none. */
bool catalog_former_path(struct catalog *, char path[PATH_BYTES_MAX + 1], uint64_t *seq);
/* True if a change after `seq` has renamed the path or a parent. */
bool catalog_was_moved(struct catalog *, const char *path, uint64_t seq);
/* Every removal after this time still has its tombstone, or a later row. 0: unknown. */
uint64_t catalog_forgotten_ns(struct catalog *);
void catalog_note_forgotten_ns(struct catalog *, uint64_t at_ns);
/* Drop the tombstones and renames up to a position, unless a failed path needs them. */
void catalog_forget_passed(struct catalog *, uint64_t position);
/*
 * Do a part of that work, with a few thousand tombstones. The next call continues behind them, and
 * starts over once it has reached the position. True: some were dropped, and more may be waiting.
 */
bool catalog_forget_some(struct catalog *, uint64_t position);
uint64_t catalog_forgotten(struct catalog *); /* the highest position of a dropped tombstone */

/* `place` is the id of a backup, or 0 for the primary. */
void catalog_finding_put(struct catalog *, uint32_t place, const struct catalog_finding *);
void catalog_finding_delete(struct catalog *, uint32_t place, const char *path);
bool catalog_finding_get(struct catalog *, uint32_t place, const char *path,
    struct catalog_finding *);
/* Replace the finding with the next finding in path order. Begin with the path "". */
bool catalog_finding_next(struct catalog *, uint32_t place, struct catalog_finding *);
/* Return the kind of the path's finding; FINDING_KINDS: no finding. */
enum finding_kind catalog_finding_at(struct catalog *, uint32_t place, const char *path);
/* Count the findings of a kind. FINDING_KINDS counts all kinds. */
uint64_t catalog_finding_count(struct catalog *, uint32_t place, enum finding_kind);
void catalog_scan_get(struct catalog *, uint32_t place, struct catalog_scan *);
void catalog_scan_put(struct catalog *, uint32_t place, const struct catalog_scan *);

void catalog_failed_put(struct catalog *, const struct catalog_failed *);
bool catalog_failed_get(struct catalog *, uint32_t backup, const char *path,
    struct catalog_failed *);
bool catalog_failed_delete(struct catalog *, uint32_t backup, const char *path); /* false: no row */
/* Keep only the paths of this session. Returns their number. */
#define EVERY_SESSION UINT64_MAX
uint64_t catalog_failed_keep(struct catalog *, uint32_t backup, uint64_t session);
/* Visit the failed paths at and below `path`, in path order, until `each` returns false. */
void catalog_failed_each(struct catalog *, uint32_t backup, const char *path,
    bool (*each)(void *context, const struct catalog_failed *), void *context);

/* Which items a search finds. The names in backquotes are fields of struct item_search. */
enum item_query {
    ITEMS_AT,         /* the path */
    ITEMS_BELOW,      /* the path, in path order */
    ITEMS_VERSIONS,   /* below the path, but only the content of versions */
    ITEMS_FAILED,     /* below the path, in path order */
    ITEMS_DUE,        /* at `number`, the earliest first */
    ITEMS_WITH,       /* the content `number`, from `seq` on, in that order */
    ITEMS_WANTING,    /* the content `number` */
    ITEMS_REDIRECTED, /* with the content id `number`, the last path first */
    ITEMS_LACKING,    /* with a `lack`, the lowest first */

    ITEMS_OLD_BELOW, /* the old rows below the path, in the order of their origins */
    ITEMS_LATER,     /* the old rows of the path after `arrival`, the oldest first */
    ITEMS_EARLIER,   /* the old rows of the path before `arrival`, the newest first */
    ITEMS_ROWS_WITH, /* the old rows with the version `number` after `arrival`, the oldest first */
    ITEMS_PRIORS_WITH,  /* the files with the version `number` */
    ITEMS_CHAIN_ROWS,   /* the old rows of the chain `number` */
    ITEMS_CHAIN_COPIES, /* the files of that chain */
    ITEMS_TO_REVIEW, /* the earliest up to the time `number`; the priors that were made due last */
};

struct item_search {
    enum item_query query;
    const char *path, *after; /* `after` may be NULL */
    uint64_t number, seq;
    size_t limit;
    uint64_t arrival;
};

/* Append the packed items to `found`. Returns their number. */
size_t catalog_items(struct catalog *, const struct item_search *, struct bytes *found);
void catalog_item_put(struct catalog *, const struct catalog_item *);
void catalog_item_delete(struct catalog *, const char *path);
void catalog_item_delay(struct catalog *, const char *path, uint64_t due_ms);
/* Make the failed paths at and below `path` due, if they have this cause. CAUSES: any cause. */
void catalog_items_make_due(struct catalog *, const char *path, enum cause);
uint64_t catalog_items_due_ms(struct catalog *); /* UINT64_MAX: no path has failed */
void catalog_item_postpone(struct catalog *, const char *path, uint64_t review_ns);
/* Make the priors with content of this version or this chain due for a review. */
void catalog_priors_make_due(struct catalog *, uint64_t version, uint64_t chain);
void catalog_priors_make_all_due(struct catalog *);
/* Count the item's file among the versions of `origin`. An empty origin: no longer count the file. */
void catalog_version_put(struct catalog *, const char *path, struct view origin, uint64_t bytes);
/* Return the bytes of all versions. Pass the paths with the most bytes to `each`. */
uint64_t catalog_version_sums(struct catalog *, size_t limit,
    void (*each)(void *context, struct view path, uint64_t bytes), void *context);
void catalog_items_clear(struct catalog *);

enum outcome catalog_redirected_put(struct catalog *, const struct catalog_redirected *,
    struct report *);
bool catalog_is_holder(struct view holders, uint32_t id);
bool catalog_redirected_get(struct catalog *, const char *path, struct catalog_redirected *);
bool catalog_redirected_find(struct catalog *, uint64_t content_id, struct catalog_redirected *);
void catalog_redirected_forget(struct catalog *, const char *path); /* with its subtree */
/* Move the rows at and below `path` to `to`. No rows may exist at or below `to`. */
void catalog_redirected_move(struct catalog *, const char *path, const char *to);
/* Visit the released files directly in one directory, ordered by name. */
void catalog_redirected_in(struct catalog *, const char *directory,
    void (*each)(void *context, const struct catalog_redirected *), void *context);
enum redirected_scope { ALL_REDIRECTED, OPEN_REDIRECTED };
/* Visit at most `limit` files in the order of their content ids, beginning after `after`. */
size_t catalog_redirected_files(struct catalog *, enum redirected_scope, uint64_t after,
    size_t limit, void (*each)(void *context, const struct catalog_redirected *), void *context);
bool catalog_has_redirected(struct catalog *);

#endif

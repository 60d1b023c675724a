#ifndef ACTORS_CATALOG_H
#define ACTORS_CATALOG_H

/*
 * catalog - what the journal must still know when its segments are gone.
 *
 * The tables of one SQLite file, {workspace}/.knarr/catalog.db:
 *
 *     backup   id, name, place id, retired      who is who, for ever
 *     version  path -> seq, kind, size, hash    the newest change of each path
 *     lag      (backup id, path) -> seq, ...    what a backup lacks
 *     held     (backup id, path) -> size        files that a backup has and the primary does not
 *     away     path -> kept, keepers, ...       redirected files, and who keeps their content
 *     litter   kept -> keepers                  content that nobody wants any more
 *
 * All changes go into one open transaction that catalog_checkpoint() commits
 * together with the seq up to which everything is in here.  A crash goes back
 * to the last checkpoint, and the journal redoes what came after; so the hot
 * path never syncs here.  The journal actor is the only user, on one thread.
 *
 * Functions without a report cannot tell that SQLite failed; the catalog is
 * broken then, and so it is when SQLite gave up the transaction: every later
 * call that has a report ends with that failure, and nothing more is
 * committed.  Close it and open it again to go back to the last checkpoint.
 *
 * An `each` may get, put and delete single rows but not run the function that
 * calls it; whether that function comes to what was put meanwhile is open.
 */

#include "base/content_hash.h"
#include "base/outcome.h"
#include "base/path.h"
#include "base/view.h"

#include <stdbool.h>
#include <stdint.h>

struct catalog;

struct catalog_backup {
    uint32_t id; /* stable; never used again */
    char name[129];
    char place_id[37]; /* uuid of the marker at its place; "" if it has none */
    bool retired;
};

struct catalog_version {
    const char *path;
    uint64_t seq;
    unsigned kind; /* enum change_kind */
    uint64_t size;
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: not known */
};

struct catalog_lag {
    uint32_t backup;
    const char *path; /* good until `each` returns; the caller's own from a get */
    uint64_t seq;
    unsigned kind; /* LAG_TREE, LAG_PRUNE or LAG_PATH */
    bool removes;  /* a recorded change removed what was there */
    bool compares; /* LAG_PATH: no change is pending, a comparison found the path */
    uint32_t mode;
    uint64_t size;
    uint64_t since_ms;      /* wall clock, ms since the epoch: when it began to lack it */
    unsigned failures;      /* rounds */
    uint64_t rest_until_ms; /* quarantined until then (wall clock); 0: it is not */
    bool is_dead;
    /*
     * Of the last failure, or "".  Of a path that does not rest: where its file is to be before
     * anything is done here.  From a get good until the next get.
     */
    const char *reason;
};

/*
 * What a backup lacks, as rows say it: by state, so that it may be done twice.  Files
 * that the primary does not have are removed only if `removes` is set.
 */
enum {
    LAG_TREE = 100, /* make path and all below it as on the primary */
    LAG_PRUNE,      /* remove at and below path what the primary has not */
    LAG_PATH,       /* make path, and not what is below it, as on the primary */
};

/* A file that a backup has and the primary does not, though no recorded change removed it. */
struct catalog_held {
    uint32_t backup;
    const char *path; /* good until `each` returns */
    uint64_t size;
    bool is_missing; /* a recorded change wrote it: somebody removed it behind the server's back */
};

/* A redirected file: backups keep its content, or shall. */
struct catalog_away {
    const char *path;    /* good until `each` returns; the caller's own from a get */
    uint64_t kept;       /* the change that made the content; it is called so where it is kept */
    struct view keepers; /* stable ids, 4 bytes each, little-endian; good until the next get */
    uint64_t size, mtime_ns;
    uint32_t mode;
    bool is_away; /* the primary has only a stub of it */
    bool is_open; /* something is still to be done about it */
};

/* Opens or creates; `directory` is {workspace}/.knarr. DAMAGED if SQLite says so. */
enum outcome catalog_open(struct catalog **, const char *directory, struct report *);
void catalog_close(struct catalog **); /* what was not checkpointed is rolled back */

/*
 * Is it whole?  Tells the backups that it knows, and changes nothing.  Not while
 * a server has it.  DONE and *is_there false if there is none yet.
 */
enum outcome catalog_check(const char *directory, bool *is_there,
    void (*each)(void *context, const struct catalog_backup *), void *context, struct report *);

uint64_t catalog_checkpoint_seq(const struct catalog *); /* of the last one; 0 if none */
enum outcome catalog_checkpoint(struct catalog *, uint64_t seq, struct report *);

/* Small named numbers that travel with the checkpoint, such as the epoch. */
uint64_t catalog_number(struct catalog *, const char *name); /* 0 if unset */
enum outcome catalog_set_number(struct catalog *, const char *name, uint64_t, struct report *);
/* Those that are set and whose names begin like that, without this beginning. */
void catalog_numbers(struct catalog *, const char *beginning,
    void (*each)(void *context, const char *rest), void *context);

/* Backups: these are committed at once, with whatever the transaction holds. */
enum outcome catalog_backup_add(struct catalog *, struct catalog_backup *,
    struct report *); /* gives the id */
/* The one not retired, else the newest of those that are. */
bool catalog_backup_find(struct catalog *, const char *name, struct catalog_backup *);
bool catalog_backup_by_place(struct catalog *, const char *place_id, struct catalog_backup *);
enum outcome catalog_backup_update(struct catalog *, const struct catalog_backup *,
    struct report *);
/*
 * Likewise, but it is durable with the next checkpoint only: while changes go on, nothing else may
 * commit them.
 */
enum outcome catalog_backup_note(struct catalog *, const struct catalog_backup *, struct report *);
void catalog_backups(struct catalog *, void (*each)(void *context, const struct catalog_backup *),
    void *context);

enum outcome catalog_version_put(struct catalog *, const struct catalog_version *, struct report *);
void catalog_version_forget(struct catalog *, const char *path); /* and all below it */
/* Those below `path` are below `to` now, by the change `seq`; not path itself. */
void catalog_version_move(struct catalog *, const char *path, const char *to, uint64_t seq);
bool catalog_version_get(struct catalog *, const char *path, struct catalog_version *);
/* Rows at and below path, in path order, after `after` ("" for the start), at most limit. */
size_t catalog_versions(struct catalog *, const char *path, const char *after, size_t limit,
    void (*each)(void *context, const struct catalog_version *), void *context);

void catalog_held_put(struct catalog *, const struct catalog_held *);
void catalog_held_delete(struct catalog *, uint32_t backup, const char *path);
void catalog_held_delete_below(struct catalog *, uint32_t backup, const char *path);
void catalog_held_count(struct catalog *, uint32_t backup, uint64_t *held, uint64_t *missing);
bool catalog_is_held(struct catalog *, uint32_t backup, const char *path);     /* just this path */
bool catalog_holds_below(struct catalog *, uint32_t backup, const char *path); /* not path itself */
/* Below path, in path order, after `after` ("" for the start), at most limit. */
size_t catalog_held_below(struct catalog *, uint32_t backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct catalog_held *), void *context);

enum outcome catalog_lag_put(struct catalog *, const struct catalog_lag *, struct report *);
bool catalog_lag_get(struct catalog *, uint32_t backup, const char *path, struct catalog_lag *);
void catalog_lag_delete(struct catalog *, uint32_t backup, const char *path);
void catalog_lag_delete_below(struct catalog *, uint32_t backup,
    const char *path); /* not path itself */
void catalog_lag_delete_all(struct catalog *, uint32_t backup);
/* In the order of (seq, path), from behind (after, after_path), at most limit. */
size_t catalog_lag_by_seq(struct catalog *, uint32_t backup, uint64_t after, const char *after_path,
    size_t limit, void (*each)(void *context, const struct catalog_lag *), void *context);
/* At and below path, in path order, path > after. */
size_t catalog_lag_by_path(struct catalog *, uint32_t backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct catalog_lag *), void *context);
/*
 * Those of one directory and not of what is below its directories, in path order,
 * at most limit.  `from` is where to begin, "" for the start, and then where to go
 * on, "" behind the last one; it has room for CATALOG_FROM_BYTES.
 */
enum { CATALOG_FROM_BYTES = PATH_BYTES_MAX + 2 };
void catalog_lag_in(struct catalog *, uint32_t backup, const char *directory, char *from,
    size_t limit, void (*each)(void *context, const struct catalog_lag *), void *context);
/* Who is told of each path whose row changed or went; and whether all below it is concerned. */
typedef void catalog_changed(void *context, const char *path, bool is_tree);
void catalog_watch(struct catalog *, catalog_changed *, void *context);
/* Rows, and the sum of their sizes; kept by the catalog, O(1). */
void catalog_lag_sum(struct catalog *, uint32_t backup, uint64_t *rows, uint64_t *bytes);

/* Directories where OpenViking may find written that a backup lacks something. */
enum outcome catalog_sheet_put(struct catalog *, const char *directory, struct report *);
void catalog_sheet_delete(struct catalog *, const char *directory);
void catalog_sheets(struct catalog *, void (*each)(void *context, const char *directory),
    void *context);

/* What was there before becomes litter, unless it is the same content. */
enum outcome catalog_away_put(struct catalog *, const struct catalog_away *, struct report *);
bool catalog_is_keeper(struct view keepers, uint32_t id);
bool catalog_away_get(struct catalog *, const char *path, struct catalog_away *);
bool catalog_away_find(struct catalog *, uint64_t kept, struct catalog_away *);
void catalog_away_forget(struct catalog *, const char *path); /* and all below it */
/* Those at and below `path` are at and below `to` now, where none were. */
void catalog_away_move(struct catalog *, const char *path, const char *to);
/* The stubs in one directory, not below it, by their names. */
void catalog_away_in(struct catalog *, const char *directory,
    void (*each)(void *context, const struct catalog_away *), void *context);
/* In the order of `kept`, from behind `after`, at most limit; all, or those that are open. */
size_t catalog_aways(struct catalog *, bool are_open, uint64_t after, size_t limit,
    void (*each)(void *context, const struct catalog_away *), void *context);

/* Is any file redirected, or was when it was written, or has a backup content of one that is to go? */
bool catalog_has_aways(struct catalog *);

/* Who still has content that nobody wants; none: it is forgotten. */
void catalog_litter_put(struct catalog *, uint64_t kept, struct view keepers);
/* What may be removed: no crash brings back a row that names it. */
size_t catalog_litter(struct catalog *, uint64_t after, size_t limit,
    void (*each)(void *context, uint64_t kept, struct view keepers), void *context);
/* All content that a row names, or may name after a crash, by its number; litter has no path. */
void catalog_kept(struct catalog *, void (*each)(void *context, const struct catalog_away *),
    void *context);

#endif

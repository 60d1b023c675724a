#ifndef ACTORS_CATALOG_FILES_H
#define ACTORS_CATALOG_FILES_H

/*
 * files - looks up and lists files in the catalog, as clients see them. Unlike catalog.h, which
 * belongs to the journal, these functions are for the threads of the router and the reader.
 *
 * The rows show every answered change, and a rename or the removal of a tree whole or not at all.
 * A call waits for such a change, and for a commit of the catalog. Only the calling job waits: the
 * job pauses, so its owner must call fibers_resume().
 *
 * The primary is asked only about an incomplete row: after a failed change, and between a scan and
 * the first hash (actors/journal/rows/inspection.c).
 */

#include "backends/backend.h"
#include "base/bytes.h"

struct catalog;

/* A file or a directory. */
struct file {
    struct entry entry; /* equal content with an equal time has an equal version; never 0 */
    struct fingerprint recorded;  /* unknown if the row is incomplete */
    struct checked_object object; /* if the primary is a bucket */
    uint64_t position;            /* changes with every change of the path */
    uint64_t since_ns;   /* of the last change, scan or recovery; 0: the row is uncertain */
    uint64_t content_id; /* not 0: the primary has released the content, and backups keep it */
    bool is_redirected;  /* the content is released, or will be */
    bool is_uncertain;
    bool is_unverified; /* only the hash can tell whether the primary has the right bytes */
};

/* For the catalog's owner: set `is_unverified` of every file that has a hash. */
void files_set_unverified(struct catalog *, bool);

/* For the catalog's owner: a recovery has put rows back at this time, with their earlier dates. */
void files_set_recovered(struct catalog *, uint64_t recovered_ns);

/*
 * Describe a path. `attributes` may be NULL. NOT_FOUND: the path has no file, and the entry is
 * zeros. files_find() never asks the primary.
 */
enum outcome files_lookup(struct catalog *, struct blocking primary, const char *path,
    struct file *, struct attributes *, struct report *);
enum outcome files_find(struct catalog *, struct fiber *, const char *path, struct file *,
    struct attributes *, struct report *);

/*
 * Return true if the path's row has this size and time; a callback for struct encrypted_args. It
 * waits for no change, so the catalog's owner may call it, too. During a commit, it blocks the
 * calling thread.
 */
bool files_is_recorded(void *catalog, const char *path, uint64_t size, uint64_t mtime_ns);

/* True if the size and the time of a file on the primary show no difference from the row. */
bool file_fits(const struct file *, const struct entry *stored);

/*
 * True if a client that expects this version may get the entry. 0 accepts any version. A download
 * that has begun without a row, as on an older copy, expects a read_version().
 */
bool file_has_version(const struct entry *, uint64_t version);

/* Append the next paths that have a row or a tombstone, each with a NUL. */
enum outcome files_paths(struct catalog *, struct fiber *, const char *after, struct bytes *,
    struct report *);

enum { CHILDREN_MAX = 64 };

/* The next names of a directory, in byte order. The entries have no versions. */
struct children {
    size_t limit;                   /* 1 to CHILDREN_MAX */
    bool ends_at_directory;         /* for a caller that enters each directory */
    char after[NAME_BYTES_MAX + 1]; /* "" for the start; each call moves on */
    struct attributes *attributes;  /* NULL, or space for the attributes of each child */
    struct child {
        char name[NAME_BYTES_MAX + 1];
        struct entry entry;
        bool is_complete;                 /* only with `attributes`; false: ask files_lookup() */
        uint8_t hash[CONTENT_HASH_BYTES]; /* only if complete */
    } at[CHILDREN_MAX];
    size_t count;
    bool has_more; /* also possible without a name */
};

/*
 * List the next children. A path that is no directory has no children. The cost does not depend on
 * the other rows.
 */
enum outcome files_list(struct catalog *, struct fiber *, const char *path, struct children *,
    struct report *);

#endif

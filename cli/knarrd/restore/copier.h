#ifndef CLI_KNARRD_RESTORE_COPIER_H
#define CLI_KNARRD_RESTORE_COPIER_H

/*
 * copier - copies the files of one place to another, many at a time.
 *
 *     walk ──▶ is the file there? ──▶ read a piece ◀──▶ write the piece ──▶ next file
 *
 * A file appears at the target complete, with its mode and time, or not at all.  So an interrupted
 * copy continues with another call of copier_run().  Only `takes` lets a file replace a file or
 * a directory at the target.
 *
 * A file that cannot be read is counted, and the copy continues.  The copy ends if the target
 * fails, or if many files in a row cannot be read.
 */

#include "backends/backend.h"

struct copier_side {
    const struct backend_kind *kind;
    struct backend *backend;
};

struct copier {
    struct copier_side source, target;
    struct copier_side listed; /* the source again, for the walk */
    bool is_encrypted;         /* the source may have encrypted files */
    const char *start;         /* copy files at and below this path */
    const char *content;       /* the source has the file `start` under this name; or NULL */
    bool is_whole;             /* existing directories get the source's mode and time, too */
    bool takes_foreign;        /* also copy entries at the top that are no accounts */
    /* Called by copier_count() for each foreign entry that is left out; may be NULL. */
    void (*has_skipped)(void *context, const char *path);
    /* NULL: copy all files. */
    bool (*is_wanted)(void *context, const char *path, const struct entry *);
    /*
     * Decides about a wanted file or directory that the target lacks (`target` is NULL), or that
     * differs there.  NULL: copy the first kind, and keep the second.
     */
    bool (*takes)(void *context, const char *path, const struct entry *source,
        const struct entry *target);
    /*
     * Called for every piece, and with `is_end` at the end of every file, copied or not; may be
     * NULL.
     */
    void (*has_copied)(void *context, uint64_t bytes, bool is_end);
    void *context;

    /* Results. */
    uint64_t files, bytes; /* copied */
    uint64_t failed;       /* files that could not be read or written */
    struct report first;   /* of the first failed file */
};

/* Counts the files to copy, including files that the target already has. */
enum outcome copier_count(const struct copier *, uint64_t *files, uint64_t *bytes, struct report *);
/* DONE: the copied files are durable. */
enum outcome copier_run(struct copier *, struct report *);

/* Open the source and the target with this pool. The pool ends with the program. */
struct pool *copier_pool(void);

#endif

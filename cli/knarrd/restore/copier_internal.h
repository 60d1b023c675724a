#ifndef CLI_KNARRD_RESTORE_COPIER_INTERNAL_H
#define CLI_KNARRD_RESTORE_COPIER_INTERNAL_H

#include "cli/knarrd/restore/copier.h"

enum { COPIES = 32 /* at the same time, if requests end later */ };

struct copying;

/* The copy of one file or directory. */
struct copy {
    struct copying *all;
    void (*next)(struct copy *); /* NULL: the slot is free */
    bool is_waiting;             /* for the end of a request */
    char *path;
    struct entry entry; /* at the source */
    struct lookup here, there;
    struct reading reading;
    struct change put;
    struct attributes attributes; /* from the first read */
    char *piece;
    uint64_t given, held; /* bytes of the file: passed to the target; not consumed yet */
    bool is_begun, has_ended;
    enum outcome outcome; /* of the last request */
    struct report report;
};

/* Mode and time of a directory, set after the copy of the files in the directory. */
struct folder {
    char *path;
    uint32_t mode;
    uint64_t mtime_ns;
};

struct copying {
    struct copier *copier;
    struct copy copies[COPIES];
    size_t busy;
    uint64_t seq, failures;
    struct folder *folders;
    size_t folder_count, folder_room;
    enum outcome outcome; /* not DONE: start no more files */
    struct report *report;
};

/*
 * copier_file.c: starts a copy in a free slot.  Both functions continue until the copy has to wait.
 */
void copier_begin(struct copying *, const char *path, const struct entry *);
void copier_advance(struct copy *);
/* Keeps the first failure that ends the whole copy. */
void copier_stop(struct copying *, enum outcome, const struct report *);

/* copier.c: the directory gets its mode and time at the end. */
void copier_note_folder(struct copying *, const char *path, const struct entry *);
/* -1: the place is not in a directory. */
int copier_directory(const struct copier_side *);

#endif

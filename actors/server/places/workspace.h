#ifndef ACTORS_SERVER_PLACES_WORKSPACE_H
#define ACTORS_SERVER_PLACES_WORKSPACE_H

/*
 * workspace - the directory {workspace}/.knarr, used by one process at a time.
 *
 *     lock       a flock by the server, or by a command that changes the catalog;
 *                contains the pid
 *     reserve.N  see base/system/reserve.h
 *     journal/   catalog.db   knarr.sock
 *
 * The catalog's format also stands for every file here that has no number of its own.
 */

#include "base/names/path.h"
#include "conf/conf.h"

struct workspace {
    char *directory; /* {workspace}/.knarr */
    int lock;
    int primary;       /* the primary's directory, locked against other workspaces; or -1 */
    bool is_new;       /* workspace_close() removes the new directory */
    bool is_read_only; /* for doctor, without workspace_open() */
    uint64_t run;      /* different for every call of workspace_open() */
};

/*
 * Create and lock the directory. The cause CONFLICT: another process uses the workspace. The cause
 * CONFIG: the catalog has a format that we do not know.
 */
enum outcome workspace_open(struct workspace *, const struct conf *, struct report *);
void workspace_close(struct workspace *);
/* Rename the directory to the next free name, such as .knarr.old-1, and open a new directory. */
enum outcome workspace_set_aside(struct workspace *, const struct conf *, char *name,
    size_t capacity, struct report *);

/* Open the catalog of any workspace read-only, without its lock. NULL: none can be read. */
struct catalog *workspace_read_catalog(const char *workspace);

/* The start of a small file, such as the pid in `lock`, as a text. Returns 0, or errno with "". */
int workspace_read_text(const char *directory, const char *name, char *text, size_t capacity);

#define RECOVERING "recovering"    /* a file with the command, until the recovery has ended */
#define ATTEMPT_ENDING ".recovery" /* after the name of ov.conf: cli/commands/recover/attempt.c */
#define PROMOTING "knarr promote " /* begins that file during a promotion */
enum outcome workspace_set_recovering(const struct workspace *,
    const char *command /* NULL: ended */, struct report *);
/* REFUSED until an interrupted recovery or promotion is finished. */
enum outcome workspace_check_recovered(const char *directory, struct report *);

#endif

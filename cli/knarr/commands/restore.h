#ifndef CLI_KNARR_COMMANDS_RESTORE_H
#define CLI_KNARR_COMMANDS_RESTORE_H

/*
 * restore - a client reads files from a backup, and writes them to the primary of a running server.
 *
 * A comparison lists the files first: restore.c for --missing and --newer, restore_at.c for --at.
 */

#include "cli/knarr/call.h"
#include "cli/knarr/output/progress.h"

/* Chooses between the client and the server's program. */
enum exit_code run_restore(struct call *);

/* Prints for each backup the number of files that --missing would restore. Needs a connection. */
void restore_print_missing(struct call *);

struct restored_file {
    char *path; /* on the backup; the meaning of a client's URI depends on the account */
    struct knarr_entry entry; /* without `uri` */
    enum knarr_how how;
};

/* Reading and writing overlap, so each has a connection. */
struct restoring {
    struct call *writer, *reader;
    const char *backup, *uri;       /* `uri` NULL: all accounts */
    char below[PATH_BYTES_MAX + 1]; /* the path of the URI */
    struct restored_file *files;
    uint64_t count, bytes, restored, left, failed;
    bool is_quiet; /* only counts, and prints nothing */
    bool is_over;  /* the server or the backup does not answer any more */
    struct progress progress;

    /* --missing and --newer */
    char **noticed; /* sorted paths that the server lists as missing */
    size_t noticed_count;
    bool takes_newer;
    bool is_ahead; /* the backup has changes that the primary lacks */

    /* --at */
    const char *time;
    char **backups; /* the names of all backups */
    uint64_t at_ns, unchanged;
    bool overwrites, is_dry;
};

/* Connects the reader, and sets `below`. A failure is printed. */
enum exit_code restoring_begin(struct restoring *);
void restoring_fini(struct restoring *); /* closes no connection */

void restoring_add(struct restoring *, const struct knarr_entry *, enum knarr_how);

/* Counts and prints a failure, and clears the result. */
bool restoring_is_done(struct restoring *, struct knarr_result *);

/* True if a directory at the top of the backup has a scope; other directories are not knarr's. */
bool restoring_finds_account(const struct restoring *, const char *path, struct knarr_result *);

#endif

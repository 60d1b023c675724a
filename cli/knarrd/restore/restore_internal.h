#ifndef CLI_KNARRD_RESTORE_RESTORE_INTERNAL_H
#define CLI_KNARRD_RESTORE_RESTORE_INTERNAL_H

#include "actors/catalog/catalog.h"
#include "actors/server/places/workers.h"
#include "backends/place/judge.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarrd/restore/copier.h"
#include "cli/knarrd/restore/restore.h"

/* A backup that has answered, with the facts from its marker. */
struct restore_source {
    const struct conf_backend *backup;
    uint64_t seq;      /* the backup has no later change */
    uint64_t complete; /* the backup has every change up to this change */
    uint64_t marked_ns;
};

struct restore {
    const struct conf *conf;
    const struct restore_options *options;
    const struct conf_backend *backup;
    struct workspace workspace;
    struct workers workers;
    struct marker found;   /* the backup's marker */
    struct marker history; /* the marker with the latest lives, of all backups that are read */
    struct restore_source others[BACKUPS_MAX]; /* from the oldest to the newest */
    size_t other_count;
    struct restore_source named, newest; /* `newest`: of the backups that were copied */
    uint64_t restored_seq;               /* the highest change of these backups */
    bool trusts_removals;                /* a pending removal keeps a file from coming back */
    unsigned warnings;       /* printed so far; with a warning, the restore fails at its end */
    bool is_ahead;           /* --newer: the backup has changes that the primary lacks */
    uint64_t common_seq;     /* --newer: the backup lacks the primary's changes after this change */
    struct catalog *catalog; /* NULL: lost or outdated */
    bool is_outdated;        /* no backup that answers had a part in the last run of the server */
    struct known_primary known; /* from the catalog and the journal, unless they are outdated */
    struct copier copier;
    struct progress progress;
};

/* --missing or --newer: the primary may have files. */
bool restore_adds_only(const struct restore *);
/* Opens the primary for writing, and a backup for reading. */
enum outcome restore_open(const struct conf *, const struct conf_backend *,
    const struct backend_kind *, struct copier_side *, struct report *);
enum outcome restore_open_source(const struct conf *, const struct conf_backend *, struct copier *,
    struct report *);
void restore_close(struct copier_side *);
/* REFUSED if a file could not be copied. */
enum outcome restore_check_copied(const struct conf_backend *, const struct copier *,
    struct report *);
/* REFUSED while a server runs. */
enum outcome restore_open_workspace(struct restore *, struct report *);
/* Closes the places, the catalog and the workspace. */
void restore_leave(struct restore *);

/* restore_places.c */
enum outcome restore_find_backup(struct restore *, struct report *);
/* Looks at a backup's place.  RETRY: no answer within 10 s. */
enum outcome restore_look(const struct conf *, const struct conf_backend *, struct place *,
    struct report *);
enum outcome restore_check_backup(struct restore *, struct report *);
/* Applies the changes that a power cut left in the log of the place. */
enum outcome restore_settle(const struct conf *, const struct conf_backend *, struct report *);
enum outcome restore_look_at_primary(const struct restore *, struct place *, struct report *);
/* `is_begun`: an earlier call copied a part of this backup. */
enum outcome restore_check_primary(const struct restore *, bool *is_begun, struct report *);
/* Marks a place, the primary's or a backup's, as the place of the primary's files. */
enum outcome restore_mark(const struct restore *, const struct conf_backend *at, struct report *);
/* The start of --newer: sets `is_ahead` and `common_seq`. */
enum outcome restore_check_ahead(struct restore *, struct report *);
/* The end of --newer: the primary's marker gets the history of the backup. */
enum outcome restore_catch_up(const struct restore *, struct report *);
enum outcome restore_open_catalog(struct restore *, struct report *);
/* Renames an outdated .knarr. */
enum outcome restore_set_aside(struct restore *, struct report *);
/* Makes the next start compare every backup with the restored primary. */
enum outcome restore_expect(struct restore *, struct report *);

/*
 * restore_workspace.c: no server starts between the first two.  The name is "" without an
 * unfinished restore.
 */
enum outcome restore_begin(const struct restore *, struct report *);
enum outcome restore_end(const struct restore *, struct report *);

/* restore_others.c.  These functions print a warning for each backup that fails, and go on. */
struct restore_source restore_source_of(const struct conf_backend *, const struct marker *);
void restore_look_at_others(struct restore *);
/* With the catalog: sets `trusts_removals`, and warns if every backup lacked changes. */
void restore_weigh_pending(struct restore *);
/* After the copy of the named backup: adds the newer files of the other backups. */
void restore_from_others(struct restore *);
/* --in-place copies nothing: names the backups that may have more files. */
void restore_name_better_others(struct restore *);
/* A client removed the file, and the removal has not reached the backup yet. */
bool restore_is_removed(const struct restore *, const struct conf_backend *, const char *path);

/* restore_moved.c: call after copier_run(). Warns of content that is left out; NULL copies no file. */
enum outcome restore_moved(struct restore *, const struct conf_backend *, struct copier *,
    struct report *);

/* restore_redirects.c: the content stays on this backup, or on other backups in the catalog. */
bool restore_is_redirected(const struct restore *, const struct conf_backend *, const char *path,
    const struct entry *);
/* After the copy: lists the redirected files for the next start. */
enum outcome restore_redirects(struct restore *, struct report *);

/*
 * restore_workspace.c: root becomes the user of the server.  `may_be_new`: the workspace may belong to
 * root, because its disk is new.
 */
enum outcome restore_become_owner(const struct restore *, bool may_be_new, struct report *);

/* restore_in_place.c */
enum outcome restore_in_place(struct restore *, struct report *);

#endif

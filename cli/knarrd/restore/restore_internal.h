#ifndef CLI_KNARRD_RESTORE_RESTORE_INTERNAL_H
#define CLI_KNARRD_RESTORE_RESTORE_INTERNAL_H

#include "actors/catalog/catalog.h"
#include "actors/place/place.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarrd/places/workers.h"
#include "cli/knarrd/restore/copier.h"
#include "cli/knarrd/restore/restore.h"

struct restore {
    const struct conf *conf;
    const struct restore_options *options;
    const struct conf_backend *backup;
    struct workspace workspace;
    struct workers workers;
    struct marker found;     /* the backup's marker */
    struct catalog *catalog; /* NULL: lost or outdated */
    bool is_outdated;        /* the backup had no part in the last run of the server */
    char id[PLACE_ID_BYTES]; /* the primary's id in the catalog, or "" */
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
void restore_read_unfinished(const char *directory, char name[NAME_BYTES_MAX + 1]);

/*
 * restore_others.c: copies files from other backups, before or after the main copy.  Reports and
 * skips a backup that fails.
 */
void restore_from_others(const struct restore *, bool is_after);
/* A client removed the file, and the removal has not reached the backup yet. */
bool restore_is_removed(const struct restore *, const char *path);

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

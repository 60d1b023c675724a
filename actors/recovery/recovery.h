/*
 * recovery - the actor that brings the files back from all backups, or only verifies that it could.
 *
 *     receives  DRILL RECONFIGURE   from the supervisor
 *               ACCESSED            from the backups
 *     sends     ACCESS              to the backups
 *               PAGE_RESPONSE       with the summary, to the router or the supervisor
 *               BAD_COPY            to the journal, for a wrong copy that a drill has met
 *
 *     markers, manifests ──▶ the base ──▶ inventory ──▶ each path: its newest row ──▶ the primary,
 *     catalog, journal                                  that has a right copy         or nothing
 *
 * The base is the newest complete state: a surviving catalog, or else a recovery point. A recovery
 * takes the base and all later rows. Only seq orders rows, and only the hash chooses a copy.
 * Kept versions only supply content, unless the operator asks for an earlier time (earlier.c).
 *
 * A drill is a recovery without a destination, and reads neither the primary nor the catalog. A
 * recovery keeps no record of its progress: the next run finds the right files on the primary.
 */
#ifndef ACTORS_RECOVERY_RECOVERY_H
#define ACTORS_RECOVERY_RECOVERY_H

#include "actors/runtime/actor.h"
#include "backends/place/ownership.h"
#include "base/content_hash.h"
#include "base/names/path.h"

struct conf;

#define RECOVERY_LOG "recovery.log" /* in .knarr: every path that the last recovery has named */

/* The earlier time of a recovery with --at. */
struct recovery_time {
    uint64_t at_ns;     /* 0: the newest state */
    bool is_consistent; /* only the newest kept point up to the time */
};

/* What the directory of --to has at a path. */
struct present_file {
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: no readable file */
    uint64_t size;
    bool is_ours; /* an earlier run has put these bytes here, */
    uint64_t seq; /* from this change */
};

/*
 * For --to. The primary then only collects the files that the directory lacks. They get no
 * attributes, and directories stay open; the catalog has the rest.
 */
struct extraction {
    char path[PATH_BYTES_MAX + 1]; /* of the wanted file or tree; "/": all */
    /* Return true if the directory has anything at the path, or in its way. */
    bool (*find)(void *context, struct fiber *, const char *path, struct present_file *);
    void *context;
    bool has_faults; /* a result */
};

/* The primary and its workspace. The supervisor leaves the struct alone while the actor runs. */
struct recovery_destination {
    const struct backend_kind *kind;
    struct backend_args args;
    struct place place; /* before the recovery */
    struct known_primary known;
    const char *directory;   /* {workspace}/.knarr */
    struct catalog *catalog; /* NULL: lost. Gets the recovered rows, without a commit */
    bool is_described;       /* the catalog is not older than the files of the primary */
    bool is_consistent, takes_unlisted;
    bool is_in_place;              /* a promotion: this is the place of the named backup */
    uint64_t without;              /* the backups that a promotion does not read */
    bool pauses_others;            /* beside the named backup; these may be lost */
    struct extraction *extraction; /* or NULL */
    /* Has the changes from the intake log of the named backup, which must not change; or NULL. */
    const char *redone_directory;
    struct recovery_time time; /* excludes `is_consistent` and `takes_unlisted` */
    bool can_rewind; /* the named backup is a bucket whose own versions reach back to the time */

    /* Called before the first change. Opens a new catalog, if necessary. */
    enum outcome (*begin)(struct recovery_destination *, struct report *);

    /* Results. */
    struct marker marker; /* the history that came back */
    uint64_t highest_seq; /* that any place or row has shown */
    uint64_t passed_seq;  /* the lowest row that an older version stands for; else INT64_MAX */
    bool is_complete;     /* no file is missing or older */
};

struct recovery_args {
    const struct conf *conf;
    bool is_beside_server; /* the backups follow a journal, and change meanwhile */
    struct recovery_destination *destination; /* NULL: drills */
    const char *worker_failure;               /* why no worker can connect; or NULL */
};

/* Return true if the DRILL needs its DISK_KEYs: to test a key, or to excuse a disk that is away. */
bool drill_needs_catalog(const struct conf *, uint64_t key_copy);

/* Return true if the log in this .knarr says that files may be missing or old. */
bool recovery_has_logged_faults(const char *directory);

/* Refuse a promotion, because this other backup has become a primary. */
enum outcome recovery_refuse_second_primary(const char *backup, const struct marker *,
    struct report *);
/* Refuse a promotion if any of these backups was not seen, and say how to go on. */
enum outcome recovery_refuse_unseen(const struct conf *, uint64_t unseen, struct report *);

extern const struct actor_kind recovery_actor;

#endif

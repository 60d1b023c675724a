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
 * A *source* is anything that may offer rows or content: a backup, the journal, or what is left of
 * the primary and its catalog. The *inventory* is a temporary database of all their rows and
 * copies, and its rows for one path are that path's *candidates*. Two sources have *forked* if each
 * has changes that the other lacks, and the *line* is the history that we follow. A backup that we
 * could not read is *unseen*, and a file that is in no manifest is *unlisted*.
 *
 * The base is the newest complete state that we know: a surviving catalog, or else a recovery
 * point. A recovery takes the base and adds all later rows. It orders rows only by their seq, and
 * accepts a copy only by its hash. Old versions merely supply content, unless the operator asks for
 * an earlier time (earlier.c).
 *
 * A drill is a recovery without a destination. It takes nothing from the primary or the catalog, but
 * compares its result with the catalog, if there is one.
 *
 * A recovery keeps no record of its progress. If it is interrupted, the next run finds the finished
 * files on the primary and keeps them.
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

/* What already lies at a path in the directory of --to. */
struct present_file {
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: no readable file */
    uint64_t size;
    bool is_ours; /* an earlier run has put these bytes here, */
    uint64_t seq; /* from this change */
};

/*
 * The state of `recover --to`. The primary then only collects the files that the directory lacks.
 * We store them without attributes and leave the directories writable, because the catalog records
 * the rest.
 */
struct extraction {
    char path[PATH_BYTES_MAX + 1]; /* of the wanted file or tree; "/": all */
    /* Return true if anything lies at the path, or is in its way. */
    bool (*find)(void *context, struct fiber *, const char *path, struct present_file *);
    /*
     * Return true if a part of the path is there in another spelling, which the disk takes for the
     * same.
     */
    bool (*collides)(void *context, const char *path);
    void *context;
    bool reads_primary; /* the named "backup" is a primary, so only its listing counts */
    bool has_faults;    /* set by the recovery */
};

/* The primary and its workspace. The supervisor leaves the struct alone while the actor runs. */
struct recovery_destination {
    const struct backend_kind *kind;
    struct backend_args args;
    struct place place; /* before the recovery */
    struct known_primary known;
    const char *directory;   /* {workspace}/.knarr */
    struct catalog *catalog; /* NULL if lost. We add rows, and the caller commits */
    bool is_described;       /* the catalog knows every write on the primary */
    bool was_interrupted;    /* the last recovery has not ended */
    bool is_consistent, takes_unlisted;
    bool is_in_place;              /* a promotion: this is the place of the named backup */
    bool is_preview;               /* only find out which files the promotion would lack */
    uint64_t without;              /* the backups that a promotion does not read */
    bool pauses_others;            /* all but the named backup, since they may be lost */
    struct extraction *extraction; /* or NULL */
    /* Where the named backup's intake log was replayed, if that backup must not change; or NULL. */
    const char *redone_directory;
    struct recovery_time time; /* excludes `is_consistent` and `takes_unlisted` */
    bool can_rewind;  /* the named backup is a bucket whose own versions reach back to the time */
    bool is_unfenced; /* the old server should have been fenced, and is not */

    /* Called before the first change. Opens a new catalog, if necessary. */
    enum outcome (*begin)(struct recovery_destination *, struct report *);
    void (*warn)(const char *text); /* tells the operator at once; or NULL */

    /* Results. */
    struct marker marker; /* the history that came back */
    uint64_t highest_seq; /* that any place or row has shown */
    uint64_t passed_seq;  /* the lowest seq that we passed over; else INT64_MAX */
    bool is_complete;     /* no file is missing or older */
    bool adds_fork;       /* the named backup has changes that we would otherwise leave out */
};

struct recovery_args {
    const struct conf *conf;
    bool is_beside_server; /* the backups follow a journal, and change meanwhile */
    struct recovery_destination *destination; /* NULL: drills */
    const char *worker_failure;               /* why no worker can connect; or NULL */
    struct catalog *stopped_catalog;          /* for a drill without a server; or NULL */
    struct kit_search *kit_search;            /* replaces the drill; or NULL */
};

/* Return true if the last recovery in this .knarr has logged a fault, such as a missing file. */
bool recovery_has_logged_faults(const char *directory);

/* Refuse a promotion, because this other backup has become a primary. */
enum outcome recovery_refuse_second_primary(const char *backup, const struct marker *,
    struct report *);
/* Refuse a promotion if any of these backups was not seen, and say how to go on. */
enum outcome recovery_refuse_unseen(const struct conf *, uint64_t unseen, struct report *);

/* Refuse the directory of a backup that is closed to us because it has the owner of another machine. */
enum outcome recovery_check_owner(const char *directory, bool writes, struct report *);

extern const struct actor_kind recovery_actor;

#endif

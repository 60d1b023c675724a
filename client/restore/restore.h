#ifndef CLIENT_RESTORE_RESTORE_H
#define CLIENT_RESTORE_RESTORE_H

/*
 * restore - makes a tree match the state that it had at an earlier time, while the server runs. The
 * tree is a watched folder, which we write with the caller's rights, or else a part of the primary.
 *
 *     then         now              by default     with `overwrites`    and with `deletes`
 *     ----------   --------------   ------------   ------------------   ------------------
 *     anything     nothing          created        created              created
 *     a file       the same bytes   unchanged      gets its metadata    gets its metadata
 *     a file       other bytes      stays, named   replaced             replaced
 *     a file       a directory      stays, named   stays, named         replaced
 *     a directory  a directory      unchanged      gets its metadata    gets its metadata
 *     a directory  a file           stays, named   replaced             replaced
 *     nothing      anything         stays          stays                taken away
 *
 * plan.h is that table as a pure function. Without `has_time`, we choose the time at which the path
 * was last complete, and look only for what is missing. Invariants:
 *
 *     R1  No content is destroyed: a backup keeps what we replace or take away, or we set it aside,
 *         or it stays. Only `gives_up` lifts that.
 *     R2  A file that a program has open for writing stays.
 *     R3  A SQLite database and its logs change together, or not at all (database.c).
 *     R4  Each difference that remains is an event, and restore_has_succeeded() judges only these.
 *     R5  After an interruption, the same command goes on (note.h), or an event has the time for it.
 *
 * The library prints nothing. Many paths are in flight at once (client/tree/tasks.h), but the events
 * about their outcomes arrive in the order of the paths. step.h lists the parts.
 */

#include "base/names/uri.h"
#include "base/system/principal.h"
#include "client/backups/earlier.h"
#include "client/folder.h"

enum restore_event_kind {
    /* What has become of a path, or in a dry run, what would. */
    RESTORE_UNCHANGED,
    RESTORE_CREATED,
    RESTORE_REPLACED, /* `detail` is where the old content is now, unless a backup keeps it */
    RESTORE_DELETED,  /* likewise */
    RESTORE_DIRECTORY_DELETED, /* after its entries */
    RESTORE_MODE_SET,          /* `detail` is the mode that it had */
    RESTORE_OWNERS_SET,        /* `detail` names those that it had */
    RESTORE_ATTRIBUTES_SET,    /* or the ACL */
    RESTORE_NEWER,             /* it came later, and nobody has asked us to take it away */
    RESTORE_CHANGED,           /* and stays, for lack of `overwrites` */
    RESTORE_BLOCKED,           /* by a directory */
    RESTORE_IN_USE,            /* see R2 */
    RESTORE_UNKNOWN,           /* it stays, because the backups cannot tell whether it came later */
    RESTORE_UNSEEN,  /* it stays, because it may have been there before the watcher saw it */
    RESTORE_FAILED,  /* see `failure` */
    RESTORE_OLDER,   /* it has the version of `time_ns`; `detail` may name a backup that is away */
    RESTORE_DOUBTED, /* it may have had a version that no backup has */
    RESTORE_SHARED,  /* it is replaced, but its other name or its mount at `detail` is not */

    /* Remarks about a path, which may come at any moment. */
    RESTORE_DIRECTORY,         /* it was one */
    RESTORE_AWAITED,           /* it has changed, and an alarm waits for it */
    RESTORE_UNFILLED,          /* only the lost folder had its last content */
    RESTORE_AWAITS_BACKUP,     /* it has failed, because a backup is away */
    RESTORE_ONLY_COPY,         /* no backup has what it holds now, and the disk is full */
    RESTORE_FROM_POINT,        /* this database is from the recovery point at `time_ns` */
    RESTORE_DATABASE_MIXED,    /* one of its parts has failed after another had changed */
    RESTORE_DATABASE_STAYS,    /* with all its parts, because one has failed */
    RESTORE_UNVOUCHED,         /* root has changed it on the word of a worker or a bucket alone */
    RESTORE_METADATA_DIFFERS,  /* and stays, for lack of `overwrites` */
    RESTORE_OWNER_GUESSED,     /* the version has none, so it has got that of the top */
    RESTORE_MODE_NARROWED,     /* the version may have relied on a group or an ACL that it lacks */
    RESTORE_METADATA_OMITTED,  /* an ACL or an attribute was too large to be stored */
    RESTORE_DISK_LACKS_OWNERS, /* or modes, or ACLs */
    RESTORE_ATTRIBUTE_REFUSED,
    RESTORE_NEEDS_ROOT,    /* for its owner, group or mode */
    RESTORE_EXPOSED,       /* a directory is more open than it was, so we close what we put there */
    RESTORE_MODE_UNKNOWN,  /* a directory stays closed: the backups lack its version of that time */
    RESTORE_MAYBE_SWAPPED, /* likewise, because it may be another user's */

    /* Before anything is written. These are about `stored` and `here`. */
    RESTORE_STANDS_IN,       /* the caller, for a usual owner whom this machine lacks */
    RESTORE_RENUMBERED,      /* the files get the name's new number */
    RESTORE_NAME_MOVED,      /* the name has another number here */
    RESTORE_NUMBER_IS_TAKEN, /* by another name */

    /* About the whole restore. */
    RESTORE_RESUMED,  /* with the `time_ns` in the note of an interrupted run */
    RESTORE_UNNOTED,  /* it is large, and has no note. To go on, a command needs `time_ns` */
    RESTORE_BEGUN,    /* all checks are passed */
    RESTORE_GIVEN_UP, /* what the earlier runs had set aside */
    RESTORE_ERROR,    /* see `failure` */
    RESTORE_EVENT_KINDS
};

struct restore_event {
    enum restore_event_kind kind;
    const char *path; /* on the server */
    const char *detail;
    uint64_t time_ns;

    const struct knarr_result *failure;
    int error;       /* errno, if that was local; `detail` is then the local path at fault */
    const char *act; /* what could not be done to it: "written" */
    bool ends_all;   /* the server is gone */

    enum principal_kind principal_kind;
    const struct principal *stored, *here;
};

struct restore_options {
    struct knarr *reader, *writer; /* two connections, because reads and writes overlap */
    const char *path, *uri;        /* of the named file or directory */
    const struct folder *folder;   /* the watched folder in which it lies; or NULL */
    const char *copy;              /* the path of that folder's copy */
    char *const *skipped;          /* the copies of the folders below the path; ends with NULL */

    struct earlier_time time; /* the present, unless `has_time` */
    bool has_time;
    bool has_versions; /* false: no backup answers, so only the primary has files to offer */

    bool overwrites, deletes, is_dry;
    bool only_checks; /* whether a consistent restore could change all its files */
    bool wants_hints;
    bool gives_up;       /* delete what this restore has set aside, and keep nothing more */
    bool by_name;        /* users and groups get the numbers that their names have here */
    bool ignores_doubts; /* about numbers, closed directories, and RESTORE_UNSEEN */

    const char *command;   /* any text that is the same only for a repetition */
    const char *run_name;  /* of our directory in .knarr/replaced */
    const char *conf_file; /* which names knarr's secrets; NULL: the usual one */
    enum outcome (*find_path)(const char *uri, char path[PATH_BYTES_MAX + 1], struct report *);

    void *context; /* for these callbacks */
    void (*on_event)(void *context, const struct restore_event *);
    void (*on_backup)(void *context, const struct earlier_backup *); /* that we have asked */
    void (*on_expected)(void *context, uint64_t file_bytes);         /* before the work */
    void (*on_bytes)(void *context, uint64_t count);
};

/* Why nothing has been changed. */
enum restore_refusal {
    RESTORE_NOT_REFUSED,
    RESTORE_IS_PRESENT,     /* without `has_time`, the named file must be missing */
    RESTORE_NEEDS_NAMES,    /* the user must choose between names and numbers */
    RESTORE_IS_TOO_EARLY,   /* for `deletes`: the folder's first copy was not complete */
    RESTORE_WOULD_BE_MIXED, /* a consistent restore could not change all its files */
};

/* Another restore that the user may want. */
struct restore_hint {
    char *path, *example; /* to restore; and one of its files */
    uint64_t files, at_ns;
    uint64_t changed_ns; /* when the first of these files went; 0: no backup has heard of that */
    bool overwrites;
};

enum restore_hint_kind {
    HINT_REMOVALS,   /* without `has_time`: the files that are still gone, the newest first */
    HINT_LATER_WORK, /* files that were written after the time, and then deleted with the others */
    HINT_VERSION_BEFORE, /* the time has changed nothing */
};

enum { RESTORE_RUNS_MAX = 10 };

struct restore_hints {
    enum restore_hint_kind kind;
    struct restore_hint at[2 * RESTORE_RUNS_MAX];
    size_t count;
    bool has_more;        /* earlier removals */
    bool has_overwritten; /* some restored files were overwritten before they were deleted */
    uint64_t just_before; /* files that were deleted in the minute before the chosen time */
};

/* Zero it before the first run. Further runs, for other accounts, add to it. */
struct restore_result {
    uint64_t counts[RESTORE_EVENT_KINDS];
    uint64_t at_ns; /* the time; 0: all files have come from the primary */
    enum restore_refusal refusal;
    bool is_file;         /* the named path, at the time */
    bool is_uncertain;    /* no backup reaches the time, so paths may be missing */
    bool is_aborted;      /* the server is gone, or the folder is unusable */
    bool is_full;         /* the folder's disk */
    bool is_noted;        /* the same command will go on with the same time */
    uint64_t earliest_ns; /* the first time that is not too early; 0: there is none yet */
    struct restore_hints hints;
};

void restore_run(const struct restore_options *, struct restore_result *);
void restore_result_fini(struct restore_result *);

/* These three are pure. */
uint64_t restore_count_written(const struct restore_result *); /* files, created or replaced */
/* Return true if the named path has left no trace at that time. */
bool restore_has_found_nothing(const struct restore_result *);
/* Return true if the tree is now as the options ask. */
bool restore_has_succeeded(const struct restore_result *, bool is_in_folder);

#endif

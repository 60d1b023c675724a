#ifndef KNARR_CLI_KNARR_WATCH_WATCHER_H
#define KNARR_CLI_KNARR_WATCH_WATCHER_H

/*
 * watcher - `knarr folder watch`: keeps the copy of a local directory an exact mirror.
 *
 *     events.c ──▶ pace.c ──▶ paths ──▶ work.c ──small files, directories, removals──▶ server
 *                               ▲        │ └────large files──▶ lanes ────────────────▶ server
 *                               └listings┘
 *
 * An event only names a path. The work compares the present state of the path with the server's
 * (cli/knarr/copy/copy_plan.h), so a late or repeated event does no harm. A comparison of the whole
 * tree is the path "", and has its own queues, so events do not wait behind the comparison.
 *
 * Removals follow at once, because the backups' versions protect the files. Two parts cover the rest:
 *
 *     guard.c    the directory may be the wrong one: removes and replaces nothing until `accept`
 *     losses.c   many files have gone: raises an alarm before their versions expire
 *
 * watcher.c has the loop, and reports to the server. The same thread reads the directory, so a hung
 * disk ends the reports, and the server notices the silence.
 */

#include "cli/knarr/copy/copy_plan.h"
#include "client/folder.h"

#include <stdio.h>
#include <uthash.h>

enum { LANES = 3, JOBS_MAX = 100000, SLICE_MS = 100, DAY_MS = 86400000 };
enum priority { URGENT, BACKGROUND, PRIORITIES }; /* from an event; from a comparison */

/* A queue is a pointer to its oldest job, and has each path once. */
struct watch_job {
    UT_hash_handle hh;
    bool is_deep;           /* a directory also needs a listing */
    bool is_held;           /* in `guarded`: the difference is certain */
    uint64_t count;         /* in `losses.directories`: files */
    unsigned failures;      /* in `failed`, like the next fields */
    bool gets_silent_retry; /* the first failure is not reported */
    uint64_t due_ms;
    char *reason;
    char path[]; /* below the top */
};

/* A thread with its own connection, for one large file. */
struct lane {
    struct thread *thread;
    enum priority priority;
    struct wakeup *wakeup;
    char *path; /* NULL: the lane is free */
    struct copy_plan plan;
    struct report error;
    uint64_t size;
    atomic_bool is_cancelled, is_done;
    bool is_stale; /* the path needs a new comparison afterwards */
    bool has_compared;
    bool destroys; /* as in the item */
};

struct losses {
    uint64_t since_ns, since_ms; /* the start of the count */
    uint64_t files;              /* in the folder at that time; UINT64_MAX: not counted yet */
    uint64_t removed, replaced;  /* of these files */
    struct watch_job *directories;
    bool is_large;
};

struct watcher {
    struct copy_plan plan;  /* `directory` is `top` */
    struct report error;    /* the newest error of the plan */
    struct folders started; /* one folder: the settings */
    const char *named;      /* the top as in the settings */
    char top[PATH_MAX];     /* without links */

    /* watcher.c */
    uint64_t number;        /* as in FOLDER_REPORT */
    struct report unusable; /* why the work has stopped; or "" */
    FILE *mount_table;
    uint64_t identity;                  /* of the open top and its mounts; 0: check the top again */
    uint64_t source;                    /* a hash of the top's path and its mounts */
    uint64_t report_ms, compare_ms;     /* when these are due */
    uint64_t flushes, flushed, accepts; /* as in FOLDER */
    bool is_comparing, has_compared, is_flush_due;
    enum { WATCH_RUNS, WATCH_IS_RECONFIGURED, WATCH_IS_REMOVED, WATCH_IS_REFUSED } course;
    char *last_logged; /* the last printed state */

    /* events.c */
    int inotify;
    struct watched_directory *watches;
    bool lacks_watches; /* a directory has no inotify watch */

    /* pace.c */
    struct file_group *groups;
    bool has_changed_link; /* a file with other names, which get no event */

    /* work.c */
    struct watch_job *paths[PRIORITIES], *listings[PRIORITIES], *large[PRIORITIES];
    struct watch_job *failed;
    bool has_dropped; /* `failed` was full */
    struct lane lanes[LANES];
    struct wakeup *wakeup;

    /* guard.c */
    uint64_t baseline;         /* the `source` with which the copy was last equal */
    bool has_new_baseline;     /* that the server lacks */
    bool is_accepting;         /* the comparison after `accept` is under way */
    bool has_seen_content;     /* in the top, during the present slice of paths */
    struct watch_job *guarded; /* the server may have other content at or below these paths */

    struct losses losses;
};

/* watcher.c */
enum exit_code watch_run(struct call *, const char *uri);
/* Return true if the folder has the mounts with which the work has begun. Else the work begins again. */
bool watch_has_same_mounts(struct watcher *);

/* events.c */
void events_open(struct watcher *);
void events_close(struct watcher *);
void events_watch(struct watcher *, const struct copy_item *directory); /* before its listing */
void events_read(struct watcher *);

/* pace.c */
enum file_event { FILE_CREATED, FILE_WRITTEN, FILE_SETTLED /* closed, renamed or removed */ };
void pace_note_event(struct watcher *, const char *path, enum file_event);
void pace_note_replaced(struct watcher *, const char *path, uint64_t size);
/* Queue the waiting files that are due, or all. Returns the next due time. */
uint64_t pace_release(struct watcher *, bool releases_all);
void pace_close(struct watcher *);

/* work.c */
extern const struct knarr_write_options watch_write_options;
struct watch_job *job_find(struct watch_job *queue, const char *path);
struct watch_job *job_add(struct watch_job **queue, const char *path); /* or finds the job */
void job_drop(struct watch_job **queue, struct watch_job *);           /* accepts NULL */
void jobs_clear(struct watch_job **queue);
/* Append the path as a line, if the list has space. */
void job_append_line(const struct watch_job *, char list[FOLDER_LIST_BYTES]);
bool watch_is_within(const char *path, const char *outer); /* or equal; "" is the top */
void work_cancel(struct watcher *, const char *path);      /* large uploads within the path */
void work_retry(struct watcher *, bool retries_all);       /* queue the failed paths that are due */
void work_step(struct watcher *);
bool work_is_ready(const struct watcher *); /* for another step */
bool work_is_done(const struct watcher *, enum priority);
void work_close(struct watcher *);

/* guard.c */
struct guard_look { /* at both sides of a path */
    bool has_failed;
    const struct copy_item *local; /* after its comparison; NULL: no entry, or an excluded entry */
    bool is_listed;                /* `local` is a directory, and both sides are listed */
    bool is_stored;                /* without `local`: the server has an entry that would go */
};
bool guard_is_on(const struct watcher *);
void guard_suspect(struct watcher *, const char *path); /* the server may have other content */
bool guard_covers(const struct watcher *, const char *path);
void guard_note(struct watcher *, const char *path, struct guard_look);
void guard_pass_to_parent(struct watcher *, const char *path); /* the local parent has gone */
/* Follow the rename of a directory. `to` NULL: the directory itself is held instead. */
void guard_move(struct watcher *, const char *from, const char *to);
bool guard_allows_removal(struct watcher *, const struct copy_item *stored);
void guard_review(struct watcher *);              /* when no work is left */
uint64_t guard_hash_held(const struct watcher *); /* 0 during a first comparison */
void guard_accept(struct watcher *, uint64_t seen_hash);
uint64_t guard_list_held(const struct watcher *, char list[FOLDER_LIST_BYTES]); /* returns all */

/* losses.c */
void losses_begin(struct watcher *, uint64_t files);
void losses_note_removal(struct watcher *, const struct copy_item *stored); /* before the removal */
void losses_note_replaced(struct watcher *, const struct copy_item *);
void losses_note_comparison(struct watcher *, uint64_t files); /* at its end */
uint64_t losses_list(struct watcher *,
    char list[FOLDER_LIST_BYTES]); /* returns the files; 0: few */

#endif

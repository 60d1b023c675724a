#ifndef KNARR_CLI_KNARR_WATCH_WATCHER_H
#define KNARR_CLI_KNARR_WATCH_WATCHER_H

/*
 * watcher - import --watch: keeps the copy of a local directory up to date.
 *
 *     events.c ──▶ paths ──▶ work.c ──small files, directories──▶ server
 *                    ▲        │ │ └───large files──▶ lanes ─────▶ server
 *                    └listings┘ └─────absent paths──▶ guard.c ──▶ server
 *
 * An event only names a path. The work compares the present state of the path with the server's
 * (cli/knarr/copy/copy_plan.h), so a late or repeated event does no harm. A comparison of the whole
 * tree is the path "", and has its own queues, so events do not wait behind the comparison.
 *
 * watcher.c has the loop, and reports to the server. The same thread reads the directory, so a hung
 * disk ends the reports, and the server notices the silence.
 */

#include "cli/knarr/copy/copy_plan.h"

#include <stdio.h>
#include <uthash.h>

enum { LANES = 3, JOBS_MAX = 100000, SLICE_MS = 100 };
enum priority { URGENT, BACKGROUND, PRIORITIES }; /* from an event; from a comparison */

/* A queue is a pointer to its oldest job, and has each path once. */
struct watch_job {
    UT_hash_handle hh;
    bool is_deep;           /* a directory also needs a listing */
    bool is_open;           /* the file is created, but not yet closed */
    bool was_directory;     /* in `lost`: on the server */
    unsigned failures;      /* in `later`, like the next fields */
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
    atomic_bool is_cancelled, is_done;
    bool is_stale; /* the path needs a new comparison afterwards */
};

struct watcher {
    struct copy_plan plan; /* `directory` is `top` */
    struct report error;   /* the newest error of the plan */
    const char *named;     /* the top as the user has typed it */
    char top[PATH_MAX];    /* without links */

    /* watcher.c */
    struct report unusable; /* why the work has stopped; or "" */
    FILE *mount_table;
    uint64_t identity; /* of the top and its mounts; 0: check the top again */
    unsigned mounts, most_mounts;
    uint64_t report_ms, compare_ms; /* when these are due */
    bool is_comparing, has_compared;
    char *last_logged; /* the last printed state */

    /* events.c */
    int inotify;
    struct watched_directory *watches;
    bool lacks_watches; /* a directory has no inotify watch */

    /* work.c */
    struct watch_job *paths[PRIORITIES], *listings[PRIORITIES], *large[PRIORITIES];
    struct watch_job *later; /* open files and failures */
    bool has_dropped;        /* `later` or `lost` was full */
    struct lane lanes[LANES];
    struct wakeup *wakeup;

    /* guard.c */
    struct watch_job *lost, *approved; /* before and after the guard's decision */
    uint64_t first_loss_ms, last_loss_ms;
    uint64_t recent_removals; /* recent removals, less the new files since */
    bool is_held, is_emptied;
    bool is_first; /* the folder and its copy have not been equal yet */
};

enum exit_code watch_run(struct call *, const char *uri);
enum exit_code watch_confirm(struct call *);

/* events.c */
void events_open(struct watcher *);
void events_close(struct watcher *);
void events_watch(struct watcher *, const struct copy_item *directory); /* before its listing */
void events_read(struct watcher *);

/* work.c */
extern const struct knarr_write_options watch_write_options;
struct watch_job *job_find(struct watch_job *queue, const char *path);
struct watch_job *job_add(struct watch_job **queue, const char *path); /* or finds the job */
void job_drop(struct watch_job **queue, struct watch_job *);           /* accepts NULL */
void jobs_clear(struct watch_job **queue);
bool watch_is_within(const char *path, const char *outer);    /* or equal */
bool watch_reaches(const struct watcher *, const char *path); /* through real directories */
void work_record_result(struct watcher *, const char *path, const char *error); /* NULL: success */
void work_cancel(struct watcher *, const char *path); /* large uploads within the path */
void work_step(struct watcher *);
bool work_is_ready(const struct watcher *); /* for another step */
void work_close(struct watcher *);

/* guard.c */
void guard_add_loss(struct watcher *, const char *path, bool was_directory);
void guard_decide(struct watcher *);
void guard_release(struct watcher *);
void guard_step(struct watcher *);

#endif

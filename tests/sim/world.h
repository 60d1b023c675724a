#ifndef TESTS_SIM_WORLD_H
#define TESTS_SIM_WORLD_H

/*
 * world - the disks, clock, clients and script of one seed, over all runs of the server.
 *
 *     script ──▶ clients ──▶ server (one process a run) ───▶ disks
 *                  │             ▲ cut, kill, stop, start       │
 *                  └─▶ history ──┴────────▶ checker ◀───────────┘
 */

#include "tests/history/snapshot.h"
#include "tests/sim/plan/script.h"
#include "tests/sim/runtime/random.h"

#include <stddef.h>
#include <stdnoreturn.h>

#define SIM_TOP "w" /* clients work only below this directory */
#define SIM_PREFIX "/default/resources/" SIM_TOP
#define SIM_CONF "/d0/ov.conf"
#define SIM_WORKSPACE "/d0/data"
#define SIM_STATE SIM_WORKSPACE "/.knarr"

enum { FAULT_NAME_BYTES = 64, COMPLAINT_BYTES = 2048 };

/* A snapshot: of the primary, or at the end of a run, while no client had a pending request. */
struct capture {
    struct capture *next;
    uint64_t at_ns;
    enum capture_kind {
        CAPTURE_STILL,  /* no server runs, or it has only begun to serve */
        CAPTURE_BUSY,   /* each file must be some version of its path */
        CAPTURE_POINTS, /* only the recovery points count */
        CAPTURE_LOSS,
    } kind;
    const struct loss *loss;
    unsigned backups; /* the number of backups in `seen`, in order; 0: the primary */
    struct snapshot seen[SCRIPT_BACKUPS_MAX];
    uint64_t away_until_ns[SCRIPT_BACKUPS_MAX]; /* as in struct observation */
};

struct promotion_counts {
    uint64_t planned, after_loss;
};

struct simulation {
    struct script script;
    struct settings settings; /* as the operator wants them now */
    bool has_other_conf;      /* the running server may still use an older configuration */
    bool needs_config_apply;  /* files may follow old policies, or be missing on a new backup */
    bool has_old_key;         /* files may be encrypted with a replaced root key */
    bool is_interrupted;      /* the server was killed while moving files to the new key */
    bool is_damaged;          /* backups may have content that never should exist */
    bool lacks_attributes;    /* a recovery may have had only excluded rows of a redirected file */
    unsigned rotten;          /* a bit for each backup that rot has struck */
    unsigned filled;          /* a bit for each disk that has been full */
    unsigned away;            /* a bit for each backup that this run has seen unconfigured */
    uint64_t away_until_ns[SCRIPT_BACKUPS_MAX]; /* the end of the last such run */
    unsigned unplugged;                         /* a bit for each backup whose disk is away */
    unsigned touched;     /* a bit for each backup that has written a segment in this run */
    unsigned may_give_up; /* a bit for each backup that has been full, or has refused a COPY */
    unsigned may_be_contradicted; /* likewise: has its point from before a recovery or an import */
    unsigned locked_out;          /* a bit for each backup with files whose root key is deleted */
    unsigned unlisted;            /* a bit for each former primary that has no recovery point yet */
    struct {
        bool exists, has_earlier_series;
        uint64_t seq;
    } points[1 + SCRIPT_BACKUPS_MAX]; /* the recovery point that each backup has saved last */
    bool has_clock_gone_back;
    bool had_bucket_primary; /* at any time, so a failed change may be half done */
    struct promotion_counts promotions;
    size_t next_action;
    struct random random; /* for every choice outside the script */
    char *history;        /* lines, see tests/history/history.h */
    size_t history_length;
    struct capture *captures, **last_capture;
    struct state_claim *claims;
    struct snapshot readback; /* the clients' final view, if files are redirected */
    char readback_after[1024];
    struct snapshot cached[1 + SCRIPT_BACKUPS_MAX]; /* the final content of memory backups */
    unsigned runs;
    bool is_openviking_next; /* OpenViking runs before the next run */
    bool is_calm;            /* the actions are done, and the faults have ended */
    bool is_settled; /* and the operator has given up the files that recoveries have missed */
    bool is_idle;    /* and every backup is complete */

    uint64_t changes_left; /* changes of disks until the planned crash; 0: none is planned */
    bool is_kill;
    uint64_t again; /* changes_left for the next run */

    bool may_end_itself; /* the primary fails, so the server may stop */

    char rule[FAULT_NAME_BYTES]; /* the broken promise; or "" */
    char violation[COMPLAINT_BYTES];
    uint64_t turns, catch_up_ms; /* catch_up_ms: the time from calm to rest */
    size_t mail_peak;
};

extern struct simulation *world;

struct trial;
void world_new(const struct trial *);
void world_record(const char *format, ...)
    __attribute__((format(printf, 1, 2))); /* a history line */
/* Record a broken promise.  Only the first violation counts. */
void world_fail(const char *rule, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* How a run ended. */
enum end { END_IDLE = 0, END_SELF = 1, END_CUT = 40, END_KILL, END_STOP, END_BROKEN };

void world_capture_primary(void); /* when the server starts to serve */
void world_capture_backups(bool is_busy);
void world_capture_points(unsigned backups); /* a bit for each backup */
void world_capture_loss(const struct loss *);
void world_capture_caches(void); /* while a server runs */
/* Move a snapshot to memory that outlives this process. */
void world_keep(struct snapshot *, struct snapshot *seen);
/* Write the configuration as the operator. No crash tears the file. */
void world_write_conf(void);
void world_write_file(const char *path, const char *text); /* likewise */
unsigned world_unconfigured_backups(void);                 /* a bit for each */
void world_note_run_ended(void);
bool end_is_known(int status);

/* clients.c: in a run */
void clients_start(void);
uint64_t clients_next_ns(void);
void clients_act(void);
struct view;
struct envelope;
void clients_on_reply(struct view peer, struct envelope *);

/* run.c */
noreturn void run_server(void);
noreturn void run_end(enum end);
struct conf;
struct conf *run_read_conf(const char *path); /* a wrong file ends the run */

/* final.c: after the last run */
void final_check(void);

#endif

#ifndef TESTS_SIM_WORLD_H
#define TESTS_SIM_WORLD_H

/*
 * world - the disks, clock, clients and script of one seed, over all lives of the server.
 *
 *     script ──▶ clients ──▶ server (one process a life) ──▶ disks
 *                  │             ▲ cut, kill, stop, start       │
 *                  └─▶ history ──┴────────▶ judge ◀─────────────┘
 */

#include "tests/history/snapshot.h"
#include "tests/sim/plan/script.h"
#include "tests/sim/runtime/random.h"

#include <stddef.h>
#include <stdnoreturn.h>

#define SIM_TOP "w" /* clients work only below this directory */
#define SIM_PRIMARY "/d0/data/viking"

enum { FAULT_NAME_BYTES = 64, COMPLAINT_BYTES = 2048 };

/* A snapshot: of the primary, or at the end of a life, while no client had a pending request. */
struct sight {
    struct sight *next;
    uint64_t at_ns;
    bool is_busy;     /* the server is still running */
    unsigned backups; /* the number of backups in `seen`, in order; 0: the primary */
    struct snapshot seen[SCRIPT_BACKUPS_MAX];
};

struct simulation {
    struct script script;
    struct settings settings; /* as the operator wants them now */
    bool has_other_conf;      /* the running server may still use an older configuration */
    bool is_disarranged;      /* files may follow old policies, or be missing on a new backup */
    bool has_old_key;         /* files may be encrypted with a replaced root key */
    bool is_interrupted;      /* the server was killed while moving files to the new key */
    bool is_damaged;          /* backups may have content that never should exist */
    unsigned rotten;          /* a bit for each backup that rot has struck */
    unsigned filled;          /* a bit for each disk that has been full */
    size_t next_deed;
    struct random random; /* for every choice outside the script */
    char *history;        /* lines, see tests/history/history.h */
    size_t history_length;
    struct sight *sights, **last_sight;
    struct snapshot visited; /* the clients' final view, if files are redirected */
    char visit_after[1024];
    struct snapshot cached[1 + SCRIPT_BACKUPS_MAX]; /* the final content of memory backups */
    unsigned lives;
    bool has_guest;  /* OpenViking runs before the next life */
    bool is_calm;    /* the deeds are done, and the faults have ended */
    bool is_at_rest; /* and every backup is complete */

    uint64_t changes_left; /* changes of disks until the planned crash; 0: none is planned */
    bool is_kill;
    uint64_t again; /* changes_left for the next life */

    bool may_end_itself; /* the primary fails, so the server may stop */

    char rule[FAULT_NAME_BYTES]; /* the broken promise; or "" */
    char complaint[COMPLAINT_BYTES];
    uint64_t turns, rest_ms; /* rest_ms: the time from calm to rest */
    size_t mail_most;
};

extern struct simulation *world;

void world_new(uint64_t seed, uint64_t chance, const struct scenario *);
void world_tell(const char *format, ...) __attribute__((format(printf, 1, 2))); /* a history line */
/* Record a broken promise.  Only the first violation counts. */
void world_complain(const char *rule, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* How a life ended. */
enum end { END_REST = 0, END_SELF = 1, END_CUT = 40, END_KILL, END_STOP, END_BROKEN };

void world_see(void); /* when the server starts to serve */
void world_see_backups(bool is_busy);
void world_see_caches(void); /* while a server runs */
/* Move a snapshot to memory that outlives this process. */
void world_keep(struct snapshot *, struct snapshot *seen);
/* Write the configuration as the operator. No crash tears the file. */
void world_write_conf(void);
bool end_is_known(int status);

/* clients.c: in a life */
void clients_start(void);
uint64_t clients_next_ns(void);
void clients_act(void);
struct view;
struct envelope;
void clients_told(struct view peer, struct envelope *);

/* life.c: ends the process */
noreturn void life_run(void);
noreturn void life_end(enum end);

/* judge.c: after the last life */
void judge(void);

#endif

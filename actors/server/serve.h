#ifndef ACTORS_SERVER_SERVE_H
#define ACTORS_SERVER_SERVE_H

/*
 * serve - runs the server, from the configuration to the end.
 *
 *     lock ─▶ places ─▶ reader ─▶ verifier ─▶ backups ─▶ journal
 *          ─SERVING─▶ encryption ─▶ policy ─▶ router
 *
 * Actors start in this order and stop in reverse order, so a receiver always outlives its senders.
 */

#include "conf/conf.h"

#include <sys/types.h>

struct serve_options {
    const char *named, *node; /* the arguments of --config and --node; or NULL */
    bool is_private;          /* serves one command: no gateways, watchers or notifications */
    bool only_replays;        /* stops as soon as the primary has all changes of the journal */
    pid_t helper;             /* a child process that must end before a restart; or 0 */
};

/*
 * Run the server. DONE after a request to stop; else the report has the reason. SIGHUP reads the
 * configuration again and replaces *conf.
 */
enum outcome serve(struct conf **conf, struct serve_options, struct report *);

/* A recovery or a drill, while no server runs. */
struct recovery_options {
    const char *backup; /* to prefer; or "" */
    bool is_drill, reads_all;
    uint64_t key_copy;             /* as in DRILL */
    struct kit_search *kit_search; /* a drill does only this; or NULL */
    bool is_consistent, takes_unlisted;
    bool fences; /* takes `backup` from its server first, and pauses the other backups */
    struct extraction *extraction; /* as in struct recovery_destination */
    const char *redone_directory;  /* as in struct recovery_destination */
    uint64_t at_ns;                /* an earlier time; or 0 */
    bool overwrites;               /* a primary with files may go back */
    /* For a promotion: the configuration with `backup` as its primary; else NULL. */
    const struct conf *promoted;
    bool is_preview;                /* as in struct recovery_destination; needs a catalog */
    void (*warn)(const char *text); /* as in struct recovery_destination */
    uint64_t without;               /* the backups that a promotion does not read */
    bool (*show)(void *context, const char *json); /* as in knarr_drill() */
    void *context;
    struct report fence_failure; /* a result: why the old server is not fenced; or "" */
    bool has_hung; /* a result: a thread is left behind, so end the program with _exit() */
};

/* Run a server that has no clients, and whose backups only answer reads. */
enum outcome serve_recovery(struct conf *, struct recovery_options *, struct report *);

#endif

#ifndef ACTORS_JOURNAL_HEALTH_HEALTH_H
#define ACTORS_JOURNAL_HEALTH_HEALTH_H

/*
 * health - the facts of a running server, for health_assess() (base/health/assess.h).
 *
 *     facts.c      collects the facts, and answers ASSESS
 *     state.c      the state and the lag of a backup
 *     coverage.c   files that no backup has
 *     writable.c   does the primary take writes?
 *
 * All work follows a client's request. So a server at rest writes nothing for its verdict.
 */

#include "actors/catalog/catalog.h"
#include "base/health/assess.h"
#include "base/names/uri.h"

struct backlog;
struct envelope;
struct journal;

/* The progress of the searches for files that no backup gets. */
struct coverage {
    uint64_t epoch;                          /* of the configuration for these positions */
    uint64_t excluded_after, left_out_after; /* no row up to this position is such a file */
};

/* The last failed write to the primary, until a test write succeeds. */
struct write_failure {
    struct report report; /* an empty text: no failure */
    char path[PATH_BYTES_MAX + 1];
    bool is_probing;
};

struct journal_health {
    struct assessment *waiting; /* for the end of a test write */
    struct coverage coverage;
    struct write_failure failure;
    const int *primary_directory; /* as in journal_args */
    uint64_t silent_etcd;         /* as in ETCD_STATE */
};

/* facts.c */
void on_assess(void *, struct envelope *);
void on_etcd_state(void *, struct envelope *);
uint64_t assessments_answer(struct journal *); /* returns the next due time */
void assessments_free(struct journal *);

/* state.c */
enum backup_state feed_state(struct journal *, unsigned backup, const struct backlog *,
    struct report *reason);
uint64_t feed_lag_ms(struct journal *, unsigned backup, const struct backlog *);
const char *feed_gap(struct journal *, unsigned backup); /* as in LAG */

/* coverage.c */
/* Counts a pending row for `unprotected`, `moved` and `blocks_writes` of the backup's backlog. */
void coverage_count(struct journal *, unsigned backup, const struct catalog_row *);
/* Finds a file that every backup excludes. */
bool coverage_find_excluded(struct journal *, char uri[URI_BYTES_MAX + 1]);
/* Finds a file without a backup, which `backup` leaves out because of "history": false. */
bool coverage_find_left_out(struct journal *, char uri[URI_BYTES_MAX + 1], unsigned *backup);

/* writable.c */
void writable_note_failure(struct journal *, const char *path, const struct report *);
void writable_probe(struct journal *); /* starts a test write, if a write has failed */
void writable_add_facts(struct journal *, struct health_facts *);

#endif

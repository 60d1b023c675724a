#ifndef ACTORS_VERIFIER_PAST_HISTORIES_H
#define ACTORS_VERIFIER_PAST_HISTORIES_H
/*
 * histories - lets clients list and read earlier versions. The verifier asks the manifests of all
 * backups, merges their answers, and checks the content that it passes on. A promoted primary counts
 * as one of them (actors/backup/requests/frozen.c).
 *
 *     histories.c  the backups, and a job for each request
 *     listing.c    LIST_PAST: asks all backups, and merges their rows (actors/past/past.h)
 *     lost_rows.c  adds the versions that only the primary remembers
 *     download.c   READ_PAST, READ_VERSION: finds a file with the row's hash on any backup
 *     evidence.c   tells whether a path has really had the version that a client names
 */
#include "actors/encryption/form.h"
#include "actors/past/past.h"
#include "actors/verifier/copies.h"
#include "actors/verifier/proxy.h"
#include "conf/conf.h"

enum distance { ON_DISK, AT_WORKER, IN_BUCKET };

/* A backup with a manifest, or a primary that still has one from before its promotion. */
struct histories_backup {
    const struct conf_backend *conf;
    unsigned index; /* in the configuration; the primary's is `backup_count` */
    struct proxy_route route;
    struct keys *keys; /* of the workspace; or NULL */
    bool is_encrypted;
    bool is_pruned; /* of the primary: it has no history any more */
    const struct backend_kind *kind;
    struct backend *backend; /* decrypts any encrypted file */
    struct report failure;   /* a slow failure also stands for the answers until `retry_ms` */
    uint64_t retry_ms;
};

struct histories {
    struct host *host;
    struct conf *conf;                            /* held */
    struct histories_backup backups[BACKUPS_MAX]; /* the cheapest first */
    size_t count;
    struct fibers listings, reads;
    uint64_t next_wait_ms;      /* until then, no listing waits for a backup that is behind */
    struct download *downloads; /* the least recently used first */
};

/* For the verifier. */
struct histories *histories_new(struct host *, const struct conf *, bool has_frozen);
void histories_free(struct histories **);
bool histories_fits(const struct histories *, const struct conf *); /* has the same backups */
void histories_receive(struct histories *, struct envelope *);      /* a request, or an ACCESSED */
void histories_work(struct histories *);

/* For the other files. An empty name selects every backup. */
bool histories_selects(const struct histories_backup *, struct view name);
enum distance histories_distance(const struct conf_backend *);
enum outcome histories_ask(struct histories_backup *, struct fiber *, struct view question,
    struct bytes *answer, struct report *);
fiber_job listing_job, download_job; /* each takes an envelope */
void downloads_drop(struct histories *);
uint64_t downloads_close_idle(struct histories *); /* their spools; returns the next due time */
/* Return true if the LOST_ROW, or the backup, has this row of the path, and describe the content. */
bool evidence_of_primary(struct view lost_row, struct keys *, const struct item *wanted,
    struct sought_content *);
bool evidence_of_backup(struct histories_backup *, struct fiber *, const struct item *wanted,
    struct sought_content *);

#endif

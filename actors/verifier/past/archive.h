#ifndef ACTORS_VERIFIER_PAST_ARCHIVE_H
#define ACTORS_VERIFIER_PAST_ARCHIVE_H
/*
 * archive - the histories of all backups, as the verifier serves them to clients.
 *
 *     archive.c    the backups, and a job for each request
 *     listing.c    LIST_PAST: asks all backups, and merges their rows (actors/past/past.h)
 *     download.c   READ_PAST, READ_VERSION: finds a file with the row's hash on any backup
 */
#include "actors/encryption/form.h"
#include "actors/past/past.h"
#include "actors/verifier/proxy.h"
#include "conf/conf.h"

enum distance { ON_DISK, AT_WORKER, IN_BUCKET };

/* A backup with a manifest. */
struct archive_backup {
    const struct conf_backend *conf;
    struct proxy_route route;
    struct keys *keys; /* of the workspace; or NULL */
    bool is_encrypted;
    const struct backend_kind *kind;
    struct backend *backend; /* decrypts any encrypted file */
    struct report failure;   /* a slow failure also stands for the answers until `retry_ms` */
    uint64_t retry_ms;
};

struct archive {
    struct host *host;
    struct conf *conf;                          /* held */
    struct archive_backup backups[BACKUPS_MAX]; /* the cheapest first */
    size_t count;
    struct fibers listings, reads;
    uint64_t next_wait_ms;      /* until then, no listing waits for a backup that is behind */
    struct download *downloads; /* the least recently used first */
};

/* For the verifier. */
struct archive *archive_new(struct host *, const struct conf *);
void archive_free(struct archive **);
bool archive_fits(const struct archive *, const struct conf *); /* has the same backups */
void archive_receive(struct archive *, struct envelope *);      /* a request, or an ACCESSED */
void archive_work(struct archive *);

/* For the other two files. An empty name selects every backup. */
bool archive_selects(const struct archive_backup *, struct view name);
enum distance archive_distance(const struct conf_backend *);
enum outcome archive_ask(struct archive_backup *, struct fiber *, struct view question,
    struct bytes *answer, struct report *);
fiber_job listing_job, download_job; /* each takes an envelope */
void downloads_drop(struct archive *);

#endif

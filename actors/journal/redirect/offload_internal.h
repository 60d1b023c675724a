#ifndef ACTORS_JOURNAL_REDIRECT_OFFLOAD_INTERNAL_H
#define ACTORS_JOURNAL_REDIRECT_OFFLOAD_INTERNAL_H

/*
 * Errands: the journal's unanswered requests to stores for redirected files. `kept` is the id of
 * the content of such a file. offload.c describes the steps.
 *
 *     errands.c   the table of errands
 *     offload.c   content that leaves the primary, or comes back
 *     litter.c    content that is no longer needed
 *     arrange.c   which version of a file a backup has
 */

#include "actors/journal/journal_internal.h"

enum {
    BATCH = 32,        /* rows per step */
    ERRANDS_MAX = 256, /* in flight */
};

enum errand_kind { KEEPING, CLEANING, SWEEPING, TIDYING, RECALLING, NOTING, ASKED, CHECKING };

struct errand {
    UT_hash_handle hh; /* by number */
    uint64_t number;   /* the attempt; for ASKED, `kept` */
    enum errand_kind kind;
    unsigned backup;
    uint64_t kept;
    uint64_t request;  /* the router's RECALL */
    bool is_anew;      /* from the RECALL: replace the content that backups keep */
    uint64_t until_ms; /* ASKED, or a failed TIDYING: when to repeat the request */
    uint64_t store;    /* CHECKING: the store that is asked; 0 is the primary */
    uint64_t size;     /* CHECKING: the size of the file */
    bool is_directory; /* CHECKING: a directory is expected */
    char path[];
};

/* errands.c */
struct errand *errand_new(struct journal *, enum errand_kind, uint64_t number, const char *path);
struct errand *errand_find(struct journal *, uint64_t number); /* or NULL */
void errand_end(struct journal *, struct errand *);
void errands_expire(struct journal *); /* errands that have reached until_ms */
/* Send an internal change of the journal to a store. Store 0 is the primary's store. */
struct errand *errand_ask(struct journal *, enum errand_kind, uint64_t store, const char *path,
    const struct message_apply *, struct body *take_body);
bool errand_may_go(const struct journal *, unsigned backup); /* another errand may start now */
bool errand_is_under_way(const struct journal *, enum errand_kind, unsigned backup, uint64_t kept);

/* litter.c */
void litter_clean(struct journal *, unsigned backup, uint64_t kept);
void litter_cleaned(struct journal *, const struct errand *, const struct message_applied *);
/* Remove the primary's content under a stub. Retries as often as necessary. */
void litter_tidy(struct journal *, const char *path, uint64_t kept);
/* True if the primary has content under a stub, or if the check after the start is not complete. */
bool litter_lies(const struct journal *);
/* Process one batch of the litter in the catalog. True if more remains. */
bool litter_work(struct journal *);
/* Once after a start, each backup removes all content that it need not keep. */
void litter_sweep(struct journal *);

/* arrange.c */
/* Start to offload a file from the primary, without a change of the file. */
void arrange_redirect(struct journal *, const char *path, uint64_t size, uint64_t mtime_ns,
    uint32_t mode);
void arrange_checked(struct journal *, const struct errand *, const struct message_applied *);

/* A callback for catalog_aways: store the content id in the uint64_t at `context`. */
void away_note_id(void *context, const struct catalog_away *);

#endif

#ifndef GATEWAY_PAST_TREE_H
#define GATEWAY_PAST_TREE_H

/*
 * tree - finds what a path or a directory had at one time. The present comes from the primary, and
 * any other time from the same listings as `knarr ls --at` (client/backups/earlier.h).
 *
 * An answer is complete and certain, or the request fails, because a program that syncs would take
 * a missing entry for a removal:
 *
 *     403   a private folder, or another user's directory. Listings leave the latter out
 *     404   the path did not exist, or the time lies outside the history
 *     503   a backup is away or lags, or has missed a version of an entry
 *
 * The entries are versions as in gateway/files/version.h. "False" always means that the error is
 * answered. It may come after some entries, so send nothing before the listing has ended.
 */

#include "client/backups/earlier.h"
#include "gateway/request/request.h"

/* Fixed once for each request, since a text such as "2h" moves. */
struct past_time {
    uint64_t at_ns;
    bool is_present;
};

/* What the backups say about a time. Start with `at_ns` and zeros. */
struct past_coverage {
    uint64_t at_ns;
    bool is_covered;    /* by a backup's own history */
    uint64_t keep_days; /* the most */
    uint64_t first_ns;  /* the earliest start of a history; or 0 */
    struct earlier_months months;
    char failure[REPORT_TEXT_BYTES]; /* a sentence about a backup that has not answered; or "" */
};

bool past_ask_backups(struct request *, struct past_coverage *);

/* Return the file or directory, which the caller frees. nullptr: the error is answered. */
struct earlier_entry *past_find(struct request *, struct past_time, const char *uri);

enum past_step { PAST_GO_ON, PAST_ENOUGH, PAST_FAILED /* the error is answered */ };

struct past_listing {
    struct past_time time;
    const struct earlier_entry *directory; /* from past_find() */
    bool is_recursive;
    const char *name;  /* as in name_matches(); or nullptr */
    const char *after; /* begin after this path; or nullptr */
    /* An entry of the present lacks the details of knarr_describe(). */
    enum past_step (*on_entry)(void *context, const struct earlier_entry *);
    void *context;
};

bool past_list(struct request *, const struct past_listing *);

#endif

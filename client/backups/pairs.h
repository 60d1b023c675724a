#ifndef CLIENT_BACKUPS_PAIRS_H
#define CLIENT_BACKUPS_PAIRS_H

/*
 * pairs - walks a tree of an earlier time (earlier.h) beside the primary's, and changes nothing.
 *
 * Both listings of a directory come in the order of the names, so we merge them. The walk holds one
 * page of each, and the paths of the directories that it has not entered yet.
 */

#include "client/backups/earlier.h"

/* One path. NULL: there is nothing at that time. The texts are valid until the callback returns. */
struct pair {
    const char *path, *uri;
    const struct earlier_entry *then;
    const struct knarr_entry *now; /* with the details of knarr_list_names() */
};

struct pairs {
    struct knarr *knarr;
    struct earlier_time time;
    bool skips_past; /* ask no backup, so that `then` is always NULL */
    bool skips_gone; /* enter only the directories that the primary has */
    bool (*on_pair)(void *context, const struct pair *); /* false: do not enter this directory */
    void (*on_backup)(void *context, const struct earlier_backup *); /* or NULL */
    void *context;

    bool is_uncertain; /* set by the call, as in struct earlier_listing */
};

/* Visit the path and all below it that has a URI. The callbacks may use the connection. */
enum knarr_outcome pairs_walk(struct pairs *, const char *path, struct knarr_result *);

/* Return true if the pair's file of that time has the content of its present one. */
bool pair_has_same_content(const struct pairs *, const struct pair *);

#endif

#ifndef GATEWAY_API_INQUIRY_H
#define GATEWAY_API_INQUIRY_H

/*
 * inquiry - what the routes about the backups' history share: the path that a request asks about, and
 * what the backups say about themselves while they answer.
 */

#include "client/backups/earlier.h"
#include "gateway/request/request.h"

struct inquiry {
    struct request *request;
    const char *uri;
    char path[PATH_BYTES_MAX + 1];
    uint64_t now_ns;

    json_t *unseen;     /* the reason of each backup that has not answered, by its name */
    uint64_t keep_days; /* the most of any backup that has; a promoted primary counts */
    uint64_t first_ns;  /* the earliest start of their histories; 0: they have none */
};

/* Read the parameter `uri`. False: the error is answered. Call inquiry_fini() in any case. */
bool inquiry_init(struct inquiry *, struct request *);
void inquiry_fini(struct inquiry *);

/* An `on_backup` of earlier.h, for a context that begins with a struct inquiry. */
void inquiry_note_backup(void *inquiry, const struct earlier_backup *);

/* Return true if a URI from the history lies at or below the inquiry's, and the caller may see it. */
bool inquiry_shows(const struct inquiry *, const char *uri);

/*
 * Return `knarr restore` for the path, followed by the options, if it lies in a watched folder and
 * the caller is an administrator. Else null: a user is told no local paths.
 */
json_t *inquiry_command(const struct inquiry *, const char *options);

/* Return why a backup has failed. Only an administrator gets a reason that may have a local path. */
json_t *inquiry_reason(const struct request *, const char *reason);

/* Return a time as a text, because JavaScript would round a number. */
json_t *inquiry_time(uint64_t at_ns);

#endif

#ifndef GATEWAY_FILES_COPY_H
#define GATEWAY_FILES_COPY_H

/*
 * copy - copies a file, or a directory with its content, to another name on the server.
 * OpenViking's API and WebDAV use it.
 *
 * The server shows a file only when the file is complete.  The copy of a directory grows beside the
 * target and gets the target's name at the end (gateway/files/staging.h).  So no failure leaves a
 * partial target, not even a crash of this process.
 */

#include "gateway/files/bulk.h"

struct copy {
    const char *from, *to;
    bool replaces;                       /* an existing target; otherwise a target is an error */
    bool is_shallow;                     /* a directory without its content */
    struct knarr_write_options *options; /* for the change that shows the copy; or NULL */
    uint64_t files;                      /* a result: the number of copied files */
};

enum knarr_outcome copy_tree(struct request *, struct copy *, struct knarr_result *);
/* Copy a file as one of many, with its attributes.  False: one of them has failed. */
bool copy_in_bulk(struct bulk *, const char *from, const char *to,
    const struct knarr_write_options *);

/* Return true if two canonical URIs are equal, or if either URI is below the other URI. */
bool copy_overlaps(const char *from, const char *to);

/* Like request_canonical(), but a "%3F" or "%25" that a write needs stays. */
char *copy_writable(const struct request *, const char *uri);

#endif

#ifndef BACKENDS_S3_DIRECTORY_S3_LISTED_H
#define BACKENDS_S3_DIRECTORY_S3_LISTED_H

/* s3_listed - the response to a LIST (s3_list.c). */

#include "backends/s3/s3_internal.h"

/* An object in a listing. */
struct listed {
    char *key; /* or a common prefix */
    bool is_prefix;
    bool is_recent; /* not listed, but added by recents_add() */
    uint64_t size, mtime_ns;
    char tag[S3_TAG_BYTES];
};
struct listed_page {
    struct listed *at;
    size_t count;
    bool has_more;
    char token[2048]; /* continuation token for the next page */
    /* used during parsing */
    struct listed now;
    char key[3 * KEY_MAX + 1];
    bool is_listing, is_encoded;
};
uint64_t listed_time(const char *text); /* parses a listing's time to ns since the epoch */
/*
 * An empty page may be followed by more pages, so a check for existence must continue. Returns true
 * in this case: the next page is requested, and `heard` is called again.
 */
bool listed_goes_on(struct ask *);
/* Parse the response to a LIST. RETRY if the response is not a listing of this prefix. */
enum outcome listed_read(const struct ask *, const char *prefix, struct listed_page *,
    struct report *);
void listed_free(struct listed_page *);
/* Count the objects below a directory, except the marker and internal files, which may be late. */
size_t listed_count(const struct listed_page *, const char *marker, bool *is_marked);
#define KEYS_TO_COUNT "8" /* enough to include a key that counts */

/*
 * s3_recent.c: objects that this handle uploaded in the last minute, and that a service may list
 * late. To get all objects below a prefix, pass every page to recents_listed(). Then recents_add()
 * adds the unlisted objects to the last page.
 */
void recents_begin(struct backend *, const char *prefix);
void recents_listed(struct backend *, const struct listed_page *);
void recents_add(const struct backend *, const char *prefix, struct listed_page *);

#endif

#ifndef BACKENDS_S3_DIRECTORY_S3_LISTED_H
#define BACKENDS_S3_DIRECTORY_S3_LISTED_H

/*
 * s3_listed - lists the keys of a bucket page by page, for the other files of the S3 backend
 * (backends/s3/s3_internal.h, which also explains its terms). s3_list.c sends the requests. The
 * files at the end save requests, and make up for services whose listings omit objects.
 */

#include "backends/s3/s3_internal.h"

#define LAST_CHARACTER "\xf4\x8f\xbf\xbf" /* U+10FFFF; after a prefix, it skips the keys below */

/* An object in a listing. */
struct listed {
    char *key; /* or a common prefix */
    bool is_prefix;
    bool is_recent; /* not listed, but added by recents_add() */
    bool may_be_archived;
    uint64_t size, mtime_ns;
    uint64_t uploaded_s; /* mtime_ns by our clock; 0: unknown */
    char tag[S3_TAG_BYTES];
};
struct listed_page {
    struct listed *at;
    size_t count;
    bool has_more;
    char token[2048];       /* continuation token for the next page */
    char last[KEY_MAX + 8]; /* without a token, the next page begins after this key */
    /* used during parsing */
    struct listed now;
    char key[3 * KEY_MAX + 1];
    bool is_listing, is_encoded;
};
void listed_add(struct listed_page *, struct listed); /* copies the key */
struct entry listed_entry(const struct listed *);
uint64_t listed_time(const char *text); /* parses a listing's time to ns since the epoch */

/* The objects that a LIST asks for. */
struct list_query {
    const char *prefix;
    const char *after;    /* only keys after this key; or NULL */
    const char *max_keys; /* or NULL */
    bool is_shallow;      /* a subdirectory is one common prefix */
    bool skips_hidden;    /* do not call hidden_add() */
};

/*
 * Replace the page by the next page; a zeroed page by the first page. Empty pages are skipped,
 * except the last page. After a failure the page is zeroed.
 */
enum outcome listed_next(struct job *, const struct list_query *, struct listed_page *);
/*
 * The same, but first wait until no unanswered request can still change a key below the prefix
 * (s3_uncertain.c). A writer lists in order to compare. It would miss an object that arrives late,
 * and that object would stay.
 */
enum outcome listed_next_settled(struct job *, const struct list_query *, struct listed_page *);
void listed_free(struct listed_page *); /* also zeroes the page */

/*
 * What lies below a directory's key. knarr's internal files may arrive late, and do not count as
 * content. `is_marked`: the directory has its marker, the object "KEY/".
 */
struct below {
    bool has_content, is_marked;
};
enum outcome listed_below(struct job *, const char *key,
    struct below *); /* after a failure, both flags are false */
/*
 * The same, but also search for objects that the service leaves out (hidden_add()). Use this if you
 * rely on a directory being empty.
 */
enum outcome listed_below_with_hidden(struct job *, const char *key, struct below *);

/*
 * s3_hidden.c: MinIO may list only the marker of a directory that has replaced a file. Add the
 * objects that it has left out below the page's directory markers.
 */
enum outcome hidden_add(struct job *, const struct list_query *, struct listed_page *);
/* Return true if hidden_add() has searched this directory, in which some names may stay hidden. */
bool hidden_may_remain(const struct backend *, const char *directory);
/* Return true if the service that has answered this request may omit objects. */
bool hidden_is_possible(const struct s3_request *);

/*
 * s3_flat.c: a walk takes its directories from a *window*, a range of the sorted keys of the whole
 * place, and so needs no request for each directory. flat_move_to() brings the first keys below a
 * prefix into that window. Call the other functions only after DONE, and only if the listing is not
 * `is_unsupported`.
 */
enum outcome flat_move_to(struct job *, struct flat_listing *, const char *prefix);
bool flat_has_tree(const struct flat_listing *, const char *prefix); /* all keys below the prefix */
size_t flat_index_after(const struct flat_listing *, const char *key);
const char *flat_last_key(const struct flat_listing *);

/*
 * s3_recent.c: objects that this handle uploaded in the last minute, and that a service may list
 * late. To get all objects below a prefix, pass every page to recents_listed(). Then recents_add()
 * adds the unlisted objects to the last page.
 */
void recents_begin(struct backend *, const char *prefix);
void recents_listed(struct backend *, const struct listed_page *);
void recents_add(const struct backend *, const char *prefix, struct listed_page *);

#endif

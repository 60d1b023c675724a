#ifndef ACTORS_READER_SEARCH_H
#define ACTORS_READER_SEARCH_H

/*
 * search - lets the reader list or search a tree of the catalog for a client, one page at a time.
 *
 *     LIST   ENTRYs of a directory or its tree
 *     GLOB   ENTRYs whose path below the start matches a pattern
 *     GREP   MATCHes: lines of the files in the tree, or of a single file
 *     DETAILS  like LIST, with attributes; `after` may be a name, whose tree is skipped
 *
 * A page ends at `limit` messages or PAGE_BYTES_MAX, or earlier when its time is up. A search
 * that finds no result for a long time thus returns an empty page and the position to continue
 * from. A search keeps no state between pages: `next` has the path, and for GREP also the position
 * in the file.
 */

#include "actors/reader/source.h"
#include "transport/message.h"

enum search_kind { SEARCH_LIST, SEARCH_GLOB, SEARCH_GREP, SEARCH_DETAILS };

struct search_args {
    enum search_kind kind;
    struct view path, pattern, after;
    struct view user;
    struct view closed; /* marks (base/privacy.h): a search leaves them out, and a listing fails */
    bool is_confined;   /* leave out the directories of other users, and unfinished uploads */
    uint64_t limit, depth; /* 0: no limit */
    bool hidden, ignore_case;
    /* Called every few hundred microseconds, and may wait. False: end the page soon. */
    bool (*has_time)(void *context);
    void *context;
};

struct page {
    char *bytes; /* a sequence of packed messages; or NULL */
    size_t length, capacity;
    uint64_t count;
    char *next; /* the `after` of the next page; NULL: this is the last page */
};

/* Fill a page. The caller frees `bytes` and `next`, also after a failure. */
enum outcome search_run(struct sources *, struct fiber *, const struct search_args *, struct page *,
    struct report *);

#endif

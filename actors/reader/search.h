#ifndef ACTORS_READER_SEARCH_H
#define ACTORS_READER_SEARCH_H

/*
 * search - produces one page of a long answer about a tree of the primary.
 *
 *     search_open ──▶ search_run* ──SEARCH_OVER──▶ outcome, page, next
 *                         └─SEARCH_WAITING──▶ ready()
 *
 *     LIST   ENTRYs of a directory or its tree
 *     GLOB   ENTRYs whose path below the start matches a pattern
 *     GREP   MATCHes: lines of the files in the tree, or of a single file
 *     WALK   PLACEs of all entries, including the start
 *
 * A page ends at `limit` messages or PAGE_BYTES_MAX, or earlier at a call of search_cut. A search
 * that finds no result for a long time thus returns an empty page and the position to continue
 * from. A search keeps no state between pages: `next` has the path, and for GREP also the position
 * in the file.
 */

#include "actors/place/walk.h"
#include "actors/reader/glob.h"
#include "actors/reader/grep.h"
#include "transport/message.h"

enum search_kind { SEARCH_LIST, SEARCH_GLOB, SEARCH_GREP, SEARCH_WALK };

struct search_args {
    enum search_kind kind;
    struct view path, pattern, after;
    uint64_t limit, depth; /* 0: no limit */
    bool hidden, ignore_case;
    bool is_exact; /* WALK: get each file's exact time, even if a listing lacks it */
};

enum search_step { SEARCH_GOES_ON, SEARCH_WAITING, SEARCH_OVER };

struct page {
    char *bytes; /* a sequence of packed messages */
    size_t length, room;
    uint64_t count;
};

struct search {
    void (*ready)(struct search *); /* set by the owner before the first run */

    /* After SEARCH_OVER. */
    enum outcome outcome;
    struct report report;
    struct page page; /* the caller may take `bytes` and set the field to NULL */
    bool has_more;
    char *next;

    /* Private. */
    enum search_kind kind;
    const struct backend_kind *backend_kind;
    struct backend *backend;
    char *path;
    uint64_t limit;
    bool hidden, is_exact;
    enum search_step (*step)(struct search *);
    struct walk walk;
    struct glob *glob;
    struct grep *grep;
    struct scan scan;
    struct lookup lookup;
    struct reading reading;
    bool is_file;                  /* the start is a file */
    bool is_asking, is_waited_for; /* a lookup or a read is in progress */
    bool has_progress;
    char file[PATH_BYTES_MAX + 1]; /* the file being scanned, if scan.bytes */
    char last[PATH_BYTES_MAX + 1]; /* the last processed path, relative */
};

/* After a failure, do not call search_close. */
enum outcome search_open(struct search *, const struct backend_kind *, struct backend *,
    const struct search_args *, struct report *);
void search_close(struct search *); /* not while waiting, unless the backend is closed */

/* Do a small step: at most a few hundred microseconds with a fast backend. */
enum search_step search_run(struct search *);
/* End the page here. false: the search has made no progress yet, and continues. */
bool search_cut(struct search *);

#endif

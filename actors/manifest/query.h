#ifndef ACTORS_MANIFEST_QUERY_H
#define ACTORS_MANIFEST_QUERY_H
/*
 * query - what one backup knows about an earlier time. actors/past/past.h merges these answers.
 *
 * A query needs only the index of a manifest. Its cost does not grow with the files outside the
 * answer. In an answer, every row has the client's path as its `path`, and no `origin`. Only a file
 * or a directory that has ended has an `end_arrival`.
 *
 * Beyond keep_days, a history has only the points of its months. Such a point answers for the time
 * in which the primary had its state. For any later time before the next point, the span names it, so
 * that the reader can ask again.
 *
 * OpenViking's snapshot (base/names/object.h) appears only if you ask for its own path, and then
 * comes from the newest point that has kept it. Unfinished S3 uploads never appear, because no
 * backup gets their parts.
 */
#include "actors/manifest/history.h"
#include "base/names/history_scope.h"

struct marker;

struct history_query {
    const char *path, *after; /* `after` is a whole path, "" or NULL */
    enum history_scope scope;
    uint64_t at_ns;
    bool is_consistent; /* show the newest kept point up to `at_ns`, without later rows */
    enum history_rows rows;
    uint64_t until_ns; /* ROWS_ALL goes on with the changes of `after` up to this time */
    bool wants_ended;  /* with ROWS_LAST: the paths that exist now may be left out */
};

struct history_point {
    uint64_t arrival; /* 0: no such point */
    uint64_t seq, since_ns;
    uint64_t end_ns; /* the primary had no further change before this time; 0: unknown */
    bool is_month;   /* it is older than keep_days, and still has all its rows */
};

/* How a backup's history lies around the time. */
struct history_span {
    struct history_point point,
        next_point;      /* the newest up to the time; the first after the time */
    uint64_t reached_ns; /* the backup had all rows at this time. A caller may know a later time */
    uint64_t month_ns, first_ns;  /* as in PAST_BACKUP. With `month_ns`, there is no `point` */
    struct history_point nearest; /* by its date: differs from `next_point` after a wrong clock */
};

struct history_page {
    struct history_span span;
    /*
     * For each path two packed items: the last row up to the time, and the next row; or NO_ROW.
     * ROWS_ALL has any number of items for a path, and may lack older rows of the path `end`.
     */
    struct bytes rows;
    char *end; /* the page has all paths up to this text; NULL: no page follows */
};

/* A manifest, and the announced rows that a running backup has not put into the index yet. */
struct history {
    struct manifest *manifest;
    const struct item **pending; /* in path order */
    size_t pending_count;
    /* May be NULL. With the root key, a reader chooses among the forms of a version. */
    bool (*is_authentic)(void *context, const struct message_item *row);
    void *context;
    const struct marker *marker; /* may be NULL. It shows where a catalog was lost */
};

/* The texts are copies of the message's fields. For ROWS_ALL, `after` begins with `until_ns`. */
struct history_query history_query_of(const struct message_list_past *, const char *path,
    const char *after);
bool history_query_has(const struct history_query *, struct view path);
/* If `path` lies in a subtree that the query omits, move it to that subtree's end, and return true. */
bool history_query_skip_tree(const struct history_query *, char path[PATH_BYTES_MAX + 1]);
/* True if the rows are one change of a path, perhaps in two forms or from two backups. */
bool history_is_same_change(const struct message_item *, const struct message_item *);

/*
 * Return the last kept point before the first one that dates from after the time, even if some of its
 * rows may be gone. A date in the future is wrong, and does not end the search.
 */
struct history_point history_last_point(struct manifest *, uint64_t at_ns);

/* Fill a zeroed or used page. */
void history_page(const struct history *, const struct history_query *, struct history_page *);
void history_page_fini(struct history_page *);

/* Replace `row` with the path's row or tombstone before it. A zeroed item gives the newest row. */
bool history_previous(const struct history *, const char *path, struct item *row);

/*
 * Append the packed items of the files that may have a row's content, perhaps as their prefix. The
 * row may come from any backup. Each item's `hash` is the one that its bytes must have: first the
 * hash of `row`, then those of this backup's other forms of that change. An item without a copy is
 * a guess.
 */
void history_sources(const struct history *, const struct message_item *row, struct bytes *found);
/*
 * Like history_sources(), but only by the hash, so the backup need not know the version. `rows` has
 * a packed item for each form of the content. The guesses come last.
 */
void history_copies(const struct history *, struct view rows, struct bytes *found);

#endif

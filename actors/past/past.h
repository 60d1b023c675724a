#ifndef ACTORS_PAST_PAST_H
#define ACTORS_PAST_PAST_H
/*
 * past - works out which files existed at an earlier time, from the rows of all backups together.
 * All functions are pure.
 *
 *     each backup:   history_page() ──▶ its newest kept point, and two rows for each path
 *     the reader:    past_merge_pages() ──▶ for each path a row or an absence, and perhaps a doubt
 *
 * We start from the newest recovery point that any backup has kept, and add all later rows up to
 * the requested time. So for each path, the backup with the most recent knowledge wins. Three
 * invariants hold, of which the last two limit the harm that a hostile backup can do:
 *
 *     P1  An answer is right, or says that it may be wrong. The caller must report each path with
 *         `has_gap`, and each whose content it cannot find. Unless past_is_covered() is true, paths
 *         may also be missing altogether.
 *     P2  If backups disagree about the time of a change, the later date counts, because an
 *         intruder gains only from an early one.
 *     P3  No backup can hide a version of which another backup is certain.
 *
 * The page of a narrow backup (conf/served.h) must come with a zeroed span. Its points lack the other
 * paths, and even its own buckets for the times at which it did not serve them. Without points, each
 * row speaks only for its own change, and a missing row says nothing.
 */
#include "actors/manifest/query.h"

struct keys;

/* One backup's last row of a path up to the time, and its next row. Either may be NULL. */
struct past_rows {
    const struct history_span *span;
    const struct message_item *last, *next;
};

struct past_version {
    const struct message_item *row; /* a file or a directory; NULL: the path did not exist */
    size_t backup;                  /* the index of the backup with that row */
    bool has_gap;                   /* the path may have had a version that no backup has */
    bool is_certain;                /* right even if the time is not covered */
    uint64_t witnesses; /* a bit for each backup with the same content, mode and attributes */
};

struct past_version past_merge(const struct past_rows *, size_t count,
    const struct history_query *);

/* Return the index of the page with the newest point; `count` if no page has a point. */
size_t past_base(const struct history_page *, size_t count);
/* Return true if some backup's history begins before the time and reaches up to it. */
bool past_is_covered(const struct history_page *, size_t count, const struct history_query *);

/*
 * Return the time to ask for instead, if no backup covers this one, but some backup has the point of
 * an earlier month. Otherwise return 0.
 */
uint64_t past_month_ns(const struct history_page *, size_t count, const struct history_query *);

/* Return true if the row ended before the span's point, even if no successor is known. */
bool past_has_ended(const struct message_item *, const struct history_span *);

/*
 * Return true if every file of the page has a valid MAC (actors/encryption/mac.h). Versions from
 * before `plain_ns` need none.
 */
bool past_is_authentic(const struct history_page *, const struct history_query *, struct keys *,
    uint64_t plain_ns);

/* Return the lower of two paths; `one` if they are equal. NULL comes after every path. */
const char *past_lower(const char *one, const char *other);

/* Called for each path that existed or has a gap. Return false to stop before this path. */
typedef bool past_visitor(void *context, const char *path, const struct past_version *);

/*
 * Merge the answers of several backups to one query, in path order. A zeroed page stands for a
 * backup that did not answer. Returns true if more paths follow, and sets `after` for the next
 * query. It may be the same buffer as the query's own `after`.
 */
bool past_merge_pages(const struct history_page *, size_t count, const struct history_query *,
    past_visitor *, void *context, char after[PATH_BYTES_MAX + 1]);

/* One version of a path, or its removal. */
struct past_change {
    struct item item;
    uint64_t backups, holders; /* a bit for each page that has the row, or the content */
    bool has_gap;              /* no backup has the next change */
};

/* Where a listing of changes continues: with those of `path` up to `until_ns`. */
struct past_position {
    char path[PATH_BYTES_MAX + 1];
    uint64_t until_ns;
};

typedef bool past_change_visitor(void *context, const struct past_change *);

/*
 * Merge the answers to a query with ROWS_ALL, in path order and with each path's newest change
 * first. Each row comes from the first page that has the change, and has the state ITEM_APPLIED if
 * its content exists. Returns true if more changes follow, from `next` on.
 */
bool past_merge_changes(const struct history_page *, size_t count, const struct history_query *,
    past_change_visitor *, void *context, struct past_position *next);

#endif

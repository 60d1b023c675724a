#ifndef ACTORS_PAST_PAST_H
#define ACTORS_PAST_PAST_H
/*
 * past - the files of an earlier time, from the rows of all backups together. All is pure.
 *
 *     each backup:   history_page() ──▶ its newest kept point, and two rows for each path
 *     the reader:    past_merge_pages() ──▶ for each path a row or an absence, and perhaps a doubt
 *
 * The newest point of any backup is the base, and all later rows up to the time follow. So for each
 * path, the backup with the latest knowledge wins. If backups date a change differently, the later
 * time counts: an intruder gains only from an early date. But no backup's view hides a version
 * that another backup is certain of.
 *
 * An answer is right, or says that it may be wrong. A reader must report a path with `has_gap`, and
 * a path without content. Unless past_is_covered(), paths may also be missing altogether.
 */
#include "actors/backup/history/query.h"

struct keys;

/* One backup's rows of a path around the time. A row is NULL if the backup has none. */
struct past_rows {
    const struct history_span *span;
    const struct message_item *last, *next;
};

struct past_version {
    const struct message_item *row; /* a file or a directory; NULL: the path did not exist */
    size_t backup;                  /* the index of the backup with that row */
    bool has_gap;                   /* the path may have had a version that no backup has seen */
    bool is_certain;                /* right even if the time is not covered */
};

struct past_version past_merge(const struct past_rows *, size_t count,
    const struct history_query *);

/* Return the index of the page with the newest point; `count` if no page has a point. */
size_t past_base(const struct history_page *, size_t count);
/* True if the history of one backup begins before the time, and reaches the time. */
bool past_is_covered(const struct history_page *, size_t count, const struct history_query *);

/* Return true if the row has ended before the span's point, also without a successor. */
bool past_has_ended(const struct message_item *, const struct history_span *);

/*
 * Return true if each file of the page has a right MAC (actors/encryption/mac.h). A file needs no
 * MAC for a time before `plain_ns`.
 */
bool past_is_authentic(const struct history_page *, const struct history_query *, struct keys *,
    uint64_t plain_ns);

/* Return the lower of two paths; `one` if they are equal. NULL comes after every path. */
const char *past_lower(const char *one, const char *other);

/* Receives a path that existed or has a gap. False: stop before this path. */
typedef bool past_visitor(void *context, const char *path, const struct past_version *);

/*
 * Merge the answers of several backups to one query, in path order. A zeroed page stands for a backup
 * without an answer. True: more paths follow, and `after` is set for the next query. `after` may be
 * the buffer of this query.
 */
bool past_merge_pages(const struct history_page *, size_t count, const struct history_query *,
    past_visitor *, void *context, char after[PATH_BYTES_MAX + 1]);

/* One version of a path, or its removal. */
struct past_change {
    struct item item;
    uint64_t backups, holders; /* a bit for each page: has the row; has the content */
    bool has_gap;              /* no backup has the next change */
};

/* Where a listing of changes goes on: with the changes of `path` up to that time. */
struct past_position {
    char path[PATH_BYTES_MAX + 1];
    uint64_t until_ns;
};

typedef bool past_change_visitor(void *context, const struct past_change *);

/*
 * Merge the answers to a query with ROWS_ALL: in path order, and each path's newest change first. A
 * row with content has the state ITEM_APPLIED. True: more changes follow, from `next` on.
 */
bool past_merge_changes(const struct history_page *, size_t count, const struct history_query *,
    past_change_visitor *, void *context, struct past_position *next);

#endif

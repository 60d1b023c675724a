#ifndef ACTORS_VERIFIER_PAST_LOST_ROWS_H
#define ACTORS_VERIFIER_PAST_LOST_ROWS_H
/*
 * lost_rows - the versions that the primary remembers, as a further source for a LIST_PAST.
 *
 * A backup gets only the newest row of a path, so one that was away never hears of some versions,
 * although it may have their content under another name. The catalog keeps the rows that watched
 * folders have lost, and the journal sends those of one page along with the request.
 *
 *     a listing of     has a lost row
 *     --------------   ---------------------------------------------------------------------------
 *     all changes      always, with the backups that have its content, which may be none
 *     one time         if a backup has its content. Otherwise it has the backups' answer, with a gap
 *     the last rows    if a backup has its content, and no backup has a later row
 *
 * The primary may have a row's content itself (actors/journal/feed/retained.h), which then counts like
 * a backup's. If its rows cover the time, a path without one did not exist, whatever a backup says.
 *
 * If a backup knows the change, its row and its date count (P2 in actors/past/past.h). A listing of
 * one backup, or of a recovery point, takes only `is_awaited` from here.
 */
#include "actors/verifier/past/histories.h"

struct lost_row {
    struct message_item row; /* with the plain hash; NO_ROW: it only tells `is_awaited` */
    bool is_awaited, is_on_primary;
    bool is_known;    /* a backup has this change */
    uint64_t holders; /* a bit for each backup in `histories` that we have found the content on */
};

/* They point into the request's body. */
struct lost_rows {
    struct lost_row *at; /* by path, and then the oldest first */
    size_t count;
    char *end;                          /* as in a history_page */
    struct message_retaining retaining; /* or zeros */
};

/* Read the LOST_ROWs among these messages. */
void lost_rows_init(struct lost_rows *, struct view messages, bool are_versions);
void lost_rows_fini(struct lost_rows *);

/*
 * Compare the rows with the backups' pages, and ask the backups for the content of the others.
 * `failures` has a report for each backup, and gets the reason why one has not answered.
 * False: the job is cancelled.
 */
bool lost_rows_locate(struct lost_rows *, struct histories *, struct fiber *,
    const struct history_page *, const struct history_query *, struct report *failures);

/* Append a PAST_BACKUP for the primary, and return true, if it retains versions. */
bool lost_rows_append_primary(const struct lost_rows *, const struct history_query *,
    struct bytes *);

bool lost_rows_await(const struct lost_rows *, struct view path);
/* Return the lost row of this change, or nullptr. */
struct lost_row *lost_rows_find(const struct lost_rows *, const struct message_item *);

/*
 * Like past_merge_pages() and past_merge_changes(), with the lost rows added. `pages` is an array of
 * BACKUPS_MAX, and changes. A version that only the primary knows has no `witnesses`.
 */
bool lost_rows_merge_pages(const struct lost_rows *, struct history_page *, size_t count,
    const struct history_query *, past_visitor *, void *context,
    char after[static PATH_BYTES_MAX + 1]);
bool lost_rows_merge_changes(const struct lost_rows *, struct history_page *, size_t count,
    const struct history_query *, past_change_visitor *, void *context, struct past_position *next);

#endif

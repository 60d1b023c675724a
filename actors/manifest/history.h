#ifndef ACTORS_MANIFEST_HISTORY_H
#define ACTORS_MANIFEST_HISTORY_H
/*
 * history - what a backup keeps of earlier times, as items of its manifest
 * (docs/reference/manifest.md).
 *
 * When a version ends, every durable backup keeps its row as an *old row*, and its content as a
 * *prior*, at least until a recovery point has passed the successor. These, tombstones and some
 * recovery points then stay for the retention period, keep_days, which may be zero.
 *
 * The points from the ends of the months stay longer, for keep_months, and their rows with them.
 *
 * Such a recovery point is a *kept point*, and the newest one is *in force*. The functions here
 * find these items, and need only a manifest. query.h answers readers with them, and
 * actors/backup/versions/versions.h writes and removes the items.
 *
 * A recovery, a lost catalog or a hostile server can repeat or lower a seq. So the backup orders
 * its history by a counter of its own, the *arrival*, which gives each new row and each point a
 * number:
 *
 *     arrival      1        2         3        4          5         6
 *     /a           v1 ─────────────▶  v2 ──▶  removed
 *     points                first                         second    in force
 *
 * Two rules hold. An old row stays for as long as a kept point includes it. Content stays for as
 * long as an old row needs it, even if only as the prefix of a longer file.
 */
#include "actors/manifest/manifest.h"
#include "actors/manifest/thinning.h"

#define OLD_ROWS PRIOR_DIRECTORY "/rows"      /* no file has these paths */
#define KEPT_POINTS PRIOR_DIRECTORY "/points" /* without the newest, which is in the head */

/* The path of the item of a kept point. The paths sort by arrival. */
const char *history_point_path(uint64_t arrival, char path[PRIOR_PATH_BYTES]);

/* True if the point with this arrival has the present or old row. No point has a tombstone. */
bool history_point_has(uint64_t arrival, const struct message_item *row);

/* Describe a daily point for thinning_of_month(). */
struct month_facts history_month_facts(struct manifest *, const struct message_item *point);
/* True if the point is the last daily one of its month, or has a folder's first copy. */
bool history_ends_month(struct manifest *, const struct message_item *point);
/* True if the point is kept as a month: it has all its rows, but the versions around it may be gone. */
bool history_is_month(struct manifest *, const struct message_item *point);

/*
 * True if a new series has reached a point without this row. The row has then ended with the start
 * of the series (head.series_arrival), although its item may still be at its path.
 */
bool history_is_left_behind(const struct message_item *row, const struct message_segment *head);

/* Each of these fills a zeroed or used item, as item_next() does. False: no such item exists. */

/* The oldest kept point with at least this arrival. */
bool history_point_from(struct manifest *, uint64_t arrival, struct item *);
/* The nearest old row or tombstone of a path, after or before this arrival. */
bool history_row_after(struct manifest *, const char *path, uint64_t arrival, struct item *);
bool history_row_before(struct manifest *, const char *path, uint64_t arrival, struct item *);
/* The first old row after this arrival that may have this hash; the first old row of this chain. */
bool history_row_with(struct manifest *, const uint8_t hash[CONTENT_HASH_BYTES], uint64_t arrival,
    struct item *);
bool history_row_of_chain(struct manifest *, uint64_t chain, struct item *);

/*
 * Append up to `limit` packed old rows that came after this row, and may have its hash. They show the
 * later names of a renamed file.
 */
void history_later_rows(struct manifest *, const struct message_item *row, size_t limit,
    struct bytes *found);
enum { LATER_ROWS = 64 }; /* limits that search among many files with the same content */

#define ARRIVAL_MAX ((uint64_t) INT64_MAX)

/*
 * Append the packed items whose copies may be the row's content, or may begin with it, up to
 * `limit` from each kind of search. These are only candidates, so you must hash them. After a
 * crash, the content may also lie at prior_path() or at the row's own path without an item.
 */
void history_find_content(struct manifest *, const struct message_item *row, size_t limit,
    struct bytes *found);
/*
 * Like history_find_content(), for a caller that reads none of the copies. It takes any priors with
 * the hash, whereas finding the row's own one means looking at all of them.
 */
void history_sample_content(struct manifest *, const struct message_item *row, size_t limit,
    struct bytes *found);

enum availability { /* from worst to best */
    CONTENT_MISSING,
    CONTENT_DOUBTFUL, /* a log seems too short, but a crash may have lost its newer item */
    CONTENT_AVAILABLE,
};
/* Judge the candidates of history_find_content() by their items, without reading a file. */
enum availability history_availability(struct manifest *, const struct message_item *row);

#endif

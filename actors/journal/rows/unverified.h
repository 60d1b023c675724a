#ifndef ACTORS_JOURNAL_ROWS_UNVERIFIED_H
#define ACTORS_JOURNAL_ROWS_UNVERIFIED_H

/*
 * unverified - the time after a promotion in which nobody has read the primary's files yet.
 *
 * A promotion after a loss takes the backup's files on the word of its manifest. The rows have the
 * right hashes, but a file may have other bytes. It may even have block checksums that fit those
 * bytes, or be an older version that decrypts without an error.
 *
 *     the promotion ──▶ a scan of the content ──▶ repairs ──▶ an ordinary primary
 *                   └─── the status has a note ┘
 *                   └─── reads compare the hash; backups stay ┘
 *
 * The second span includes the repairs, because until then only a backup has the right bytes.
 */

#include "actors/journal/core/context.h"

struct op;

/* Load the state, and show it to the other threads and to the gateways. Call before any read. */
enum outcome unverified_open(struct journal *, struct report *);
/* Return true until a scan has read the content of every file. */
bool unverified_awaits_scan(struct journal *);
/*
 * Note that the running scan is not enough, if the change moves files out of its way. Call before
 * the rows change.
 */
void unverified_follow(struct journal *, const struct op *);
/* Trust the primary again if the scan has ended, and all that it found is repaired. */
void unverified_review(struct journal *);

#endif

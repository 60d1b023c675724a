#ifndef ACTORS_READER_TRANSFERS_H
#define ACTORS_READER_TRANSFERS_H
/*
 * transfers - hashes a placeholder's content on its way to a client, so that it leaves a bucket or a
 * worker only once.
 *
 * This is for READs with `verifies`. A *transfer* is one client's pieces of one file, in order from
 * the first byte. The last piece leaves only if all of them together have the row's hash. So if the
 * client can begin again, its first attempt needs no verification of the copy. Any other piece comes
 * from a verified copy, because the reader of a stream cannot give wrong bytes back.
 *
 * The verifier's own hash of each copy would not be enough:
 *
 *     1. A worker sends a wrong first piece, and then fails.
 *     2. A second backup has a right copy, and sends all other pieces.
 *     3. Nobody has hashed the first piece, and the client takes the file for complete.
 *
 * Test: a_wrong_beginning_is_not_completed_from_another_backup, in content_once_story.py.
 */
#include "actors/reader/source.h"

/* Start with zeros. */
struct transfers {
    struct transfer *all; /* the least recently used first */
    size_t count;
};

void transfers_fini(struct transfers *); /* after the end of all jobs */

/* One READ. The fields after `may_restart` are the arguments of source_read(). */
struct transfer_piece {
    uint64_t client;  /* as in READ_REQUEST */
    bool may_restart; /* likewise */
    struct source_options options;
    struct reading *reading;
    struct source_receipt *receipt;
};

/* Like source_read(). Call it before the job first waits, because that keeps the pieces in order. */
enum outcome transfers_read(struct transfers *, struct sources *, struct fiber *,
    struct transfer_piece, struct report *);

#endif

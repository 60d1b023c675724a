#ifndef CLIENT_MIRROR_SQLITE_STORED_H
#define CLIENT_MIRROR_SQLITE_STORED_H

/*
 * stored - downloads a part of a database from the server, and compares it with a snapshot. The bytes
 * that we cannot download count as different.
 */

#include "client/mirror/sqlite/snapshot.h"

/* Return true if the snapshot's WAL begins with all frames of the server's. */
bool sqlite_stored_wal_goes_on(const struct snapshot *, const struct copy_item *wal);

/*
 * Make the snapshot's bridge (upload.h) from the server's NAME. It is empty if our NAME is no database,
 * or if the server has only a placeholder: its bytes are gone, and the primary had no room for a copy.
 */
enum snapshot_outcome sqlite_stored_bridge(struct snapshot *, const struct copy_item *main);

#endif

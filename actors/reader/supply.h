#ifndef ACTORS_READER_SUPPLY_H
#define ACTORS_READER_SUPPLY_H
/*
 * supply - answers a backup's PULL with the content of a file, in the form that its place stores.
 *
 *     the place    the primary's file               the bytes               are checked by
 *     ---------    -----------------------------    --------------------    --------------
 *     plain        any                              plain                   the backup
 *     encrypted    encrypted with the newest key    as on the primary       the supply
 *     encrypted    any other                        encrypted on the way    the supply
 *
 * A PULL names a version by size and hash. A file that has grown since still has that version as
 * its head, and a replaced version may be pinned (actors/journal/feed/pins.c). A worker may be
 * hostile, so the configuration decides the form, and a backup gets no bytes of an excluded file.
 *
 * The content of an old row comes from the history of any backup, for a repair. That content gets
 * the root key of the row's hash, because a reader of the version needs that key in any case.
 *
 * A transfer that resumes is read from its first byte, too. The supply compares the stored bytes
 * before the offset with the backup's hash, and sends only the rest. So the server keeps no state.
 */
#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct conf;
struct sources;
struct supplies;

struct supplies *supplies_new(const struct conf *, struct sources *);
void supplies_free(struct supplies **); /* after the handle is closed */
void supplies_pull(struct supplies *, const struct message_pull *);
void supplies_reconfigure(struct supplies *);
void supplies_after_batch(struct supplies *);

#endif

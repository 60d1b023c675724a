#ifndef ACTORS_JOURNAL_REPLAY_REPLAY_H
#define ACTORS_JOURNAL_REPLAY_REPLAY_H

/*
 * replay - the journal's start. It repeats the logged changes that a crash may have cost the
 * primary or the catalog, gives rows to files that have none, and then tells the supervisor that it
 * is SERVING.
 *
 *     start.c           takes a new epoch, and reads the log
 *     import.c          imports files that the catalog does not know
 *     import_maps.c     imports OpenViking's redirected files
 *     replay.c          repeats the changes after the last checkpoint
 *     edits.c           first sets aside the edits of other programs that would be overwritten
 *     rebuild.c         gives rows to files that no change explains
 */

#include "actors/journal/core/context.h"

/* Begin the replay. Its further steps run in the turns of the actor. */
enum outcome replay_open(struct journal *, const struct journal_args *, struct report *);
void replay_close(struct journal *);

#endif

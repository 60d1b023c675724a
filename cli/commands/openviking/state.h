#ifndef CLI_COMMANDS_OPENVIKING_STATE_H
#define CLI_COMMANDS_OPENVIKING_STATE_H

/*
 * state - saves and restores snapshots of OpenViking's *state*: the data that it keeps in its own
 * workspace, and not in the files that knarr stores. The server saves them regularly, and `knarr
 * openviking attach` restores the last one after a loss.
 *
 * The search index with the tags is a LevelDB, and the queue is an SQLite database. Their files
 * stay open and depend on each other, so single copies would not fit together. A snapshot has each
 * SQLite database as of one transaction, and the other files of each top directory as of one later
 * moment. state_scope.h says which files belong to the state.
 *
 *     s3://openviking-state/pieces/SHA256   a piece of a file; an unchanged piece is sent once
 *     s3://openviking-state/list            {PATH: {"stamp": [...], "pieces": [SHA256, ...]}};
 *                                           a directory is {}, and a link is {"link": TARGET}
 *
 * The primary gets the new pieces, then the list, then the removals of old pieces. So each recovery
 * point has a complete snapshot, and a recovery takes the bucket from such a point
 * (base/names/object.h). A workspace is saved only if it is *marked* by a directory .knarr-state,
 * so the empty index on a new disk never replaces the snapshot.
 *
 * A restore ignores further fields, and refuses a snapshot with any other kind of entry.
 *
 * A function that returns false has written the report. The workspace becomes the working
 * directory.
 */

#include "cli/setup/safeguards.h"
#include "client/knarr.h"
#include "conf/conf.h"

enum { OPEN_DIRECTORIES = 16 }; /* of a walk */

extern const struct knarr_write_options without_acks;
bool result_is_done(struct knarr_result *, struct report *); /* also frees the result's copies */
void state_remove_tree(const char *directory);

/* Ask the server whether it has a snapshot. */
enum snapshot_presence state_presence(struct knarr *);
bool state_is_marked(const char *workspace);
bool state_mark(const char *workspace, bool is_marked, struct report *);

/* Save the `openviking_workspace` of knarr's configuration. */
bool state_save(struct knarr *, const struct conf *, struct report *);
/* Set aside what the snapshot replaces, and mark the workspace at the end. */
bool state_restore(struct knarr *, const struct conf *, struct report *);
/* Replace the snapshot by an empty snapshot, and mark the workspace. */
bool state_give_up(struct knarr *, const char *workspace, struct report *);

/*
 * Fork a process that saves `openviking_workspace` until the server ends. Call before threads.
 * Returns the pid, or 0.
 */
pid_t state_start_saving(const struct conf *);

#endif

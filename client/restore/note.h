#ifndef CLIENT_RESTORE_NOTE_H
#define CLIENT_RESTORE_NOTE_H

/*
 * note - lets a restore into a watched folder go on after an interruption. Without it:
 *
 *     1. A directory is deleted, and the restore chooses the time before that.
 *     2. It creates the directory, and is killed.
 *     3. The repeated command finds the directory, chooses no time, and ends without most files.
 *
 * The note is .knarr/restore-HASH.note in the folder, named after the user and her command. It is a
 * list of texts, each with a NUL: the command with its path, the time in nanoseconds, and the name of
 * each run so far. It counts only if it belongs to the caller, nobody else may write it, it has that
 * very command, and a run has begun within a week: `--at 2h` must not go back by months.
 *
 * Tests: restore_resume_story.py.
 */

#include "base/bytes.h"

#include <stdint.h>

struct note {
    const char *command;
    uint64_t at_ns;    /* 0: we have read no note */
    struct bytes runs; /* the names of the earlier ones, each with a NUL */
};

/* `top_fd` may be -1. False: there is no note that counts. */
bool note_read(struct note *, int top_fd);
/* Add a run to the note, or create it, durably. False: that is impossible. */
bool note_write(const struct note *, int top_fd, uint64_t at_ns, const char *run);
void note_remove(const struct note *, int top_fd);

#endif

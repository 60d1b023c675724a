#ifndef CLI_COMMANDS_BACKUP_OLD_JOURNAL_H
#define CLI_COMMANDS_BACKUP_OLD_JOURNAL_H

/*
 * old_journal - replays the journal of a lost primary, before that disk becomes a backup. Without
 * it:
 *
 *     1. The server answers a write once the journal has it. The file is still in the page cache.
 *     2. The disk drops out, and a backup that lacks the write takes over.
 *     3. The disk returns. We find no file on it that the new primary lacks, and say OK.
 *
 * So we start the old server for a moment, without backups or clients. If its journal is gone, we
 * can still find the large writes (actors/recovery/stages.h).
 */

#include "cli/line/call.h"
#include "conf/conf.h"

/*
 * Do nothing unless the backup is such a disk on this machine. A failure is printed. Call this
 * before the first socket, because it forks.
 */
enum exit_code old_journal_replay(const char *backup);

/* The same for the directory of a worker. */
enum exit_code old_journal_replay_for_worker(const struct conf *worker);

#endif

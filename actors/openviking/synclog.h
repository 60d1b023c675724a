#ifndef ACTORS_OPENVIKING_SYNCLOG_H
#define ACTORS_OPENVIKING_SYNCLOG_H

/*
 * synclog - reads and prints OpenViking's metadata about backups.
 *
 *     .sync_log.json            in each directory, by base name: the newest change,
 *                               and the progress of each backup
 *     .multiwrite.global.json   the number of the next change
 *
 * A backup has the newest version of a name if acked_seq is at least latest_seq.  A backup without
 * a member has acked_seq 0.  A name without an entry has no pending change.
 *
 * The text is untrusted.  The parser handles a single entry at a time, so a log of a million names
 * needs memory only for the text and an entry.
 */

#include "base/view.h"

#include <stdint.h>

enum { SYNCLOG_BYTES_MAX = 512 << 20, GLOBAL_BYTES_MAX = 65536 };

/* Higher numbers are invalid: OpenViking never reaches them. */
#define SYNCLOG_SEQ_MAX (UINT64_C(1) << 53)

enum synclog_op {
    OP_CREATE,
    OP_SYNC_FILE,
    OP_MKDIR,
    OP_CHMOD,
    OP_REMOVE,
    OP_REMOVE_ALL,
    OP_RENAME,
    OP_COUNT,
};

struct synclog_copy {
    uint64_t acked_seq, retry_failures;
    bool is_quarantined;
};

struct synclog_entry {
    const char *name;
    uint64_t latest_seq;
    bool is_committed;
    enum synclog_op op;
    uint64_t size;  /* OP_SYNC_FILE */
    uint64_t mode;  /* OP_MKDIR, OP_CHMOD */
    const char *to; /* OP_RENAME: mount-relative */
    const void *backends;
};

/*
 * Calls `each` for every entry.  The pointers in an entry are valid until `each` returns.
 * False: the text is not a log, and `flaw` has the reason.  `each` may have seen some entries.
 */
bool synclog_read(struct view text, void (*each)(void *context, const struct synclog_entry *),
    void *context, const char **flaw);
/* The progress of a backup; zeros if the entry does not name the backup. */
struct synclog_copy synclog_copy(const struct synclog_entry *, const char *backend);

/* The parts of an entry; free() the results.  A name that is not UTF-8 gives NULL. */
char *synclog_print_name(const char *name);
char *synclog_print_op(const struct synclog_entry *);
char *synclog_print_copy(const char *backend, const struct synclog_copy *);

bool synclog_read_global(struct view text, uint64_t *next_seq, const char **flaw);
char *synclog_print_global(uint64_t next_seq);

#endif

#ifndef ACTORS_MANIFEST_INTAKE_H
#define ACTORS_MANIFEST_INTAKE_H

/*
 * intake - a log in a backup's own place, for small changes that come alone, or that a client
 * waits for.
 *
 * To make one small file durable at its path, a journaling file system writes twice, to several
 * blocks. A record in a preallocated log needs only one write to one block. So we log such a
 * change, apply it, and acknowledge it without a flush. The flush follows after some seconds, for
 * `wait`, or when the log is full. A "flushed" record then says that all earlier changes are
 * durable at their paths.
 *
 *     intake_add* ──▶ intake_commit ──▶ applied, acknowledged ─ ─ ▶ flush ──▶ intake_flushed
 *                                                 │
 *                                  a crash: intake_redo, when the place is opened next
 *
 * The log is the directory /.knarr-intake in the place, in the format of base/wal/wal.h. Its first
 * use creates it, and a clean stop or a full place removes it. Each change is an ITEM with its
 * content, and a SEGMENT with the new recovery point ends each group of changes. A group without
 * its end was never applied, so it is not redone.
 *
 * A redo must never return the place to an older state, as it would here:
 *
 *     1. We log version 1 of /a.
 *     2. Version 2 is too large for the log. We write it to its path, and acknowledge it.
 *     3. We crash while the log still has version 1, and the redo puts that back.
 *
 * So the backup follows these rules (actors/backup/rounds/rounds.c):
 *
 *   - A change is logged before it is applied, so no visible file is newer than the log. Only the
 *     last record of each path is redone.
 *   - An unlogged change begins only when the log is empty or ends with "flushed".
 *   - No change is logged while an unlogged change is not flushed. The logged change might depend
 *     on data that a power cut loses.
 *   - Only rows that one PUT, MKDIR or REMOVE applies are logged, together with the priors
 *     that they make.
 *
 * Test: the_redo_of_the_log_brings_no_older_version_back, in claim_test.c.
 *
 * The manifest gets the logged rows only with the flush that empties the log. The file "reserve"
 * holds the space for that segment, and a file system that cannot reserve space gets no log.
 * Otherwise:
 *
 *     1. We log a file, and acknowledge it. Then the disk fills up.
 *     2. The segment does not fit, but the flush succeeds, and empties the log.
 *     3. The server stops. Now neither the log nor the manifest has the row.
 *
 * Test: a_full_place_keeps_the_rows_of_its_intake_log, in backup_history_test.c.
 * Test: a_file_system_that_reserves_no_space_gets_no_log, in intake_test.c.
 *
 * If the log fails, we remove it after the next flush, and all changes wait for a flush for a
 * while. If it is unreadable when the place is opened, the place stays closed, because we have
 * acknowledged the changes in it. That includes an unknown type of record, and another
 * MANIFEST_FORMAT.
 */

#include "backends/backend.h"
#include "transport/message.h"

#define INTAKE_NAME INTERNAL_PREFIX "-intake"

enum {
    INTAKE_SEGMENT_BYTES = 4 << 20, /* logged between two flushes; up to four on disk */
    INTAKE_RESERVE_BYTES = 4 << 20,
};

struct intake;

/*
 * Redo the changes that a crash left in the log, flush, and remove the log. The kind must not
 * encrypt. DONE if no log exists.
 * After a failure, do not change the place: a later redo could overwrite newer data.
 */
enum outcome intake_redo(const struct backend_kind *, struct backend *, const struct backend_args *,
    struct report *);

/*
 * True if the directory's log has no changes to redo. This takes no lock, so no server may be using
 * the log. If the log cannot be read, the report may say why.
 */
bool intake_is_flushed(const char *place, struct report *);
/*
 * Append the changes that a redo would repeat, in the format of MANIFEST_REDONE. Only reads, as far
 * as it can: the last commit of a running backup may be unfinished.
 */
void intake_read(const char *place, struct bytes *redone);
/*
 * Read the SEGMENT that opens such changes into `logged`, and advance `items`. False: the changes
 * are outdated or invalid. Otherwise `head` takes over their recovery point, if that is newer.
 */
bool intake_read_head(struct message_segment *head, struct view *items,
    struct message_segment *logged);

/* NULL if this kind of place has no directory for a log. */
struct intake *intake_new(const struct backend_kind *, struct backend *,
    const struct backend_args *);
/* The files stay, unless the log is empty. */
void intake_free(struct intake **);

bool intake_is_empty(const struct intake *); /* every logged change is flushed */
/* True if the log accepts more changes. False for a while after a failure. */
bool intake_accepts_changes(const struct intake *);
/* True if the log exists, or a new log would take little of the free space. */
bool intake_is_affordable(const struct intake *);
/* The time for the flush that empties the log. UINT64_MAX: the log is empty. */
uint64_t intake_due_ms(const struct intake *);

/*
 * `content` has at most 64 KiB and must stay valid until intake_commit. If the commit fails, the
 * changes are flushed instead, and the log accepts no changes for a while.
 */
enum outcome intake_add(struct intake *, const struct message_item *, struct view content,
    struct report *);
enum outcome intake_commit(struct intake *, const struct message_segment *head, struct report *);

/*
 * Write a segment into the reserve, and move the reserve to `path`. Call if the place has no space
 * for the segment, and the log is not empty. The log accepts no changes without a new reserve.
 */
enum outcome intake_save_segment(struct intake *, const char *path, struct view segment,
    struct report *);

/*
 * Call when every applied change is durable in the place. DONE: the log has recorded the flush, or
 * is removed. Until then, no unlogged change may be acknowledged.
 */
enum outcome intake_flushed(struct intake *, struct report *);
/* Remove an empty log for a while, to free its space or erase it. True: the space is free now. */
bool intake_give_back(struct intake *);

#endif

#ifndef BASE_WAL_WAL_H
#define BASE_WAL_WAL_H

/*
 * wal - a write-ahead log, such as the journal's: records are appended to preallocated segment
 * files, and made durable in groups.
 *
 *     append* ──▶ commit      one pwritev and one fdatasync for all records
 *
 * A record has a type, a number that never decreases (seq), and up to WAL_RECORD_MAX bytes. After a
 * crash, wal_open returns every committed record unchanged and cuts off an unfinished commit at the
 * end (a torn tail). Damage before whole records of later commits is never a torn tail: wal_open
 * reports DAMAGED.
 *
 * The top of base/wal/wal.c describes the layout, the rules for valid records, and the replay
 * after a crash at each step.
 *
 * Each segment's header has the number of its format, and wal_open refuses any other number.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

enum { WAL_RECORD_MAX = 2 << 20 };

struct wal;

struct wal_args {
    int directory;          /* open; owned by the caller; contains only segments */
    uint64_t segment_bytes; /* of new segments, which are zeroed and synced before use */
    uint32_t epoch;         /* increases with every start; part of each record */
    bool discards_old;      /* reuse no file of an earlier run: its contents must disappear */
};

struct wal_record {
    uint8_t type; /* 1 to 255, defined by the caller */
    uint64_t seq;
    uint32_t epoch;
    uint64_t segment; /* the number of the record's segment */
    struct view data;
};

/* The result of wal_open and wal_check. */
struct wal_found {
    uint64_t records;
    uint64_t first_segment, last_segment;
    uint64_t last_seq;
    uint32_t last_epoch;
    uint64_t torn_bytes; /* cut off after the last whole record */
};

/*
 * Pass every whole record to `each`, oldest first, then prepare for new records. If `each` refuses
 * a record, wal_open fails with the same report. The data of a record is valid until `each`
 * returns. After DONE, all these records are durable.
 *
 * The epoch must be greater than the last epoch in the log. Otherwise, wal_open fails with REFUSED
 * and CONFLICT before the first record, and found->last_epoch has the last epoch.
 */
enum outcome wal_open(struct wal **, const struct wal_args *,
    enum outcome (*each)(void *context, const struct wal_record *, struct report *), void *context,
    struct wal_found *, struct report *);

void wal_close(struct wal **);

/*
 * Read every record like wal_open, but change nothing. DONE: wal_open would succeed. Never run
 * wal_check while a server uses the log: an unfinished commit can look like damage.
 */
enum outcome wal_check(int directory, struct wal_found *, struct report *);
enum outcome wal_read(int directory,
    enum outcome (*each)(void *context, const struct wal_record *, struct report *), void *context,
    struct wal_found *, struct report *); /* the same, with the records */

/*
 * Add a record. Its data is `header` followed by `body`; both may be empty. `header` is copied.
 * `body` must stay valid and unchanged until the next wal_commit returns. REFUSED: the data is too
 * long.
 */
enum outcome wal_append(struct wal *, uint8_t type, uint64_t seq, struct view header,
    struct view body, struct report *);

/* The size of the records since the last commit. */
uint64_t wal_pending_bytes(const struct wal *);

/*
 * Make the new records durable.
 *
 * After a failed write or sync, the content of the file is uncertain. wal_commit then writes and
 * syncs the same records in a new segment. If the second try fails, too, the result is RETRY and
 * the log is broken: no record of the group may be acknowledged, and every later commit fails with
 * the same report.
 *
 * If a full segment has no successor for lack of space, only this group fails (RETRY, no_space).
 * The log then has no record of the group, and later commits may succeed. After any other failure,
 * the next wal_open may find the whole group, its first records, or no record. In all cases,
 * wal_commit forgets the group.
 */
enum outcome wal_commit(struct wal *, struct report *);
bool wal_is_broken(const struct wal *);

uint64_t wal_segment(const struct wal *); /* the number of the segment for new records */
/* Complete the current segment; new records go to a new segment. */
enum outcome wal_rotate(struct wal *, struct report *);
/* Rotate to segments of another size, unless the size is the same. Commit long records first. */
enum outcome wal_resize(struct wal *, uint64_t segment_bytes, struct report *);
/*
 * Recycle or remove segments with lower numbers, oldest first. Each step is durable before the next
 * step. The last segment stays and preserves last_seq and the epoch.
 */
enum outcome wal_release(struct wal *, uint64_t before_segment, struct report *);
uint64_t wal_segment_bytes(const struct wal *); /* the size of new segments */
uint64_t wal_disk_bytes(const struct wal *);    /* all segments, including spares */

#endif

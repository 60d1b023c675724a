#ifndef TESTS_HISTORY_HISTORY_H
#define TESTS_HISTORY_HISTORY_H

/*
 * history - the requests of clients, the answers, and their times.
 *
 * Workloads and drivers append whole lines to a text file. One blank separates the fields. %XX
 * encodes a blank, a percent sign or an unprintable byte. Times are CLOCK_MONOTONIC, in
 * nanoseconds.
 *
 *     b NS ID CLIENT KIND SIZE PATH TO      an operation begins; TO is the target of a rename,
 *                                           the offset of a write_at, or -
 *     e NS ID OUTCOME SEQ REQUIRED ACKED CAUSE
 *                                           the answer arrived; none: the outcome is unknown
 *     r NS END MIN SOURCE SIZE HASH PATH    a file was read, from NS to END. SOURCE had the
 *                                           file; -: the file was absent. The result must
 *                                           contain change MIN; 0: must match the primary
 *     m NS start|kill|cut|stop              the server started, or had ended at that time
 *     m NS loss                             a recovery has ended, which may have lost changes
 *     s NS primary|BACKUP FILE              a snapshot, with no operation in progress
 *     p NS BACKUP FILE                      a snapshot right after a power cut: unacknowledged
 *                                           changes may be torn until the next start
 *
 * SIZE is the payload size of put, append and write_at, and the new length of truncate. The written
 * bytes are payload_fill(ID). A truncated line (the last line of a killed workload) is ignored.
 */

#include "tests/history/snapshot.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum op_kind {
    OP_PUT,
    OP_APPEND,
    OP_WRITE_AT, /* overwrites content, and may extend the file */
    OP_TRUNCATE,
    OP_REMOVE,
    OP_REMOVE_TREE,
    OP_RENAME,
    OP_MKDIR,
    OP_KINDS
};

extern const char *const op_names[OP_KINDS]; /* "put" */

/*
 * How an operation ended. An error with a seq means applied (a missed quorum). REFUSED without a
 * seq means not applied. After any other error, the operation may be applied.
 */
enum op_result { OP_RESULT_UNKNOWN, OP_RESULT_APPLIED, OP_RESULT_NOT_APPLIED };

/* What snapshots have shown about an operation with an unknown result. */
enum evidence { EVIDENCE_NONE, EVIDENCE_APPLIED, EVIDENCE_NOT_APPLIED };

struct value;

struct op {
    uint64_t id;
    unsigned client;
    enum op_kind kind;
    uint64_t size;
    uint64_t offset; /* of a write_at */
    char *path, *to; /* `to` may be NULL */
    uint64_t begin_ns;
    uint64_t end_ns;      /* UINT64_MAX if no answer came */
    uint64_t deadline_ns; /* no effect is possible after this time: the server had ended */
    unsigned losses;      /* of the primary, before the operation began */
    bool acknowledged;    /* answered "done" */
    enum op_result result;
    uint64_t seq;
    uint64_t required, acked;

    enum evidence evidence;
    const char *evidence_path;
    struct value *written; /* the written file, for a put */
};

struct observation { /* an `s` or `p` line */
    uint64_t at_ns;
    char *who; /* "primary" or the backup's name */
    char *file;
    bool is_after_cut;      /* a `p` line */
    uint64_t away_until_ns; /* the backup was out of the configuration at some time before this */
};

struct recorded_read { /* an `r` line */
    uint64_t begin_ns, end_ns, min_seq;
    char *source;                /* the place that had the file; NULL: the file was absent */
    struct snapshot_entry found; /* the path; size and hash if the file exists */
};

struct op_history {
    struct op **ops; /* sorted by begin time */
    size_t count, capacity;
    uint64_t *server_ends_ns; /* ascending */
    size_t server_end_count, server_end_capacity;
    unsigned losses;
    struct observation *observations; /* in the order of the file */
    size_t observation_count, observation_capacity;
    struct recorded_read *reads; /* sorted by end time, after history_seal */
    size_t read_count, read_capacity;
};

struct op_history *history_new(void);
void history_free(struct op_history **);

/* Add a line, without the newline. For an invalid line, returns false and stores no data. */
bool history_line(struct op_history *, const char *line);
/* Add all lines of a file. On failure, prints a message to stderr and returns false. */
bool history_read(struct op_history *, const char *path);
/* Call once after the last line.  Sort the history and derives the deadlines. */
void history_seal(struct op_history *);

/* Convert between names and the fields of a line. The caller owns the result. */
char *field_escape(const char *);
char *field_unescape(const char *);

#endif

#ifndef ACTORS_JOURNAL_CORE_OP_H
#define ACTORS_JOURNAL_CORE_OP_H

/*
 * op - one change, such as a write or a rename, while it passes through the journal, and its
 * records in the write-ahead log:
 *
 *     PROMISE   the whole change; a start repeats the change
 *     ABORT     the primary has refused that change; a start skips the change
 *
 * A node of a cluster has a third kind of record, ACKNOWLEDGED (terms.h).
 */

#include "actors/catalog/catalog.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"

#include <uthash.h>

struct journal;

enum record_type { RECORD_PROMISE = 1, RECORD_ABORT = 2, RECORD_ACKNOWLEDGED = 3 };

/* The leader's numbers for the row of a change at a standby. */
struct leader_row {
    bool is_from_leader; /* else only `changed_ns` counts */
    uint64_t position;   /* 0: the leader has no row, so ours goes */
    uint64_t seq, changed_ns;
    enum change_kind kind; /* of the row; the change may have another kind */
    bool is_awaited;       /* a client's change, in its order for the path */
    struct bytes redirect; /* a packed REDIRECT; or empty */
};

/* A change between its COMMIT and the primary's answer. */
struct op {
    UT_hash_handle hh;      /* by seq */
    struct op *prev, *next; /* in a list of struct changes */
    uint64_t seq, request;
    enum change_kind kind;
    char *path, *to, *stage;
    uint64_t size, mtime_ns, targets, acks, timeout_ms;
    bool is_directory, only_if_empty; /* as in COMMIT */
    uint64_t directory_version; /* lets a replay recognise the directory of a RENAME; 0: not read */
    uint64_t content_id;        /* as in COMMIT */
    uint64_t stored_position;   /* as in COMMIT */
    uint32_t mode;
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: unknown */
    bool waits;                       /* for all targets, as in COMMIT */
    bool is_encrypted;                /* the body */
    bool is_tail;                     /* the stage has only the new bytes of an append */
    bool has_grown, is_placeholder;   /* as in COMMIT */
    bool has_retained;                /* it has ended a version that the primary retains */
    bool lacks_source; /* a standby renames a file that only its leader has recalled */
    struct body body;  /* of a RELEASE: the holders */
    char *attributes;  /* as in COMMIT; or NULL */
    size_t attribute_bytes;
    bool sets_attributes, lacks_base, creates, has_base; /* as in COMMIT */
    struct fingerprint base;
    struct leader_row leader_row; /* at a standby; else only the time of a replayed change */
    struct report report;         /* the reason for an abort */
    enum outcome outcome;
    uint64_t etag; /* of the object that the change has made in a bucket; or 0 */
};

struct op *op_of_commit(const struct message_commit *, struct body *take_body);
struct op *op_of_promise(const struct journal *, const struct message_promise *, uint64_t seq,
    struct view body);
void op_free(struct op **);

void op_set_attributes(struct op *, struct view attributes);
struct view op_attributes(const struct op *);
void op_decrypt_attributes(const struct journal *, const struct op *, struct attributes *plain);
struct message_redirect op_redirect(const struct op *); /* of `leader_row`; or zeros */
bool op_renames_directory(const struct op *);
uint64_t op_changed_ns(const struct op *); /* now; but a replayed change keeps its time */

/* Append a record. The next wal_commit() makes the record durable. */
enum outcome op_append_promise(struct journal *, const struct op *, struct report *);
/* Append the other kinds of record. A failure breaks the journal. */
void op_append_abort(struct journal *, const struct op *);
void op_append_record(struct journal *, enum record_type, const struct message *);

#endif

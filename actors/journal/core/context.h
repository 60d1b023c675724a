#ifndef ACTORS_JOURNAL_CORE_CONTEXT_H
#define ACTORS_JOURNAL_CORE_CONTEXT_H

/*
 * context - the state that all parts of the journal share. journal.h has the drawing of the parts.
 *
 *     checkpoint_seq <= journal_done_seq() < next_seq          durable_seq < next_seq
 *
 * A `backup` is an index into `backups`, and a set of backups has one bit for each index. A reload
 * changes the indexes. A `place` is 0 for the primary, and else 1 + the index of a backup.
 */

#include "actors/catalog/catalog.h"
#include "actors/journal/core/op.h"
#include "actors/journal/journal.h"
#include "base/wal/wal.h"
#include "transport/commit.h"

enum config_apply_phase {
    CONFIG_APPLY_IDLE,
    CONFIG_APPLY_REQUESTED, /* not durable yet */
    CONFIG_APPLY_RUNS,
};

struct journal {
    struct host *host;
    const struct conf *conf;
    struct catalog *catalog;
    struct wal *wal;
    int directory_fd;             /* of the log's segments */
    const int *primary_directory; /* as in journal_args */

    /* The places. */
    const struct backend_kind *primary_kind;
    struct backend_args primary_args;
    const struct marker *marker; /* of the primary; or NULL */
    struct journal_backup backups[BACKUPS_MAX];
    uint32_t ids[BACKUPS_MAX]; /* of the backups in the catalog; stable, unlike the indexes */
    unsigned backup_count;

    struct bytes privacy_marks; /* as the router has them; see rows/folder_owners.h */
    bool has_new_marks;         /* which the backups' record of the folders lacks */

    /* The history. */
    uint64_t epoch; /* new for each start and each reload */
    uint64_t next_seq;
    struct op *ops;           /* in progress: logged, and not yet applied; in seq order */
    uint64_t durable_seq;     /* the highest change that a start would find */
    uint64_t refused_seq;     /* the lowest refused change without a durable ABORT; or 0 */
    uint64_t checkpoint_seq;  /* the last change of the last complete checkpoint */
    uint64_t pending_seq;     /* the last change of the newest checkpoint, complete or not */
    uint64_t pending_segment; /* the first segment after that change */
    uint64_t newest_seq;    /* the last change that has got a row; at a standby, the leader's seq */
    uint64_t lost_position; /* rows up to here have no file since the last recovery */

    /* See journal_listening_ms(). */
    uint64_t turn_began_ms; /* 0 between two turns */
    uint64_t stalled_ms;    /* the sum of all long turns */

    /* Modes. */
    uint64_t dirty_ms;  /* since when the catalog needs a checkpoint; or 0 */
    bool awaits_commit; /* see journal_commit_soon() */
    bool is_checkpointing;
    bool is_finishing;     /* the supervisor waits for the last checkpoint */
    bool is_broken;        /* see journal_break() */
    bool has_unknown_maps; /* the import has left a .redirect.json for the next start */
    bool is_unverified;    /* see rows/unverified.h */
    bool has_scan_gap; /* the primary's running scan may miss unverified files that have moved */
    enum config_apply_phase config_apply_phase;

    /* The private state of the parts, from the bottom up. */
    struct alarm *alarms;
    struct ages *ages;
    struct findings *findings;
    struct inspection *inspection;
    struct primary *primary;
    struct feeds *feeds;
    struct retained *retained;
    struct leader *leader; /* NULL unless this server leads a cluster */
    struct redirects *redirects;
    struct config_apply *config_apply;
    struct changes *changes;
    struct scans *scans;
    struct node *node;
    struct standby *standby; /* NULL unless this server is a standby */
    struct journal_health *health;
    struct reload *reload;
    struct checkpoint *checkpoint;
    struct replay *replay; /* NULL after the start */
};

static inline bool
row_is_file(const struct catalog_row *row)
{
    return row->kind != MKDIR && row->kind != REMOVE;
}

/* Refuse all further changes, and ask the supervisor to end the server. */
void journal_break(struct journal *, const struct report *);
/* Note that the catalog has changed. A checkpoint follows within checkpoint_interval_ms. */
void journal_touch(struct journal *);
/* Make a checkpoint due now. No row is completed before its end (rows/inspection.c). */
void journal_commit_soon(struct journal *);
/* An answer waits at most this long for that checkpoint, which hangs while the primary does. */
enum { COMMIT_WAIT_MS = 2000 };
/* Return true if background work may begin: the journal does not replay, stop or fail. */
bool journal_is_serving(const struct journal *);
bool journal_has_less_space(const struct journal *, uint64_t bytes); /* on the log's disk */
/* Return the size of new segments: the setting, or less on a small or nearly full disk. */
uint64_t journal_choose_segment_bytes(struct journal *, const struct conf *);

/*
 * Return a monotonic time that stands still while a long turn keeps the journal from its mailbox.
 * Measure the silence of others with this clock. With clock_ms():
 *
 *     1. The removal of a large tree takes a minute, while the backups' reports wait in the mailbox.
 *     2. We then judge the health, find no recent report, and announce that all backups are down.
 *
 * Test: a_long_turn_makes_no_backup_look_dead, in journal_test.c.
 */
uint64_t journal_listening_ms(const struct journal *);
void journal_begin_turn(struct journal *); /* the work that follows a batch of messages */
void journal_end_turn(struct journal *);

/* Return the seq up to which the primary has every change. */
uint64_t journal_done_seq(const struct journal *);
/*
 * Like journal_done_seq(), but stop before any refused change that a start would still repeat. Only
 * this state may become a recovery point: otherwise the repeated change would get its rows after
 * the point that includes it.
 */
uint64_t journal_settled_seq(const struct journal *);
/* Return true if a change of the path, of a parent or of a child is in progress. */
bool journal_is_changing(const struct journal *, const char *path);

/* Answer a request of the router. The report's text goes to the client, also after DONE. */
void journal_answer(struct journal *, uint64_t request, enum outcome, const struct report *);
/* Ask the router to lock the path, and then to order a repair of the primary's file. */
void journal_repair_primary(struct journal *, const char *path);

bool primary_is_atomic(const struct journal *);            /* a disk, not a bucket */
uint32_t place_id(const struct journal *, unsigned place); /* in the catalog */
const char *place_name(const struct journal *, unsigned place);
bool place_find(const struct journal *, struct view name, unsigned *place);
bool place_is_bucket(const struct journal *, unsigned place);
/* Return why the place has no scans and no findings about its copies; or NULL. */
const char *place_unscanned_reason(const struct journal *, unsigned place);
/* Write the ids of a set of backups, 4 bytes each, little-endian. Return the number of bytes. */
size_t journal_ids_of_set(const struct journal *, uint64_t targets, char *ids);
/* Convert such ids to a set. Ids that are not configured are ignored. */
uint64_t journal_set_of_ids(const struct journal *, struct view ids);
/* Convert a set from before a reload. The old index of a new backup is BACKUPS_MAX. */
uint64_t journal_renumber(const struct journal *, const unsigned old_index[], uint64_t set);

#endif

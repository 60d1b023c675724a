#ifndef ACTORS_JOURNAL_CHANGES_CHANGES_H
#define ACTORS_JOURNAL_CHANGES_CHANGES_H

/*
 * changes - takes each change of a client through the journal: checks it, writes it to the log,
 * applies it to the primary, and updates its rows. A change is *deferred* while it must wait for a
 * directory rename, a checkpoint, a standby or space.
 *
 *     submitted ──▶ examined ──▶ (deferred) ──▶ logged ──▶ durable ──▶ applied ──▶ rows, offers
 *                   examine.c                              group.c     apply.c
 *                       └──▶ refused                                      └──▶ aborted
 *
 * Large content comes first, and gets a stage (staging.c). pipeline.c leads from each step to the
 * next step. Only this part appends records to the log.
 */

#include "actors/journal/primary/primary.h"
#include "actors/runtime/durations.h"

enum { RESERVED_BYTES = 1 << 20 }; /* new content leaves this on the disk of the workspace */
enum { SPACE_CHECK_MS = 100 };     /* while content waits for space */

/* changes.c */
void changes_open(struct journal *);
void changes_close(struct journal *);
bool changes_await_record(const struct journal *);       /* deferred changes do not count */
bool changes_await_sync(const struct journal *);         /* for group_commit() */
bool changes_rename_is_due(const struct journal *);      /* for changes_flush_for_rename() */
bool changes_are_idle(const struct journal *);           /* no change can reach the primary */
bool changes_lack_space(const struct journal *);         /* for new content, at the last change */
bool changes_log_is_full(const struct journal *);        /* no space for the next segment */
uint64_t changes_disk_failed_ms(const struct journal *); /* the primary's last failure; or 0 */
const struct durations *changes_sync_times(const struct journal *);
/* Keep a stage until a checkpoint has its change. A replay needs the stage until then. */
void changes_keep_stage(struct journal *, const struct op *);
void changes_drop_stages(struct journal *); /* after a checkpoint */
/* Make a checkpoint due and return true, if a change up to this seq still has its stage. */
bool changes_drop_stages_soon(struct journal *, uint64_t seq);
void change_replan(struct journal *, const unsigned old_index[], struct op *);
void changes_replan(struct journal *, const unsigned old_index[]); /* all changes */

/* pipeline.c */
void changes_submit(struct journal *, struct op *); /* takes the op */
void changes_resume(struct journal *);              /* deferred changes may get their records now */
void changes_refuse_deferred(struct journal *, const struct report *);
void changes_flush_for_rename(struct journal *); /* after group_commit() */

/* staging.c */
void on_stage(void *, struct envelope *);
void on_stage_data(void *, struct envelope *);
void on_unstage(void *, struct envelope *);
void on_ask_placeholder(void *, struct envelope *);
void stagings_take_result(struct journal *, unsigned backup, const struct message_result *);
uint64_t stagings_work(struct journal *); /* returns the next due time */
void stagings_cancel(struct journal *);   /* before the primary closes */

/* assemblies.c */
uint64_t assemblies_work(struct journal *); /* returns the next due time */
void assemblies_cancel(struct journal *);   /* after the jobs that may wait for an assembly */

/* space.c */
uint64_t space_reserve_bytes(struct space); /* that stages leave to the log and the catalog */
void on_recall_request(void *, struct envelope *); /* leads to on_recall() */
uint64_t space_work(struct journal *);             /* returns the next due time */

/* group.c */
void group_commit(struct journal *);
uint64_t group_due_ms(const struct journal *);
enum outcome group_reserve_seq(struct journal *, struct report *);
enum outcome group_log_acknowledged(struct journal *, struct message_acknowledged, struct report *);
/* Return true if the log has only lacked space for its next segment. The journal can continue. */
bool changes_can_wait_for_space(const struct journal *, const struct report *);

/* apply.c */
enum outcome op_apply(struct journal *, struct step *); /* a `run`; the replay uses it, too */
/*
 * Apply the rename of a file as a removal and a write. The op has the content, wherever the file
 * is.
 */
enum outcome op_apply_as_put(struct journal *, struct step *);

#endif

#ifndef ACTORS_JOURNAL_HEALTH_HEALTH_H
#define ACTORS_JOURNAL_HEALTH_HEALTH_H

/*
 * health - the status of a running server, and its facts for health_assess()
 * (base/health/assess.h).
 *
 *     status.c           the status and the metrics
 *     facts.c            collects the facts, and answers ASSESS
 *     backup_state.c     the state and the lag of a backup
 *     coverage.c         files that no backup gets
 *     writable.c         does the primary take writes?
 *     folders.c          watched folders: reports, orders and problems
 *     folder_baseline.c  remembers the directory and the mounts that their copy belongs to
 *     folder_away.c      excuses an absent folder for its away_days
 *     folder_versions.c  finds their files of which no backup keeps versions
 *     folder_missing.c   finds their files whose content is lost
 *     folder_only.c      counts the files that only they have
 *     snapshots.c        the snapshots of OpenViking's index
 *
 * All work follows a client's request. So the verdict costs an idle server no write.
 */

#include "actors/journal/core/context.h"

void journal_health_open(struct journal *);
void journal_health_close(struct journal *);
void folders_follow_conf(struct journal *); /* at a start, and with each new configuration */
/* A healthy watcher goes on without a new comparison if the server only restarts itself. */
void folders_note_stop(struct journal *);
void folders_resume(struct journal *);
/* Return since when a watched folder lags, for OFFERED: a time, FOLDER_NEVER_CURRENT, or 0. */
uint64_t folders_lag_ns(const struct journal *);
uint64_t folders_first_copy_ns(const struct journal *); /* as in OFFERED */
/* Return true if a folder's watcher serves, has compared it and holds nothing back, without an alarm. */
bool folder_has_all_files(struct journal *, const char *top);
void metrics_note_replayed(struct journal *);
void metrics_note_checkpoint(struct journal *, uint64_t duration_ns);
uint64_t assessments_answer(struct journal *); /* returns the next due time */
uint64_t folders_answer(struct journal *);     /* returns the next due time */
/* Raise the alarms that a recovery has found, and refill their ledgers. Returns the next due time. */
uint64_t folder_refills_work(struct journal *);

void on_refill_page(void *, struct envelope *);
void on_status_request(void *, struct envelope *);
void on_measure_journal(void *, struct envelope *);
void on_assess(void *, struct envelope *);
void on_etcd_state(void *, struct envelope *);
void on_folder_report(void *, struct envelope *);
void on_folders_request(void *, struct envelope *);
void on_program_refused(void *, struct envelope *);
void on_snapshot_report(void *, struct envelope *);

#endif

#ifndef ACTORS_JOURNAL_FEED_FEED_H
#define ACTORS_JOURNAL_FEED_FEED_H

/*
 * feed - sends the catalog's rows to each backup, and keeps track of what the backup has applied.
 *
 * Rows go out in the order of their positions, or *in turn*, except that a row for which a client
 * waits may go first. The backup reports its cursor and its failed paths. A path is *pending* if it
 * comes after the cursor or has failed, and a *suspect* if the backup must verify its copy. While a
 * backup works through the rows that existed when its series began, it is *filling*.
 *
 *     assign.c     ASSIGN: the backup opens its place
 *     places.c     FOLLOW: which place follows, and from which cursor
 *     disk_keys.c  which root keys the disks need, also those that are away
 *     offers.c     OFFER: rows in turn, and rows that may go first
 *     progress.c   PROGRESS: the cursor and the failed paths
 *     pending.c    is a path pending?
 *     narrow.c     the rows that a backup with only some buckets must not see
 *     backlog.c    how many paths are pending?
 *     reads.c      backups that may answer a read
 *     pins.c       old content that a backup needs for its next recovery point
 *     lost_rows.c  the versions that only the primary remembers, for questions about the past
 *     retained.h   the content that the primary keeps while no backup takes changes
 *     limits.c     the pause and the rate
 *     macs.c       the MACs of recovery points
 *     kits.c       KIT: the settings and keys for a recovery
 *     away.c       a disk that may be away for some days
 *     placeholders.c  rows whose content only a folder and the backups have
 *     waits.h      clients that wait until a path is not pending
 *     polls.h      clients that follow the catalog themselves: the change feed
 *     regions.h    workers that answer reads, and so follow the catalog, too
 *     leader.h     the standbys of a cluster, which are backups with further duties
 *
 * The journal remembers only the last report. The journal repeats no row by itself, and has no
 * timer for a backup (actors/backup/backup.h).
 */

#include "actors/backup/backup.h"
#include "actors/journal/feed/state.h"
#include "base/health/health.h"
#include "transport/limit.h"

struct step;

/* feed.c */
const struct feed *feed_of(const struct journal *, unsigned backup);
/* Return the backups that may keep versions. Only a worker knows its own term. */
uint64_t feeds_with_versions(const struct journal *);
/* Send a message to the backup, with its serial number. */
void feed_post(struct journal *, unsigned backup, struct message, struct body *take);
/* Find the index of a message's sender. False: an earlier ASSIGN, or a removed backup. */
bool feed_find(const struct journal *, uint64_t serial, uint64_t session, unsigned *backup);
bool feed_is_promoted(const struct journal *, unsigned backup); /* for another server */
/* Refuse if any backup is promoted. This server must then take no change. */
enum outcome feeds_check_promoted(struct journal *, struct report *);
/* Find out where the backup of a new session is mounted. */
void feed_examine_disk(struct journal *, unsigned backup, const struct message_follow *);
void feed_log_failure(struct journal *, unsigned backup, enum outcome, struct view why);

/* assign.c */
void feeds_open(struct journal *);
void feeds_close(struct journal *);
void feeds_number_from(struct journal *, uint64_t number); /* for the next ASSIGNs */
void feed_assign(struct journal *, unsigned backup);       /* the last session must have ended */
void feed_unassign(struct journal *, unsigned backup); /* ignore messages until the next ASSIGN */
void feed_end_session(struct journal *, unsigned backup);
void feed_note_address(struct journal *, unsigned backup, struct view address);
void feeds_renumber(struct journal *, const struct conf *next, const unsigned old_index[]);
/* Return true if earlier excludes or redirects may have kept files from the backup that it now gets. */
bool feed_has_new_rules(struct journal *, unsigned backup);
void feed_note_rules(struct journal *, unsigned backup); /* its rows now follow the present rules */

/* places.c */
#define PROMOTED_NAME "primary" /* of the retired row of a backup that has become the primary */
/*
 * As of the last checkpoint: a client has changed the path, and the backup lacks that row. `copy`
 * is the backup's file at the path, or NULL.
 */
bool journal_is_pending(struct catalog *, const char *backup, const char *path,
    const struct entry *copy);
/* Keep the tombstones for a promoted place, as for a disk that has left. */
void feeds_note_promoted(struct catalog *, uint32_t id);
void feeds_note_caught_up(struct catalog *, uint32_t id); /* the place has all rows up to now */
void feeds_note_demoted(struct catalog *, uint32_t id);   /* notes whether we still have them all */
enum outcome feed_register(struct journal *, unsigned backup, struct report *); /* sets the id */
enum outcome feed_load(struct journal *, unsigned backup, struct report *);
enum outcome feeds_retire_others(struct journal *, struct report *);
void feeds_compare_all(struct catalog *);       /* no cursor in any place is valid any longer */
uint64_t feeds_lowest_cursor(struct journal *); /* in the catalog; new backups do not count */
/* Add a retired row without a name, for a place that the catalog has not met. Commits nothing. */
void feeds_add_earlier_disk(struct catalog *, const char *place_id);
void feeds_begin_checkpoint(struct journal *);
void feeds_save(struct journal *); /* before the catalog commits */
/* Record the id of the place that follows. True: the backup has another disk now. */
bool feed_note_place(struct journal *, unsigned backup, struct view place);
void feed_begin_session(struct journal *, unsigned backup, const struct message_follow *);
void feeds_committed(struct journal *);

/* offers.c */
/* Have the backup read and verify its copy. */
void feed_check(struct journal *, unsigned backup, const char *path);
/* Like feed_check(), unless the path is pending anyway. */
void feed_suspect(struct journal *, unsigned backup, const char *path);
/* Return true if the row of the file names the backup as a target or a holder. */
bool feed_is_named(const struct journal *, unsigned backup, const struct catalog_redirected *);
void feed_send_task(struct journal *, unsigned backup, enum task_kind, const struct catalog_row *);
/* Offer further rows. Call at the end of each turn. The times are as in OFFERED. */
void feeds_work(struct journal *, bool is_disk_full, uint64_t folder_ns, uint64_t first_copy_ns);
void on_resend(void *, struct envelope *);

/* progress.c; a PROGRESS takes the first four steps in this order */
void feed_begin_report(struct journal *, unsigned backup, const struct message_progress *);
/* Return true if the backup has applied an offered row. */
bool feed_take_result(struct journal *, unsigned backup, const char *path,
    const struct message_result *);
void feed_take_cursor(struct journal *, unsigned backup, const struct message_progress *);
void feed_end_report(struct journal *, unsigned backup, const struct message_progress *);
void feed_note_filled(struct journal *, unsigned backup);
/* Have the backup try its failed paths in a tree again now. Return their number. */
uint64_t feed_retry(struct journal *, unsigned backup, const char *path);

/* narrow.c */
bool feed_hides(const struct journal *, unsigned backup, const char *path);
/* Like catalog_row_get(), but a hidden path has no row. */
bool feed_row_get(struct journal *, unsigned backup, const char *path, struct catalog_row *);

/* pending.c */
bool feed_excludes(const struct journal *, unsigned backup, const struct catalog_row *);
bool feed_lacks(struct journal *, unsigned backup, const struct catalog_row *);
bool feed_is_pending(struct journal *, unsigned backup, const char *path);
bool feed_has_transient_failure(struct journal *, unsigned backup); /* a retry may soon succeed */
bool feed_is_filling(const struct journal *, unsigned backup);
bool feed_is_idle(struct journal *, unsigned backup);     /* it has all rows, and no other work */
void feed_begin_prune(struct journal *, unsigned backup); /* not idle until feed_end_prune() */
void feed_end_prune(struct journal *, unsigned backup);
uint64_t feed_count_prunes(const struct journal *, unsigned backup);

/* Record the root key whose recovery kit the present disk has. 0: no news. */
void feed_note_kit(struct journal *, unsigned backup, uint64_t key);

/* disk_keys.c */
void on_drill_passing(void *, struct envelope *); /* adds the DISK_KEYs */
/* Record that the present disk needs no retired key of this set of root keys. 0: the disk may. */
void feed_note_audit(struct journal *, unsigned backup, uint64_t key_set);
/* The other disks of a backup that lack such a record. */
struct unaudited_disks {
    unsigned recent, old; /* seen within 90 days; or earlier */
};
struct unaudited_disks feed_unaudited_disks(struct journal *, unsigned backup, uint64_t key_set);
/* Append the names of removed backups and nodes that were last seen before that time, and plain. */
void feeds_name_plain_removed(struct journal *, uint64_t before_ns, struct bytes *names);
const char *feed_down_reason(struct journal *, unsigned backup);

/* placeholders.c */
/* Return the durable backups that have applied the row of a file; or only the open ones. */
uint64_t feed_holders(struct journal *, const struct catalog_row *);
uint64_t feed_open_holders(struct journal *, const struct catalog_row *);
/* Return true if the primary has a placeholder, although the rules no longer allow one. */
bool feed_needs_real_copy(const struct journal *, const struct catalog_row *);
/* Return true if an open backup that gets the file has it, or has not yet failed to fetch it. */
bool feed_expects_holder(struct journal *, const struct catalog_row *);
/* Visit each file that a backup excludes, but keeps because it cannot check another copy. */
void feeds_visit_kept_copies(struct journal *, void (*visit)(void *, const char *path),
    void *context);
/* Let the backups that wait for such files try the tree again, because a source may be back. */
void feeds_retry_placeholders(struct journal *, const char *path);
/* Take a watcher's report, which holds until that journal_listening_ms(). HEALTH_CODES: no trouble. */
void feeds_note_folder(struct journal *, const char *top, uint64_t until_ms, enum health_code);
/* Then take the number of held paths, and the lines that name the first of them. */
void feeds_note_held(struct journal *, const char *top, uint64_t count, const char *lines);
/* Return true if no backup has a placeholder's content, and its watcher holds the path. */
bool feed_is_lost(struct journal *, const char *path);
bool feeds_folder_is_healthy(const struct journal *, const char *path); /* of a file */

/* backlog.c */
const struct backlog *feed_backlog(struct journal *, unsigned backup);
void feed_add_counts(struct journal *, unsigned backup, struct message_lag *);

/* reads.c */
void on_route(void *, struct envelope *);
void on_bad_copy(void *, struct envelope *);
/*
 * List the backups that may have a copy of a damaged file, the current ones first. Returns their
 * number.
 */
size_t reads_for_damage(struct journal *, const char *path, bool has_hash, uint64_t serials[]);
/* Like finding_note(), unless the backup's copy is pending or is not needed. */
void feed_note_bad_copy(struct journal *, unsigned backup, const char *path, enum finding_kind);

/* lost_rows.c */
void lost_rows_pack(struct journal *, const struct message_list_past *, struct bytes *body);
void on_past_read(void *, struct envelope *); /* answers it, or passes it on with its LOST_ROW */

/* pins.c */
/* Return the time until which the backup's recovery point was the state of the primary; or 0. */
uint64_t feed_point_until_ns(struct journal *, unsigned backup);
void on_past_listing(void *, struct envelope *);
/* Ask for a page of ROWS_ALL ourselves. A PAGE_RESPONSE follows, unless a reload comes first. */
void pins_ask_past(struct journal *, const struct message_list_past *);
void pins_keep(struct journal *, struct step *); /* before a client's change */

/* macs.c */
/* Call after a change has got its rows, with the catalog's digest from before. */
void macs_note_change(struct journal *, uint64_t seq, uint64_t old_digest);
void macs_follow_settings(struct journal *);                  /* at a start */
void macs_complete_marker(struct journal *, struct marker *); /* for a backup */

/* folder_records.c */
/* Take over what a backup's stored record knows, if that is news. Call before the FEED. */
void folder_records_meet(struct journal *, unsigned backup, struct view record, bool is_other_disk);
/* Take only the private marks from the record of a promoted primary, whose alarms are outdated. */
void folder_records_meet_frozen(struct journal *, struct view record);
/* Return the FOLDER_ALARMs that a recovery has found, and that no watched folder has taken over yet. */
struct view folder_records_unclaimed(struct journal *);
void folder_records_drop_unclaimed(struct journal *, const char *path);
/* Return the FOLDER_HOMEs of the copies that a loss has left without a watched folder. */
struct view folder_records_unwatched(struct journal *);
/* Drop those at and below the path. */
void folder_records_drop_unwatched(struct journal *, struct view path);
/* Return true once after a recovery has left a record. All other alarms have then ended. */
bool folder_records_take_recovered(struct journal *);
/* Find the alarm of a folder, as the backups get it. */
bool folder_records_alarm(struct journal *, const char *path, struct message_alarm *);
/* A folder's alarm as it was when its loss settled. It points into `packed`, which the caller frees. */
bool folder_records_settled(struct journal *, const char *path, struct bytes *packed,
    struct message_alarm *);
void folder_records_note_settled(struct journal *, const char *path,
    const struct message_alarm *); /* or NULL */
struct message_folder_home folder_records_home(struct journal *, const char *path);
void folder_records_note_home(struct journal *, const struct message_folder_home *);

/* kits.c */
void kits_renew(struct journal *); /* send a changed kit to all backups */

/* limits.c */
bool limits_take_request(struct journal *, const struct message_limit *); /* true: a change */
void limits_send(struct journal *, unsigned backup);                      /* a TUNE */
/* Send a TUNE to each backup whose alarms (backup/core/alarms.h) are out of date. */
void limits_follow_alarms(struct journal *);
/* Refuse if an alarm holds versions of the path; "" means all paths. */
enum outcome limits_check_prune(struct journal *, const char *path, struct report *);
/* During an alarm, take the advice to free versions out of a backup's reason. */
void limits_withhold_prune(struct journal *, struct report *reason);
bool limits_is_paused(const struct journal *, unsigned backup);
/*
 * Pause the backups, before they are loaded. They belong to the cluster, and may have the only copy
 * of files that this node does not know. The pause ends when the node leads the cluster again.
 */
void limits_leave_cluster(struct journal *);
bool limits_is_paused_for_cluster(const struct journal *, unsigned backup);
/* Return true if the paused disk has returned during a folder's alarm. */
bool limits_awaits_end_of_alarm(const struct journal *, unsigned backup);
/* Write and return why the limits delay changes; or "". */
const char *limits_reason(const struct journal *, unsigned backup, struct report *);
bool limits_are_unsaved(const struct journal *);
void limits_committed(struct journal *);
uint64_t limits_answer(struct journal *); /* returns the next due time */

/* away.c */
bool away_is_absent(struct journal *, unsigned backup); /* and has away_days */
/* Write "away since ..., due back by ...", also for a folder. False: the days have run out. */
bool away_describe_trip(uint64_t seen_s, uint64_t days, struct report *);
/* Return why the backup is no complete copy, such as "is not filled yet"; or "". */
const char *away_gap(struct journal *, unsigned backup);
bool away_is_excused(struct journal *, unsigned backup); /* absent, in time, and without a gap */
/* Write and return "away since DATE, due back by DATE". */
const char *away_describe(const struct journal *, unsigned backup, struct report *);

#endif

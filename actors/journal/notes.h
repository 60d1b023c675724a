#ifndef ACTORS_JOURNAL_NOTES_H
#define ACTORS_JOURNAL_NOTES_H

/*
 * notes - how others leave work for the journal's next start, and read what its last run has left.
 *
 * A recovery, a promotion, a command and the server's own start all work on the catalog without the
 * journal actor. They cannot send it a message, so they leave a note in the catalog: "scan the primary",
 * "compare all backups", "pause this one". The journal owns the names and the meaning of these notes,
 * and each function is defined in the part that acts on it.
 *
 * Call these functions only while no journal runs on that catalog, or from the journal's own thread. A
 * note becomes durable with the catalog's next commit, which is up to the caller.
 *
 * A `place_id` is the id in a place's marker (backends/place/), and a `backup` is a name in ov.conf.
 */

#include "backends/backend.h"
#include "conf/conf.h"

struct catalog;
struct catalog_backup;
struct catalog_row;
struct folder_record;
struct marker;
struct message_alarm;

/* ---- what the last run has left ------------------------------------------------------------------ */

/* Return true after a clean stop that left no work on the primary's files for the next start. */
bool journal_has_stopped_cleanly(struct catalog *);
/* The catalog has every change up to this one. A standby's may lack later ones. */
uint64_t journal_complete_seq(struct catalog *);
uint64_t journal_cursor(struct catalog *, const char *backup); /* 0 for an unknown backup */
/* How far a backup had come at the last checkpoint. */
struct backup_progress {
    uint32_t id;
    uint64_t cursor, older_seq; /* as in struct place_record */
    bool is_unused;             /* it has never had a disk or a bucket */
};
struct backup_progress journal_progress(struct catalog *, const char *backup);
bool journal_has_applied(struct catalog *, const struct backup_progress *,
    const struct catalog_row *);
uint64_t journal_count_pending(struct catalog *, uint32_t backup_id);
/* Return true if only the backups may have the right bytes of some files (rows/unverified.h). */
bool journal_is_unverified(struct catalog *);

/* ---- after a recovery ---------------------------------------------------------------------------- */

/*
 * The next start scans the primary, and compares all backups. Until then, the catalog keeps
 * `passed_seq` of actors/recovery/recovery.h, and then 0.
 */
enum outcome journal_expect_recovered(struct catalog *, uint64_t passed_seq, struct report *);
uint64_t journal_passed_seq(struct catalog *);
/*
 * After a recovery of the whole primary, a backup may have files of clients that the catalog does not
 * know. Unless the recovery explains them, they count as lost, and no prune removes them, until the
 * operator accepts the backup.
 */
void journal_note_recovery(struct catalog *);
/* The recovery has read all rows of this place, and has left out its other files on purpose. */
void journal_note_seen(struct catalog *, const char *place_id);
/* The operator has accepted this place as it is, which lasts until the next recovery. */
enum outcome journal_note_accepted(struct catalog *, const char *place_id, struct report *);
/* Learn from a backup's marker since when rows need a MAC, if the marker proves that. */
void journal_take_plain_time(struct catalog *, const struct conf *, const struct marker *);
/* Let the next start pause the backup. */
void journal_note_paused(struct catalog *, const char *backup);

/* ---- watched folders (actors/manifest/folder_record.h) -------------------------------------------- */

/* Each of these marks (base/privacy.h) replaces the one at its path. */
void journal_note_privacy_marks(struct catalog *, struct view marks);
struct bytes journal_folder_record(struct catalog *); /* packed, or empty. The caller frees it */
/* A recovery has chosen this record. The next start raises these alarms, and ends all others. */
void journal_note_folder_record(struct catalog *, const struct folder_record *, struct view alarms);
/* Return those alarms that no start has raised yet. The caller frees them. */
struct bytes journal_unclaimed_alarms(struct catalog *);
/* A recovery has brought back the copies of these FOLDER_HOMEs, and the settings lack their folders. */
void journal_note_unwatched_copies(struct catalog *, struct view homes);
/* Return true if the folder has a file from after its loss. This may read all its rows. */
bool journal_has_later_work(struct catalog *, const struct message_alarm *);

/* ---- files that a recovery could not bring back -------------------------------------------------- */

/* Hide the rows that exist now, until they are put again: their files are missing. */
void journal_hide_rows(struct catalog *);
uint64_t journal_hidden_position(struct catalog *); /* the last one; or 0 */
struct hidden_row {
    uint64_t position, until; /* set `until` to the last hidden position */
    char path[PATH_BYTES_MAX + 1];
};
/* Advance to the next file or directory that is still hidden. Returns false at the end. */
bool journal_next_hidden_row(struct catalog *, struct hidden_row *);
/* Record whether files are missing because the primary cannot store them. */
void journal_note_refusals(struct catalog *, bool has_refusals);
/*
 * Record that a backup which the recovery could not read may have versions of the path that the history
 * lacks, from this seq on; 0: it has none. We remember that until all backups are compared.
 */
void journal_note_lacking(struct catalog *, const char *path, uint64_t seq);
uint64_t journal_lacking_seq(struct catalog *, const char *path);
/*
 * Record whether the recovery has reported missing files, and could not look for them on this backup.
 * The server leaves such a backup untouched until the next recovery, or until the operator accepts it.
 */
void journal_note_may_have_missing(struct catalog *, const char *backup, bool may_have);
bool journal_may_have_missing(struct catalog *, const char *backup);
/* Record up to which change a recovery has read a narrow backup; see history_conclude(). */
void journal_note_recovered_seq(struct catalog *, const char *backup, uint64_t seq);
uint64_t journal_recovered_seq(struct catalog *, const char *backup);
/* Record whether the backup's next pass is the comparison after a recovery, and not a first copy. */
void journal_note_awaits_comparison(struct catalog *, const char *backup, bool awaits);
bool journal_awaits_comparison(struct catalog *, const char *backup);
/* The first seq after a recovery has adopted a surviving primary (actors/recovery/adopted.c); else 0. */
void journal_note_adopted(struct catalog *, uint64_t seq);
uint64_t journal_adopted_seq(struct catalog *);
/* From then until a recovery reads an older backup, a backup of any name may have missing files. */
bool journal_awaits_rejoin(struct catalog *);
void journal_note_rejoined(struct catalog *);

/* ---- a promotion --------------------------------------------------------------------------------- */

/* First, if it is planned: note that the old primary has all files, unless it has faults. */
void journal_note_intact(struct catalog *, const char *place_id);
/* Also if it is planned: the history of the backup at this place reaches up to now. */
void journal_note_caught_up(struct catalog *, const char *place_id);
/* The backup at this place becomes the primary. */
enum outcome journal_note_promoted(struct catalog *, const char *place_id, struct report *);
/* End the pause of that place, or it would be paused again when it next becomes a backup. */
void journal_end_pause(struct catalog *, const char *place_id);
/* After a planned promotion, the former primary becomes this backup of `conf`; or with NULL, none. */
enum outcome journal_note_demoted(struct catalog *, const struct conf *,
    const struct conf_backend *, const char *place_id, struct report *);
/* Like journal_expect_recovered(), but the rows are complete, so the next start scans nothing. */
void journal_expect_promoted(struct catalog *, uint64_t passed_seq);

/* ---- a backup gets another disk or name ---------------------------------------------------------- */

/* The backup keeps its disk, but compares it as if it had never seen it. */
enum outcome journal_accept_disk(struct catalog *, struct catalog_backup *, struct report *);
/* The backup gets another disk. This disk may come back. */
enum outcome journal_retire_disk(struct catalog *, struct catalog_backup *, struct report *);
/* Give a backup's new disk the rate limits of its old disk. */
void journal_copy_rates(struct catalog *, uint32_t from_id, uint32_t to_id);
/* Append a DISK_KEY for each known disk of the configured backups. */
void journal_pack_disk_keys(struct catalog *, const struct conf *, struct bytes *);
/* Whether the place was on the primary's disk when this server last opened or accepted it. */
void journal_note_shared_disk(struct catalog *, const char *place_id, bool has_shared);
bool journal_has_shared_disk(struct catalog *, const char *place_id);
/* A backup was renamed, so the next start rewrites the .redirect.json files, which name it. */
void journal_outdate_maps(struct catalog *);

/* ---- OpenViking ---------------------------------------------------------------------------------- */

/* Record that OpenViking may change the files, and commit. The next start imports them again. */
enum outcome journal_expect_import(struct catalog *, struct report *);
/* Return false if the catalog may lack a redirected file (replay/import.c). */
bool journal_import_is_complete(struct catalog *);

/* ---- a cluster ----------------------------------------------------------------------------------- */

/* Return true if the workspace has last served as a node of a cluster. */
bool journal_has_served_cluster(struct catalog *);
bool journal_was_node(struct catalog *); /* at any time */

/* In the catalog of a standby: the marker of its leader. The next start takes its runs. */
#define LEADER_MARKER "node/marker"

#endif

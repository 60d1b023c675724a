#ifndef ACTORS_JOURNAL_ALARM_BURSTS_H
#define ACTORS_JOURNAL_ALARM_BURSTS_H

/*
 * bursts - tells an accident in a watched folder from the day's ordinary work.
 *
 * The snapshot (alarm.h) knows how many files are lost, but every edit loses a file, too. An accident
 * is a *burst*: a run of removals and overwrites without a long pause.
 *
 *     snapshot    edit     import    edit              ransomware     edit
 *     ──┬──────────┬────────┬┬┬┬──────┬─────────────────┬┬┬┬┬┬┬┬┬──────┬───▶
 *                 ▲                                    ▲
 *                 before the day's first loss          before the burst
 *
 * The undo goes back to just before the burst that holds most of the loss, so it keeps the earlier
 * edits, and can bring back the imported files. If there is no such burst, the attack was slow, and
 * the undo goes back to before the day's first loss.
 *
 * Ransomware may first rename all files, and only then overwrite them. So a burst that overwrites
 * renamed files begins with that whole run of renames, unless a long pause lies in between.
 *
 * A user who clears out a directory on purpose may never answer the alarm. So if its burst has only
 * removed files, a later burst that is a large loss by itself gets its own undo, which comes first.
 * A burst that has overwritten files keeps all later ones, because they may be the same attack.
 *
 * A file is *young* if the snapshot lacks its content. Removing it is no loss, because files come and
 * go all day. But the young files that a burst has overwritten count, until their content is back
 * (lost_hashes.h).
 *
 * All of this is a handful of numbers for each folder. No function here does any I/O.
 */

#include <stdbool.h>
#include <stdint.h>

enum { BURST_LARGE_FILES = 20 }; /* so many are no ordinary work */

struct burst {
    uint64_t start_ns, end_ns;     /* its first and last change */
    uint64_t lost;                 /* files of the snapshot that are not back yet */
    uint64_t removed, overwritten; /* files, old or young */
    uint64_t renamed;              /* of the removed ones: overwritten under another name */
    uint64_t young;                /* overwritten young files that are not back yet */
    uint64_t young_ns;             /* just before the first of its bursts that overwrites files */
};

struct bursts {
    struct burst latest;
    struct burst worst;    /* may include `latest`, and others that came soon after itself */
    uint64_t is_dated;     /* an alarm has taken its time from `worst`, which therefore stays */
    struct burst earlier;  /* the removals that have raised the alarm before `worst` came */
    uint64_t is_tentative; /* `worst` came after those, but is no large loss by itself */
    struct burst deferred; /* tentative ones that have given way to a large loss */
    struct burst renames; /* the times of the last run of renames, and of the damage that follows */
    struct burst ended;   /* the times of the attack whose alarm has ended today */
    uint64_t lost,
        removed; /* files of the snapshot: all that are lost, and those not by overwriting */
    uint64_t before_loss_ns; /* 0 while none is lost */
    uint64_t has_grown;      /* a file of the snapshot, since the last change of `latest` */
    uint64_t created;        /* new files since the last change of `latest` */
};

/* A change that removes or overwrites one file. */
struct damage {
    uint64_t at_ns;
    uint64_t written_ns; /* since when the file has had this content; 0: for a long time */
    uint64_t renamed_ns; /* when the file got its name, if that was its last change; else 0 */
    bool is_overwrite, is_young;
};

/* How to undo a loss. */
struct undo {
    uint64_t at_ns; /* 0: the time of the snapshot */
    bool overwrites;
    bool is_doubtful;    /* the burst may be work, and an undo of a later loss has kept it */
    uint64_t earlier_ns; /* of a second undo, which follows this one and replaces no file; or 0 */
    uint64_t ended_ns;   /* a moment after the burst; later changes are another matter */
};

/* Return true for a small burst. One that was undone has no files left, whatever its size was. */
bool burst_is_ordinary(const struct burst *);
bool burst_covers(const struct burst *, uint64_t at_ns);

/* Return true if the change counts as the loss of a young file. */
bool bursts_note_damage(struct bursts *, struct damage);
void bursts_note_rename(struct bursts *, uint64_t at_ns, uint64_t written_ns); /* as in a damage */
/* `removed_ns`: when the path has lost an earlier file; or 0. */
void bursts_note_new_file(struct bursts *, uint64_t at_ns, uint64_t removed_ns);
/* Take the snapshot's count of lost files, after the damage that has changed it. */
void bursts_count(struct bursts *, uint64_t lost, bool is_removal);
/* Give the latest burst its own undo if that is due. `is_large`: it is a large loss by itself. */
void bursts_judge_latest(struct bursts *, bool is_large);
/* Files of the snapshot that were removed at this time are back. Call this before bursts_count(). */
void bursts_note_removed_back(struct bursts *, uint64_t files, uint64_t removed_ns);
/* A write brings back a young file that the worst burst has overwritten. */
void bursts_note_young_back(struct bursts *);
/*
 * A write brings back any file of the loss. Use this if there is no snapshot that could tell which.
 */
void bursts_note_any_back(struct bursts *);
/* Return true if the alarm is about a burst whose undo replaces no file. */
bool bursts_need_no_overwrite(const struct bursts *);

/* An alarm begins or grows. Date it from the worst burst, if that holds most of the loss. */
void bursts_date(struct bursts *);
/* Return true, and go back to the loss before it, if a burst that got its own time is undone. */
bool bursts_end_later(struct bursts *);
/* Here and below, `alarm` is the largest number of lost files since the alarm began. */
bool bursts_are_undone(const struct bursts *, uint64_t alarm);
struct undo bursts_undo(const struct bursts *, uint64_t alarm);
/* Return the time of the present undo, or the earlier one of an undo that may have to follow it. */
uint64_t bursts_earliest_undo_ns(const struct bursts *, uint64_t undo_ns);
void bursts_end_alarm(struct bursts *);
void bursts_begin_day(struct bursts *, uint64_t now_ns); /* with a new snapshot */

#endif

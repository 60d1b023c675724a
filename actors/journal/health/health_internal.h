#ifndef ACTORS_JOURNAL_HEALTH_HEALTH_INTERNAL_H
#define ACTORS_JOURNAL_HEALTH_HEALTH_INTERNAL_H

/*
 * health_internal - the state behind the status and the verdict, shared by the files that health.h
 * lists. Most of it remembers how far a search through the rows has got, so that the next status
 * need not repeat it.
 */

#include "actors/journal/feed/state.h"
#include "actors/journal/health/health.h"
#include "actors/runtime/durations.h"
#include "base/health/assess.h"

/* The progress of the searches for files that no backup gets. */
struct coverage {
    uint64_t epoch; /* of the configuration for these positions */
    /* No row up to this position is such a file. */
    uint64_t excluded_after, unguarded_after, left_out_after;
};

struct journal_health {
    struct assessment *waiting; /* for the end of a test write */
    struct coverage coverage;
    struct watched_folder *folders;
    struct acceptance_answer *accepted; /* that wait for the catalog's commit */
    struct {
        uint64_t alive_until_ms;
        struct report failure;
    } snapshots;
    uint64_t silent_etcd; /* as in ETCD_STATE */
    uint64_t replay_began_ns, replay_ns;
    struct durations checkpoint_times;
};

/* facts.c */
void assessments_free(struct journal *);

/* backup_state.c */
enum backup_state status_state(struct journal *, unsigned backup, const struct backlog *,
    struct report *reason);
uint64_t status_lag_ms(struct journal *, unsigned backup, const struct backlog *);

/* Like status_lag_ms(), but without the files that wait for an absent folder. */
uint64_t status_own_lag_ms(struct journal *, unsigned backup, const struct backlog *);

/* coverage.c */
/* Find a file that every backup excludes. */
bool coverage_find_excluded(struct journal *, char uri[URI_BYTES_MAX + 1]);
/* Find such a file that the primary does not have either, and whose folder is no longer watched. */
bool coverage_find_unguarded(struct journal *, char uri[URI_BYTES_MAX + 1]);
/* Find a file without a backup, which `backup` leaves out because of "history": false. */
bool coverage_find_left_out(struct journal *, char uri[URI_BYTES_MAX + 1], unsigned *backup);

/* writable.c */
void writable_add_facts(struct journal *, struct health_facts *facts);

/* folders.c */
size_t folders_facts(struct journal *, struct folder_facts[FOLDERS_MAX]); /* returns their number */
/* Return the URI of an alarm that a recovery has found, and whose folder is not watched; or NULL. */
const char *folders_find_unwatched_alarm(struct journal *, char uri[URI_BYTES_MAX + 1]);
/* Return the URIs of the other copies that a recovery has left unwatched, a line each. Free them. */
char *folders_list_unwatched(struct journal *);
void folders_close(struct journal *);

/*
 * folder_missing.c: list some files below `top` that the watcher should send again, each with a NUL at
 * its end. The next call goes on at the content id `after`.
 */
void folder_list_missing(struct journal *, const char *top, uint64_t *after, struct bytes *paths);

/* folder_baseline.c */
/* Append the lines of the baseline to the text. With NULL, forget them. */
void folder_baseline_visit(struct journal *, const char *top, struct bytes *text);
void folder_baseline_save(struct journal *, const char *top, struct view lines);
/* As in FOLDER_REPORT. The caller frees the result, which is empty after a recovery. */
struct bytes folder_checkpoints(struct journal *, const char *top);
void folder_checkpoints_save(struct journal *, const char *top, struct view);
/* Convert an identity to its stored form, and back. After a recovery, the result fits no directory. */
uint64_t folder_bind_to_recoveries(struct catalog *, uint64_t identity);

/* folder_only.c. Zero the struct at first. */
struct only_copies {
    struct file_count files;
    uint64_t valid_ms; /* a long count is used again until then */
};
void folder_count_only_copies(struct journal *, const char *top, struct only_copies *);

/* folder_refusal.c. Zero the struct at first, and to end the refusal. */
struct folder_refusal {
    struct report reason;
    uint64_t machine, until_ms;
};
/* For a folder that lacks a watcher. `machine` is where the last one ran; 0: not known. */
void folder_refusal_note(struct folder_refusal *, const struct conf_folder *, uint64_t machine,
    const struct message_program_refused *);
const char *folder_refusal_text(const struct folder_refusal *); /* or NULL */

/* folder_away.c. Zero the struct at first. */
struct folder_away {
    bool has_reported; /* until then, the catalog has the next two */
    uint64_t sent_s;   /* when the watcher last said that it had sent everything; 0: it has not */
    uint64_t settings; /* a digest of those for which it said so */
    struct report text;
};
void folder_away_note(struct journal *, const struct conf_folder *, struct folder_away *,
    const struct message_folder_report *);
/* Bring the catalog up to date. Unless `is_exact`, its time may stay up to an hour behind. */
void folder_away_save(struct journal *, const struct conf_folder *, struct folder_away *,
    bool is_exact);
void folder_away_forget(struct journal *, const char *path);
/* Return true if away_days excuse a folder that is absent now. Either way, `text` says why. */
bool folder_away_judge(struct journal *, const struct conf_folder *, struct folder_away *);

/* folder_versions.c. Zero the struct at first, and after each change of the configuration. */
struct version_gap {
    bool is_sampled, needs_search;
    uint64_t keeping; /* the backups with versions, at the time of the samples */
    uint64_t after;   /* no row up to this position lacks versions */
    char files[384];  /* without versions, below the folder: "*.pdf"; or "" */
    uint64_t backups; /* that get these files */
};
bool version_gap_find(struct journal *, const struct conf_folder *, struct version_gap *);

/* snapshots.c */
void snapshots_add_facts(const struct journal *, struct health_facts *);

#endif

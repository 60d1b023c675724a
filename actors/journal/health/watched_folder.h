#ifndef ACTORS_JOURNAL_HEALTH_WATCHED_FOLDER_H
#define ACTORS_JOURNAL_HEALTH_WATCHED_FOLDER_H

/*
 * watched_folder - what the server knows of one watched folder. folders.c keeps it current, and
 * folder_facts.c reads it for the verdict.
 */

#include "actors/journal/health/health_internal.h"
#include "conf/service.h"
#include "transport/folder.h"

#define UNDO_IS_COPIED "the undo is being copied"

struct watched_folder {
    struct watched_folder *next;
    const struct conf_folder *conf;
    char *path;
    uint64_t excludes_digest;
    struct alarm *alarm;
    struct ledger_refill *refill; /* while the alarm gets its ledger back; or NULL */
    bool is_losing;               /* the alarm's loss has not settled */
    bool lacks_only_damage;       /* the held removals only wait for the alarm's end */
    bool sheds_damage;            /* the copy has such files, so a snapshot would count them */
    struct {
        bool is_found;
        uint64_t search_ms; /* until then, that answer holds */
    } later_work;
    struct version_gap version_gap;
    struct folder_away away;
    struct folder_refusal refusal;
    uint64_t missing_after; /* the content id at which the search for lost content goes on */
    uint64_t expected_ms;   /* the watcher should have reported by this journal_listening_ms() */
    uint64_t lags_ms;       /* without a report of a current copy, the folder lags from then on */
    uint64_t flushes, accepts, accepted_hash;
    bool has_reported; /* to this process */

    /* From the last report. */
    uint64_t watcher, alive_until_ms, current_ns, flushed, held, held_hash;
    uint64_t copied_ns; /* when its first copy was complete; or 0 */
    uint64_t idle_seq;  /* as in struct idle_watchers */
    bool is_unplugged, has_compared;
    bool lacks_space; /* on the primary, for the file that `trouble` names */
    bool is_local;    /* the watcher runs on our machine, so it may serve */
    enum health_code code;
    char trouble[FOLDER_TROUBLE_BYTES], held_paths[FOLDER_LIST_BYTES];
    uint64_t left_out;
    char left_out_paths[FOLDER_LIST_BYTES];
    uint64_t incomplete;
    char incomplete_path[FOLDER_TROUBLE_BYTES];
    uint64_t locked;
    char locked_path[FOLDER_TROUBLE_BYTES];
    char busy_paths[FOLDER_LIST_BYTES];
    char busy_path[PATH_BYTES_MAX + 1]; /* for the facts */
    struct only_copies only_copies;     /* likewise */
    char unit[UNIT_NAME_BYTES];
};

enum watcher_state folder_watcher_state(const struct journal *, const struct watched_folder *);
bool folder_has_left(const struct journal *, const struct watched_folder *);
bool folder_is_away(struct journal *, struct watched_folder *); /* has left, and is excused */
bool folder_awaits_watcher(struct journal *, const struct watched_folder *); /* since a recovery */
uint64_t folder_last_sync_ns(struct journal *, const struct watched_folder *);
void folder_review_alarm(struct journal *, struct watched_folder *);

/* folder_undone.c */
void folder_undone_follow(struct journal *, struct watched_folder *);  /* after each review */
bool folder_has_later_work(struct journal *, struct watched_folder *); /* than its alarm's loss */
/* Return the held paths of the report that may change, as in FOLDER. The caller frees them. */
struct bytes folder_undone_release(struct journal *, struct watched_folder *,
    const struct message_folder_report *);

/* folder_refill.c */
void folder_refill_drop(struct watched_folder *);

#endif

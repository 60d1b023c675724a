#ifndef ACTORS_JOURNAL_FEED_FEED_INTERNAL_H
#define ACTORS_JOURNAL_FEED_FEED_INTERNAL_H

/*
 * feed_internal - the state of all feeds, and the functions that only this folder calls. feed.h
 * explains the feed and lists the files, and state.h has the state of one backup.
 */

#include "actors/journal/feed/feed.h"

enum { AHEAD_MAX = 32768 }; /* applied rows after the cursor that the journal remembers */

/* A row of this session, until its result has come and the cursor has passed. */
struct offer {
    UT_hash_handle hh;
    uint64_t position;
    uint64_t unanswered, bytes;
    bool is_in_turn, is_applied;
    bool counts; /* in the status */
};

struct feeds {
    struct feed at[BACKUPS_MAX];
    unsigned prunes[BACKUPS_MAX]; /* unanswered; a reload ends them under their old index */
    uint64_t assignments;         /* so far */
    uint64_t checkpoint_position; /* the end of the catalog when the newest checkpoint began */
    bool has_more_to_forget;      /* that checkpoint has dropped only some of the tombstones */
    struct wait *waits;
    struct poll *polls;
    uint64_t opened_s; /* regions.c */
    struct limit_request *limit_requests;
    struct folder_source *folders; /* placeholders.c */
    bool has_new_limits;           /* since the last checkpoint */
    struct bytes early_changes;    /* macs.c */
    struct sole_copy_search {      /* away.c: up to the position, no file depends on this set */
        uint64_t epoch, away, position;
    } sole_copies;
    struct current_kit {
        struct bytes sealed;              /* empty: the server has no root key */
        uint8_t hash[CONTENT_HASH_BYTES]; /* of the plain kit */
        uint64_t checked_ms;
    } kit;
    struct sent_record { /* folder_records.c */
        bool is_loaded, is_recovered;
        struct bytes packed, unclaimed, unwatched;
        uint64_t made_ns, epoch; /* of the record; with the epoch 0, it is outdated */
        uint64_t position;       /* the end of the catalog when we last looked for news */
    } folder_record;
};

/* Return the offer of the row at this position, or NULL. */
static inline struct offer *
feed_offer_at(const struct feed *feed, uint64_t position)
{
    struct offer *offer;

    HASH_FIND(hh, feed->session.offers, &position, sizeof position, offer);
    return offer;
}

/* folder_records.c: return the packed record of this moment, which is empty if no folder was ever watched. */
struct view folder_records_current(struct journal *);
bool folder_records_has_met(struct journal *, unsigned backup);

/* leader.c */
void leader_take_progress(struct journal *, unsigned backup, const struct message_progress *);
/* Return the position that all members of the cluster have reached; 0 without a cluster. */
uint64_t leader_stable(const struct journal *);
/* Queue a message for a backup until its rows are stable. False: the caller sends it now. */
bool leader_holds_back(struct journal *, unsigned backup, const struct message *message,
    struct body *take);

/* feed.c */
void feed_log_state(struct journal *, unsigned backup);

/* macs.c */
uint64_t macs_of_state(struct journal *, uint64_t wall_ns); /* of journal_settled_seq(); or 0 */

/* kits.c */
void kits_assign(struct journal *, unsigned backup); /* between the ASSIGN and the TUNE */
void kits_watch(struct journal *);                   /* kits_renew(), but not too often */

/* limits.c */
void limits_load(struct journal *, unsigned backup, bool is_added_again);
void limits_take_disk_state(struct journal *, unsigned backup, uint64_t disk_state);
void limits_save(struct journal *, unsigned backup);
void limits_follow_clock(struct journal *, unsigned backup);
void limits_close(struct journal *);

/* pending.c */
bool feed_may_have_point(const struct journal *,
    unsigned backup); /* it has all rows and older files */
bool feed_rules_exclude(const struct journal *, unsigned backup, const struct catalog_row *);
bool feed_is_ahead(const struct feed *, uint64_t position); /* applied before its turn */
bool feed_is_counted(const struct journal *, unsigned backup, const struct catalog_row *);

/* narrow.c: return the narrow backups that an AWAIT need not wait for. */
uint64_t narrow_unconcerned(struct journal *, const struct message_await *);

/* away.c */
void away_note_seen(struct journal *, unsigned backup, bool is_leaving);
bool away_is_in_time(const struct conf_backend *, const struct place_record *);
/* Find a file at or below the path that only backups of this set get. */
bool away_find_sole_copy(struct journal *, uint64_t away, const char *path,
    char uri[URI_BYTES_MAX + 1]);

/* placeholders.c */
#define FOLDER_IS_ABSENT UINT64_MAX /* it may lack its files, and the verdict says why */
/* Return since when the folder of a file can supply it; 0 if there is no such folder. */
uint64_t feeds_folder_back_ns(const struct journal *, const char *path);
void feeds_free_folders(struct journal *);

/* pins.c */
uint64_t feed_point_age_ms(struct journal *, unsigned backup); /* as in LAG */
bool pins_begin(struct journal *, unsigned backup); /* pins the offered rows if the point is old */
void pins_review(struct journal *, unsigned backup, bool is_disk_full);
void pins_end(struct journal *, unsigned backup);

/* offers.c */
/* Offer a row out of turn. The op may have the content, or is NULL. False: the row must wait. */
bool feed_offer_now(struct journal *, unsigned backup, const struct catalog_row *,
    const struct op *, bool is_awaited);
void feeds_offer_change(struct journal *, const struct op *, uint64_t position);

/* waits.c */
void waits_note_applied(struct journal *, unsigned backup, const char *path, uint64_t position);
void waits_free(struct journal *);

/* places.c */
#define RETIRED_INFIX " retired as " /* in the name of a disk that a backup no longer uses */
struct place_record place_record_load(struct catalog *, uint32_t id);
void place_record_save(struct journal *, unsigned backup);
/* Return true if a disk has left so long ago that nobody should wait for it. */
bool place_is_long_gone(const struct place_record *);
bool feed_is_disk_of(const struct catalog_backup *, const char *backup);

#endif

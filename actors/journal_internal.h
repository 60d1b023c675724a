#ifndef ACTORS_JOURNAL_INTERNAL_H
#define ACTORS_JOURNAL_INTERNAL_H

/*
 * The journal's own state, shared by
 *
 *     journal.c         the actor: group commit, sending
 *     group.c           what is made durable together
 *     promises.c        from a COMMIT to its record, and what the primary answers
 *     checkpoint.c      when records may go
 *     recovery_open.c   what a start opens
 *     recovery.c        what a start finds and does
 *     versions.c        the newest change of each path
 *     survey.c          what operators and waiters are told
 *     routes.c          which backups may answer a read
 *     sheets.c          which directories OpenViking is told of
 *     away.c            redirected files: what is known of them
 *     offload.c         and how they leave the primary, and come back
 *     litter.c          and what backups keep of them for nobody
 *     maps.c            and what OpenViking is told of them
 *     compare.c         what is found where a backup is compared with the primary
 *     extras.c          files that only a backup has
 *     arrange.c         files that go to where policies have them by now
 *     older.c           files that a backup leaves out, as they are older
 *     outages.c         what the log says of a backup that is down
 *     silence.c         a backup whose place hangs
 *     heirs.c           who waits, when another journal follows
 */

#include "actors/catalog.h"
#include "actors/journal.h"
#include "actors/ledger.h"
#include "actors/wait.h"
#include "base/wal.h"

#include <uthash.h>

enum record_type { RECORD_PROMISE = 1, RECORD_ABORT = 2, RECORD_NOTED = 3, RECORD_OWED = 4 };

enum { RECORD_HEADER_ROOM = 16384 }; /* bytes of a packed PROMISE: three paths and some */

enum ticket { TICKET_CHECKPOINT = 1, TICKET_RENAME = 2 };

/* Attempts that are not seqs: changes of the journal's own on the primary. */
#define OWN_ATTEMPT (UINT64_C(1) << 63)

/* A question of older.c to the reader. */
#define OLDER_TICKET (UINT64_C(3) << 62)

/* A change between its COMMIT and the primary's answer. */
struct op {
    UT_hash_handle hh;      /* by seq */
    struct op *prev, *next; /* in journal.group, .aborted or .deferred */
    uint64_t seq, request;
    enum change_kind kind;
    char *path, *to, *stage;
    uint64_t size, mtime_ns, inode, targets, compared, acks, timeout_ms;
    uint64_t kept; /* STUB, and RENAME of one */
    uint32_t mode;
    uint8_t hash[CONTENT_HASH_BYTES];
    bool has_hash, is_sealed; /* the body is */
    bool is_anew;             /* RECALL: as it says */
    struct body body;         /* of a STUB: its keepers */
    struct report report;     /* aborted: why */
    enum outcome outcome;
};

/* A stage that a checkpoint makes needless. */
struct stage_left {
    struct stage_left *next;
    uint64_t seq;
    char path[];
};

/* A record that must be there, and is not durable yet. */
struct note {
    struct note *next;
    enum record_type type;
    size_t length;
    char bytes[];
};

/* What was not logged of a backup's failures, so as not to flood. */
struct failure_log {
    uint64_t untold, quiet_ms, quiet_until_ms;
};

/* A backup is down, or has not yet what was changed meanwhile; actors/outages.c. */
struct outage {
    uint64_t since_ms; /* 0: there is none */
    uint64_t up_ms;    /* since when it is up again, or 0 */
    uint64_t look_ms;  /* when to look how far it is */
    uint64_t applied;  /* as it counted when that began */
};

/* A backup's store was asked and has said nothing since; actors/silence.c. */
struct silence {
    uint64_t since_ms; /* 0: it has answered */
    uint64_t ask_ms;   /* when to ask it again */
};

struct errand; /* something asked of a backup, or of the router, for a redirected file */

/* Redirected files that are on their way. */
struct moves {
    bool are_used;    /* policies redirect some, or did */
    uint64_t swept;   /* backups that were told what is still wanted */
    uint64_t unswept; /* those that are to be told again after the next checkpoint */
    uint64_t made_up; /* the last name of content that no change has given it */
    uint64_t doubted; /* an open file up to this change may have a keeper that nobody knows */
    struct errand *errands;
    size_t recalls;                         /* of them, files that are coming back */
    uint64_t resting_until_ms[BACKUPS_MAX]; /* a backup that has failed an errand */
    uint64_t unfit_until_ms[BACKUPS_MAX];   /* one that can keep nothing; all else it may do */
    uint64_t due_ms;              /* when to look at them again; UINT64_MAX: nothing is open */
    uint64_t rest_ms;             /* the last wait for that */
    uint64_t after, litter_after; /* where to go on */
    uint64_t tidy_after;          /* the same; UINT64_MAX: there is nothing to tidy up */
    struct map *maps;             /* directories whose map is out of date */
    struct op *later; /* to be noted when the checkpoint under way is made; see away.c */
};

/* Files that go to where policies have them by now; see arrange.c. */
struct arranging {
    bool is_on, is_asked; /* for a page of the primary's tree */
    bool is_through;      /* the last page has come */
    bool is_right;        /* this time nothing was wrong so far */
    bool is_over;         /* and no more is to come: it has ended when a checkpoint says so */
    char *after;          /* where the next page begins, or NULL */
    size_t checks;        /* of backups, under way */
    uint64_t moved;
    uint64_t request; /* the router's, to be answered when the wish is durable; or 0 */
    uint64_t due_ms, rest_ms;
    unsigned failures; /* in a row, to get the next page */
    uint64_t since;    /* the last change before this time through */
    uint64_t closed;   /* directories that could not be listed, this time through */
    char *closed_last; /* of those, or NULL */
};

/* Files that were there before a backup that leaves them out. */
struct older {
    bool is_counting, is_asked; /* for a page of the primary's tree */
    char *after;                /* where the next page begins, or NULL */
    uint64_t due_ms;
    uint64_t files, than_seq; /* those are older than this change; 0: none is left out */
};

struct journal {
    struct host *host;
    const struct conf *conf;
    const struct backend_kind *primary_kind;
    struct backend_args primary;
    struct loan *loan; /* of its store's handle, or NULL */
    struct journal_backup backups[BACKUPS_MAX];
    uint32_t ids[BACKUPS_MAX]; /* stable, by index */
    unsigned backup_count;

    int directory_fd; /* of the segments */
    struct failure_log failures[BACKUPS_MAX];
    struct outage outages[BACKUPS_MAX];
    struct silence silences[BACKUPS_MAX];
    struct older older[BACKUPS_MAX];
    uint64_t excluded[BACKUPS_MAX]; /* changes that policy kept from it */
    struct wal *wal;
    struct catalog *catalog;
    struct ledger *ledger;
    uint64_t next_seq;
    uint64_t next_own;
    uint64_t epoch; /* of this run, or after this reload */

    struct op *ops;      /* promised, not yet answered by the primary */
    struct op *group;    /* appended, not yet durable */
    struct op *aborted;  /* their ABORT is appended, not yet durable */
    struct op *deferred; /* behind the rename of a directory */
    struct op *renaming; /* waits for all before it to be durable */
    bool rename_asks;    /* for that flush, once the group is applied */
    struct wait *waits;
    struct stage_left *stages;
    bool is_broken;

    uint64_t noted_ms;      /* since when applied changes wait to be made durable; 0: none do */
    bool has_owed;          /* what journal_owe appended is not durable yet */
    struct note *notes;     /* each ABORT and OWED that is not */
    uint64_t full_until_ms; /* there was no space for another segment; 0: there was */

    uint64_t checkpoint_seq; /* the last one's */
    bool is_checkpointing;   /* one is under way */
    bool has_maps;           /* and they are written */
    uint64_t pending_seq;    /* and goes up to here */
    uint64_t pending_segment;
    bool is_finishing; /* the supervisor waits for the last one */
    uint64_t pause;    /* that it is for, or 0 */
    uint64_t settle;   /* the pause that somebody prepares by a checkpoint, or 0 */
    bool is_successor; /* of another journal, while the rest of the server goes on */
    uint64_t dirty_ms; /* when the first change after the last checkpoint was promised */

    uint64_t spared; /* backups that nobody compares or reads in this run; see recovery.c */
    struct moves moves;
    struct arranging arranging;
    struct redo *redo;     /* recovery is under way, or NULL */
    struct sheets *sheets; /* or NULL: nothing is written for OpenViking */
};

/* journal.c */
void journal_break(struct journal *, const struct report *);
uint64_t journal_kind(const struct op *);
void journal_apply(struct journal *, const struct op *, uint64_t attempt);
void journal_flush(struct journal *, enum ticket);
/* The last change that the primary has, with all before it: those under way come behind. */
uint64_t journal_done_seq(const struct journal *);
void journal_own_change(struct journal *, enum change_kind, const char *path);
void journal_log_failure(struct journal *, unsigned backup, const struct message_applied *);

/* group.c */
void group_commit(struct journal *);
uint64_t group_due_ms(const struct journal *);
void group_forget_notes(struct journal *);
/* The journal goes on: there was only no space for its next segment. */
bool journal_is_full(const struct journal *, const struct report *);
void journal_append_note(struct journal *, enum record_type, const struct message *);
void journal_append_noted(struct journal *, unsigned backup, uint64_t seq);

/* promises.c */
void op_free(struct op **);
void on_commit(void *, struct envelope *);
void tell_refused(struct journal *, const struct op *, enum outcome, const struct report *);
void primary_applied(struct journal *, const struct message_applied *);
void ask_rename(struct journal *);
void rename_flushed(struct journal *, const struct message_flushed *);
/*
 * A backup has something else at the path than the primary, by no change that a start would find in
 * the journal.  `kind` as for ledger_compare: PUT, or REMOVE_TREE for all that is below, too.
 */
void journal_owe(struct journal *, unsigned backup, enum change_kind, const char *path,
    uint64_t size);
/* The record of that alone: the ledger knows. */
void journal_note_owed(struct journal *, unsigned backup, enum change_kind, const char *path,
    uint64_t size);
void journal_keep_stage(struct journal *, uint64_t seq, const char *path);
/* Their stable ids, 4 bytes each, little-endian; returns how many bytes. */
size_t journal_ids(const struct journal *, uint64_t targets, char *ids);
/* Of the backups named by their stable ids, those that there are. */
uint64_t journal_targets(const struct journal *, struct view ids);

/* versions.c */
void version_note(struct journal *, const struct op *);
/* For who fetches the file, and tells others what it has; nothing if it is small, or not known. */
void version_tell_hash(struct journal *, const char *path, uint64_t size, struct body *);

/* checkpoint.c */
void on_finish(void *, struct envelope *);
void on_settle(void *, struct envelope *);
void checkpoint_consider(struct journal *);
void checkpoint_begin(struct journal *);
void checkpoint_flushed(struct journal *, const struct message_flushed *);

/* recovery_open.c */
enum outcome recovery_open(struct journal *, const struct journal_args *, struct report *);
/*
 * Whose place that is, by index; backup_count: nobody's.  A store that hung when it was replaced may speak late,
 * and its number is another backup's by now: so the name counts, if it still means the same place.
 */
unsigned backup_at(const struct journal *, struct view name, struct view place);
void on_placed(void *, struct envelope *);

/* recovery.c */
void recovery_applied(struct journal *, const struct message_applied *);
void recovery_checkpointed(struct journal *);
void recovery_close(struct journal *);

/* routes.c */
void on_mend(void *, struct envelope *);
void on_route(void *, struct envelope *);
size_t routes_fresh(struct journal *, const char *path, char order[BACKUPS_MAX]);

/* sheets.c */
void sheets_open(struct journal *);
void sheets_close(struct journal *);
/* The global state names this one. */
void sheets_foretold(struct journal *, uint64_t next_seq);
/* There is a log that says that something is lacking. */
void sheets_found(struct journal *, const char *directory);
void sheets_moved(struct journal *, const char *path, const char *to);
void on_scribed(void *, struct envelope *);

/* sheets_tell.c */
void sheets_committed(struct journal *);
void sheets_consider(struct journal *);
bool sheets_finished(struct journal *);

/* away.c */
void away_open(struct journal *);
/* A change that the primary has, in the books of redirected files. */
void away_note(struct journal *, const struct op *);
/* What failed there may have been done all the same, and the stub hides it. */
void away_doubt(struct journal *, const char *path);
void on_left(void *, struct envelope *); /* litter.c */
/* A name for content that no change has given one: above all seqs, and new. */
uint64_t kept_made_up(struct journal *);
uint64_t kept_now(void); /* above all of those that were made up until now */
/* What had to wait for the end of a checkpoint. */
void away_catch_up(struct journal *);
/* A STUB may be promised: nothing has changed since it was asked for; its keepers go with it. */
enum outcome away_check(struct journal *, struct op *, struct report *);
/* Tell the primary which stubs there are. */
enum outcome away_load(struct journal *, struct report *);
void on_locate(void *, struct envelope *);
void on_recall(void *, struct envelope *);

/* maps.c */
#define MAP_NAME ".redirect.json"
enum map_state {
    MAP_IS_CURRENT,
    MAP_IS_OLD,
    MAP_IS_FROZEN, /* it may say what nobody else does */
};
void map_changes(struct journal *, const char *path); /* a stub at path came or went */
/* Likewise, but nothing in the journal says so: it is written only when the catalog has it. */
void map_loses(struct journal *, const char *path);
void maps_moved(struct journal *, const char *path, const char *to); /* of a directory */
void map_freeze(struct journal *, const char *directory); /* it stays as it is in this run */
bool maps_are_frozen(const struct journal *);             /* some are */
bool maps_write(
    struct journal *); /* before the last flush of a checkpoint; false: there is none to write */
void map_noted(struct journal *, const char *path, enum outcome); /* of the map itself */
void maps_open(struct journal *);
/* A checkpoint is about to: of what it has, these maps do not tell all. */
void maps_commit(struct journal *);
void maps_committed(struct journal *);
enum map_state map_state(struct journal *,
    const char *directory); /* as the last checkpoint has it */
void map_write_later(struct journal *, const char *directory);
void maps_free(struct journal *);

/* offload.c */
void moves_soon(struct journal *);
uint64_t moves_work(struct journal *);                                /* when it is due again */
bool moves_applied(struct journal *, const struct message_applied *); /* false: not theirs */
void moves_flushed(struct journal *, const struct message_flushed *);
/* A change of the primary that nobody was promised: a map. */
void moves_note(struct journal *, const char *path, const struct message_apply *,
    struct body *take_body);
void moves_free(struct journal *);
void moves_recall(struct journal *, const struct op *);
/* What the backup with that id kept, this one does: it is the same place. */
void moves_inherit(struct journal *, uint32_t id, unsigned backup);

/* litter.c */
void litter_committed(struct journal *);

/* arrange.c */
void arrange_open(struct journal *);
void arrange_close(struct journal *);
void arrange_commits(struct journal *); /* a checkpoint is about to */
void arrange_committed(struct journal *);
void on_rearrange(void *, struct envelope *);
void arrange_walked(struct journal *, const struct message_walked *, struct view places);
uint64_t arrange_work(struct journal *); /* when it is due again */
uint64_t outages_work(struct journal *); /* the same */

/* older.c */
void older_know(struct journal *, unsigned backup, bool is_counted);
uint64_t older_work(struct journal *); /* the same */
void older_walked(struct journal *, const struct message_walked *, struct view places);
bool older_has(const struct journal *, unsigned backup, const struct catalog_version *);
void older_close(struct journal *);

/* silence.c */
uint64_t silence_work(struct journal *);                /* the same */
void silence_broken(struct journal *, unsigned backup); /* its store has said something */

/* compare.c */
void on_walked(void *, struct envelope *);
void on_passed(void *, struct envelope *);

/* extras.c */
void on_extra(void *, struct envelope *);
/* The files that a backup holds below the path, each with its NUL; false: too many to tell. */
bool extras_tell(struct journal *, unsigned backup, const char *path, struct body *);
void extras_survey(struct journal *, const struct message_survey *);
uint64_t extras_prune(struct journal *, struct view backup); /* how many files */

/* heirs.c */
void heirs_tell(struct journal *);
void heirs_take(struct journal *, struct envelope *const *told, size_t count);

/* survey.c */
void on_survey(void *, struct envelope *);
void on_await(void *, struct envelope *);
void on_give_up(void *, struct envelope *);
void on_revive(void *, struct envelope *);
void on_returned(void *, struct envelope *);
void on_reached(void *, struct envelope *);
void tell_waited(struct journal *, struct wait *, bool is_late);
/* A COPY for each backup of the wait, packed. */
void pack_copies(struct journal *, const struct wait *, struct body *);

#endif

#ifndef CLIENT_RESTORE_STEP_H
#define CLIENT_RESTORE_STEP_H

/*
 * step - the work on one path, and all else that the parts of a restore (restore.h) share.
 *
 *     restore.c      visits the paths of that time, and then those that came later
 *     survey.c       looks at both trees first, and changes nothing
 *     requests.c     lists them, and passes on the events
 *     time.c         chooses the time if the user has given none
 *     step.c         finds a path's version and the other facts for plan.h, and acts on the answer
 *     database.c     does that for the parts of a SQLite database together
 *     older.c        falls back on an older version if no backup has the wanted one
 *     removals.c     finds the other restores that the user may want
 *
 * They reach the tree only through a struct target. primary.c is one, and these make up the other:
 *
 *     folder.c       the files of a watched folder
 *     walk.c         lists it, without all that its watcher leaves out
 *     directories.c  creates its directories, and checks the existing ones on the way
 *     owners.c       gives its entries their owners, modes, ACLs and attributes
 *     names.c        checks that the stored numbers mean the same users on this machine
 *     shared.c       finds the other names and the mounts of a file that we replace
 *     note.c         lets an interrupted restore go on
 */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/database.h"
#include "base/text_set.h"
#include "client/backups/rollback.h"
#include "client/described.h"
#include "client/restore/note.h"
#include "client/restore/plan.h"
#include "client/restore/restore.h"
#include "client/result.h"
#include "client/tree/writer.h"

struct restore_owners {
    struct usual_owners now, then; /* for the primary's entries, and for the backups' */
    uint64_t then_since_ns;        /* when the top got the latter; UINT64_MAX: never */
    bool is_then_unvouched;
    struct text_set *checked; /* by names.c */
    struct bytes renumbered;  /* likewise */
};

struct restore_folder {
    int top_fd;                /* -1 while the folder itself is missing */
    int sign_fd;               /* see client/tree/restoring.h; or -1 */
    struct text_set *unstored; /* directories that the primary lacked when we came to them */
    struct directories directories;
    struct known_directory *known_directories;
    struct restore_owners owners;
    struct text_set *cleaned;   /* directories without the leftovers of a killed restore */
    struct text_set *unvouched; /* paths that have had that event */
    struct shared_files *shared;
    struct note note;
};

/* The backups' listing of the tree, which each pass needs. */
struct kept_tree {
    struct bytes entries; /* of struct earlier_entry *, each on the heap */
    size_t bytes;         /* that these need together */
    bool is_complete;
};

struct restore {
    const struct restore_options *options;
    struct restore_result *result;
    const struct target *target;
    struct rollback rollback; /* has the time, and the connections for the work outside of tasks */
    struct tasks *tasks;      /* while we visit the tree; otherwise NULL */
    bool asks_backups;
    bool only_checks; /* this pass looks for obstacles, and changes nothing */
    bool is_large;    /* enough for a line that says how to go on */
    bool may_pass;    /* a failure may, if the command is repeated */

    struct text_set *seen;          /* the paths of that time, as far as we have come */
    struct text_set *gaps;          /* others, which may have had a version that no backup has */
    struct text_set *logged;        /* the paths beside which we have seen the name of a log */
    struct text_set *databases;     /* those of them that we have visited; they come last */
    struct text_set *blocked;       /* files that have to wait until a directory is taken away */
    struct bytes stamps;            /* of the files of that time, sorted; see survey.c */
    struct bytes later_directories; /* each path with a NUL, parents first */
    struct kept_tree tree;
    struct restore_folder folder;
};

struct step {
    struct restore *restore;
    struct rollback rollback; /* with the task's connections, and the time of `wanted` */
    char *path, uri[URI_BYTES_MAX + 1];

    struct described present;            /* on the primary; without an entry, its `uri` is NULL */
    struct earlier_entry *listed;        /* the backups' answer, which may be an absence; or NULL */
    const struct knarr_entry *wanted;    /* one of these two; NULL: the path did not exist */
    const struct earlier_entry *earlier; /* `listed`, if that is the one */
    struct plan_facts facts;
    uint64_t uncounted_bytes;   /* for the progress */
    bool has_vacated;           /* its old file is gone already */
    bool is_in_moved_directory; /* or in a new one */
    bool is_silent;             /* about success */

    struct knarr_result result; /* the failure so far */
    bool is_unreadable;         /* that failure is the server's, when it should send the content */
    int error;                  /* or this errno, of the act below */
    const char *act;

    struct rollback_path stored; /* on the primary */

    /* In a folder. */
    struct tree_file local;
    struct existing_entry existing;
    uint8_t hash[CONTENT_HASH_BYTES]; /* of that entry, once we have read it */
    struct swap swap;
    bool has_swap, has_metadata;
    struct metadata metadata; /* of `wanted` */
    mode_t doubted_rights;    /* if that is unknown: those that it may not have had */
    bool has_later_group;     /* a later version tells us the likely group */
    gid_t later_group;
    bool is_unvouched; /* root has only a stranger's word for `wanted` */
};

/* An entry that the tree has now. */
struct target_entry {
    const char *path;
    uint64_t size; /* or 0 */
    bool is_directory;
    bool is_protected; /* on another mount, so we may not take it away */
    bool has_moved;    /* with a directory above it, which has come or changed since the time */
    bool is_excluded;  /* a file that we must not even name, unless it belongs to a database */
};

typedef void target_visit(struct restore *, const struct target_entry *);

/*
 * The tree that we restore. A call that fails sets the step's `result`; one that succeeds reports
 * its event. In a dry run, nobody calls `fetch`, `publish` and `take_away`.
 */
struct target {
    bool (*has)(struct restore *, const char *path);
    void (*list)(struct restore *, target_visit *); /* all below the named path, parents first */

    void (*look)(struct step *); /* sets `now` */
    bool (*has_content)(struct step *);
    bool (*has_writer)(struct step *);
    bool (*seems_older)(struct step *); /* than the time, although the server saw it only later */
    bool (*begins_with)(struct step *, struct view);

    void (*keep)(struct step *);           /* a file or a directory: see to its metadata */
    void (*make_directory)(struct step *); /* perhaps in the place of a file */
    bool (*may_change)(struct step *);     /* as far as we can tell beforehand */
    bool (*fetch)(struct step *);          /* get ready to publish, but change nothing */
    bool (*publish)(struct step *);
    bool (*take_away)(struct step *); /* a file, or a directory if it is empty */
    void (*release)(struct step *);   /* what the other calls have left in the step */
    void (*finish)(struct restore *);
};

extern const struct target folder_target, primary_target;

/* requests.c */
bool restore_is_within(const char *path, const char *top); /* or equal */
bool restore_skips(const struct restore *, const char *path);
void restore_emit(struct restore *, struct restore_event);
/* Report a failure that concerns no single path, and clear the result. True: there was none. */
bool restore_check(struct restore *, struct knarr_result *);
/* Like earlier_list(), with restore_check() and the caller's `on_backup`. */
bool restore_list_earlier(struct restore *, struct earlier_listing *);
/* Describe a path on the primary. False: it is not there. */
bool restore_describe(struct restore *, const char *path, struct described *);
/* Visit the backups' paths of the time. False: they do not reach it, or were not asked. */
bool restore_list_backups(struct restore *, enum history_scope,
    bool (*visit)(void *context, const struct earlier_entry *), void *context);
void restore_forget_tree(struct restore *);
/* Visit the primary's entries below the named path, parents first, without their details. */
void restore_list_primary(struct restore *, target_visit *);

/* survey.c */
bool restore_survey(struct restore *); /* true: the restore is large */
/* If the file has the name of a log, note that the one beside it may be a database. */
void restore_note_log(struct restore *, const char *path);
/* Return true if the tree had a file with this name, size and time, in any directory. */
bool restore_had_file(const struct restore *, const char *path, uint64_t size, uint64_t mtime_ns);

/* time.c */
/* Set the time for a restore without one; it stays 0 if only the primary's files are wanted. */
void restore_choose_time(struct restore *);

/* step.c */
/* `listed` is the backups' answer, or NULL; the step takes it. The model lends its connections. */
struct step *step_new(struct restore *, const struct rollback *model, const char *path,
    struct earlier_entry *take_listed);
/* The same, but ask the backups if that is needed. */
struct step *step_find(struct restore *, const struct rollback *model, const char *path);
void step_free(struct step **);
/* Want this version of the backups instead, or with NULL none. */
void step_want(struct step *, struct earlier_entry *take, struct earlier_time);
void step_want_listed(struct step *);
void step_emit(const struct step *, enum restore_event_kind);
/* Report that the entry is created, replaced or taken away. `aside` may be NULL. */
void step_report_change(struct step *, const char *aside);
void step_fail(struct step *, const char *act, int error); /* locally */
void step_count_bytes(void *step, uint64_t count);
/* Read the wanted version, like knarr_get(). False: the step has failed. */
bool step_read(struct step *, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context);
/*
 * If the disk is full, wait until the other tasks have freed the files that they replace, and return
 * true.
 */
bool step_awaits_room(const struct step *, int error);

bool step_needs_rescue(struct step *);
bool step_rescue(struct step *); /* false: the step has failed */
enum plan_action step_decide(struct step *);
bool step_fetch(struct step *);
/* The last resort for a file that does not fit beside the one that it replaces, in three parts. */
bool step_lacks_room(const struct step *); /* and the user has given up the old content */
bool step_can_read(struct step *);         /* the wanted version */
bool step_vacate(struct step *);           /* remove the old file */
void step_act(struct step *, enum plan_action);
void step_attempt(struct step *); /* decide and act */
void step_end(struct step *);     /* report its failure, if any */
void step_run(struct step *);     /* all of that */

/* database.c */
void database_restore(struct restore *, const struct rollback *model, const char *path);

/* older.c */
/* Follow up on a version that could not be read. False: we know no more than that failure. */
bool step_fall_back(struct step *);

/* removals.c */
void restore_find_hints(struct restore *);

/* ---- only in a folder ---- */

/* folder.c */
bool restore_folder_open(struct restore *); /* false: the error is reported */
void restore_folder_close(struct restore *);
const char *restore_below_top(const struct restore *, const char *path);
bool restore_folder_is_empty(const struct restore *);
bool restore_is_untouched(const struct restore *, const struct stat *); /* since the time */
/* Return true if a connected backup will keep this content of the path as a version. */
bool step_stays_as_version(struct step *, const uint8_t hash[CONTENT_HASH_BYTES]);
/* Delete what the earlier runs have set aside: in one directory, or in the named one and all above it. */
void restore_give_up_in(struct restore *, const char *directory);
void restore_give_up_above(struct restore *);
/* Call this whenever we have created the entry, or changed its content, owner or mode. */
void step_note_change(const struct step *);

/* walk.c */
void restore_walk_folder(struct restore *, target_visit *);

/* directories.c */
/* Give an empty top its stored owner, mode and ACL. */
void restore_prepare_top(struct restore *);
void step_make_parents(struct step *);
void step_make_directory(struct step *);
void step_keep_directory(struct step *);
/*
 * Check the directories above the step's entry, and correct them with `overwrites`. `directory` is the
 * open one that the entry goes into, or -1. True: somebody may reach the entry who could not before.
 */
bool step_is_exposed(const struct step *, int directory);
/* Give the restored directories their times, and take back our right to write, durably. */
void restore_finish_directories(struct restore *);
void restore_forget_directories(struct restore_folder *);

/* owners.c */
void restore_find_usual_owners(struct restore *); /* once the time is chosen */
/* Parse a version, without a request. End with metadata_fini(). */
struct metadata restore_parse_metadata(struct restore *, const struct knarr_entry *,
    bool is_from_primary);
void step_load_metadata(struct step *); /* from `wanted`, after a look at the entry */
/*
 * Complete the step's metadata for an entry that we are about to create in this open directory. Call it
 * between two requests.
 */
void step_prepare_metadata(struct step *, int directory);
/* Report what metadata_apply() could not set. */
void step_note_shortfalls(const struct step *, unsigned shortfalls);

enum update { UPDATE_NEEDLESS, UPDATE_DONE, UPDATE_FAILED };

/* Give the existing entry its metadata, and report that. What the disk cannot have is needless. */
enum update step_update_metadata(struct step *);
/* Compare the existing entry with the step's metadata. */
bool step_has_other_metadata(const struct step *);
/* Return true if the existing entry has another owner, or gives somebody more than the step's metadata. */
bool step_is_less_private(const struct step *);
/* The other way round: step_update_metadata() would give somebody a right. */
bool step_would_widen(const struct step *);
/* Return true if we must not open this directory, because we lack its version of that time. */
bool step_lacks_mode(const struct step *);
/* Report why a directory stays closed. */
void step_leave_closed(const struct step *);

/* names.c */
void restore_begin_names(struct restore *); /* checks the named path, and those above it */
void restore_check_names(struct restore *, const char *path, const struct knarr_entry *,
    bool is_from_primary);
void restore_survey_primary(struct restore *); /* checks its entries, and notes their logs */
bool restore_are_names_settled(const struct restore *); /* after those checks */
void restore_map_names(struct restore *, struct metadata *);

/* shared.c */
struct shared_files *shared_files_new(const char *directory);
void shared_files_free(struct shared_files **);
void step_note_shared(struct step *,
    bool is_replaced); /* after the existing file has lost its name */
void restore_report_shared(struct restore *);

#endif

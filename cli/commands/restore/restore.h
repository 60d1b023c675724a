#ifndef CLI_COMMANDS_RESTORE_RESTORE_H
#define CLI_COMMANDS_RESTORE_RESTORE_H

/*
 * restore - `knarr restore`, which brings files back as they were at an earlier time, while the
 * server runs. "The time" below is the one that the user has chosen. These files share the work:
 *
 *     restore.c    chooses the time, and visits the paths of that time
 *     folder.c     puts one path back into a watched folder. All others go to the primary, through
 *                  client/backups/rollback.h
 *     unfilled.c   deals with a file that only the lost folder had
 *     directories.c  creates the directories there, and checks the existing ones on the way
 *     owners.c     gives the entries there their owners, modes, ACLs and attributes
 *     names.c      first checks that the stored numbers mean the same users on this machine
 *     removals.c   lists the deleted files that have not come back, with their commands
 *     newer.c      names the files that have come into a watched folder since the time
 *     unvouched.c  names the entries that root changes on the word of a worker or a bucket alone
 *     report.c     what the user reads
 *     summary.c    shortens that for an undo in a watched folder, and writes the whole list there
 *
 * Each path is a task (client/tree/tasks.h), so many downloads overlap, and many files share a sync.
 * A task waits for its turn before it prints, which keeps the lines in the order of the paths.
 *
 * No file is removed, and no content is destroyed. After an interruption, the same command either
 * goes on, or prints the command that does.
 */

#include "base/names/moment.h"
#include "cli/line/call.h"
#include "cli/line/text_set.h"
#include "cli/output/json.h"
#include "cli/output/progress.h"
#include "client/backups/rollback.h"
#include "client/folder.h"
#include "client/tree/metadata/metadata.h"
#include "client/tree/tasks.h"

/* The entries that one notice is about. */
struct cases {
    uint64_t count;
    char *example; /* a local path */
};

struct restore_owners {
    struct usual_owners now, then; /* for the primary's entries, and for the backups' */
    uint64_t then_since_ns;        /* when the top got the latter; UINT64_MAX: never */
    bool is_then_unvouched;
    unsigned shortfalls; /* enum metadata_shortfall */
    uint64_t differing;  /* entries whose metadata --overwrite would set back */
    struct cases given_to_top, narrowed, incomplete, grown, left_to_root;
    struct cases without_mode, maybe_swapped; /* directories that only --yes opens */
};

/* The watched folder in which the named path lies. */
struct restore_folder {
    const struct folder *settings; /* NULL: the files go to the primary */
    const char *copy;              /* the path of the folder's copy on the primary */
    int top_fd;                    /* -1 while the folder itself is missing */
    struct bytes directories;      /* that get their mode and time at the end */
    int sync_error;                /* errno of a failed sync of a directory, or 0 */
    char time[MOMENT_BYTES];       /* names this run in .knarr */
    bool needs_root;               /* a file has failed because its directory is another user's */
    uint64_t unfilled;             /* files whose last content no backup has */
    bool awaits_backup;            /* such a file is left out, because a backup is away */
    struct newer_file *newer;      /* the files that have come since the time */
    struct known_directory *known_directories;
    struct restore_owners owners;
    struct bytes listed; /* the paths of the primary's directories, each with a NUL */
};

struct restore {
    struct call *writer, reader; /* reading and writing overlap, so each has a connection */
    struct rollback rollback;
    struct tasks *tasks;    /* while we visit a tree; otherwise NULL */
    struct folders folders; /* that overlap the restored tree */
    /* The paths of their copies. We find them once, because the account may change later. */
    char (*copies)[PATH_BYTES_MAX + 1];
    struct restore_folder folder;
    char top[PATH_BYTES_MAX + 1]; /* the named path; or "" */
    struct text_set *seen;        /* in a folder: the paths that we have dealt with */
    bool asks_backups;            /* false: only the primary has files to offer */
    bool is_file;                 /* the named path, at the time */
    bool is_uncertain;            /* no backup reaches the time, so paths may be missing */
    bool is_aborted;      /* the server does not answer any more, or the folder is unusable */
    bool has_named_abort; /* one error is enough, however many requests were in flight */
    bool skipped_access;  /* we left out the account with the access keys and bucket settings */
    uint64_t directories, restored, unchanged, skipped, failed;
    uint64_t newer;   /* files that came after the time */
    uint64_t younger; /* those of them that may be damaged */
    uint64_t modes;   /* the unchanged entries that have got their earlier owner or mode */
    uint64_t changed; /* the skipped files that --overwrite would replace */
    struct progress progress;
    struct json json;
    struct summary *summary;     /* takes the lines instead of stdout; or NULL */
    struct unvouched *unvouched; /* NULL until there is such an entry */
};

/* The task for one path. */
struct restore_task {
    struct restore *restore;
    struct rollback rollback; /* as that of the restore, but with the task's connections */
    char *path;
    struct earlier_entry *earlier; /* or NULL */
    uint64_t uncounted_bytes;      /* of that version, for the progress */
};

/* restore.c */
bool restore_is_within(const char *path, const char *top); /* or equal */
/* Return true if the path is in a watched folder other than the one that we write to. */
bool restore_skips(const struct restore *, const char *path);
/* Return true if we can tell which files of a watched folder have come since the time. */
bool restore_lists_newer(const struct restore *);
/* Return true if the path is missing where we restore to: in the folder, or on the primary. */
bool restore_lacks(struct restore *, const char *path);
/*
 * After a failure: if no backup has the content of the wanted version, restore the newest one
 * before it, and name the path. True: that has happened, and the failure is cleared.
 */
bool restore_older_version(struct restore_task *, const struct earlier_entry *wanted,
    struct knarr_result *failure);
/* In a watched folder: restore the missing directories above a path. */
void restore_parents(struct restore_task *, const char *path);
void restore_count_bytes(void *task, uint64_t count);
/* Return true only at the first call with this text. */
bool restore_is_first(struct restore *, const char *path);
bool restore_has_seen(const struct restore *, const char *path);
/* Return the words after "knarr restore" for a path; `time` may be NULL. The caller frees them. */
char *restore_arguments(const struct restore *, const char *path, const char *time,
    bool overwrites);

/* folder.c */
/* Begin to restore into a watched folder. False: the reason is printed. */
bool restore_folder_open(struct restore *, const struct folder *);
void restore_folder_close(struct restore *);
const char *restore_folder_below_top(const struct restore_folder *, const char *path);
/* If we may not write into another user's directory, return true, and print sudo from now on. */
bool restore_add_sudo_for(const char *directory);
bool restore_folder_lacks(const struct restore *, const char *path);
/* Return the size of the local file, or 0. */
uint64_t restore_folder_size(const struct restore *, const char *path);
/* `earlier` is the backups' answer for the path, or NULL. */
void restore_into_folder(struct restore_task *, const char *path,
    const struct earlier_entry *earlier);

/* directories.c */
/* Give an empty top its stored owner, mode and ACL. */
void restore_prepare_top(struct restore *);
bool restore_prepares_top(const struct restore *, const char *path); /* the path is such a top */
/* Create a private directory, for one whose mode at the time nobody knows. */
void restore_folder_make_parent(struct restore_task *, const char *path);
/* Give the restored directories their times, and take back our right to write, durably. */
void restore_folder_finish(struct restore *);
/* Name the directories whose owner or mode has made us close entries. False: there is none. */
bool restore_name_exposed(const struct restore *);
void restore_forget_directories(struct restore_folder *);

/* owners.c */
void restore_find_usual_owners(struct restore *); /* once the time is chosen */
/* Print what could not be set. False: the restore is not complete, and we have said how to go on. */
bool restore_report_owners(struct restore *);

/* names.c */
bool restore_check_names(struct restore *); /* false: write nothing; the reason is printed */

/* removals.c */
struct removals_left {
    uint64_t files;
    uint64_t just_before; /* those that were deleted in the minute before the restore's time */
};

struct removals_left restore_list_removals(struct restore *);
/* Print commands for the files that were written after the time, and then deleted. */
void restore_list_later_work(struct restore *);
/* Print the command that undoes the last change before the time, if there is one. */
void restore_offer_version_before(struct restore *);

/* newer.c */
void restore_note_newer(struct restore *, const char *path);
/* Report the noted files, and those that only the folder has so far. */
void restore_list_newer(struct restore *);

/* unvouched.c */
/*
 * Return true if we are root, and would have to take a stranger's word for this version. `present` is
 * the primary's entry from before we have written the path; without one, its `uri` is NULL.
 */
bool restore_is_unvouched(const struct earlier_entry *, const struct knarr_entry *present);
/* Name an entry that such a version has created or changed. Further calls for the path do nothing. */
void restore_note_unvouched(struct restore *, const char *path);
/* Print their number, and with --json their array. */
void restore_end_unvouched(struct restore *);

/* summary.c */
enum { SAMPLES_MAX = 5 }; /* of each kind */

enum summary_kind {
    SUMMARY_CREATED,
    SUMMARY_REPLACED,
    SUMMARY_SET_ASIDE,
    SUMMARY_MODE,
    SUMMARY_OWNER,
    SUMMARY_GROWN,
    SUMMARY_SKIPPED,
    SUMMARY_FAILED,
    SUMMARY_OLDER,
    SUMMARY_DOUBTED,
    SUMMARY_NEWER,
    SUMMARY_YOUNGER,
    SUMMARY_UNVOUCHED,
    SUMMARY_KINDS
};

struct summary *summary_new(struct restore *);
/* Add a line to the list. The summary shows the shorter `sample`, unless it has enough of them. */
void summary_add(struct summary *, enum summary_kind, const char *path, const char *line,
    const char *sample);
bool summary_has_enough(const struct summary *, enum summary_kind); /* false for NULL */
/* Print the summary, and free it. */
void summary_end(struct summary **);

/* report.c */
void restore_begin_report(struct restore *);
/* Count and print a failure, and clear the result. True: there was none. */
bool restore_check(struct restore *, struct knarr_result *);
/* The same for the result of one path. Its failure ends the restore only if the server is gone. */
bool restore_check_path(struct restore_task *, const char *path, struct knarr_result *);
/* `aside` is where the replaced content went, unless a backup keeps it; or NULL. */
void restore_report_file(struct restore *, const char *path, enum rollback_action,
    const char *aside);
void restore_report_newer(struct restore *, const char *path, bool is_younger);
/* Name a file whose last content no backup has. `away` may have a later version than this; or is NULL. */
void restore_report_older(struct restore *, const char *path, uint64_t since_ns, const char *away);
void restore_report_growth(struct restore *, const char *path);
/* `change` ends the line "gave PATH". */
void restore_report_metadata(struct restore *, const char *path, const char *change,
    bool is_only_mode);
/*
 * Name the path if the backups' answer may be wrong: always if they may have missed a version, and
 * otherwise only if we have used the answer.
 */
void restore_report_doubt(struct restore *, const struct earlier_entry *, bool is_used);
enum exit_code restore_end_report(struct restore *, bool lists_removals);
/* Return the path as the user knows it: a local path, or a URI. The caller frees it. */
char *restore_name(const struct restore *, const char *path);

#endif

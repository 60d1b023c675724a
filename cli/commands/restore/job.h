#ifndef CLI_COMMANDS_RESTORE_JOB_H
#define CLI_COMMANDS_RESTORE_JOB_H

/*
 * job - one path of a watched folder, with the version that it should get. Only the files that write
 * into the folder share it: folder.c, unfilled.c, directories.c, owners.c and names.c.
 */

#include "cli/commands/restore/restore.h"

#include "client/tree/swap.h"

struct job {
    struct restore *restore;
    struct restore_task *task;
    const char *path, *uri;
    struct tree_file local;
    const struct knarr_entry *wanted;
    const struct earlier_entry *earlier; /* that has `wanted`; NULL: the primary has it */
    struct metadata metadata;            /* of `wanted` */
    mode_t doubted_rights; /* if that is unknown: those that an ACL may have withheld */
    bool has_later_group;  /* a later version tells us the likely group */
    gid_t later_group;
    struct existing_entry existing;
    bool is_occupied;
    bool is_unvouched; /* see unvouched.c */
    bool is_silent;    /* about success, because another job for the path follows */
    struct swap swap;
};

/* folder.c */
/* Return the job for a path, still without a version. The caller frees `local.path`. */
struct job job_for(struct restore_task *, const char *path, char uri[URI_BYTES_MAX + 1]);
void job_fail(struct job *, const char *act, int error);
void job_report(const struct job *, enum rollback_action);
/* Call this whenever we have created the entry, or changed its content, owner or mode. */
void job_note_change(const struct job *);
/*
 * If the disk is full, wait until the other tasks have freed the files that they replace, and return
 * true.
 */
bool job_awaits_room(const struct job *, int error);

/* Give the path this version. `earlier` is as in struct job. */
void job_restore_version(struct job, const struct knarr_entry *wanted,
    const struct earlier_entry *earlier, struct knarr_result *);

/* unfilled.c */
/*
 * Follow up on the result for the primary's entry. True: no connected backup has the content of that
 * placeholder, and the result now tells of an older version, or why there is none.
 */
bool job_restore_unfilled(const struct job *, const struct knarr_entry *present,
    struct knarr_result *);

/* directories.c */
void job_restore_directory(struct job *);
/*
 * Check the directories above the job's entry, and correct them with --overwrite. `directory` is the
 * open one that the entry goes into, or -1. True: somebody may reach the entry who could not before.
 */
bool job_is_exposed(const struct job *, int directory);
/* Return true if we have just taken the entry's directory away from the entry's own present owners. */
bool job_shares_wrong_owners(const struct job *);

/* The entry that a path had at the restore's time. */
struct stored_entry {
    const struct knarr_entry *entry; /* NULL: none */
    struct described present;
    struct earlier_entry *earlier; /* that has `entry`, and that the caller frees; or NULL */
};

void stored_entry_find(struct stored_entry *, const struct restore *, struct knarr *reader,
    const char *path);

/* owners.c */
/* Parse a version, without a request. End with metadata_fini(). */
struct metadata restore_parse_metadata(const struct restore *, const struct knarr_entry *,
    bool is_from_primary);
void job_load_metadata(struct job *); /* from `wanted` */
/*
 * Complete the job's metadata for an entry that we are about to create in this open directory. Call it
 * between two requests.
 */
void job_prepare_metadata(struct job *, int directory);
/* Note what metadata_apply() could not set. */
void job_note_shortfalls(const struct job *, unsigned shortfalls);

enum update { UPDATE_NEEDLESS, UPDATE_DONE, UPDATE_FAILED };

/*
 * Give the existing entry its metadata, and report that, or the failure. What the disk cannot have is
 * needless.
 */
enum update job_update_metadata(struct job *);
/* Compare the existing entry with the job's metadata. */
bool job_has_other_metadata(const struct job *);
/* Return true if the existing entry has another owner, or gives somebody more than the job's metadata. */
bool job_is_less_private(const struct job *);
/* The other way round: job_update_metadata() would give somebody a right. */
bool job_would_widen(const struct job *);
/* Note that a grown file keeps other metadata than it had. */
void job_leave_metadata(const struct job *);
/* Return true if we must not open this directory, because we lack its version of that time. */
bool job_lacks_mode(const struct job *);
/* Note why a directory stays closed. */
void job_leave_closed(const struct job *);

#endif

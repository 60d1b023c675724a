#ifndef BACKENDS_LOCAL_LOCAL_INTERNAL_H
#define BACKENDS_LOCAL_LOCAL_INTERNAL_H

/*
 * local_internal - what the files of the local backend share. That backend implements
 * backends/backend.h for a directory on a disk, and stores each file under its own path.
 *
 *     local.c            open, close, space, and the struct backend_kind
 *     local_sync.c       flush, and durable changes
 *     local_fuse.c       what a flush must add on FUSE
 *     local_parent.c     opens the parent directory of a path, part by part
 *     local_temporary.c  writes a file atomically: create, fill, publish
 *     local_put.c        PUT
 *     local_partial.c    a temporary file that a later PUT continues
 *     local_slots.c      the parts of an upload, inside the file that they will become
 *     local_share.c      lets a new version share its unchanged blocks with the old one
 *     local_extend.c     appends to a file
 *     local_change.c     MKDIR, REMOVE, REMOVE_TREE, CHMOD
 *     local_move.c       RENAME, LINK
 *     local_tree.c       removes a file or a tree
 *     local_trash.c      hides a tree in one step before its deletion
 *     local_read.c       lookup, read
 *     local_list.c       list
 *     local_placeholder.c recognises a placeholder
 *     local_attributes.c the attributes of files
 *     local_probe.c      probes which times, modes and names the place can store
 *     local_names.c      file systems where several names lead to one file
 *     local_rights.c     directories without write permission for the owner
 *
 * Functions that take a directory's fd and a name never follow a link.
 */

#include "backends/backend.h"
#include "base/disk.h"
#include "base/sums/blocks.h"
#include "base/sums/sums.h"

enum {
    PARENTS_MAX = 16,         /* directories kept open */
    PARENT_TRUST_MS = 20,     /* how long another process's rename may go unnoticed */
    TRIES_MAX = 16,           /* when another process changes the place concurrently */
    PARENT_MODE = 0755,       /* of directories created on demand */
    MODE_MASK = 0777,         /* set-id bits are never kept */
    PREALLOCATE_MIN = 8 << 20 /* bytes */
};

/* An open directory in which changes happen. */
struct parent {
    struct backend *backend;
    int fd;
    ino_t inode;
    unsigned references;
    uint64_t generation;  /* of the backend when it was opened */
    uint64_t verified_ns; /* when the path last led to this directory */
    /* `is_lent`: we have added the missing write permission for now (local_rights.c). */
    bool is_read_only, is_lent;
    struct parent *next_lent;
    mode_t mode_asked; /* a file was created here with this mode */
    mode_t mode_got;   /* and got this mode, after umask and default ACLs */
    size_t length;
    char path[]; /* "" is the root, else as "/a/b" */
};

/* No file was created here yet, so the effect of umask and ACLs is unknown. */
#define MODE_UNKNOWN ((mode_t) -1)

struct open_file;
struct known_names; /* cache of names known to exist */

#define PROBE_DIRECTORY INTERNAL_PREFIX "-keeps"

/* The times, modes and names that the place can store. */
struct fs_limits {
    uint64_t step_ns;              /* resolution of modification times; 1: exact */
    uint64_t oldest_ns, newest_ns; /* times outside this range are clamped */
    bool has_no_modes;
    bool folds_names; /* names that differ in case or accents may lead to one file */
    bool drops_dots;  /* dots and spaces at the end of a name are lost */
};

/* Set atime and mtime: some FUSE file systems, such as exfat-fuse, ignore a single time. */
int local_set_time(int fd, struct timespec mtime);
void fs_limits_probe(struct fs_limits *, int root, const struct backend_args *);
/* Record in the entry how exact the time and the mode are. */
void fs_limits_apply(const struct fs_limits *, struct entry *);

struct backend {
    char *name;
    char *place;
    int root;
    dev_t device;
    bool is_primary;
    bool never_tears;
    bool has_unnamed;             /* new files can begin without a name (O_TMPFILE) */
    bool has_attribute_files;     /* attributes are in files of their own, for lack of xattrs */
    bool makes_sums, checks_sums; /* base/sums/sums.h; encrypted files have their own check */
    bool mends_tables;            /* a check completes the file's table: base/sums/blocks.h */
    uint64_t damaged_version;     /* of the last damaged file in the log */
    struct fs_limits limits;
    struct known_names *names; /* or NULL */
    struct slots *assemblies;  /* PUTs that are joining parts now; see local_slots.c */

    struct parent *top;                  /* the root */
    struct parent *parents[PARENTS_MAX]; /* most recently used first */
    struct parent *lent;                 /* a list of those with is_lent, cached or not */
    uint64_t generation;                 /* increases when a directory is moved or removed */

    struct open_file *notes; /* what the next flush must sync; see notes_add() */
    bool syncs_only_writers; /* see disk_syncs_only_writers() */
    bool lacks_notes;        /* `notes` is incomplete, so the next flush is a syncfs */
    uint64_t notes_paid_ms;  /* limits the rate of notes */
    struct fuse *fuse;       /* or NULL: the place is not on FUSE, or is only read */
    bool is_lost;            /* a flush failed: the handle is no longer trusted */
    struct report loss;
    struct pool *pool;                       /* or NULL */
    struct waiter *flushes;                  /* a lock */
    uint64_t flushes_begun, last_good_flush; /* they count from 1 */
    _Atomic int sync_error;                  /* errno of a failed sync, from any thread */
    uint64_t root_changes, root_synced;      /* count possible new directories in the root */
    size_t syncing_files;                    /* jobs in local_sync_file() */
    struct durable_change *durable_changes;  /* those of them that sync their own files */
    struct draft *durable_drafts;            /* the PUTs that will join them */
    struct waiter *groups;                   /* a lock */

    /* Wall times: a sweep deletes the trash from before swept_ns; trash_ns is in the last name. */
    uint64_t swept_ns, trash_ns;
    bool has_leftovers; /* a tree in the trash could not be deleted */
};

/* Fail with a report that names the action, the path and the root. */
enum outcome local_failed(struct backend *, int error, const char *act, const char *path,
    struct report *);
/*
 * Like local_failed, after a failure to create `path` in its directory `dir`. Also detects an
 * impossible name and a full directory.
 */
enum outcome local_create_failed(struct backend *, int error, int dir, const char *act,
    const char *path, struct report *);
/* True if a new name has failed because `dir`, at `path`, is full. Then report it, for a RETRY. */
bool names_are_exhausted(const struct backend *, int error, int dir, struct view path,
    struct report *);

/*
 * Find the cause of repeated failures at a path. RETRY: the place is no longer at its path, and the
 * handle is lost. REFUSED: the place cannot store the name. DONE: no cause found.
 */
enum outcome local_explain(struct backend *, const char *path, struct report *);

/* Mark the handle as lost, so that no later flush succeeds. Returns RETRY. */
enum outcome local_mark_lost(struct backend *, const struct report *);

/*
 * Return ENOENT if the path leads to a file with another name; `other`, unless NULL, receives that
 * path. Otherwise return 0, or the error that kept us from finding out.
 */
int names_check(struct backend *, const char *path, char *other);
/* Check that a file may get this path. `from` is the file's current path, or NULL. */
enum outcome names_allow(struct backend *, const char *path, const char *from, struct report *);
/* Return false if the file system refuses one of the names in the path. */
bool names_are_possible(const struct backend *, const char *path);
/* Remove a path from the cache of names. NULL: clear the cache. */
void names_forget(struct backend *, const char *path);

mode_t mode_of(const struct stat *); /* without a lent write permission */
/* Give a read-only directory write permission for a while, and take it back (local_rights.c). */
void directory_lend(int fd);
void directory_restore(int fd);
void directory_at(int dir, const char *name, void (*act)(int fd)); /* act: lend or restore */

/*
 * Open the parent directory of `path` for writing. With `make`, missing directories are created,
 * and files or links in the way are removed. Without `make`, a missing directory is NOT_FOUND. A
 * directory on another file system is UNSUPPORTED. Release the result with parent_release.
 */
enum outcome parent_open(struct backend *, const char *path, bool make, struct parent **,
    struct report *);
void parent_release(struct parent **);
void parent_lend(struct parent *); /* like directory_lend, until the parent closes */
bool parent_is_current(const struct backend *, const struct parent *);
void parents_forget(struct backend *); /* before a directory is moved or removed */

/* A file under a temporary name or without a name, in the directory of the target. */
struct temporary {
    struct parent *parent;
    int fd;            /* open for writing, or -1 */
    bool is_unnamed;   /* before temporary_create: the caller needs no name */
    bool is_elsewhere; /* `parent` is not the directory of the target */
    bool is_partial;   /* a drop leaves the file */
    char name[32];
};

enum outcome temporary_create(struct backend *, struct temporary *, const char *path, uint64_t seq,
    uint32_t mode, struct report *);
/* Create the temporary as a hard link to the file `name` in `from`. */
enum outcome temporary_link(struct backend *, struct temporary *, const char *path, uint64_t seq,
    struct parent *from, const char *name, struct report *);
/* Like temporary_publish, for an unnamed temporary. */
enum outcome temporary_publish_unnamed(struct backend *, struct temporary *, const struct change *,
    struct report *);
/*
 * Rename the temporary over anything at `path`. The temporary is gone afterwards, also on failure.
 */
enum outcome temporary_publish(struct backend *, struct temporary *, const char *path,
    struct report *);
void temporary_drop(struct temporary *);
/* Remove the temporary file that a crash may have left for this seq, if no new one replaces it. */
void temporary_forget(int dir, uint64_t seq);
/* Copy the content, attributes, checksums and time of `from` to a file at `path`. */
enum outcome temporary_copy(struct backend *, int from, const char *path, uint64_t seq,
    uint32_t mode, struct report *);

/*
 * Return true if a file must be synced before the file gets `name`. An existing name must never
 * refer to bytes that a power cut can still destroy.
 */
bool temporary_needs_sync(const struct backend *, int dir, const char *name);

/*
 * Like temporary_create, for change.partial. Sets upload.kept. Drop the temporary after a failure.
 */
enum outcome partial_open(struct backend *, struct temporary *, struct upload *, struct report *);
/* Call after the last byte. Returns 0, or -1 with errno. */
int partial_seal(const struct backend *, struct temporary *, const struct change *);

/*
 * The parts of a multipart upload are written into one *slot file*, each at the offset that it will
 * have in the joined file (change.slot). A part's own path has only a *stub*, a file with the
 * part's size and no content. This struct is the open slot file of one PUT.
 */
struct slots;

/* Open the slot file. NULL: the PUT must write an ordinary file. */
struct slots *slots_open(struct backend *, const struct upload *);
/* Take the slot of a part. The temporary becomes the stub. False: close, and use the temporary. */
bool slots_claim(struct slots *, const struct temporary *);
enum outcome slots_write(struct slots *, struct view, struct report *);
/* Call after the last byte. The PUT that joins the parts gets its temporary here. */
enum outcome slots_finish(struct slots *, struct temporary *, struct report *);
void slots_close(struct slots **);
bool slots_is_stub(int fd); /* a copy of a stub would have no content */
/*
 * If the source of the reading is a stub, let the source read its slot. The source then has a new
 * fd, which the caller closes. Returns 0, or -1 with errno.
 */
int slots_follow(const struct backend *, const struct reading *, struct sums_source *);

/* A file or tree under a temporary name, waiting for deletion. `name` is "" while unused. */
struct trash {
    int dir;
    char name[32];
};

/* Move the file or tree at `name`, if any, to the trash. The name is free afterwards. */
enum outcome trash_move(struct backend *, struct trash *, int dir, const char *name,
    const char *path, struct report *);
void trash_put_back(const struct backend *, struct trash *, int dir, const char *name);
void trash_discard(struct backend *, struct trash *);
void trash_sweep(struct backend *);

/* Return true if a name in the root is trash from before this time. A sweep deletes only those. */
bool trash_is_older(const char *name, uint64_t before_ns);

/*
 * Remove the file or tree at `name`. After a failure the tree is still complete, unless another
 * file system is mounted inside.
 */
enum outcome local_remove_at(struct backend *, int dir, const char *name, const char *path,
    struct report *);
/* Likewise, but pause the job now and then, once the tree is in the trash. */
enum outcome local_remove_in_job(struct backend *, struct fiber *, int dir, const char *name,
    const char *path, struct report *);
/* Remove a directory name by name. Stop when clock_ns() reaches `until_ns`; 0: no limit. */
enum outcome local_remove_tree(struct backend *, struct fiber *, int dir, const char *name,
    const char *path, uint64_t until_ns, struct report *);
enum outcome local_removal_failed(struct backend *, const char *path, struct report *);
/* Remove the directory `name` if it contains only leftovers. Returns 0, or -1 with errno. */
int local_remove_empty(struct backend *, int dir, const char *name);

/*
 * Note a changed file or directory, so that the next flush syncs it. Every change of the place
 * needs a note. A note is an open descriptor, or on FUSE a path.
 */
void notes_add(struct backend *, struct view path);
/* Note the paths of a change and their parents. Call after the change, also after a failure. */
void notes_add_change(struct backend *, const struct change *, enum outcome);
/*
 * Call when a file may have lost its last name. It needs no sync, and its note would keep its
 * space.
 */
void notes_drop_removed(struct backend *);
void notes_give_up(struct backend *); /* take no more notes: the next flush is a syncfs */

/*
 * Take the result of syncing a published file outside a flush, and return it. The kernel reports a
 * lost write only once, so after a failure the next flush must fail, too.
 */
int local_note_sync(struct backend *, int result);
enum outcome local_flush(struct backend *, struct fiber *, struct report *);
/* Make the file at the path durable, with its name. */
enum outcome local_sync_file(struct backend *, struct fiber *, const char *path, struct report *);

struct fuse *fuse_new(uint64_t opened_ns);
void fuse_free(struct fuse **);
void fuse_note(struct backend *, struct view path);      /* for notes_add() */
void fuse_sync_path(struct backend *, const char *path); /* at once; a failure sets sync_error */
uint32_t fuse_needed_mode(const struct backend *);       /* for a flush to sync a file */
/* The next four functions do nothing in a place where syncfs works. */

/* Note a file that a lookup has found, if a killed process may have left it unsynced. */
void fuse_note_if_inherited(struct backend *, const char *path, const struct stat *);
/* Let a running flush finish with a file or tree, which you are about to replace or remove. */
void fuse_release(struct backend *, const char *path);
/* Call before a change other than PUT. Syncs what a flush could no longer open afterwards. */
void fuse_prepare(struct backend *, const struct change *);
/* Sync the noted paths. A failure sets sync_error. False: the job was cancelled. */
bool fuse_flush(struct backend *, struct fiber *);

/* The first step of every change. Sets `is_noop` for a removal that has nothing to remove. */
enum outcome local_prepare(struct backend *, const struct change *, bool *is_noop, struct report *);

/* Count the durable PUTs that have begun a moment ago, and so will probably want their syncs soon. */
size_t local_count_ending_soon(const struct backend *);
enum outcome local_begin(struct backend *, struct upload *, struct report *);
enum outcome local_write(struct backend *, struct upload *, struct view, struct report *);
enum outcome local_finish(struct backend *, struct upload *, struct report *);
/* Return true if so many more bytes of a large PUT cannot fit, even with its holes. */
bool local_lacks_space(const struct backend *, const struct change *, uint64_t bytes);
/*
 * Send a large file to the disk in steps. Call after each write of a file that begins at `start`.
 */
int local_write_behind(const struct backend *, int fd, uint64_t start, uint64_t written,
    size_t length);
void local_drop(struct backend *, struct draft *);
enum outcome local_patch(struct backend *, const char *path, uint64_t version, const void *bytes,
    size_t length, struct report *);

enum outcome local_change(struct backend *, struct fiber *, const struct change *, struct report *);
enum outcome local_rename(struct backend *, const struct change *, struct report *);
enum outcome local_link(struct backend *, const struct change *, struct report *);

/* Read or write the extended attribute. Both return 0, or -1 with errno. `into` may be NULL. */
int attributes_read(int fd, struct attributes *into);
int attributes_write(const struct backend *, int fd, struct view);
/* Write the attributes and the checksums of a new file, which has its final time. */
struct sums;
int attributes_write_new(const struct backend *, int fd, struct view, const struct sums *);
/* Report a failed write. The cause is UNSUPPORTED if this disk can never store these attributes. */
enum outcome attributes_failed(struct backend *, int error, const char *path, struct report *);
/* Give the file at the change's path the attributes, in place. A CHMOD also sets the time. */
enum outcome attributes_replace(struct backend *, int dir, const struct change *, struct report *);
/* Like attributes_read, for the open file at `path`; also looks for an attribute file. */
int attributes_find(struct backend *, int fd, const char *path, struct attributes *into);

bool attributes_need_files(const struct backend *);
bool name_is_attribute_file(const char *name);
/* These functions change attribute files, and do nothing in other places. */
enum outcome attributes_forget(struct backend *, const char *path, struct report *);
enum outcome attributes_save(struct backend *, const struct change *, struct report *);
/* Move, copy or remove the attribute file after a successful change other than PUT. */
enum outcome attributes_follow(struct backend *, const struct change *, struct report *);

/* Append the file `name` in `dir` to the file of a change that has change.whole. */
enum outcome local_extend(struct backend *, int dir, const char *name, const struct change *,
    struct report *);
/* Return true if the file has a second name, other than those of stages. */
bool local_has_other_name(struct backend *, const struct stat *);
/* Like fstat, or like fstatat with a name. A file looks unchanged until local_extend has ended. */
int local_stat(int fd, const char *name, struct stat *);

struct entry entry_of(const struct backend *, const struct stat *);
/*
 * Like entry_of(), but also for a placeholder, which has the name in the directory. Without a name,
 * `directory` is the open file itself. Returns 0, or -1 with errno: ENOENT if the place shows no such
 * file. The last argument may be NULL.
 */
int local_describe(const struct backend *, int directory, const char *name, const struct stat *,
    struct entry *, struct placeholder *);
enum outcome local_refuse_placeholder(const struct backend *, const char *path, struct report *);
enum outcome local_lookup(struct backend *, struct fiber *, struct lookup *, struct report *);
enum outcome local_read(struct backend *, struct fiber *, struct reading *, struct report *);
enum outcome local_list(struct backend *, struct fiber *, const struct listing *, struct names *,
    struct report *);

static inline bool
is_same_file(const struct stat *one, const struct stat *other)
{
    return one->st_dev == other->st_dev && one->st_ino == other->st_ino;
}

/* The last part of a legal path. */
static inline const char *
name_of(const char *path)
{
    return strrchr(path, '/') + 1;
}

/* ---- local_share.c: a new version shares its equal blocks with change.base ---- */

/* `fd` is the new file, with `kept` bytes. NULL: the file system cannot share, or has no base. */
struct sharing *sharing_open(const struct backend *, const char *base, int fd, uint64_t kept);
/* Append to the file. These two return 0, or -1 with errno. */
int sharing_write(struct sharing *, struct view);
int sharing_finish(struct sharing *);
void sharing_close(struct sharing **);

#endif

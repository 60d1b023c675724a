#ifndef CLIENT_TREE_SWAP_H
#define CLIENT_TREE_SWAP_H

/*
 * swap - puts one file or link into a user's tree (writer.h).
 *
 * A restore writes into a watched folder, in which people may be working, and destroys nothing. It
 * calls swap_open(), swap_take(), swap_seal(), swap_publish() and swap_close(), in this order.
 *
 * The new file is complete and synced before it gets its name, and a rename never replaces anything.
 * What happens to an entry that has that name depends on whether its content is safe elsewhere:
 *
 *     safe      exchange both files in one step ──▶ is the old one as we saw it? ──yes──▶ remove it
 *                                                        │ no: exchange them again
 *     not safe  ─────────────────────────────────────────▼
 *               put the new one into .knarr/replaced/TIME/ ──▶ exchange both files in one step
 *
 * On a file system that cannot exchange files, we move the old one there, sync, and then give the
 * new one its name. So after a kill or a power cut, each old file has a name, or is safe elsewhere.
 * A file that a program has open for writing stays where it is, and the error is ETXTBSY.
 * The watcher leaves out every directory called .knarr, and our temporary files. No symbolic link
 * below the top of the folder is followed.
 *
 * A *copy*, as `get` makes it, takes the same steps with the functions that end in _copy. Like cp, it
 * replaces what has its name, and keeps the owner of that.
 *
 * The steps run in a task (tasks.h), so that many files share each of their syncs. A copy may also
 * run alone, with nullptr for the tasks.
 */

#include "base/content_hash.h"
#include "base/names/path.h"
#include "client/tree/local.h"
#include "client/tree/metadata/access.h"
#include "client/tree/metadata/metadata.h"
#include "client/tree/tasks.h"

#define SWAP_REPLACED INTERNAL_PREFIX "/replaced"

/* The entry that already has the target's name, as it was before we read it. */
struct existing_entry {
    struct stat found;
    bool is_safe;     /* a backup keeps its content */
    const char *time; /* the name of the directory below .knarr/replaced */
    char *moved_to;   /* a result: its new path below the top, which the caller frees; or NULL */
};

struct swap {
    struct tree_file target;
    struct tasks *tasks;
    int directory, fd; /* of the target, and of the new file */
    char *name;        /* temporary, in that directory; or NULL */
    bool is_published, defers_interrupts;
    off_t written;
    int error; /* errno of the first failure, or 0 */
};

/*
 * Hash the first `size` bytes of a file, or the target of a link. The result is empty for any other
 * entry, after an error, and if the name no longer leads to the entry that we have `seen`.
 */
struct view swap_hash(struct tree_file, const struct stat *seen, uint64_t size,
    uint8_t hash[CONTENT_HASH_BYTES]);

/* Each of these steps returns false after a failure; see `error`. Always end with swap_close(). */
bool swap_open(struct swap *, struct tree_file target, struct tasks *);
bool swap_take(void *swap, const void *bytes, size_t length, uint64_t size); /* for knarr_get */
/*
 * Give the new file its metadata and time, or turn it into a link if the metadata is a link's. See
 * metadata_apply() for `shortfalls`.
 */
bool swap_seal(struct swap *, const struct metadata *, uint64_t mtime_ns, unsigned *shortfalls);
/* Give the new file its name, durably. Without an existing entry, the name must be free. */
bool swap_publish(struct swap *, struct existing_entry *);
void swap_close(struct swap *);

bool swap_open_copy(struct swap *, struct tree_file target, struct tasks *);
/* With S_IFLNK as the mode, the file becomes a link. With an `mtime_ns` of 0, its time is now. */
bool swap_seal_copy(struct swap *, mode_t, const struct stored_access *, uint64_t mtime_ns);
bool swap_publish_copy(struct swap *, bool may_replace);

/*
 * Give a free name to a complete file of ours on the same disk, or to a link whose target is that file's
 * content. The caller syncs. Return 0 or an errno.
 */
int swap_move_from(struct tree_file source, struct tree_file target, const struct stored_access *);
int swap_link_from(struct tree_file source, struct tree_file target, uint64_t mtime_ns);

/*
 * Remove the unfinished files of a killed restore from the target's directory. There can be some
 * only if swap_open() has needed a `name`.
 */
void swap_remove_leftovers(const struct swap *);

/*
 * Return true if a program has the file open for writing. The kernel tells only the file's owner and
 * root, so for anybody else it is false.
 */
bool swap_has_writer(struct tree_file);
/*
 * Take a file or a link out of the tree, durably: remove it if it is safe and still as we saw it, and
 * otherwise set it aside. Return 0 or an errno. After an error it is in its place, unless `moved_to`
 * is set or only the last sync has failed.
 */
int swap_take_away(struct tree_file, struct existing_entry *, struct tasks *);
/*
 * Delete a directory ".../.knarr/replaced/TIME" with all that is in it, except for other mounts (EXDEV).
 * Return 0, also if it does not exist, or an errno. This needs no task.
 */
int swap_give_up(int top_fd, const char *below);

#endif

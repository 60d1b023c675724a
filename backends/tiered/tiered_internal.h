#ifndef BACKENDS_TIERED_TIERED_INTERNAL_H
#define BACKENDS_TIERED_TIERED_INTERNAL_H

/*
 * tiered_internal - shared by
 *
 *     tiered.c         the handle, lookups and reads
 *     tiered_change.c  changes of stored files and of stubs
 *     tiered_list.c    listings that merge stored files and stubs
 *     tiered_stubs.c   the stubs
 *
 * The stubs are files in a memory store. Each file contains the size and the id of the content. The
 * code for memory files thus finds and lists stubs, and renames them with their directories.
 */

#include "backends/blocking.h"
#include "backends/tiered/tiered.h"

struct task; /* a change that takes several steps, or also changes stubs */

struct backend {
    char *name;
    const struct backend_kind *kind; /* the wrapped kind */
    struct backend *here;
    struct backend *stubs;
    struct fallback *fallback;
    struct task *tasks;
    struct fibers fibers; /* for lookups, reads and listings */
    /*
     * The wrapped kind removes and moves trees piece by piece, so a failure may leave a stub
     * without its directory. A path with stubs below then counts as a directory.
     */
    bool is_in_pieces;
};

static inline struct blocking
tiered_here(const struct backend *self, struct fiber *fiber)
{
    return (struct blocking){ self->kind, self->here, fiber };
}

void tiered_begin(struct backend *, struct change *);
void tiered_write(struct backend *, struct change *, const void *bytes, size_t length);
void tiered_finish(struct backend *, struct change *);
void tiered_cancel(struct backend *, struct change *);
void tasks_forget(struct backend *); /* after the place was closed */

/* tiered_list.c */
void tiered_list(struct backend *, struct listing *);

/* tiered_stubs.c: all functions end at once. */
void stubs_hold(void); /* freeze the stubs until the matching release; calls may nest */
void stubs_release(void);
enum outcome stubs_open(struct backend *, const char *place, struct report *);
void stubs_close(struct backend *);
bool stubs_are_none(const struct backend *);
bool stub_find(const struct backend *, const char *path, struct entry *); /* finds files only */
bool stub_describe(const struct backend *, const char *path, struct entry *, struct attributes *);
/*
 * A number that changes whenever the content of a stub at the path comes back. Other paths
 * sometimes change the number, too.
 */
uint64_t stub_returns(const char *path);
void stub_put(struct backend *, const char *path, const struct entry *, struct view attributes);
/* Apply any change except PUT and LINK. Directories that become empty are removed. */
void stubs_change(struct backend *, enum change_kind, const char *path, const char *to,
    uint32_t mode);
bool stubs_are_below(const struct backend *, const char *path);
/* Is the path a directory because of the stubs below? */
bool stubs_make_directory(const struct backend *, const char *path, struct entry *);
/*
 * List the stubs in a directory, and the directories that stubs imply, in byte order. Returns at
 * least `limit` names, or all.
 */
void stubs_list(const struct backend *, const char *path, const char *after, size_t limit,
    struct names *);

#endif

/*
 * local_parent - opens the parent directory of a change.
 *
 * The walk starts at the root and opens each part relative to the previous part, never through a
 * link. So no path leads out of the root, and a link in the path is detected. The walk costs a
 * system call per part and write, so the last few directories stay open.
 *
 * A cached directory is valid until a directory is moved or removed. The handle tracks its own
 * changes with `generation`. Changes by other processes are noticed after PARENT_TRUST_MS. A child
 * inherits the verification time of the parent through which the child was opened.
 *
 * So a directory may be open several times: an expired parent stays in the cache, or an upload still
 * holds it. A lent write permission (local_rights.c) is taken back when the last of them closes.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <utlist.h>

bool
parent_is_current(const struct backend *self, const struct parent *parent)
{
    return parent == self->top ||
        (parent->generation == self->generation &&
            clock_ns() - parent->verified_ns < PARENT_TRUST_MS * UINT64_C(1000000));
}

void
parent_lend(struct parent *self)
{
    directory_lend(self->fd);
    if (self->is_lent)
        return;
    self->is_lent = true;
    LL_PREPEND2(self->backend->lent, self, next_lent);
}

static void
end_loan(struct parent *self)
{
    struct parent *other;

    LL_DELETE2(self->backend->lent, self, next_lent);
    LL_SEARCH_SCALAR2(self->backend->lent, other, inode, self->inode, next_lent);
    if (!other)
        directory_restore(self->fd);
}

void
parent_release(struct parent **parent)
{
    struct parent *self = *parent;

    *parent = NULL;
    if (!self || --self->references > 0)
        return;
    if (self->is_lent)
        end_loan(self);
    if (self->fd >= 0)
        disk->close(self->fd);
    free(self);
}

void
parents_forget(struct backend *self)
{
    self->generation++;
    for (size_t i = 0; i < PARENTS_MAX; i++)
        parent_release(&self->parents[i]);
}

/* Put `parent` at the front of the cache. `slot` is the old position, or the evicted slot. */
static void
move_to_front(struct backend *self, struct parent *parent, size_t slot)
{
    memmove(self->parents + 1, self->parents, slot * sizeof *self->parents);
    self->parents[0] = parent;
}

/* The deepest cached directory at or above the wanted directory; becomes most recently used. */
static struct parent *
nearest(struct backend *self, const char *path, size_t length)
{
    struct parent *best = self->top;
    size_t slot = 0;

    for (size_t i = 0; i < PARENTS_MAX && self->parents[i] && best->length < length; i++) {
        struct parent *at = self->parents[i];

        if (at->length > length || at->length <= best->length)
            continue;
        if (memcmp(at->path, path, at->length) != 0 || path[at->length] != '/')
            continue;
        if (!parent_is_current(self, at))
            continue;
        best = at;
        slot = i;
    }
    if (best != self->top)
        move_to_front(self, best, slot);
    best->references++;
    return best;
}

static struct parent *
parent_new(struct backend *self, const struct parent *above, int fd, const char *path,
    size_t length)
{
    struct parent *parent = memory_new(sizeof *parent + length + 1);

    parent->backend = self;
    parent->fd = fd;
    parent->references = 2; /* the caller's and the cache's */
    parent->generation = self->generation;
    parent->verified_ns = above == self->top ? clock_ns() : above->verified_ns;
    parent->mode_asked = MODE_UNKNOWN;
    parent->length = length;
    memcpy(parent->path, path, length);
    parent_release(&self->parents[PARENTS_MAX - 1]);
    move_to_front(self, parent, PARENTS_MAX - 1);
    return parent;
}

static void
make_writable(struct parent *parent)
{
    if (parent->is_read_only && !parent->is_lent)
        parent_lend(parent);
}

/* Clear the way for the directory `name` after opening it failed with `error`. */
static int
make_part(int dir, const char *name, int error)
{
    if (error == ENOENT)
        return disk->mkdirat(dir, name, PARENT_MODE) == 0 || errno == EEXIST ? 0 : -1;
    if (error != ENOTDIR && error != ELOOP)
        return -1;
    return disk->unlinkat(dir, name, 0) == 0 || errno == ENOENT || errno == EISDIR ? 0 : -1;
}

static int
open_part(struct backend *self, struct parent *above, const char *name, bool make)
{
    for (int tries = 1;; tries++) {
        const int fd =
            disk->openat(above->fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
        const int error = errno;

        if (fd >= 0 || !make || tries == TRIES_MAX)
            return fd;
        make_writable(above);
        notes_add(self, view_of(above->path));
        self->root_changes += above == self->top;
        if (make_part(above->fd, name, error) != 0)
            return fd;
    }
}

/* Open the next part of the path, below an open directory. */
static enum outcome
step(struct backend *self, struct parent *above, const char *path, bool make, struct parent **below,
    struct report *report)
{
    const char *start = path + above->length + 1;
    const char *end = strchr(start, '/');
    const size_t length = (size_t) (end - path);
    char name[NAME_BYTES_MAX + 1];
    enum outcome outcome = DONE;
    struct stat found;
    int fd;

    memcpy(name, start, (size_t) (end - start));
    name[end - start] = '\0';
    fd = open_part(self, above, name, make);
    if (fd < 0) {
        const int error = !make && errno == ENOTDIR ? ENOENT : errno;

        if (names_are_exhausted(self, error, above->fd, path_parent((struct view){ path, length }),
                report))
            return RETRY;
        return local_failed(self, error, "open the directory of", path, report);
    }
    if (disk->stat(fd, &found) != 0)
        outcome = local_failed(self, errno, "look at the directory of", path, report);
    else if (found.st_dev != self->device)
        outcome = report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "%s: %s is on another file system than its root %.150s", self->name,
            path_excerpt(path).text, self->place);
    if (outcome != DONE) {
        disk->close(fd);
        return outcome;
    }
    *below = parent_new(self, above, fd, path, length);
    (*below)->inode = found.st_ino;
    (*below)->is_read_only = !(mode_of(&found) & S_IWUSR) && !self->limits.has_no_modes;
    if (found.st_mode & S_ISUID) /* lent by another parent, or before a crash */
        parent_lend(*below);
    return DONE;
}

static enum outcome
walk(struct backend *self, const char *path, bool make, struct parent **found,
    struct report *report)
{
    const size_t length = (size_t) (strrchr(path, '/') - path);
    struct parent *at = nearest(self, path, length);

    while (at->length < length) {
        struct parent *below;
        const enum outcome outcome = step(self, at, path, make, &below, report);

        parent_release(&at);
        if (outcome != DONE)
            return outcome;
        at = below;
    }
    make_writable(at);
    *found = at;
    return DONE;
}

enum outcome
parent_open(struct backend *self, const char *path, bool make, struct parent **found,
    struct report *report)
{
    enum outcome outcome = walk(self, path, make, found, report);

    /* A new or cached directory has disappeared: another process is changing the place. */
    for (int tries = 1; make && outcome == REFUSED && cause_is_absent(report->cause); tries++) {
        if (tries == TRIES_MAX) {
            outcome = local_explain(self, path, report);
            return outcome != DONE
                ? outcome
                : report_set(report, RETRY, CAUSE_BUSY,
                      "%s: somebody else keeps changing the directories of %s in %.150s",
                      self->name, path_excerpt(path).text, self->place);
        }
        parents_forget(self);
        outcome = walk(self, path, make, found, report);
    }
    return outcome;
}

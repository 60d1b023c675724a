#include "client/mirror/swap.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/mirror/symlink.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define REPLACED INTERNAL_PREFIX "/replaced"

enum { READ_BYTES = 1 << 16 };

/* ---- the old file ---------------------------------------------------------------------------- */

static bool
hash_file(struct content_hash *sum, struct tree_file file, uint64_t size)
{
    const int fd = nofollow_open_file(file.top_fd, file.below);
    char block[READ_BYTES];

    if (fd < 0)
        return false;
    for (ssize_t got; size > 0; size -= (uint64_t) got) {
        got = read(fd, block, MIN(size, sizeof block));
        if (got <= 0)
            break;
        content_hash_add(sum, block, (size_t) got);
    }
    close(fd);
    return size == 0;
}

static bool
hash_link(struct content_hash *sum, struct tree_file link)
{
    char target[PATH_MAX];
    const ssize_t length = symlink_read(link, target, &(struct stat){ 0 });

    if (length > 0)
        content_hash_add(sum, target, (size_t) length);
    return length > 0;
}

struct view
swap_hash(struct tree_file file, uint64_t size, uint8_t hash[CONTENT_HASH_BYTES])
{
    struct content_hash *sum = content_hash_new();

    memset(hash, 0, CONTENT_HASH_BYTES);
    if (hash_link(sum, file) || hash_file(sum, file, size))
        content_hash_result(sum, hash);
    content_hash_free(&sum);
    return content_hash_view(hash);
}

/* A file system without RENAME_NOREPLACE, such as NFS, leaves us a moment between look and rename. */
static bool
rename_to_free_name(int from, const char *old, int to, const char *new)
{
    if (renameat2(from, old, to, new, RENAME_NOREPLACE) == 0)
        return true;
    if (errno != EINVAL && errno != ENOSYS)
        return false;
    if (fstatat(to, new, &(struct stat){ 0 }, AT_SYMLINK_NOFOLLOW) == 0)
        errno = EEXIST;
    return errno == ENOENT && renameat(from, old, to, new) == 0;
}

/* Sync a directory that is open with O_PATH. Some file systems have no such call. */
static bool
sync_directory(int directory)
{
    const int fd = openat(directory, ".", O_RDONLY | O_CLOEXEC);
    const bool is_synced = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL);

    if (fd >= 0)
        close(fd);
    return is_synced;
}

/* Create the directories of a relative path durably, and open the last. Closes `directory`. */
static int
make_parents(int directory, const char *path)
{
    for (const char *end; directory >= 0 && (end = strchr(path, '/')); path = end + 1) {
        char *name = memory_copy(path, (size_t) (end - path));
        const int parent = directory;

        directory = local_make_directory(parent, name, S_IRWXU);
        if (directory >= 0 && !sync_directory(parent)) {
            close(directory);
            directory = -1;
        }
        close(parent);
        free(name);
    }
    return directory;
}

/* Open a directory above the entry, unless it is on another file system, or another user's. */
static int
open_base(struct tree_file entry, const char *base, int parent)
{
    const int fd = nofollow_open(entry.top_fd, base, O_PATH | O_DIRECTORY);
    struct stat above, own;

    if (fd < 0 ||
        (fstat(fd, &above) == 0 && fstat(parent, &own) == 0 && above.st_dev == own.st_dev &&
            above.st_uid == own.st_uid))
        return fd;
    close(fd);
    errno = EXDEV;
    return -1;
}

/* Move the entry into the .knarr of a directory above it. `rest` is its path from there. */
static int
move_below(struct tree_file entry, int parent, const char *rest, struct existing_entry *existing)
{
    const char *name = local_name(entry.below);
    const size_t length = (size_t) (rest - entry.below); /* with the slash */
    char *base = memory_copy(entry.below, length > 0 ? length - 1 : 0);
    char *path = memory_print(REPLACED "/%s/%s", existing->time, rest);
    const int aside = make_parents(open_base(entry, base, parent), path);
    const bool has_moved = aside >= 0 && rename_to_free_name(parent, name, aside, name);
    const int error = has_moved && sync_directory(aside) ? 0 : errno;

    if (has_moved && (!error || !rename_to_free_name(aside, name, parent, name)))
        existing->moved_to = memory_print("%.*s%s", (int) length, entry.below, path);
    if (aside >= 0)
        close(aside);
    free(path);
    free(base);
    return error;
}

/* Take the highest directory that works. That is the top, unless the folder has mounts or many owners. */
int
swap_move_aside(struct tree_file entry, struct existing_entry *existing)
{
    const int parent = local_open_parent(entry);
    int error;

    if (parent < 0)
        return errno;
    for (const char *rest = entry.below;; rest = strchr(rest, '/') + 1) {
        error = move_below(entry, parent, rest, existing);
        if (!error || existing->moved_to || !strchr(rest, '/'))
            break;
    }
    close(parent);
    return error;
}

/* ---- the new file ---------------------------------------------------------------------------- */

/* Keep the errno of a step that has failed. */
static bool
check(struct swap *self, bool is_done)
{
    if (!is_done && !self->error)
        self->error = errno;
    return is_done;
}

/* A file without a name leaves nothing behind after a kill, and the watcher never copies half of it. */
bool
swap_open(struct swap *self, struct tree_file target)
{
    *self = (struct swap){ target, local_open_parent(target), .fd = -1 };
    if (!check(self, self->directory >= 0))
        return false;
    self->name = local_temporary_name(local_name(target.below));
    if (access("/proc/self/fd", X_OK) == 0)
        self->fd = openat(self->directory, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, 0600);
    if (self->fd >= 0)
        return true;
    self->fd = openat(self->directory, self->name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    self->has_name = check(self, self->fd >= 0);
    if (self->has_name)
        interrupt_remove(self->directory, self->name);
    return self->has_name;
}

bool
swap_take(void *swap, const void *bytes, size_t length, uint64_t size)
{
    struct swap *self = swap;
    const off_t offset = self->written;

    (void) size;
    self->written += (off_t) length;
    return check(self, disk_append_sparse(self->fd, bytes, length, offset) == 0);
}

static bool
seal_link(struct swap *self, uint64_t mtime_ns)
{
    char target[PATH_MAX] = "";
    const bool is_valid = pread(self->fd, target, sizeof target - 1, 0) == self->written &&
        strlen(target) == (size_t) self->written;

    self->error = is_valid
        ? local_make_link(target, (struct tree_file){ self->directory, self->name, "" }, mtime_ns)
        : EINVAL;
    self->has_name |= !self->error;
    return !self->error;
}

bool
swap_seal(struct swap *self, const struct knarr_entry *entry)
{
    struct timespec times[2];

    if (symlink_is_marked(entry))
        return seal_link(self, entry->mtime_ns);
    local_keep_owner(self->fd, self->directory, local_name(self->target.below));
    futimens(self->fd, local_times(entry->mtime_ns, times));
    /* A share with fixed modes may refuse any other, and the content matters more. */
    return check(self,
        (fchmod(self->fd, entry->mode & 0777) == 0 || errno == EPERM) && fsync(self->fd) == 0);
}

void
swap_close(struct swap *self)
{
    if (self->has_name)
        unlinkat(self->directory, self->name, 0);
    interrupt_remove(-1, NULL);
    if (self->fd >= 0)
        close(self->fd);
    if (self->directory >= 0)
        close(self->directory);
    free(self->name);
}

/* ---- the swap -------------------------------------------------------------------------------- */

static bool
give_temporary_name(struct swap *self)
{
    char path[sizeof "/proc/self/fd/2147483647"];

    snprintf(path, sizeof path, "/proc/self/fd/%d", self->fd);
    if (!self->has_name)
        self->has_name =
            linkat(AT_FDCWD, path, self->directory, self->name, AT_SYMLINK_FOLLOW) == 0;
    return check(self, self->has_name);
}

/* The kernel grants no read lease while a program has the file open for writing. */
static bool
has_writer(int directory, const char *name)
{
    const int fd = nofollow_open_file(directory, name);
    bool is_refused;

    if (fd < 0)
        return false;
    is_refused = fcntl(fd, F_SETSIG, SIGURG) == 0 && /* unlike SIGIO, it ends no process */
        fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    close(fd);
    return is_refused;
}

static bool
exchange(const struct swap *self)
{
    return renameat2(self->directory, self->name, self->directory, local_name(self->target.below),
               RENAME_EXCHANGE) == 0;
}

/*
 * Replace the existing entry in one step, if it is still as we saw it. We look before the exchange
 * and after it, because only the second look is final, but the exchange sets the time of the last
 * change:
 *
 *     1. We see that the file is unchanged.
 *     2. An editor renames its new text over the file.
 *     3. We exchange the files. Without a second look, we would now remove that text.
 *
 * Afterwards the temporary name belongs to the old file.
 */
static bool
replace_if_unchanged(struct swap *self, const struct stat *seen)
{
    struct stat found;

    if (!nofollow_stat(self->directory, local_name(self->target.below), &found) ||
        local_stamp(&found) != local_stamp(seen) || !give_temporary_name(self) || !exchange(self))
        return false;
    if (nofollow_stat(self->directory, self->name, &found)) {
        found.st_ctim = seen->st_ctim;
        if (local_stamp(&found) == local_stamp(seen) && !has_writer(self->directory, self->name))
            return true;
    }
    self->has_name = check(self, exchange(self)); /* or else the old file keeps that name */
    return false;
}

static bool
publish(struct swap *self, struct existing_entry *existing)
{
    const char *name = local_name(self->target.below);

    if (existing && existing->is_safe && replace_if_unchanged(self, &existing->found))
        return true;
    if (self->error || !give_temporary_name(self))
        return false;
    self->error = existing ? swap_move_aside(self->target, existing) : 0;
    if (self->error ||
        !check(self, rename_to_free_name(self->directory, self->name, self->directory, name)))
        return false;
    self->has_name = false;
    return true;
}

/* An interrupt removes the temporary name, so it must wait while that may be the old file's. */
bool
swap_publish(struct swap *self, struct existing_entry *existing)
{
    sigset_t all, before;
    bool is_published;

    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    is_published = publish(self, existing);
    interrupt_remove(self->directory, self->has_name ? self->name : NULL);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return is_published;
}

#include "client/tree/swap.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/tree/metadata/apply.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define PARTIAL_SUFFIX ".part" /* of a temporary name that never belongs to an old file */

enum { READ_BYTES = 1 << 16 };

/* ---- hashes ---------------------------------------------------------------------------------- */

static bool
hash_file(struct content_hash *sum, struct tree_file file, uint64_t size, struct stat *found)
{
    const int fd = nofollow_open_file(file.top_fd, file.below);
    char block[READ_BYTES];

    if (fd < 0)
        return false;
    fstat(fd, found);
    for (off_t at = 0, got; size > 0; size -= (uint64_t) got, at += got) {
        got = disk->pread(fd, block, MIN(size, sizeof block), at);
        if (got <= 0)
            break;
        content_hash_add(sum, block, (size_t) got);
    }
    close(fd);
    return size == 0;
}

static bool
hash_link(struct content_hash *sum, struct tree_file link, struct stat *found)
{
    char target[PATH_MAX];
    const ssize_t length = local_read_link(link, target, found);

    if (length > 0)
        content_hash_add(sum, target, (size_t) length);
    return length > 0;
}

struct view
swap_hash(struct tree_file file, const struct stat *seen, uint64_t size,
    uint8_t hash[CONTENT_HASH_BYTES])
{
    struct content_hash *sum = content_hash_new();
    struct stat found = { .st_ino = 0 };

    memset(hash, 0, CONTENT_HASH_BYTES);
    if ((hash_link(sum, file, &found) || hash_file(sum, file, size, &found)) &&
        local_is_same(&found, seen))
        content_hash_result(sum, hash);
    content_hash_free(&sum);
    return content_hash_view(hash);
}

/* ---- writers --------------------------------------------------------------------------------- */

/* The kernel grants no read lease while a program has the file open for writing. */
static bool
has_writer(int directory, const char *path)
{
    const int fd = nofollow_open_file(directory, path);
    bool is_refused;

    if (fd < 0)
        return false;
    is_refused = fcntl(fd, F_SETSIG, SIGURG) == 0 && /* unlike SIGIO, it ends no process */
        fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    close(fd);
    return is_refused;
}

bool
swap_has_writer(struct tree_file file)
{
    return has_writer(file.top_fd, file.below);
}

/* Fail if the old file, which is now in this directory, has a writer. */
static bool
fails_for_writer(struct swap *self, int directory)
{
    if (!has_writer(directory, local_name(self->target.below)))
        return false;
    self->error = ETXTBSY;
    return true;
}

/* ---- the names of the new file --------------------------------------------------------------- */

/* Keep the errno of a step that has failed. */
static bool
check(struct swap *self, bool is_done)
{
    if (!is_done && !self->error)
        self->error = errno;
    return is_done;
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

/* Note the temporary name, which an interrupt and swap_close() remove. It may be NULL. */
static void
set_name(struct swap *self, char *take_name)
{
    if (self->name)
        interrupt_keep(self->name);
    free(self->name);
    self->name = take_name;
    if (self->name)
        interrupt_remove(self->directory, self->name);
}

/* Close before you remove a name: FUSE and NFS would keep an open file under yet another one. */
static void
close_file(struct swap *self)
{
    if (self->fd >= 0)
        close(self->fd);
    self->fd = -1;
}

static void
remove_name(struct swap *self)
{
    if (self->name)
        unlinkat(self->directory, self->name, 0);
    set_name(self, NULL);
}

/* Give the new file a name that is free, instead of its temporary one. False: see errno. */
static bool
give_name(struct swap *self, int directory, const char *name)
{
    if (!self->name)
        return disk->linkat(self->fd, "", directory, name) == 0;
    if (!rename_to_free_name(self->directory, self->name, directory, name))
        return false;
    set_name(self, NULL);
    return true;
}

static bool
give_temporary_name(struct swap *self)
{
    char *name = local_temporary_name("");
    const bool has_name = check(self, give_name(self, self->directory, name));

    if (has_name)
        set_name(self, name);
    else
        free(name);
    return has_name;
}

/* ---- the new file ---------------------------------------------------------------------------- */

static bool
open_directory(struct swap *self, struct tree_file target, struct tasks *tasks)
{
    *self = (struct swap){ target, tasks, local_open_parent(target), .fd = -1 };
    return check(self, self->directory >= 0);
}

static bool
create_named(struct swap *self, const char *suffix)
{
    char *name = local_temporary_name(suffix);

    self->fd = openat(self->directory, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (!check(self, self->fd >= 0)) {
        free(name);
        return false;
    }
    set_name(self, name);
    return true;
}

/*
 * A file without a name leaves nothing behind after a kill. Where it needs one, our lock tells
 * swap_remove_leftovers() that we are still at work.
 */
bool
swap_open(struct swap *self, struct tree_file target, struct tasks *tasks)
{
    if (!open_directory(self, target, tasks))
        return false;
    if (!disk_links_slowly(self->directory) && access("/proc/self/fd", X_OK) == 0)
        self->fd = openat(self->directory, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, 0600);
    if (self->fd < 0 && create_named(self, PARTIAL_SUFFIX))
        flock(self->fd, LOCK_EX | LOCK_NB);
    return self->fd >= 0;
}

bool
swap_open_copy(struct swap *self, struct tree_file target, struct tasks *tasks)
{
    return open_directory(self, target, tasks) && create_named(self, "");
}

static void
remove_if_left_over(int directory, const char *name)
{
    const char *suffix = strrchr(name, '.');
    const int fd = local_is_temporary(name) && strcmp(suffix, PARTIAL_SUFFIX) == 0
        ? nofollow_open_file(directory, name)
        : -1;

    if (fd < 0)
        return;
    if (flock(fd, LOCK_SH | LOCK_NB) == 0)
        unlinkat(directory, name, 0);
    close(fd);
}

void
swap_remove_leftovers(const struct swap *self)
{
    DIR *stream = local_open_listing(self->directory);

    for (const char *name; (name = local_next_name(stream));)
        remove_if_left_over(self->directory, name);
    if (stream)
        closedir(stream);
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
create_link(struct swap *self, const char *name, const char *target, uint64_t mtime_ns)
{
    struct timespec times[2];

    if (!check(self, symlinkat(target, self->directory, name) == 0))
        return false;
    utimensat(self->directory, name, local_times(mtime_ns, times), AT_SYMLINK_NOFOLLOW);
    return true;
}

/* Read the whole file as the target of a link. False: see errno. */
static bool
read_link_target(int fd, char target[PATH_MAX])
{
    const ssize_t length = disk_read_all(fd, target, PATH_MAX, 0);

    if (length < 0)
        return false;
    errno = EINVAL;
    if (length == PATH_MAX)
        return false;
    target[length] = '\0';
    return strlen(target) == (size_t) length;
}

/* Put a link in the place of the new file, which has its target, and open it with O_PATH; or -1. */
static int
turn_into_link(struct swap *self, uint64_t mtime_ns)
{
    char target[PATH_MAX];
    int fd;

    if (!check(self, read_link_target(self->fd, target)))
        return -1;
    close_file(self);
    remove_name(self);
    set_name(self, local_temporary_name(""));
    if (!create_link(self, self->name, target, mtime_ns))
        return -1;
    fd = openat(self->directory, self->name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    check(self, fd >= 0);
    return fd;
}

bool
swap_seal(struct swap *self, const struct metadata *metadata, uint64_t mtime_ns,
    unsigned *shortfalls)
{
    const bool is_link = S_ISLNK(metadata->mode);
    const int fd = is_link ? turn_into_link(self, mtime_ns) : self->fd;
    struct timespec times[2];

    if (fd < 0)
        return false;
    if (!is_link)
        futimens(fd, local_times(mtime_ns, times));
    self->error = metadata_apply(metadata, fd, true, shortfalls);
    if (is_link)
        close(fd);
    else if (!self->error)
        self->error = tasks_sync(self->tasks, fd);
    return !self->error;
}

void
swap_close(struct swap *self)
{
    close_file(self);
    remove_name(self);
    if (self->directory >= 0)
        close(self->directory);
    if (self->defers_interrupts)
        interrupt_defer(false);
}

/* ---- an old file that must stay -------------------------------------------------------------- */

static bool
is_foreign(int directory, const struct stat *base)
{
    struct stat found;

    return fstat(directory, &found) != 0 ||
        (found.st_uid != base->st_uid && found.st_uid != geteuid());
}

/*
 * Create the directories of a relative path below SWAP_REPLACED, and open the last. Closes `directory`.
 * In a shared directory, anybody may have made SWAP_REPLACED itself. So what we make goes to the owner of
 * `directory`, and we enter nobody else's directory below SWAP_REPLACED.
 */
static int
make_parents(struct tasks *tasks, int directory, const char *path)
{
    const char *const below_replaced = path + strlen(SWAP_REPLACED);
    struct stat base = { .st_uid = geteuid(), .st_gid = getegid() };

    if (directory >= 0)
        fstat(directory, &base);
    for (const char *end; directory >= 0 && (end = strchr(path, '/')); path = end + 1) {
        char *name = memory_copy(path, (size_t) (end - path));
        const int parent = directory;

        directory = local_make_private_directory(parent, name, &base);
        if (directory >= 0)
            tasks_sync_later(tasks, parent, NULL);
        if (directory >= 0 && path > below_replaced && is_foreign(directory, &base)) {
            close(directory);
            directory = -1;
            errno = EEXIST;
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

/* Put the new file where the old one is to go, and exchange them. The name is then never missing. */
static bool
exchange_through(struct swap *self, int aside)
{
    const char *name = local_name(self->target.below);
    const bool has_new_file = self->fd >= 0 || self->name;

    if (!has_new_file || !give_name(self, aside, name))
        return false;
    self->is_published = renameat2(aside, name, self->directory, name, RENAME_EXCHANGE) == 0;
    if (self->is_published && fails_for_writer(self, aside))
        self->is_published = renameat2(aside, name, self->directory, name, RENAME_EXCHANGE) != 0;
    if (self->is_published) {
        tasks_sync_later(self->tasks, aside, NULL);
        return true;
    }
    set_name(self, local_temporary_name(PARTIAL_SUFFIX));
    check(self, rename_to_free_name(aside, name, self->directory, self->name));
    return false;
}

/*
 * Move the old entry to a durable directory. Return 0 or an errno; it may have moved all the same.
 * While its name is missing, we let no other task go on. Otherwise:
 *
 *     1. Each task of a batch moves its file away, and waits for the shared sync.
 *     2. The watcher finds hundreds of files gone, and removes them from the primary.
 *     3. We are killed. Their content is now only in .knarr, and we have not said so.
 *
 * Test: without_an_exchange_only_one_file_is_missing_at_a_time, in restore_many_story.py.
 */
static int
move_to(struct swap *self, int aside, bool *has_moved)
{
    const char *name = local_name(self->target.below);
    int error;

    *has_moved = !fails_for_writer(self, self->directory) && exchange_through(self, aside);
    if (*has_moved || self->error)
        return self->error;
    if (!rename_to_free_name(self->directory, name, aside, name))
        return errno;
    error = fails_for_writer(self, aside) ? self->error : shared_sync_alone(aside);
    *has_moved = !error || !rename_to_free_name(aside, name, self->directory, name);
    return error;
}

/* Move the entry into the .knarr of a directory above it. `rest` is its path from there. */
static int
move_below(struct swap *self, const char *rest, struct existing_entry *existing)
{
    const struct tree_file entry = self->target;
    const size_t length = (size_t) (rest - entry.below); /* with the slash */
    char *base = memory_copy(entry.below, length > 0 ? length - 1 : 0);
    char *path = memory_print(SWAP_REPLACED "/%s/%s", existing->time, rest);
    const int aside = make_parents(self->tasks, open_base(entry, base, self->directory), path);
    int error = aside < 0 ? errno : tasks_sync(self->tasks, aside);
    bool has_moved = false;

    if (!error)
        error = move_to(self, aside, &has_moved);
    if (has_moved)
        existing->moved_to = memory_print("%.*s%s", (int) length, entry.below, path);
    if (aside >= 0)
        close(aside);
    free(path);
    free(base);
    return error;
}

/* Take the highest directory that works. That is the top, unless the folder has mounts or many owners. */
static bool
move_aside(struct swap *self, struct existing_entry *existing)
{
    for (const char *rest = self->target.below;; rest = strchr(rest, '/') + 1) {
        const int error = move_below(self, rest, existing);

        if (!error || self->error || existing->moved_to || !strchr(rest, '/')) {
            self->error = error;
            return !error;
        }
    }
}

/* ---- the swap -------------------------------------------------------------------------------- */

static bool
exchange(const struct swap *self)
{
    return renameat2(self->directory, self->name, self->directory, local_name(self->target.below),
               RENAME_EXCHANGE) == 0;
}

static bool
is_unchanged(const struct swap *self, const struct stat *seen)
{
    struct stat found;

    return nofollow_stat(self->directory, local_name(self->target.below), &found) &&
        local_stamp(&found) == local_stamp(seen);
}

/*
 * Remove the old entry, which has got our temporary name, if it is still as we saw it. Only this
 * second look is final, but the rename has set the time of the last change, so we need both:
 *
 *     1. We see that the file is unchanged.
 *     2. An editor renames its new text over the file.
 *     3. We exchange the files. Without a second look, we would now remove that text.
 *
 * Test: an_edit_during_the_restore_is_kept, in restore_folder_story.py.
 */
static bool
remove_if_unchanged(struct swap *self, const struct stat *seen)
{
    struct stat found;

    if (!nofollow_stat(self->directory, self->name, &found))
        return false;
    found.st_ctim = seen->st_ctim;
    if (local_stamp(&found) != local_stamp(seen) || has_writer(self->directory, self->name))
        return false;
    remove_name(self);
    return true;
}

static bool
replace_if_unchanged(struct swap *self, const struct stat *seen)
{
    if (!is_unchanged(self, seen) || !give_temporary_name(self) || !exchange(self))
        return false;
    if (remove_if_unchanged(self, seen))
        return true;
    if (!check(self, exchange(self)))
        set_name(self, NULL); /* the old file keeps that name */
    return false;
}

static bool
publish(struct swap *self, struct existing_entry *existing)
{
    if (existing && fails_for_writer(self, self->directory))
        return false;
    if (existing && existing->is_safe && replace_if_unchanged(self, &existing->found))
        return true;
    if (self->error || (existing && !move_aside(self, existing)))
        return false;
    return self->is_published ||
        check(self, give_name(self, self->directory, local_name(self->target.below)));
}

/*
 * An interrupt waits while we replace a file. It would remove the temporary name, which may be the
 * old file's, and the caller must still say where that has gone.
 */
bool
swap_publish(struct swap *self, struct existing_entry *existing)
{
    self->defers_interrupts = existing;
    if (existing)
        interrupt_defer(true);
    if (!publish(self, existing))
        return false;
    self->is_published = true;
    if (self->fd >= 0) /* for its count of links, and because FUSE may not sync a directory */
        tasks_sync_later(self->tasks, self->fd, NULL);
    self->error = tasks_sync(self->tasks, self->directory);
    return !self->error;
}

/* ---- a copy ---------------------------------------------------------------------------------- */

static bool
seal_copied_link(struct swap *self, uint64_t mtime_ns)
{
    const int fd = turn_into_link(self, mtime_ns);
    struct stat found;

    if (fd < 0)
        return false;
    if (fstat(fd, &found) == 0 && S_ISLNK(found.st_mode))
        local_keep_owner(fd, self->directory, local_name(self->target.below));
    close(fd);
    if (self->tasks) /* a link has no content to sync, but must not overtake the files of its batch */
        self->error = tasks_sync(self->tasks, self->directory);
    return !self->error;
}

/* A network file system may report a failed write only at close(). A refused time is no error. */
bool
swap_seal_copy(struct swap *self, mode_t mode, const struct stored_access *access,
    uint64_t mtime_ns)
{
    const int fd = self->fd;
    struct timespec times[2];

    if (S_ISLNK(mode))
        return seal_copied_link(self, mtime_ns);
    futimens(fd, local_times(mtime_ns, times));
    if (check(self, access_set_replacement(fd, self->directory, self->target, mode, access)))
        self->error = tasks_sync(self->tasks, fd);
    self->fd = -1;
    return check(self, close(fd) == 0) && !self->error;
}

/* Many FUSE file systems ignore the sync of a directory, but that of the file covers its name. */
bool
swap_publish_copy(struct swap *self, bool may_replace)
{
    const char *name = local_name(self->target.below);

    self->is_published = check(self,
        may_replace ? renameat(self->directory, self->name, self->directory, name) == 0
                    : give_name(self, self->directory, name));
    if (!self->is_published)
        return false;
    set_name(self, nullptr);
    if (!disk_is_native(self->directory))
        self->fd = nofollow_open_file(self->directory, name);
    if (self->fd >= 0)
        tasks_sync_later(self->tasks, self->fd, &self->error);
    errno = tasks_sync(self->tasks, self->directory);
    return check(self, errno == 0) && !self->error;
}

/* ---- a file that is on the disk already ------------------------------------------------------ */

int
swap_link_from(struct tree_file source, struct tree_file target, uint64_t mtime_ns)
{
    [[gnu::cleanup(swap_close)]] struct swap self = {};
    char text[PATH_MAX];

    if (!open_directory(&self, target, nullptr))
        return self.error;
    self.fd = nofollow_open_file(source.top_fd, source.below);
    if (check(&self, self.fd >= 0 && read_link_target(self.fd, text)))
        create_link(&self, local_name(target.below), text, mtime_ns);
    return self.error;
}

/* The file has got its group, and perhaps an ACL, from the directory in which it was made. */
int
swap_move_from(struct tree_file source, struct tree_file target, const struct stored_access *access)
{
    [[gnu::cleanup(swap_close)]] struct swap self = {};
    struct stat found;

    if (!open_directory(&self, target, nullptr))
        return self.error;
    self.fd = nofollow_open(source.top_fd, source.below, O_PATH);
    if (self.fd >= 0 && fstat(self.fd, &found) == 0)
        access_set_new(self.fd, found.st_mode & ACCESSPERMS, access);
    close_file(&self);
    check(&self,
        rename_to_free_name(source.top_fd, source.below, self.directory, local_name(target.below)));
    return self.error;
}

/* ---- taking away ----------------------------------------------------------------------------- */

static bool
take_if_unchanged(struct swap *self, const struct stat *seen)
{
    const char *name = local_name(self->target.below);
    char *temporary = local_temporary_name("");

    if (!is_unchanged(self, seen) ||
        !rename_to_free_name(self->directory, name, self->directory, temporary)) {
        free(temporary);
        return false;
    }
    set_name(self, temporary);
    if (remove_if_unchanged(self, seen))
        return true;
    check(self, rename_to_free_name(self->directory, self->name, self->directory, name));
    set_name(self, nullptr);
    return false;
}

static bool
take_away(struct swap *self, struct existing_entry *existing)
{
    if (fails_for_writer(self, self->directory))
        return false;
    if (existing->is_safe && take_if_unchanged(self, &existing->found))
        return true;
    return !self->error && move_aside(self, existing);
}

int
swap_take_away(struct tree_file entry, struct existing_entry *existing, struct tasks *tasks)
{
    [[gnu::cleanup(swap_close)]] struct swap self = {};

    if (!open_directory(&self, entry, tasks))
        return self.error;
    self.defers_interrupts = true;
    interrupt_defer(true);
    return take_away(&self, existing) ? tasks_sync(tasks, self.directory) : self.error;
}

/*
 * walk - lists a watched folder below the named path, without what its watcher leaves out: excluded
 * entries, network mounts and snapshots, special files, and knarr's own directories and secrets.
 */
#include "client/restore/step.h"

#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/mirror/foreign.h"
#include "client/mirror/own_places.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

struct walk {
    struct restore *restore;
    target_visit *visit;
    struct text_set *mount_points, *foreign_mounts; /* as paths on the server */
    struct own_secrets secrets;
    struct bytes pending; /* directories: two flags for their entries, the path, and a NUL */
};

/* We go by the table, because even a look at a dead mount may hang. */
static void
find_mounts(struct walk *self)
{
    const struct restore_options *options = self->restore->options;
    AUTO_FREE char *top = realpath(options->folder->directory, nullptr);
    const size_t length = top && top[1] ? strlen(top) : 0;
    struct mounts mounts;

    mounts_read(&mounts);
    for (const struct mount *mount = mounts.at; top && mount < mounts.at + mounts.count; mount++) {
        AUTO_FREE char *path = nullptr;

        if (!path_is_under(view_of(mount->point), view_of(top)))
            continue;
        path = memory_print("%s%s", options->copy, mount->point + length);
        text_set_add(&self->mount_points, path);
        if (foreign_is_mount(&mounts, mount->point) &&
            !patterns_exclude(options->folder->includes, mount->point + length + 1, true))
            text_set_add(&self->foreign_mounts, path);
    }
    mounts_free(&mounts);
}

static void
add_pending(struct walk *self, struct target_entry directory)
{
    bytes_add_text(&self->pending, directory.is_protected ? "1" : "0");
    bytes_add_text(&self->pending, directory.has_moved ? "1" : "0");
    bytes_add(&self->pending, (struct view){ directory.path, strlen(directory.path) + 1 });
}

static bool
is_left_out(const struct walk *self, const char *path, const struct stat *found)
{
    const struct restore_options *options = self->restore->options;
    const char *below = restore_below_top(self->restore, path);
    const int top_fd = self->restore->folder.top_fd;
    AUTO_FREE char *local = folder_local_path(options->folder, options->copy, path);

    if (!S_ISDIR(found->st_mode) && !S_ISREG(found->st_mode) && !S_ISLNK(found->st_mode))
        return true;
    return local_is_temporary(local_name(below)) ||
        own_secrets_have(&self->secrets, top_fd, below, found) ||
        (S_ISDIR(found->st_mode) &&
            (own_places_have(local) || foreign_is_snapshot(top_fd, below) ||
                patterns_match(options->folder->excludes, below, true)));
}

/* A file that we have dealt with needs no look. */
static void
visit_name(struct walk *self, int directory, const struct dirent *name, struct target_entry entry)
{
    const struct folder *folder = self->restore->options->folder;
    const char *below = restore_below_top(self->restore, entry.path);
    struct stat found;

    if ((name->d_type == DT_REG && text_set_has(self->restore->seen, entry.path)) ||
        text_set_has(self->foreign_mounts, entry.path) || folder_leaves_out(folder, below) ||
        fstatat(directory, name->d_name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
        is_left_out(self, entry.path, &found))
        return;
    entry.is_directory = S_ISDIR(found.st_mode);
    entry.is_protected |= text_set_has(self->mount_points, entry.path);
    entry.is_excluded = !entry.is_directory && patterns_match(folder->excludes, below, false);
    self->visit(self->restore, &entry);
    entry.has_moved |= !text_set_has(self->restore->seen, entry.path) &&
        !restore_is_untouched(self->restore, &found);
    if (entry.is_directory)
        add_pending(self, entry);
}

/* Only a restore that must take all later files away has failed if it cannot see them. */
static void
report_unreadable(const struct walk *self, const char *path, int error)
{
    struct restore *restore = self->restore;
    const struct restore_options *options = restore->options;
    AUTO_FREE char *local = folder_local_path(options->folder, options->copy, path);
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (!options->deletes || !restore->seen || error == ENOENT || error == ENOTDIR)
        return;
    local_refuse(&result, local, "read", error);
    restore_emit(restore,
        (struct restore_event){ RESTORE_FAILED, path, local, .failure = &result, .error = error,
            .act = "read" });
    knarr_result_clear(&result);
}

static int
by_name(const void *a, const void *b)
{
    return strcmp((*(struct dirent *const *) a)->d_name, (*(struct dirent *const *) b)->d_name);
}

/* Like scandirat() with alphasort(), but keeps the directory's access time. */
static int
scan_directory(int fd, struct dirent ***names)
{
    DIR *stream = local_open_listing(fd);
    const struct dirent *entry;
    struct bytes list = {};
    int count = 0, error;

    if (!stream)
        return -1;
    for (errno = 0; (entry = readdir(stream)); errno = 0, count++) {
        struct dirent *copy = memory_copy(entry, entry->d_reclen);

        bytes_add(&list, (struct view){ (const char *) &copy, sizeof(struct dirent *) });
    }
    error = errno;
    closedir(stream);
    *names = (struct dirent **) list.at;
    for (; error != 0 && count > 0; count--)
        free((*names)[count - 1]);
    if (count > 0)
        qsort((void *) *names, (size_t) count, sizeof(struct dirent *), by_name);
    errno = error;
    return error == 0 ? count : -1;
}

static void
list_directory(struct walk *self, struct target_entry directory)
{
    const char *path = directory.path;
    const int fd = nofollow_open(self->restore->folder.top_fd,
        restore_below_top(self->restore, path), O_RDONLY | O_DIRECTORY);
    struct dirent **names = nullptr;
    const int count = fd < 0 ? -1 : scan_directory(fd, &names);

    if (count < 0)
        report_unreadable(self, path, errno);
    for (int i = 0; i < count; i++) {
        AUTO_FREE struct dirent *name = names[i];
        AUTO_FREE char *entry = memory_print("%s/%s", path, name->d_name);

        if (strcmp(name->d_name, ".") != 0 && strcmp(name->d_name, "..") != 0 &&
            !self->restore->result->is_aborted)
            visit_name(self, fd, name,
                (struct target_entry){ entry, .is_protected = directory.is_protected,
                    .has_moved = directory.has_moved });
    }
    free((void *) names);
    if (fd >= 0)
        close(fd);
}

void
restore_walk_folder(struct restore *restore, target_visit *visit)
{
    const struct restore_options *options = restore->options;
    const char *below = restore_below_top(restore, options->path);
    struct walk self = { restore, .visit = visit };

    if (restore->folder.top_fd < 0 || folder_leaves_out(options->folder, below) ||
        (*below && patterns_exclude(options->folder->excludes, below, true)))
        return;
    find_mounts(&self);
    own_secrets_read(&self.secrets, options->conf_file);
    add_pending(&self, (struct target_entry){ .path = options->path });
    for (size_t at = 0; at < self.pending.length;) {
        AUTO_FREE char *next = view_dup(view_of(self.pending.at + at)); /* the list may move */

        at += strlen(next) + 1;
        list_directory(&self,
            (struct target_entry){ next + 2, .is_protected = next[0] == '1',
                .has_moved = next[1] == '1' });
    }
    bytes_free(&self.pending);
    own_secrets_fini(&self.secrets);
    text_set_clear(&self.mount_points);
    text_set_clear(&self.foreign_mounts);
}

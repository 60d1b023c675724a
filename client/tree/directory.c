#include "client/tree/directory.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/tree/metadata/apply.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <unistd.h>

/* ---- making ---------------------------------------------------------------------------------- */

int
directory_open_parent(struct tree_file file)
{
    AUTO_FREE char *top = *file.below ? nullptr : view_dup(view_of(file.path));

    return top ? local_open_top(dirname(top)) : local_open_parent(file);
}

static int
create_with_metadata(int parent, const char *name, struct new_directory *wanted)
{
    const int fd = local_create_directory(parent, name, S_IRWXU, &wanted->is_new);
    struct metadata writable = *wanted->metadata;

    if (!wanted->is_new)
        return fd;
    writable.mode |= S_IRWXU;
    const int error = metadata_apply(&writable, fd, true, &wanted->shortfalls);
    if (!error)
        return fd;
    close(fd);
    errno = error;
    return -1;
}

int
directory_make_in(struct directories *self, int parent, struct new_directory *wanted)
{
    const struct tree_file file = wanted->file;
    AUTO_FREE char *path = view_dup(view_of(*file.below ? file.below : file.path));
    const char *name = basename(path);
    const int fd = wanted->metadata ? create_with_metadata(parent, name, wanted)
                                    : access_make_directory(parent, name, file.path,
                                          wanted->mode | S_IRWXU, &wanted->access, &wanted->is_new);

    if (fd >= 0 && self->tasks)
        tasks_sync_later(self->tasks, parent, &self->sync_error);
    return fd;
}

int
directory_make(struct directories *self, struct new_directory *wanted)
{
    const int parent = directory_open_parent(wanted->file);

    if (parent < 0)
        return -1;
    const int fd = directory_make_in(self, parent, wanted);
    close(parent);
    return fd;
}

/* Open the entry's directory, and create it first if it is missing. */
static int
open_or_make_parent(struct tree_file file, mode_t first_mode, mode_t mode)
{
    int fd = local_open_parent(file);
    const char *slash = strrchr(file.below, '/');
    bool is_new;

    if (fd >= 0 || errno != ENOENT || !slash)
        return fd;
    AUTO_FREE char *parent = memory_copy(file.below, (size_t) (slash - file.below));
    file.below = parent;
    const int above = open_or_make_parent(file, first_mode, mode);
    if (above < 0)
        return -1;
    fd = local_create_directory(above, local_name(parent), strchr(parent, '/') ? mode : first_mode,
        &is_new);
    if (is_new)
        local_keep_owner(fd, above, nullptr);
    close(above);
    return fd;
}

int
directory_make_parents(struct tree_file file, mode_t first_mode, mode_t mode)
{
    const int fd = open_or_make_parent(file, first_mode, mode);

    if (fd < 0)
        return errno;
    close(fd);
    return 0;
}

/* ---- finishing ------------------------------------------------------------------------------- */

struct unfinished {
    char *below;
    uint64_t mtime_ns;
    mode_t lent_rights;
};

void
directory_finish_later(struct directories *self, const char *below, uint64_t mtime_ns,
    mode_t lent_rights)
{
    const struct unfinished entry = { view_dup(view_of(below)), mtime_ns, lent_rights };

    bytes_add(&self->unfinished, (struct view){ (const char *) &entry, sizeof entry });
}

/* A directory's mode may close the way to its entries, so they come first. */
static int
compare_children_first(const void *one, const void *other)
{
    return strcmp(((const struct unfinished *) other)->below,
        ((const struct unfinished *) one)->below);
}

static void
set_mtime(struct tree_file file, uint64_t mtime_ns)
{
    const int parent = local_open_parent(file);
    struct timespec times[2];

    if (parent < 0)
        return;
    utimensat(parent, *file.below ? local_name(file.below) : ".", local_times(mtime_ns, times),
        AT_SYMLINK_NOFOLLOW);
    close(parent);
}

/* Return 0 or an errno. A link stays as it is. */
static int
take_back_rights(struct tree_file file, mode_t rights)
{
    const int fd = nofollow_open(file.top_fd, file.below, O_PATH | O_NOFOLLOW);
    struct stat found;

    if (fd < 0)
        return errno;
    const bool is_done = fstat(fd, &found) == 0 &&
        (S_ISLNK(found.st_mode) || !(found.st_mode & rights) ||
            disk->chmod(fd, found.st_mode & ALLPERMS & ~rights) == 0);
    const int error = is_done ? 0 : errno;
    close(fd);
    return error;
}

int
directories_finish(struct directories *self, int top_fd, directory_failed *on_failure,
    void *context)
{
    [[gnu::cleanup(shared_sync_free)]] struct shared_sync *sync = shared_sync_new();
    struct unfinished *all = (void *) self->unfinished.at;
    const size_t count = self->unfinished.length / sizeof *all;

    if (count > 0)
        qsort(all, count, sizeof *all, compare_children_first);
    for (size_t i = 0; i < count; i++) {
        const struct tree_file file = { top_fd, all[i].below, all[i].below };
        const mode_t rights = self->stay_open ? 0 : all[i].lent_rights;

        shared_sync_add_path(sync, file, &self->sync_error);
        set_mtime(file, all[i].mtime_ns);
        const int error = rights ? take_back_rights(file, rights) : 0;
        if (error && on_failure)
            on_failure(context, file.below, error);
        free(all[i].below);
    }
    bytes_free(&self->unfinished);
    shared_sync_run(sync);
    return self->sync_error;
}

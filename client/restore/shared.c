/*
 * shared - finds the places that still show a file's old content after we have replaced it. The new
 * file is another inode, so a hard link keeps the old one, and so does a container that has just this
 * file mounted. A link counts only if it outlives the restore, which may replace all the names.
 * Tests: restore_in_use_story.py.
 */
#include "client/restore/step.h"

#include "conf/places.h"

struct inode {
    dev_t device;
    ino_t number;
};

struct linked_file {
    UT_hash_handle hh;
    struct inode inode;
    nlink_t names; /* that are left */
    char *path;    /* the first one that we have replaced; or NULL */
};

struct shared_files {
    struct linked_file *linked;
    struct mounts mounts;
    char *top; /* the folder's directory, without links; or NULL */
};

static struct linked_file *
find(const struct step *step)
{
    const struct shared_files *self = step->restore->folder.shared;
    struct linked_file *file = nullptr;
    struct inode inode;

    memset(&inode, 0, sizeof inode); /* the key is its bytes */
    inode.device = step->existing.found.st_dev;
    inode.number = step->existing.found.st_ino;
    HASH_FIND(hh, self->linked, &inode, sizeof inode, file);
    return file;
}

static void
count_name(struct shared_files *self, const struct step *step, bool is_replaced)
{
    const struct stat *found = &step->existing.found;
    struct linked_file *file = find(step);

    if (!file && found->st_nlink == 1)
        return;
    if (!file) {
        file = memory_new(sizeof *file);
        file->inode = (struct inode){ found->st_dev, found->st_ino };
        file->names = found->st_nlink;
        HASH_ADD(hh, self->linked, inode, sizeof file->inode, file);
    }
    file->names -= file->names > 0;
    if (is_replaced && !file->path)
        file->path = view_dup(view_of(step->path));
}

/* Return a mount of just this file, or NULL. */
static const struct mount *
find_mount(const struct shared_files *self, const char *below)
{
    AUTO_FREE char *path = memory_print("%s/%s", self->top[1] ? self->top : "", below);
    const struct mount *home = mounts_find(&self->mounts, path);
    AUTO_FREE char *root = !home ? nullptr
                                 : memory_print("%s%s", home->root[1] ? home->root : "",
                                       path + (home->point[1] ? strlen(home->point) : 0));

    for (const struct mount *mount = self->mounts.at;
         home && mount < self->mounts.at + self->mounts.count; mount++)
        if (strcmp(mount->device, home->device) == 0 && strcmp(mount->root, root) == 0)
            return mount;
    return nullptr;
}

struct shared_files *
shared_files_new(const char *directory)
{
    struct shared_files *self = memory_new(sizeof *self);

    self->top = realpath(directory, nullptr);
    mounts_read(&self->mounts); /* which no longer shows a file once it is replaced */
    return self;
}

void
shared_files_free(struct shared_files **shared)
{
    struct shared_files *self = *shared;
    struct linked_file *file = self->linked;

    HASH_CLEAR(hh, self->linked);
    for (struct linked_file *next; file; file = next) {
        next = file->hh.next;
        free(file->path);
        free(file);
    }
    mounts_free(&self->mounts);
    free(self->top);
    free(self);
    *shared = nullptr;
}

void
step_note_shared(struct step *step, bool is_replaced)
{
    struct shared_files *self = step->restore->folder.shared;
    const struct mount *mount =
        is_replaced && self->top ? find_mount(self, step->local.below) : nullptr;

    count_name(self, step, is_replaced);
    if (mount)
        restore_emit(step->restore,
            (struct restore_event){ RESTORE_SHARED, step->path, .detail = mount->point });
}

void
restore_report_shared(struct restore *self)
{
    for (const struct linked_file *file = self->folder.shared->linked; file; file = file->hh.next)
        if (file->path && file->names > 0)
            restore_emit(self, (struct restore_event){ RESTORE_SHARED, .path = file->path });
}

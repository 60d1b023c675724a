#include "client/tree/shared_sync.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "base/system/parallel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { ENTRIES_MAX = 512, FEW_ENTRIES = 16 };

struct entry {
    int fd; /* -1: we may not open it */
    bool owns_fd, is_directory, is_synced;
    dev_t device;
    ino_t inode;
    const struct entry *first; /* with this file; only that one is synced */
    int error, *result;
};

struct shared_sync {
    struct entry entries[ENTRIES_MAX];
    size_t count;
    size_t open_count, open_max; /* of the descriptors that we own */
};

struct shared_sync *
shared_sync_new(void)
{
    struct shared_sync *self = memory_new(sizeof *self);

    self->open_max = local_files_at_once(ENTRIES_MAX);
    return self;
}

void
shared_sync_free(struct shared_sync **self)
{
    free(*self);
    *self = NULL;
}

/* ---- the entries ----------------------------------------------------------------------------- */

static struct entry *
add_entry(struct shared_sync *self, const struct stat *found, int *result)
{
    struct entry *entry;

    if (self->count == ENTRIES_MAX || self->open_count == self->open_max)
        shared_sync_run(self);
    entry = &self->entries[self->count++];
    *entry = (struct entry){ -1, .is_directory = S_ISDIR(found->st_mode), .device = found->st_dev,
        .inode = found->st_ino, .first = self->entries, .result = result };
    while (entry->first->device != entry->device || entry->first->inode != entry->inode)
        entry->first++;
    entry->is_synced = entry->first != entry;
    return entry;
}

static void
add_to_open(struct shared_sync *self, int directory, const char *path, const struct stat *found,
    int *result)
{
    struct entry *entry = add_entry(self, found, result);

    if (entry->is_synced)
        return;
    entry->fd = nofollow_open(directory, path, O_RDONLY | O_NONBLOCK | O_NOCTTY);
    entry->owns_fd = entry->fd >= 0;
    self->open_count += entry->owns_fd;
}

void
shared_sync_add(struct shared_sync *self, int fd, int *error)
{
    struct stat found;

    if (fstat(fd, &found) != 0)
        *error = errno;
    else if (S_ISDIR(found.st_mode))
        add_to_open(self, fd, "", &found, error);
    else
        add_entry(self, &found, error)->fd = fd;
}

void
shared_sync_add_path(struct shared_sync *self, struct tree_file file, int *error)
{
    struct stat found;

    if (nofollow_stat(file.top_fd, file.below, &found) && !S_ISLNK(found.st_mode))
        add_to_open(self, file.top_fd, file.below, &found, error);
}

/* ---- the sync -------------------------------------------------------------------------------- */

/* Some file systems cannot sync a directory. What we may not open, only sync() can reach. */
static int
sync_one(int fd, bool is_directory)
{
    if (fd < 0)
        (sync)(); /* a test build has a macro of that name */
    return fd < 0 || fsync(fd) == 0 || (is_directory && errno == EINVAL) ? 0 : errno;
}

/* Sync the file system of an entry. An old kernel's syncfs() hides errors, so we ask each file. */
static void
sync_file_system(struct shared_sync *self, struct entry *first)
{
    if (!disk_is_native(first->fd) || syncfs(first->fd) != 0)
        return;
    for (struct entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        if (entry->is_synced || entry->device != first->device)
            continue;
        if (!entry->is_directory && entry->fd >= 0 &&
            disk->writeout(entry->fd, 0, 0, WRITEOUT_WAIT) != 0)
            entry->error = errno;
        entry->is_synced = true;
    }
}

/* Count the entries of a file system, or return 0 if this is not the first open one. */
static size_t
count_on_device(const struct shared_sync *self, const struct entry *first)
{
    size_t count = 0;

    for (const struct entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        if (entry->first != entry || entry->device != first->device || entry->fd < 0)
            continue;
        if (entry < first)
            return 0;
        count++;
    }
    return count;
}

static void
sync_singly(void *entries, size_t index)
{
    struct entry *entry = ((struct entry **) entries)[index];

    entry->error = sync_one(entry->fd, entry->is_directory);
}

static void
sync_rest(struct shared_sync *self)
{
    struct entry *rest[ENTRIES_MAX];
    size_t count = 0;

    for (size_t i = 0; i < self->count; i++)
        if (!self->entries[i].is_synced)
            rest[count++] = &self->entries[i];
    parallel_for_each(count, sync_singly, rest);
}

void
shared_sync_run(struct shared_sync *self)
{
    struct entry *const end = self->entries + self->count;

    for (struct entry *entry = self->entries; entry < end; entry++)
        if (!entry->is_synced && entry->fd >= 0 && count_on_device(self, entry) > FEW_ENTRIES)
            sync_file_system(self, entry);
    sync_rest(self);
    for (struct entry *entry = self->entries; entry < end; entry++) {
        if (entry->first->error)
            *entry->result = entry->first->error;
        if (entry->owns_fd)
            close(entry->fd);
    }
    self->count = self->open_count = 0;
}

int
shared_sync_alone(int fd)
{
    struct shared_sync *self = shared_sync_new();
    int error = 0;

    shared_sync_add(self, fd, &error);
    shared_sync_run(self);
    shared_sync_free(&self);
    return error;
}

/*
 * sources - knows whether the folder still consists of the directories that its copy belongs to.
 *
 * The sources are the top and each mount below it that is neither excluded nor left out. The server
 * stores their identities as the baseline. If a source of the baseline is gone or has another
 * identity, we protect that path. The baseline takes the new state once nothing there is
 * protected.
 *
 * A pool such as mergerfs hides its disks, so no identity changes when one of them drops out.
 * absences.c deals with that, and the baseline only carries its hold across a restart.
 *
 * The baseline lies in the catalog, so a new kind of line must raise the catalog's format.
 */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/mirror/foreign.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <poll.h>
#include <sys/vfs.h>
#include <unistd.h>
#include <xxhash.h>

#define POOL_LOSS "." /* a line of the baseline. No source has this path */

struct source {
    UT_hash_handle hh;
    uint64_t baseline, present; /* identities; 0: none */
    uint64_t found;             /* while the mount table is read */
    bool needs_comparison;
    char path[];
};

static struct source *
source_at(struct watcher *self, const char *path)
{
    struct source *source;

    HASH_FIND_STR(self->sources, path, source);
    if (!source) {
        source = memory_new(sizeof *source + strlen(path) + 1);
        strcpy(source->path, path);
        HASH_ADD_STR(self->sources, path, source);
    }
    return source;
}

static void
drop(struct watcher *self, struct source *source)
{
    HASH_DEL(self->sources, source);
    free(source);
}

/* Return false for the file systems that number their inodes anew at each mount. */
static bool
keeps_inode_numbers(int fd)
{
    enum { FUSE_MAGIC = 0x65735546, EXFAT_MAGIC = 0x2011bab0 }; /* not in older headers */
    struct statfs system;

    return fstatfs(fd, &system) == 0 && system.f_type != FUSE_MAGIC &&
        system.f_type != EXFAT_MAGIC && system.f_type != MSDOS_SUPER_MAGIC;
}

/*
 * Device numbers change with a reboot, and a new directory often gets the inode of the one just
 * removed. So the time of birth counts, where the file system records it. The result fits the catalog.
 */
uint64_t
sources_identify(int fd)
{
    struct statx found;
    uint64_t parts[3] = { 0 };

    if (statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &found) != 0)
        return 0;
    if (keeps_inode_numbers(fd))
        parts[0] = found.stx_ino;
    if (found.stx_mask & STATX_BTIME) {
        parts[1] = (uint64_t) found.stx_btime.tv_sec;
        parts[2] = found.stx_btime.tv_nsec;
    }
    return XXH3_64bits(parts, sizeof parts) >> 2 | UINT64_C(1) << 62;
}

static void
find_source(struct watcher *self, const char *path)
{
    const int fd = nofollow_open(self->plan.top_fd, path, O_PATH);

    if (fd < 0)
        return;
    source_at(self, path)->found = sources_identify(fd);
    close(fd);
}

/* `path` is the mount point below the top. A line of the baseline cannot hold a newline. */
static void
take_mount(struct watcher *self, const char *point, char *path)
{
    if (foreign_is_mount(&self->mounts, point) &&
        left_out_add_mount(self, path, source_at(self, path)->baseline != 0))
        return;
    self->has_shared_source |= foreign_is_shared(&self->mounts, point);
    if (!strchr(path, '\n'))
        find_source(self, path);
}

static void
find_all(struct watcher *self)
{
    const size_t length = self->top[1] ? strlen(self->top) + 1 : 1;

    for (struct source *source = self->sources; source; source = source->hh.next)
        source->found = 0;
    find_source(self, "");
    mounts_free(&self->mounts);
    mounts_read(&self->mounts);
    self->has_shared_source = foreign_is_shared(&self->mounts, self->top);
    left_out_forget_mounts(self);
    for (size_t i = 0; i < self->mounts.count; i++) {
        char *point = self->mounts.at[i].point;

        if (path_is_under(view_of(point), view_of(self->top)) &&
            watch_may_read(&self->plan, point + length, true))
            take_mount(self, point, point + length);
    }
}

/* The second type is that of Unraid's user shares. */
bool
sources_is_on_pool(const struct watcher *self, const char *path)
{
    char *absolute = places_below(self->top, path);
    const struct mount *mount = mounts_find(&self->mounts, absolute);

    free(absolute);
    return mount &&
        (strcmp(mount->type, "fuse.mergerfs") == 0 || strcmp(mount->type, "fuse.shfs") == 0);
}

void
sources_note_pool_loss(struct watcher *self, bool has_loss)
{
    if (self->has_pool_loss == has_loss)
        return;
    self->has_pool_loss = has_loss;
    self->has_new_baseline = true;
    self->report_ms = 0;
}

/* A new mount hides no disk. But a top without a baseline may be any directory. */
static bool
is_in_doubt(const struct source *source)
{
    return source->baseline != source->present && (source->baseline != 0 || !*source->path);
}

/* Begin anew at and below a source that has changed. If its disk is back, end its protection. */
static void
renew_protection(struct watcher *self, const char *path)
{
    work_cancel(self, path);
    jobs_move(&self->protected, path, NULL);
    for (const struct source *source = self->sources; source; source = source->hh.next)
        if (is_in_doubt(source) && watch_is_within(path, source->path))
            job_add(&self->protected, path);
        else if (is_in_doubt(source) && watch_is_within(source->path, path) &&
            watch_may_read(&self->plan, source->path, true))
            job_add(&self->protected, source->path);
}

void
sources_read(struct watcher *self, bool begins)
{
    find_all(self);
    for (struct source *source = self->sources; source; source = source->hh.next) {
        source->needs_comparison |= !begins && source->present != source->found;
        source->present = source->found;
    }
    for (const struct source *source = self->sources; source; source = source->hh.next)
        if (begins ? !*source->path : source->needs_comparison)
            renew_protection(self, source->path);
}

void
sources_follow_mounts(struct watcher *self)
{
    if (poll(&(struct pollfd){ fileno(self->mount_table), POLLPRI, 0 }, 1, 0) > 0)
        sources_read(self, false);
}

static bool
has_identity_of_top(struct watcher *self, int directory, const char *name)
{
    const int fd = openat(directory, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    const bool is_same =
        fd >= 0 && keeps_inode_numbers(fd) && sources_identify(fd) == source_at(self, "")->baseline;

    if (fd >= 0)
        close(fd);
    return is_same;
}

char *
sources_find_top(struct watcher *self, const char *directory, unsigned depth)
{
    DIR *stream = source_at(self, "")->baseline != 0 ? nofollow_list_typed(directory) : NULL;
    char *found = NULL;

    for (const char *name; !found && (name = local_next_name(stream));) {
        AUTO_FREE char *path = memory_print("%s/%s", directory[1] ? directory : "", name);

        if (depth > 1)
            found = local_is_link(path) ? NULL : sources_find_top(self, path, depth - 1);
        else if (has_identity_of_top(self, dirfd(stream), name))
            found = memory_print("%s", path);
    }
    if (stream)
        closedir(stream);
    return found;
}

char *
sources_find_renamed_top(struct watcher *self)
{
    AUTO_FREE char *parent = view_dup(path_parent(view_of(self->top)));

    return sources_find_top(self, parent, 1);
}

bool
sources_top_is_bare(struct watcher *self)
{
    const struct source *top = source_at(self, "");
    const bool is_other = top->baseline != 0 && top->baseline != top->present;
    DIR *stream = is_other ? nofollow_list_typed(self->top) : NULL;
    bool is_bare = stream;

    for (const struct dirent *entry; is_bare && (entry = readdir(stream));)
        is_bare = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    if (stream)
        closedir(stream);
    return is_bare;
}

bool
sources_doubt_top(struct watcher *self)
{
    return is_in_doubt(source_at(self, ""));
}

bool
sources_have_mount_below(const struct watcher *self, const char *directory)
{
    for (const struct source *source = self->sources; source; source = source->hh.next)
        if (watch_is_within(source->path, directory) && strcmp(source->path, directory) != 0)
            return true;
    return false;
}

bool
sources_have_within(const struct watcher *self, const char *directory)
{
    for (const struct source *source = self->sources; source; source = source->hh.next)
        if (watch_is_within(source->path, directory))
            return true;
    return false;
}

void
sources_review(struct watcher *self)
{
    for (struct source *source = self->sources, *next; source; source = next) {
        next = source->hh.next;
        if (source->needs_comparison)
            job_add(&self->paths[BACKGROUND], source->path)->is_deep = true;
        source->needs_comparison = false;
        if (source->baseline != source->present &&
            !(is_in_doubt(source) && protection_overlaps(self, source->path))) {
            source->baseline = source->present;
            self->has_new_baseline = true;
            self->report_ms = 0;
        }
        if (source->baseline == 0 && source->present == 0)
            drop(self, source);
    }
}

void
sources_forget(struct watcher *self)
{
    while (self->sources)
        drop(self, self->sources);
}

void
sources_take_baseline(struct watcher *self, char *lines)
{
    const char *path;
    uint64_t identity;

    sources_forget(self);
    while (folder_baseline_next(&lines, &identity, &path))
        if (strcmp(path, POOL_LOSS) == 0)
            self->has_pool_loss = true;
        else
            source_at(self, path)->baseline = identity;
    self->has_new_baseline = false;
}

/* The top comes first, because a long list is cut. */
char *
sources_print_baseline(struct watcher *self)
{
    struct bytes text = { NULL, 0, 0 };

    if (self->has_pool_loss)
        bytes_add_text(&text, "1 " POOL_LOSS "\n");
    for (int is_top = 1; is_top >= 0; is_top--)
        for (const struct source *source = self->sources; source; source = source->hh.next)
            if (source->baseline != 0 && (*source->path == '\0') == is_top) {
                char *line = memory_print(FOLDER_BASELINE_LINE, source->baseline, source->path);

                if (text.length + strlen(line) <= FOLDER_BASELINE_BYTES)
                    bytes_add_text(&text, line);
                free(line);
            }
    return bytes_text(&text);
}

/*
 * tree - turns the primary of `restore --to` into the tree that `knarr get -r` would give.
 *
 * A primary stores a symbolic link as a small file, escapes some parts of S3 keys, and leaves the
 * times of most directories to the catalog.
 *
 * The links come after the last file, so no write can follow one. A hostile backup can still have
 * rows below a link, so we touch a path only if we can open it without passing a link.
 */
#include "cli/knarrd/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "base/attributes.h"
#include "base/disk.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "cli/knarr/copy/symlink.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>
#include <utlist.h>

/* A directory, or a file with an escaped name. Both must wait until everything below them is done. */
struct pending {
    struct pending *next;
    char *path;
    bool is_directory;
    uint32_t mode;
    uint64_t mtime_ns;
};

struct tree {
    const char *top;
    int top_fd;
    struct pending *pending; /* children first */
    bool has_all_links;
};

/* Replace the open file by a link to its content. Return 0 or an errno. */
static int
replace_by_link(int fd, const char *path, uint64_t mtime_ns)
{
    char target[PATH_MAX];
    const ssize_t length = disk_read_all(fd, target, sizeof target, 0);

    if (length < 0)
        return errno;
    if (length == sizeof target || memchr(target, '\0', (size_t) length))
        return EINVAL;
    target[length] = '\0';
    return local_make_link(target, path, mtime_ns);
}

/* The restore has already named a missing file, and an interrupted run may have made the link. */
static void
make_link(struct tree *self, const struct catalog_row *row)
{
    char *path = memory_print("%s%s", self->top, row->path);
    const int fd = disk->openat(self->top_fd, row->path + 1, O_RDONLY | O_NOFOLLOW | O_CLOEXEC, 0);
    const int error = fd >= 0 ? replace_by_link(fd, path, row->mtime_ns) : errno;

    if (fd >= 0 ? error != 0 : error != ENOENT && error != ELOOP && error != ENOTDIR) {
        utf8_make_printable(path);
        fprintf(stderr, "knarr restore: %s cannot be made a symbolic link: %s\n", path,
            strerror(error));
        self->has_all_links = false;
    }
    if (fd >= 0)
        disk->close(fd);
    free(path);
}

/* An account is never a link, because the command keeps its own files beside the accounts. */
static bool
is_link(const struct catalog_row *row)
{
    char *attributes = view_dup(row->attributes);
    const bool is = attributes_get(attributes, SYMLINK_MARK).at && strchr(row->path + 1, '/');

    free(attributes);
    return is;
}

static bool
is_escaped(struct view path)
{
    return path_is_in_buckets(path) && view_begins(path_name(path), "%");
}

static void
take_row(void *tree, const struct catalog_row *row)
{
    struct tree *self = tree;

    if (row->kind != MKDIR && is_link(row))
        make_link(self, row);
    if (row->kind == MKDIR || is_escaped(view_of(row->path))) {
        struct pending *pending = memory_new(sizeof *pending);

        *pending = (struct pending){ .path = view_dup(view_of(row->path)),
            .is_directory = row->kind == MKDIR,
            .mode = row->mode,
            .mtime_ns = row->mtime_ns ? row->mtime_ns : row->changed_ns };
        LL_PREPEND(self->pending, pending);
    }
}

/* Give an entry the name that it has in its URI. If that name is taken, the escaped name stays. */
static void
unescape(int parent, const char *path)
{
    char uri[URI_BYTES_MAX + 1];
    char *name = uri_unescape(view_of(local_name(path_to_uri_or_path(path, uri))));

    if (!strchr(name, '/'))
        renameat2(parent, local_name(path), parent, name, RENAME_NOREPLACE);
    free(name);
}

/* A disk without modes or times refuses both, and that costs no file. */
static void
finish_entry(const struct tree *self, const struct pending *entry)
{
    const struct view path = view_of(entry->path);
    char *whole = memory_print("%s%s", self->top, entry->path);
    char *above = memory_print(".%.*s", VIEW(path_parent(path)));
    const int parent = disk->openat(self->top_fd, above, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
    struct timespec times[2];

    if (parent >= 0 && entry->is_directory && !local_is_link(whole)) {
        utimensat(AT_FDCWD, whole, local_times(entry->mtime_ns, times), 0);
        local_set_mode(whole, entry->mode);
    }
    if (parent >= 0 && path_is_in_uploads(path)) /* no backup has the parts */
        unlinkat(parent, local_name(entry->path), AT_REMOVEDIR);
    if (parent >= 0 && is_escaped(path))
        unescape(parent, entry->path);
    if (parent >= 0)
        disk->close(parent);
    free(whole);
    free(above);
}

static bool
take_rows(struct tree *self, const char *state)
{
    struct catalog *catalog = NULL;
    struct report report;
    bool is_read = catalog_open(&catalog, state, &report) == DONE;

    if (is_read)
        catalog_rows(catalog, "/", "", INT_MAX, take_row, self);
    is_read = is_read && !catalog_is_broken(catalog, &report);
    catalog_close(&catalog);
    return is_read;
}

/* Without the state, an interrupted run has done all this. */
bool
tree_complete(const char *top, bool *has_all_links)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX, top);
    struct tree self = { top, disk->openat(AT_FDCWD, top, O_PATH | O_DIRECTORY | O_CLOEXEC, 0),
        .has_all_links = true };
    const bool is_done = self.top_fd >= 0 && (!places_exists(state) || take_rows(&self, state));
    struct pending *entry, *next;

    LL_FOREACH_SAFE(self.pending, entry, next)
    {
        finish_entry(&self, entry);
        free(entry->path);
        free(entry);
    }
    if (self.top_fd >= 0)
        disk->close(self.top_fd);
    free(state);
    *has_all_links = self.has_all_links;
    errno = EIO;
    return is_done;
}

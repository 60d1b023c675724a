/*
 * tree - the directory of `recover --to`, which gets the tree that `knarr get -r` would give.
 *
 * The recovery writes into a hidden primary. A primary stores a symbolic link as a small file,
 * escapes some parts of S3 keys, and leaves the times of most directories to the catalog. So we
 * deliver the files one by one, as their rows say.
 *
 * Between two runs the directory belongs to the user, who may add or edit any file. We therefore
 * remove nothing there, and replace a file only if it still has the bytes that we delivered. A small
 * catalog remembers those. The user, like a hostile backup, can also put a link in our way, so we
 * touch a path only if we can reach it without passing a link.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "base/attributes.h"
#include "base/disk.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "base/system/fiber.h"
#include "base/system/rights.h"
#include "client/mirror/symlink.h"
#include "client/tree/metadata/access.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>
#include <utlist.h>

enum { PIECE_BYTES = 1 << 20 };

/* A directory that gets its mode and time once everything below it is there. */
struct pending {
    struct pending *next;
    char *path;
    uint32_t mode;
    struct stored_access access;
    uint64_t mtime_ns;
};

struct tree {
    const char *top;
    int top_fd, primary_fd;
    struct catalog *delivered, *recovered;
    struct pending *pending; /* children first */
    bool has_all;
    bool folds_case; /* as exFAT does */
    bool is_public;  /* we could not close `top` to other users */
};

/* An entry of the user's tree. */
struct spot {
    int parent; /* -1: see errno */
    char *path;
    const char *name;
};

enum outcome
tree_open(struct tree **tree, const struct outdir *outdir, struct report *report)
{
    struct tree *self = *tree = memory_new(sizeof *self);
    char *records = places_below(outdir->workspace.path, OUTDIR_RECORDS);
    const enum outcome outcome = mkdir(records, 0700) == 0 || errno == EEXIST
        ? catalog_open(&self->delivered, records, report)
        : report_errno_at(report, errno, records, "cannot create %.200s", records);

    self->top = outdir->top.name;
    self->top_fd = outdir->top.fd;
    self->is_public = rights_are_public(outdir->top.name, S_IXOTH);
    self->folds_case = faccessat(self->top_fd, ".KNARR-unfinished", F_OK, AT_SYMLINK_NOFOLLOW) == 0;
    free(records);
    return outcome;
}

void
tree_close(struct tree **self)
{
    if (!*self)
        return;
    catalog_close(&(*self)->delivered);
    free(*self);
    *self = NULL;
}

/* ---- names --------------------------------------------------------------------------------- */

/* Append the name that the last part of this path has in its URI. */
static void
add_local_name(struct bytes *local, struct view path)
{
    const bool is_escaped = path_is_in_buckets(path) && view_begins(path_name(path), "%");
    char *copy = view_dup(path), uri[URI_BYTES_MAX + 1];
    char *name =
        is_escaped ? uri_unescape(view_of(local_name(path_to_uri_or_path(copy, uri)))) : NULL;
    const bool is_usable = name && !strchr(name, '/') && strlen(name) <= NAME_BYTES_MAX;

    bytes_add_text(local, "/");
    bytes_add(local, is_usable ? view_of(name) : path_name(path));
    free(name);
    free(copy);
}

/* Return the mode for a directory. If the top stays open to other users, the accounts keep them out. */
static mode_t
directory_mode(const struct tree *self, const char *path, mode_t wanted)
{
    const bool is_account = strchr(path, '/') == strrchr(path, '/');

    return self->is_public && is_account ? wanted & S_IRWXU : wanted;
}

/* Open the directory, and make it first if it is missing. A parent may have no row. */
static int
open_or_make(const struct tree *self, char *path)
{
    int fd = disk->openat(self->top_fd, path, O_PATH | O_DIRECTORY | O_CLOEXEC, 0), parent;
    char *slash = strrchr(path, '/');

    if (fd >= 0 || errno != ENOENT || !slash)
        return fd;
    *slash = '\0';
    parent = open_or_make(self, path);
    *slash = '/';
    if (parent < 0)
        return -1;
    disk->mkdirat(parent, slash + 1, directory_mode(self, path, 0755));
    disk->close(parent);
    return disk->openat(self->top_fd, path, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
}

static struct spot
spot_open(const struct tree *self, const char *path, bool makes_parents)
{
    struct bytes local = { NULL, 0, 0 };
    struct view rest = view_of(path), part;
    struct spot spot;
    char *slash;

    bytes_add_text(&local, ".");
    while (path_next(&rest, &part))
        add_local_name(&local, (struct view){ path, (size_t) (part.at - path) + part.length });
    spot.path = view_dup(bytes_view(&local));
    bytes_free(&local);
    slash = strrchr(spot.path, '/');
    spot.name = slash + 1;
    *slash = '\0';
    spot.parent = makes_parents
        ? open_or_make(self, spot.path)
        : disk->openat(self->top_fd, spot.path, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
    *slash = '/';
    return spot;
}

static void
spot_close(struct spot *self)
{
    if (self->parent >= 0)
        disk->close(self->parent);
    free(self->path);
}

static void
warn(const struct tree *self, const struct spot *spot, const char *text, int error)
{
    char *path = memory_print("%s%s", self->top, spot->path + 1);

    utf8_make_printable(path);
    fprintf(stderr, "knarr recover: %s %s%s\n", path, text, error ? strerror(error) : "");
    free(path);
}

/* ---- what is there already ----------------------------------------------------------------- */

static bool
hash_file(const struct spot *spot, struct fiber *fiber, uint8_t hash[CONTENT_HASH_BYTES])
{
    const int fd = disk->openat(spot->parent, spot->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0);
    struct content_hash *state = content_hash_new();
    char *piece = memory_new(PIECE_BYTES);
    ssize_t got = fd < 0 ? -1 : PIECE_BYTES;

    for (off_t at = 0; got == PIECE_BYTES; at += got) {
        if (at > 0)
            fiber_pause(fiber);
        got = disk_read_all(fd, piece, PIECE_BYTES, at);
        content_hash_add(state, piece, got < 0 ? 0 : (size_t) got);
    }
    if (got >= 0)
        content_hash_result(state, hash);
    if (fd >= 0)
        disk->close(fd);
    content_hash_free(&state);
    free(piece);
    return got >= 0;
}

/* If the mode of a file that we delivered keeps us out, we go by its size and time. */
static bool
examine(const struct tree *self, const struct spot *spot, const char *path, struct fiber *fiber,
    struct present_file *present)
{
    char target[PATH_MAX];
    struct catalog_row record;
    struct stat found;
    ssize_t length;
    bool has_record, is_unreadable;

    *present = (struct present_file){ .is_ours = false };
    if (spot->parent < 0 || disk->statat(spot->parent, spot->name, &found) != 0)
        return errno == ENOTDIR || errno == ELOOP;
    length = readlinkat(spot->parent, spot->name, target, sizeof target);
    if (length >= 0)
        content_hash_of((struct view){ target, (size_t) length }, present->hash);
    is_unreadable = S_ISREG(found.st_mode) && !hash_file(spot, fiber, present->hash);
    has_record = catalog_row_get(self->delivered, path, &record);
    present->size = (uint64_t) found.st_size;
    if (is_unreadable && has_record && record.size == present->size &&
        record.mtime_ns == local_mtime_ns(&found))
        memcpy(present->hash, record.hash, CONTENT_HASH_BYTES);
    present->is_ours = has_record && memcmp(present->hash, record.hash, CONTENT_HASH_BYTES) == 0;
    present->seq = present->is_ours ? record.seq : 0;
    return true;
}

bool
tree_find(void *tree, struct fiber *fiber, const char *path, struct present_file *present)
{
    struct spot spot = spot_open(tree, path, false);
    const bool is_there = examine(tree, &spot, path, fiber, present);

    spot_close(&spot);
    return is_there;
}

static bool
is_other_name(void *spot, int directory, const char *name)
{
    (void) directory;
    return strcmp(name, ((const struct spot *) spot)->name) != 0;
}

/* A name collides if it leads to a file, although its directory does not list it. */
bool
tree_collides(void *tree, const char *path)
{
    const struct tree *self = tree;
    struct catalog_row record;
    struct stat found;
    struct spot spot;
    char *parent;
    bool collides;

    if (!self->folds_case || !path[1] || catalog_row_get(self->delivered, path, &record))
        return false;
    spot = spot_open(self, path, false);
    collides = spot.parent >= 0 && disk->statat(spot.parent, spot.name, &found) == 0 &&
        files_each(spot.parent, is_other_name, &spot);
    spot_close(&spot);
    parent = view_dup(path_parent(view_of(path)));
    collides = collides || tree_collides(tree, parent);
    free(parent);
    return collides;
}

/* ---- the delivery. A function that returns an int gives 0 or an errno ---------------------- */

/* An account is never a link, because the command keeps its own files beside the accounts. */
static bool
is_link(const struct catalog_row *row)
{
    char *attributes = view_dup(row->attributes);
    const bool is = attributes_get(attributes, SYMLINK_MARK).at && strchr(row->path + 1, '/');

    free(attributes);
    return is;
}

static int
make_link(const struct tree *self, const struct catalog_row *row, const struct spot *spot)
{
    const int fd = disk->openat(self->primary_fd, row->path + 1, O_RDONLY | O_CLOEXEC, 0);
    char target[PATH_MAX];
    const ssize_t length = fd < 0 ? -1 : disk_read_all(fd, target, sizeof target, 0);
    const int error = errno;
    struct timespec times[2];

    if (fd >= 0)
        disk->close(fd);
    if (length < 0)
        return error;
    if (length == sizeof target || memchr(target, '\0', (size_t) length))
        return EINVAL;
    target[length] = '\0';
    if (symlinkat(target, spot->parent, spot->name) != 0)
        return errno;
    utimensat(spot->parent, spot->name, local_times(row->mtime_ns, times), AT_SYMLINK_NOFOLLOW);
    return 0;
}

static struct stored_access
access_of(const struct catalog_row *row)
{
    char *attributes = view_dup(row->attributes);
    const struct stored_access access = access_parse(attributes);

    free(attributes);
    return access;
}

/* The file has got its group, and perhaps an ACL, from the user's directory. */
static void
narrow_file(const struct tree *self, const struct catalog_row *row)
{
    const int fd = disk->openat(self->primary_fd, row->path + 1, O_PATH | O_CLOEXEC, 0);
    const struct stored_access access = access_of(row);
    struct stat found;

    if (fd < 0)
        return;
    if (disk->stat(fd, &found) == 0)
        access_set_new(fd, found.st_mode & 0777, &access);
    disk->close(fd);
}

/* Network and FUSE file systems may not know RENAME_NOREPLACE. The caller has just looked. */
static int
move_file(const struct tree *self, const struct catalog_row *row, const struct spot *spot)
{
    const char *from = row->path + 1;

    narrow_file(self, row);
    if (renameat2(self->primary_fd, from, spot->parent, spot->name, RENAME_NOREPLACE) == 0)
        return 0;
    return errno == EINVAL && renameat(self->primary_fd, from, spot->parent, spot->name) == 0
        ? 0
        : errno;
}

/* A link that this disk cannot store becomes a file with its target. */
static int
place_file(struct tree *self, const struct catalog_row *row, const struct spot *spot)
{
    const int error = is_link(row) ? make_link(self, row, spot) : 0;

    if (error) {
        warn(self, spot, "cannot be made a symbolic link: ", error);
        self->has_all = false;
    }
    return is_link(row) && !error ? 0 : move_file(self, row, spot);
}

static int
deliver_file(struct tree *self, const struct catalog_row *row, const struct spot *spot)
{
    struct catalog_row record = *row;
    struct present_file present;
    struct stat found;
    int error;

    if (disk->statat(self->primary_fd, row->path + 1, &found) != 0 || !S_ISREG(found.st_mode))
        return 0; /* the recovery has found the file in place */
    if (examine(self, spot, row->path, NULL, &present)) {
        if (memcmp(present.hash, row->hash, CONTENT_HASH_BYTES) == 0)
            return 0;
        if (!present.is_ours || unlinkat(spot->parent, spot->name, 0) != 0)
            return EEXIST;
    }
    error = place_file(self, row, spot);
    record.position = 0;
    if (!error)
        catalog_row_put(self->delivered, &record);
    return error;
}

static void
set_mode(const struct spot *directory, uint32_t mode, const struct stored_access *access)
{
    const int fd =
        disk->openat(directory->parent, directory->name, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);

    if (fd >= 0) {
        access_set_new(fd, mode, access);
        disk->close(fd);
    }
}

static int
deliver_directory(struct tree *self, const struct catalog_row *row, const struct spot *spot)
{
    const struct stored_access access = access_of(row);
    struct pending *pending;
    struct stat found;

    if (disk->mkdirat(spot->parent, spot->name, 0700) != 0 && errno != EEXIST)
        return errno;
    if (disk->statat(spot->parent, spot->name, &found) != 0 || !S_ISDIR(found.st_mode))
        return EEXIST;
    if ((found.st_mode & 0700) != 0700) /* an earlier run has closed it */
        set_mode(spot, (found.st_mode & 0777) | 0700, &access);
    pending = memory_new(sizeof *pending);
    *pending = (struct pending){ .path = view_dup(view_of(row->path)),
        .mode = directory_mode(self, row->path, row->mode),
        .access = access,
        .mtime_ns = row->mtime_ns ? row->mtime_ns : row->changed_ns };
    LL_PREPEND(self->pending, pending);
    return 0;
}

static void
deliver_row(void *tree, const struct catalog_row *row)
{
    struct tree *self = tree;
    struct spot spot;
    int error;

    if (path_is_in_uploads(view_of(row->path))) /* no backup has the parts */
        return;
    spot = spot_open(self, row->path, true);
    error = spot.parent < 0
        ? errno
        : (row->kind == MKDIR ? deliver_directory : deliver_file)(self, row, &spot);
    if (error)
        warn(self, &spot, "cannot be made: ", error);
    self->has_all &= !error;
    spot_close(&spot);
}

/*
 * While files are missing, the directories stay open for the next run. A disk without modes or times
 * refuses both, and that costs no file.
 */
static void
finish_directories(struct tree *self)
{
    struct pending *entry, *next;
    struct timespec times[2];

    LL_FOREACH_SAFE(self->pending, entry, next)
    {
        struct spot spot = spot_open(self, entry->path, false);

        utimensat(spot.parent, spot.name, local_times(entry->mtime_ns, times), AT_SYMLINK_NOFOLLOW);
        set_mode(&spot, entry->mode | (self->has_all ? 0 : 0700), &entry->access);
        spot_close(&spot);
        free(entry->path);
        free(entry);
    }
    self->pending = NULL;
}

static void
name_if_surplus(void *tree, const struct catalog_row *record)
{
    const struct tree *self = tree;
    struct spot spot;
    struct catalog_row row;
    struct stat found;

    if (catalog_row_get(self->recovered, record->path, &row))
        return;
    spot = spot_open(self, record->path, false);
    if (spot.parent >= 0 && disk->statat(spot.parent, spot.name, &found) == 0)
        warn(self, &spot, "is left over from an earlier run, and is not part of this result", 0);
    spot_close(&spot);
}

enum outcome
tree_deliver(struct tree *self, const char *workspace, const char *path, bool *has_all,
    struct report *report)
{
    char *primary = memory_print("%s/viking", workspace);
    char *state = memory_print("%s/" INTERNAL_PREFIX, workspace);
    enum outcome outcome = catalog_open(&self->recovered, state, report);

    self->has_all = *has_all;
    self->primary_fd = disk->openat(AT_FDCWD, primary, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
    if (outcome == DONE && self->primary_fd < 0)
        outcome = report_errno_at(report, errno, primary, "cannot open %.200s", primary);
    if (outcome == DONE)
        catalog_rows(self->recovered, "/", "", INT_MAX, deliver_row, self);
    if (outcome == DONE && catalog_is_broken(self->recovered, report))
        outcome = RETRY;
    if (outcome == DONE && self->has_all)
        catalog_rows(self->delivered, path, "", INT_MAX, name_if_surplus, self);
    else if (outcome == DONE)
        outcome = catalog_checkpoint(self->delivered, 0, report);
    finish_directories(self);
    *has_all = self->has_all;
    if (self->primary_fd >= 0)
        disk->close(self->primary_fd);
    catalog_close(&self->recovered);
    free(primary);
    free(state);
    return outcome;
}

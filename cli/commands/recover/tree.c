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
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "base/system/fiber.h"
#include "base/system/nofollow.h"
#include "base/system/rights.h"
#include "client/tree/symlink.h"
#include "client/tree/writer.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

enum { PIECE_BYTES = 1 << 20 };

struct tree {
    const char *top;
    int top_fd, primary_fd;
    struct catalog *delivered, *recovered;
    struct directories directories;
    bool has_all;
    bool folds_case; /* as exFAT does */
    bool is_public;  /* we could not close `top` to other users */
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

/* Return the entry of the user's tree for a row's path. Declare the result with AUTO_FILE. */
static struct tree_file
locate(const struct tree *self, const char *path)
{
    struct bytes local = {};
    struct view rest = view_of(path), part;
    char *whole;

    bytes_add_text(&local, self->top);
    while (path_next(&rest, &part))
        add_local_name(&local, (struct view){ path, (size_t) (part.at - path) + part.length });
    whole = view_dup(bytes_view(&local));
    bytes_free(&local);
    return (struct tree_file){ self->top_fd, whole + strlen(self->top) + 1, whole };
}

#define AUTO_FILE [[gnu::cleanup(forget)]] const struct tree_file

static void
forget(const struct tree_file *file)
{
    free((char *) file->path);
}

static void
warn(const char *path, const char *text, int error)
{
    AUTO_FREE char *shown = view_dup(view_of(path));

    utf8_make_printable(shown);
    fprintf(stderr, "knarr recover: %s %s%s\n", shown, text, error ? strerror(error) : "");
}

/* ---- what is there already ----------------------------------------------------------------- */

static bool
hash_file(struct tree_file file, struct fiber *fiber, uint8_t hash[CONTENT_HASH_BYTES])
{
    const int fd = nofollow_open_file(file.top_fd, file.below);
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
examine(const struct tree *self, struct tree_file file, const char *path, struct fiber *fiber,
    struct present_file *present)
{
    char target[PATH_MAX];
    struct catalog_row record;
    struct stat found;
    ssize_t length;
    bool has_record, is_unreadable;

    *present = (struct present_file){ .is_ours = false };
    if (!nofollow_stat(file.top_fd, file.below, &found))
        return errno == ENOTDIR;
    length = S_ISLNK(found.st_mode) ? local_read_link(file, target, &found) : -1;
    if (length >= 0)
        content_hash_of((struct view){ target, (size_t) length }, present->hash);
    is_unreadable = S_ISREG(found.st_mode) && !hash_file(file, fiber, present->hash);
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
    AUTO_FILE file = locate(tree, path);

    return examine(tree, file, path, fiber, present);
}

static bool
is_other_name(void *wanted, int, const char *name)
{
    return strcmp(name, wanted) != 0;
}

/* A name collides if it leads to a file, although its directory does not list it. */
bool
tree_collides(void *tree, const char *path)
{
    const struct tree *self = tree;
    struct catalog_row record;

    if (!self->folds_case || !path[1] || catalog_row_get(self->delivered, path, &record))
        return false;
    AUTO_FILE file = locate(self, path);
    AUTO_FREE char *parent = view_dup(path_parent(view_of(path)));
    const int directory = local_open_parent(file);
    const bool collides = directory >= 0 &&
        nofollow_stat(file.top_fd, file.below, &(struct stat){}) &&
        files_each(directory, is_other_name, (char *) local_name(file.below));

    if (directory >= 0)
        close(directory);
    return collides || tree_collides(tree, parent);
}

/* ---- the delivery. A function that returns an int gives 0 or an errno ---------------------- */

/*
 * An account is never a link, because the command keeps its own files beside the accounts. A link that
 * this disk cannot store becomes a file with its target.
 */
static int
place_file(struct tree *self, const struct catalog_row *row, struct tree_file file)
{
    AUTO_FREE char *attributes = view_dup(row->attributes);
    const struct stored_access access = access_parse(attributes);
    const struct tree_file source = { self->primary_fd, row->path + 1, row->path };

    if (attributes_get(attributes, SYMLINK_MARK).at && strchr(file.below, '/')) {
        const int error = swap_link_from(source, file, row->mtime_ns);

        if (!error)
            return 0;
        warn(file.path, "cannot be made a symbolic link: ", error);
        self->has_all = false;
    }
    return swap_move_from(source, file, &access);
}

static int
deliver_file(struct tree *self, const struct catalog_row *row, struct tree_file file)
{
    struct catalog_row record = *row;
    struct present_file present;
    struct stat found;
    int error;

    if (disk->statat(self->primary_fd, row->path + 1, &found) != 0 || !S_ISREG(found.st_mode))
        return 0; /* the recovery has found the file in place */
    if (examine(self, file, row->path, NULL, &present)) {
        if (memcmp(present.hash, row->hash, CONTENT_HASH_BYTES) == 0)
            return 0;
        if (!present.is_ours || local_remove(file) != 0)
            return EEXIST;
    }
    error = place_file(self, row, file);
    record.position = 0;
    if (!error)
        catalog_row_put(self->delivered, &record);
    return error;
}

/* Return the mode for an account. If the top stays open to other users, the accounts keep them out. */
static mode_t
account_mode(const struct tree *self, mode_t wanted)
{
    return self->is_public ? wanted & S_IRWXU : wanted;
}

/* A disk without modes or times refuses both, and that costs no file. */
static int
deliver_directory(struct tree *self, const struct catalog_row *row, struct tree_file file)
{
    AUTO_FREE char *attributes = view_dup(row->attributes);
    struct new_directory wanted = { file,
        .mode = strchr(file.below, '/') ? row->mode : account_mode(self, row->mode),
        .access = access_parse(attributes) };
    const int fd = directory_make(&self->directories, &wanted);

    if (fd < 0)
        return errno;
    if (!wanted.is_new) /* an earlier run may have closed it */
        access_set_new(fd, wanted.mode | S_IRWXU, &wanted.access);
    close(fd);
    directory_finish_later(&self->directories, file.below,
        row->mtime_ns ? row->mtime_ns : row->changed_ns, ~wanted.mode & S_IRWXU);
    return 0;
}

/* A parent may have no row. */
static void
deliver_row(void *tree, const struct catalog_row *row)
{
    constexpr mode_t parent_mode = 0755;
    struct tree *self = tree;

    if (path_is_in_uploads(view_of(row->path))) /* no backup has the parts */
        return;
    AUTO_FILE file = locate(self, row->path);
    int error = directory_make_parents(file, account_mode(self, parent_mode), parent_mode);

    if (!error)
        error = (row->kind == MKDIR ? deliver_directory : deliver_file)(self, row, file);
    if (error)
        warn(file.path, "cannot be made: ", error);
    self->has_all &= !error;
}

/* While files are missing, the directories stay open for the next run. */
static void
finish_directories(struct tree *self)
{
    self->directories.stay_open = !self->has_all;
    const int error = directories_finish(&self->directories, self->top_fd, nullptr, nullptr);

    if (error)
        warn(self->top, "cannot be synced: ", error);
    self->has_all &= !error;
}

static void
name_if_surplus(void *tree, const struct catalog_row *record)
{
    const struct tree *self = tree;
    struct catalog_row row;

    if (catalog_row_get(self->recovered, record->path, &row))
        return;
    AUTO_FILE file = locate(self, record->path);

    if (nofollow_stat(file.top_fd, file.below, &(struct stat){}))
        warn(file.path, "is left over from an earlier run, and is not part of this result", 0);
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

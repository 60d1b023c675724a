#include "cli/commands/openviking/state_scope.h"

#include "backends/place/marker.h"
#include "base/names/path.h"
#include "cli/commands/openviking/move.h"
#include "conf/named_files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <unistd.h>

enum { KEY_DIGITS = 2 * KEY_BYTES };

/* OpenViking puts a backup into `_backups` unless it is told otherwise. */
static const char *const excluded_tops[] = { "viking*", "temp", "log", "_backups",
    ".openviking.lock", ".knarr*", NULL };
static const char *const excluded_names[] = { "lost+found", "*.old-???????????????????", NULL };

static void
exclude(struct state_scope *self, const char *path)
{
    self->excluded =
        memory_resize(self->excluded, (self->excluded_count + 1) * sizeof *self->excluded);
    self->excluded_count += path && stat(path, &self->excluded[self->excluded_count]) == 0;
}

static void
exclude_named_file(void *self, const struct named_file *file)
{
    exclude(self, file->path);
}

/* After the move, OpenViking's own old backup lies around ours. */
static void
exclude_backup(struct state_scope *self, const char *place)
{
    char *old = view_dup(path_parent(view_of(place)));

    exclude(self, place);
    if (strcmp(basename(place), BELOW_OLD_BACKUP) == 0)
        exclude(self, old);
    free(old);
}

void
state_scope_init(struct state_scope *self, const struct conf *conf)
{
    struct report ignored;

    *self = (struct state_scope){ .key_file = conf->key_file };
    exclude(self, conf->workspace);
    exclude(self, conf->file);
    conf_named_files(conf, exclude_named_file, self);
    for (size_t b = 0; b < conf_all_backups(conf); b++)
        if (strcmp(conf->backups[b].kind, "local") == 0)
            exclude_backup(self, conf->backups[b].place);
    exclude(self, conf->key_file);
    if (conf->key_file) /* again, because the key may be newer than the server */
        keys_read_copy(conf->key_file, &self->keys, &ignored);
}

void
state_scope_fini(struct state_scope *self)
{
    free(self->excluded);
    keys_free(&self->keys);
}

static bool
matches_any(const char *const *patterns, const char *path)
{
    while (*patterns && fnmatch(*patterns, path, FNM_PATHNAME) != 0)
        patterns++;
    return *patterns;
}

static bool
is_same_file(const struct stat *one, const struct stat *other)
{
    return one->st_dev == other->st_dev && one->st_ino == other->st_ino;
}

static bool
has_entry(const char *directory, const char *entry)
{
    char *path = memory_print("%s%s", directory, entry);
    const bool exists = access(path, F_OK) == 0;

    free(path);
    return exists;
}

/* The marker also shows a backup that a reload has added or removed. */
static bool
is_place(const char *directory)
{
    return has_entry(directory, PLACE_MARKER) ||
        has_entry(directory, "/" BELOW_OLD_BACKUP PLACE_MARKER);
}

/* Return true for the key file, and for KEY_FILE.*: the retired keys, and a rotation under way. */
static bool
is_beside_key(const char *key_file, const char *path)
{
    const char *name = basename(path), *key_name = basename(key_file);
    struct stat found, wanted;
    char *sibling;
    bool is_beside;

    if (!view_begins(view_of(name), key_name) || !strchr(".", name[strlen(key_name)]))
        return false;
    sibling = memory_print("%s%s", key_file, name + strlen(key_name));
    is_beside =
        lstat(path, &found) == 0 && lstat(sibling, &wanted) == 0 && is_same_file(&found, &wanted);
    free(sibling);
    return is_beside;
}

/*
 * Return true if the file begins with one of the keys, as any copy of a key file does. Its last line
 * may lack the newline.
 */
static bool
is_copy_of_key(const struct keys *keys, const char *path, off_t size)
{
    const bool may_be = size >= KEY_DIGITS && size <= ROOTS_MAX * (KEY_DIGITS + 1) &&
        (size <= KEY_DIGITS + 2 || (size + 1) % (KEY_DIGITS + 1) <= 1);
    const int fd = may_be ? open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    struct keys *found = NULL;
    char digits[KEY_DIGITS];
    struct report ignored;
    bool is_copy = false;

    if (fd < 0)
        return false;
    if (read(fd, digits, sizeof digits) == sizeof digits)
        keys_parse((struct view){ digits, sizeof digits }, path, &found, &ignored);
    for (unsigned root = 0; found && root < keys_count(keys); root++)
        is_copy |= keys_id(found, 0) == keys_id(keys, root);
    OPENSSL_cleanse(digits, sizeof digits);
    keys_free(&found);
    close(fd);
    return is_copy;
}

bool
state_scope_excludes(const struct state_scope *self, const char *path, const struct stat *about)
{
    for (size_t i = 0; i < self->excluded_count; i++)
        if (is_same_file(about, &self->excluded[i]))
            return true;
    if (matches_any(excluded_tops, path) || matches_any(excluded_names, basename(path)))
        return true;
    if (S_ISDIR(about->st_mode))
        return is_place(path);
    return (self->key_file && is_beside_key(self->key_file, path)) ||
        (self->keys && S_ISREG(about->st_mode) && is_copy_of_key(self->keys, path, about->st_size));
}

/* glibc takes an error of readdir() for the end of the directory, but leaves errno set. */
FTSENT *
state_walk_next(FTS *walk)
{
    FTSENT *next;

    errno = 0;
    next = fts_read(walk);
    if (next && next->fts_errno == 0 && errno != ENOENT && errno != EACCES)
        next->fts_errno = errno;
    return next;
}

/* A directory that we cannot read to its end may hold anything. */
static bool
may_exclude(const struct state_scope *self, const FTSENT *at)
{
    if (at->fts_errno != 0 && at->fts_errno != ENOENT && at->fts_errno != EACCES)
        return true;
    return at->fts_info != FTS_NS && state_scope_excludes(self, at->fts_path, at->fts_statp);
}

bool
state_scope_excludes_part(const struct state_scope *self, const char *path)
{
    char *const paths[] = { (char *) (uintptr_t) path, NULL };
    FTS *walk = fts_open(paths, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    bool is_found = matches_any(excluded_tops, path);

    if (!walk)
        memory_exhausted();
    for (FTSENT *at = state_walk_next(walk); at && !is_found; at = state_walk_next(walk))
        is_found = may_exclude(self, at);
    fts_close(walk);
    return is_found;
}

static bool
is_within(const char *path, const char *directory)
{
    return view_begins(view_of(path), directory) && strchr("/", path[strlen(directory)]);
}

bool
state_scope_follows(const struct state_scope *self, const char *top)
{
    char target[PATH_MAX], workspace[PATH_MAX];
    struct stat about;

    if (!realpath(top, target) || !realpath(".", workspace) || strcmp(target, "/") == 0 ||
        is_within(target, workspace) || is_within(workspace, target))
        return false;
    for (; !is_within(workspace, target); *strrchr(target, '/') = '\0')
        if (stat(target, &about) != 0 || !S_ISDIR(about.st_mode) ||
            state_scope_excludes(self, target, &about))
            return false;
    return true;
}

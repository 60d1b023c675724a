#include "conf/authorized_keys.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/view.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>

/* Return true for a name that ends with "_secret".  czmq never accepts the keys of such files. */
static bool
is_secret(struct view file)
{
    const struct view end = view_of("_secret");

    return file.length >= end.length &&
        view_is((struct view){ file.at + file.length - end.length, end.length }, end.at);
}

static bool
is_invitation(const char *name)
{
    return strncmp(name, INVITATION_PREFIX, strlen(INVITATION_PREFIX)) == 0;
}

/* Return the backup for a key file; empty for the key of the server. */
static struct view
backup_of(const char *file)
{
    const char *number = strstr(file, "..");
    const struct view name = { file, number ? (size_t) (number - file) : strlen(file) };

    if (is_invitation(file))
        return view_of(file + strlen(INVITATION_PREFIX));
    return view_is(name, "server") ? view_of("") : name;
}

static int
by_file(const void *one, const void *other)
{
    return strcmp(((const struct authorized_key *) one)->file,
        ((const struct authorized_key *) other)->file);
}

static const struct authorized_key *
find(const struct authorized_keys *self, char *file)
{
    const struct authorized_key wanted = { .file = file };

    return self->count == 0
        ? NULL
        : bsearch(&wanted, self->keys, self->count, sizeof *self->keys, by_file);
}

/*
 * Return true if the file is certainly as at the last read. File systems store times in steps of
 * some milliseconds. A file that changed shortly before the last read may have changed again in the
 * same step, so the file is read again.
 */
static bool
is_unchanged(const struct authorized_key *key, const struct stat *found)
{
    const bool has_same_time = key && key->changed.tv_sec == found->st_ctim.tv_sec &&
        key->changed.tv_nsec == found->st_ctim.tv_nsec;

    return has_same_time && key->inode == found->st_ino && key->changed.tv_sec + 1 < key->read_s;
}

/* Read the key from its file.  False for a file without a key, and for an expired invitation. */
static bool
load(struct authorized_key *key)
{
    zcert_t *found = zcert_load(key->file);
    const bool expires = is_invitation(strrchr(key->file, '/') + 1);

    if (found && expires && zcert_meta(found, "expires"))
        key->expires_s = strtoull(zcert_meta(found, "expires"), NULL, 10);
    if (found && (!expires || key->expires_s > (uint64_t) key->read_s))
        snprintf(key->text, sizeof key->text, "%s", zcert_public_txt(found));
    zcert_destroy(&found);
    return *key->text;
}

static void
add(struct authorized_keys *self, const struct authorized_keys *before, char *file,
    struct view backup)
{
    struct authorized_key key = { .file = file, .read_s = (time_t) (clock_wall_ns() / 1000000000) };
    const struct authorized_key *known = find(before, file);
    struct stat found;
    bool is_key;

    errno = 0;
    /* Follow links, because each file of a Kubernetes secret is one. */
    is_key = stat(file, &found) == 0 && S_ISREG(found.st_mode);
    if (is_key && is_unchanged(known, &found) && !known->expires_s)
        snprintf(key.text, sizeof key.text, "%s", known->text);
    else
        is_key = is_key && load(&key);
    if (!is_key) {
        self->has_unread_file |= errno != 0 && errno != ENOENT;
        free(file);
        return;
    }
    key.is_new = !known || !streq(known->text, key.text);
    key.changed = found.st_ctim;
    key.inode = found.st_ino;
    key.backup = view_dup(backup);
    self->keys = memory_resize(self->keys, (self->count + 1) * sizeof *self->keys);
    self->keys[self->count++] = key;
}

typedef bool chosen(struct view backup, const char *wanted);

static void
read_again(struct authorized_keys *self, const char *directory, chosen *is_chosen,
    const char *wanted)
{
    const int there = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    int more = -1;
    struct authorized_keys before = *self;
    void *stream = NULL;
    unsigned char type;
    const char *name;

    *self = (struct authorized_keys){ 0 };
    while (there >= 0 && (more = disk->list(there, &stream, &name, &type)) > 0)
        if (!is_secret(view_of(name)) && is_chosen(backup_of(name), wanted))
            add(self, &before, memory_print("%s/%s", directory, name), backup_of(name));
    self->error = more < 0 && errno != ENOENT ? errno : 0;
    disk->list_end(&stream);
    if (there >= 0)
        disk->close(there);
    if (self->count > 0)
        qsort(self->keys, self->count, sizeof *self->keys, by_file);
    authorized_keys_clear(&before);
}

static bool
is_any(struct view backup, const char *wanted)
{
    (void) backup;
    (void) wanted;
    return true;
}

static bool
is_of(struct view backup, const char *wanted)
{
    return backup.length > 0 && (!wanted || view_is(backup, wanted));
}

void
authorized_keys_refresh(struct authorized_keys *self, const char *directory)
{
    read_again(self, directory, is_any, NULL);
}

void
authorized_keys_read(struct authorized_keys *self, const char *directory, const char *backup)
{
    *self = (struct authorized_keys){ 0 };
    read_again(self, directory, is_of, backup);
}

enum outcome
authorized_keys_check(const struct authorized_keys *self, const char *directory,
    struct report *report)
{
    if (self->error == 0)
        return DONE;
    return report_errno(report, self->error, "cannot list the keys in %.200s", directory);
}

const struct authorized_key *
authorized_keys_find_duplicate(const struct authorized_keys *self, size_t key)
{
    for (size_t i = 0; i < key; i++)
        if (streq(self->keys[i].text, self->keys[key].text))
            return &self->keys[i];
    return NULL;
}

bool
authorized_keys_has(const struct authorized_keys *self, const char *text)
{
    for (size_t i = 0; i < self->count; i++)
        if (streq(self->keys[i].text, text))
            return true;
    return false;
}

char *
authorized_keys_next_file(const char *directory, const char *backup)
{
    char *file = memory_print("%s/%s", directory, backup);
    struct stat found;

    for (unsigned i = 2; disk->statat(AT_FDCWD, file, &found) == 0; i++) {
        free(file);
        file = memory_print("%s/%s..%u", directory, backup, i);
    }
    return file;
}

/* Without the server's own key, the directory is away, or is being replaced. */
bool
authorized_keys_are_complete(const struct authorized_keys *self)
{
    for (size_t i = 0; i < self->count; i++)
        if (!*self->keys[i].backup)
            return self->error == 0 && !self->has_unread_file;
    return false;
}

void
authorized_keys_clear(struct authorized_keys *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->keys[i].file);
        free(self->keys[i].backup);
    }
    free(self->keys);
    *self = (struct authorized_keys){ 0 };
}

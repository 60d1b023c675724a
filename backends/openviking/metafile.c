#include "backends/openviking/metafile_internal.h"

#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

/* Backends hide names with this prefix.  No change has such a high number. */
#define DRAFT BACKEND_TEMPORARY "ffffffffffffffff"

static int
open_directory(const struct metafile *self)
{
    const char *path = self->directory[1] ? self->directory + 1 : ".";

    return disk->openat(self->home->root, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
}

static enum outcome
failed(const struct metafile *self, const char *act, struct report *report)
{
    return report_errno(report, errno, "cannot %s %s in %.200s", act, self->name, self->directory);
}

/* ---- encryption --------------------------------------------------------------------- */

char *
metafile_path(const struct metafile *self, const char *before)
{
    return memory_print("%s/%s%s", self->directory[1] ? self->directory : "", before, self->name);
}

static enum outcome
open_text(const struct metafile *self, char **text, size_t *length, struct report *report)
{
    const struct view stored = { *text, *length };
    const bool allows_plain =
        !is_encrypting(&self->home->encrypted) || self->home->encrypted.allows_other;
    struct bytes plain = { NULL, 0, 0 };
    enum outcome outcome = DONE;
    char *path;

    if (*length == 0 || !self->home->encrypted.keys ||
        (allows_plain && !cipher_is_encrypted(stored)))
        return DONE;
    path = metafile_path(self, "");
    outcome = cipher_decrypt(self->home->encrypted.keys, path, stored, &plain, report);
    free(path);
    free(*text);
    bytes_add(&plain, (struct view){ "", 1 });
    *text = plain.at;
    *length = plain.length - 1;
    report->cause = outcome == DONE ? report->cause : CAUSE_DAMAGED;
    return outcome;
}

/* ---- reading ------------------------------------------------------------------------ */

static enum outcome
read_open(const struct metafile *self, int fd, size_t bytes_max, char **text, size_t *length,
    struct report *report)
{
    struct stat found;
    ssize_t got;

    if (disk->stat(fd, &found) != 0)
        return failed(self, "look at", report);
    if (!S_ISREG(found.st_mode))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "it is not a file");
    if ((uintmax_t) found.st_size > bytes_max)
        return report_set(report, REFUSED, CAUSE_DAMAGED, "it has %ju bytes, more than %zu",
            (uintmax_t) found.st_size, bytes_max);
    *text = memory_resize(NULL, (size_t) found.st_size + 1);
    got = disk_read_all(fd, *text, (size_t) found.st_size, 0);
    if (got >= 0) {
        *length = (size_t) got;
        return open_text(self, text, length, report);
    }
    free(*text);
    *text = NULL;
    return failed(self, "read", report);
}

enum outcome
metafile_read(const struct metafile *self, size_t bytes_max, char **text, size_t *length,
    struct report *report)
{
    enum outcome outcome = DONE;
    int directory, fd;

    *text = NULL;
    *length = 0;
    if (self->home->root < 0)
        return stored_read(self, bytes_max, text, length, report);
    directory = open_directory(self);
    if (directory < 0)
        return errno == ENOENT ? DONE : failed(self, "look for", report);
    /* Without O_NONBLOCK, opening a pipe would wait for a writer. */
    fd = disk->openat(directory, self->name, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    if (fd >= 0)
        outcome = read_open(self, fd, bytes_max, text, length, report);
    else if (errno == ELOOP || errno == ENXIO)
        outcome = report_set(report, REFUSED, CAUSE_DAMAGED, "it is not a file");
    else if (errno != ENOENT)
        outcome = failed(self, "open", report);
    if (fd >= 0)
        disk->close(fd);
    disk->close(directory);
    return outcome;
}

static bool
set_aside(const struct metafile *self)
{
    char *aside;
    int directory;
    bool is_aside;

    if (self->home->root < 0)
        return stored_set_aside(self);
    directory = open_directory(self);
    aside = memory_print(METAFILE_ASIDE "%s", self->name);
    is_aside = directory >= 0 && disk->renameat(directory, self->name, directory, aside) == 0;
    if (directory >= 0)
        disk->close(directory);
    free(aside);
    return is_aside;
}

void
metafile_give_up(const struct metafile *self, enum cause cause, const char *why)
{
    const bool is_aside = cause == CAUSE_DAMAGED && set_aside(self);

    LOG(WARN, "metadata_unread", "directory=%s name=%s set_aside=%s%s reason=%s",
        log_quote(self->directory), self->name, is_aside ? METAFILE_ASIDE : "no",
        is_aside ? self->name : "", log_quote(why));
}

/* ---- writing ------------------------------------------------------------------------ */

static enum outcome
write_stored(struct metafile_draft *draft, struct view bytes, struct report *report)
{
    if (disk_write_all(draft->fd, bytes.at, bytes.length, (off_t) draft->size_bytes) != 0)
        return report_errno(report, errno, "cannot write metadata");
    draft->size_bytes += bytes.length;
    return DONE;
}

static enum outcome
write_bytes(struct metafile_draft *draft, struct bytes *bytes, struct report *report)
{
    const enum outcome outcome =
        write_stored(draft, (struct view){ bytes->at, bytes->length }, report);

    bytes_free(bytes);
    return outcome;
}

static enum outcome
begin_encrypting(const struct metafile *self, struct metafile_draft *draft, struct report *report)
{
    struct bytes header = { NULL, 0, 0 };
    char *path = metafile_path(self, "");

    draft->encryptor = encryptor_new(self->home->encrypted.keys, path, LAYOUT_WHOLE, &header);
    free(path);
    return write_bytes(draft, &header, report);
}

enum outcome
metafile_begin(const struct metafile *self, struct metafile_draft *draft, struct report *report)
{
    draft->size_bytes = 0;
    draft->encryptor = NULL;
    draft->stored = NULL;
    draft->fd = draft->directory = -1;
    if (self->home->root < 0)
        return stored_begin(self, &draft->stored, report);
    draft->directory = open_directory(self);
    if (draft->directory >= 0)
        draft->fd = disk->openat(draft->directory, DRAFT,
            O_WRONLY | O_CREAT | O_TRUNC | O_NONBLOCK | O_CLOEXEC, METAFILE_MODE);
    if (draft->fd < 0)
        return failed(self, "write", report);
    return is_encrypting(&self->home->encrypted) ? begin_encrypting(self, draft, report) : DONE;
}

enum outcome
metafile_append(struct metafile_draft *draft, struct view bytes, struct report *report)
{
    struct bytes encrypted = { NULL, 0, 0 };

    if (draft->stored)
        return stored_write(draft->stored, bytes, report);
    if (!draft->encryptor)
        return write_stored(draft, bytes, report);
    encryptor_add(draft->encryptor, bytes, &encrypted);
    return write_bytes(draft, &encrypted, report);
}

/* Sync the content first, and then the name. */
enum outcome
metafile_finish(const struct metafile *self, struct metafile_draft *draft, struct report *report)
{
    struct bytes tag = { NULL, 0, 0 };
    enum outcome outcome;

    if (draft->stored)
        return upload_end(draft->stored, DONE, report);
    if (draft->encryptor)
        encryptor_end(&draft->encryptor, &tag);
    outcome = write_bytes(draft, &tag, report);
    if (outcome != DONE)
        return outcome;
    if (disk->datasync(draft->fd) != 0)
        return failed(self, "sync", report);
    if (disk->renameat(draft->directory, DRAFT, draft->directory, self->name) != 0)
        return failed(self, "write", report);
    return disk->sync(draft->directory) == 0 ? DONE : failed(self, "sync the name of", report);
}

void
metafile_drop(struct metafile_draft *draft)
{
    encryptor_drop(&draft->encryptor);
    if (draft->fd >= 0)
        disk->close(draft->fd);
    if (draft->directory >= 0) {
        disk->unlinkat(draft->directory, DRAFT, 0); /* if unfinished */
        disk->close(draft->directory);
    }
    draft->fd = draft->directory = -1;
    stored_drop(&draft->stored);
}

enum outcome
metafile_remove(const struct metafile *self, struct report *report)
{
    enum outcome outcome = DONE;
    int directory;

    if (self->home->root < 0)
        return stored_remove(self, report);
    directory = open_directory(self);
    if (directory < 0)
        return errno == ENOENT || errno == ENOTDIR ? DONE : failed(self, "remove", report);
    if (disk->unlinkat(directory, self->name, 0) != 0 && errno != ENOENT)
        outcome = failed(self, "remove", report);
    disk->close(directory);
    return outcome;
}

enum outcome
metafile_put(const struct metafile *self, struct view text, struct report *report)
{
    struct metafile_draft draft;
    enum outcome outcome = metafile_begin(self, &draft, report);

    if (outcome == DONE)
        outcome = metafile_append(&draft, text, report);
    if (outcome == DONE)
        outcome = metafile_finish(self, &draft, report);
    metafile_drop(&draft);
    return outcome;
}

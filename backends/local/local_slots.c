/*
 * local_slots - the parts of an upload lie inside the file that they will become.
 *
 *     DIRECTORY/00003                 the stub: size, time, attributes and checksums; only a hole
 *     DIRECTORY/.knarr-parts-BYTES    the slot file: part n begins at (n - 1) * BYTES
 *     DIRECTORY/.knarr-parts-BYTES-3  the claim of slot 3: a second name of the stub
 *
 * Outside this file, a part is an ordinary file: a read of the stub gets the bytes of the slot. The
 * files go with their directory. A part that gets no slot is written like any other file.
 *
 * An assembly is a PUT of all parts in a row. The assembly compares its bytes with the slots that
 * are in use, unless they come from that very slot. It writes the other slots, and at last links the
 * slot file to its path. Three rules protect the stored bytes:
 *
 *     1  A slot is in use while its claim has another name: a temporary, a stage, a pin or a part.
 *        Only the PUT that has made the claim writes to such a slot.
 *     2  No part writes to bytes that an assembly has passed. A slot file has at most one assembly.
 *     3  A slot file with a second name is finished, and never changes.
 *
 * The bytes and the claim are durable before the stub gets its path. So the only state in memory is
 * the list of the assemblies in progress, and a crash needs no replay. But no log can bring the
 * bytes back, so the caller must never repeat an earlier removal of the directory.
 *
 * Another layout must raise the format in the place's marker.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/memory.h"
#include "base/names/object.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <utlist.h>

#define SLOT_FILE INTERNAL_PREFIX "-parts-"
#define STUB_XATTR "user.knarr.slot" /* "OFFSET PATH", with the path of the slot file */

enum {
    CLAIM_BYTES = 64,
    STUB_BYTES = 24 + PATH_BYTES_MAX,
    COPIED_SLOTS = 2, /* see may_copy() */
    COPIED_DIVISOR = 16,
};

struct slots {
    struct slots *next; /* in backend.assemblies */
    struct backend *place;
    const struct upload *upload;
    struct part_slot slot; /* without the directory */
    char *path;            /* of the slot file */
    struct parent *parent;
    int fd;
    ino_t inode;
    uint64_t copied; /* bytes that an assembly has written */
    uint64_t start;  /* the offset of the upload's first byte */
};

static bool
is_assembly(const struct slots *self)
{
    return self->slot.number == 0;
}

/* ---- the rules ------------------------------------------------------------------------------ */

static void
name_claim(const struct slots *self, uint64_t number, char name[static CLAIM_BYTES])
{
    snprintf(name, CLAIM_BYTES, "%s-%" PRIu64, name_of(self->path), number);
}

/* Make the value of STUB_XATTR for the slot at `start`, and return its length. */
static size_t
print_pointer(const struct slots *self, uint64_t start, char pointer[static STUB_BYTES])
{
    return (size_t) snprintf(pointer, STUB_BYTES, "%" PRIu64 " %s", start, self->path);
}

enum claim { NEVER_CLAIMED, ABANDONED, IN_USE };

static enum claim
find_claim(const struct slots *self, uint64_t number)
{
    char name[CLAIM_BYTES];
    struct stat found;

    name_claim(self, number, name);
    if (disk->statat(self->parent->fd, name, &found) != 0)
        return errno == ENOENT ? NEVER_CLAIMED : IN_USE;
    return found.st_nlink == 1 ? ABANDONED : IN_USE;
}

static const struct slots *
find_assembly(const struct slots *self)
{
    const struct slots *assembly;

    LL_SEARCH_SCALAR(self->place->assemblies, assembly, inode, self->inode);
    return assembly;
}

/* Return true if the slot file is neither finished nor removed. */
static bool
is_unfinished(const struct slots *self, struct stat *found)
{
    return disk->stat(self->fd, found) == 0 && S_ISREG(found->st_mode) && found->st_nlink == 1;
}

/* Return true if a part may write its next bytes. */
static bool
may_write(const struct slots *self, struct stat *found)
{
    const struct slots *assembly = find_assembly(self);

    return is_unfinished(self, found) &&
        (!assembly || assembly->upload->written <= self->start + self->upload->written);
}

/* ---- opening -------------------------------------------------------------------------------- */

/*
 * Return true if a part should take its slot. After an interrupted attempt, a partial file is
 * better, because that file lets the next attempt resume.
 */
static bool
wants_slot(const struct slots *self)
{
    const struct change *change = &self->upload->change;
    const enum claim claim = find_claim(self, self->slot.number);

    return change->expected > 0 && change->expected <= self->slot.bytes &&
        self->slot.bytes <= INT64_MAX / self->slot.number &&
        (claim == NEVER_CLAIMED || (claim == ABANDONED && !change->partial));
}

static bool
open_file(struct slots *self)
{
    const int flags = O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    struct report ignored;
    struct stat found;

    if (parent_open(self->place, self->path, false, &self->parent, &ignored) != DONE ||
        (!is_assembly(self) && !wants_slot(self)))
        return false;
    self->fd = disk->openat(self->parent->fd, name_of(self->path),
        is_assembly(self) ? flags : flags | O_CREAT, 0600);
    if (self->fd < 0 || !is_unfinished(self, &found))
        return false;
    self->inode = found.st_ino;
    return is_assembly(self) ? !find_assembly(self) : may_write(self, &found);
}

static void
slots_free(struct slots *self)
{
    if (self->fd >= 0)
        disk->close(self->fd);
    parent_release(&self->parent);
    free(self->path);
    free(self);
}

struct slots *
slots_open(struct backend *place, const struct upload *upload)
{
    const struct part_slot *slot = &upload->change.slot;
    struct slots *self = memory_new(sizeof *self);

    *self = (struct slots){ .place = place,
        .upload = upload,
        .slot = { .bytes = slot->bytes, .number = slot->number },
        .path = memory_print("%.*s/" SLOT_FILE "%" PRIu64, VIEW(slot->directory), slot->bytes),
        .fd = -1,
        .start = slot->number > 0 ? (slot->number - 1) * slot->bytes : 0 };
    if (place->has_attribute_files || slot->bytes == 0 || strlen(self->path) > PATH_BYTES_MAX ||
        !open_file(self)) {
        slots_free(self);
        return NULL;
    }
    if (is_assembly(self))
        LL_PREPEND(place->assemblies, self);
    return self;
}

/* The slot file grows first, so that a file that is too large for the disk fails here. */
bool
slots_claim(struct slots *self, const struct temporary *stub)
{
    const off_t end = (off_t) (self->start + self->upload->change.expected);
    char name[CLAIM_BYTES], pointer[STUB_BYTES];
    const size_t length = print_pointer(self, self->start, pointer);
    struct stat found;

    if (disk->stat(self->fd, &found) != 0 ||
        (found.st_size < end && disk->truncate(self->fd, end) != 0))
        return false;
    name_claim(self, self->slot.number, name);
    disk->unlinkat(self->parent->fd, name, 0);
    return disk->linkat(stub->parent->fd, stub->name, self->parent->fd, name) == 0 &&
        disk->setxattr(stub->fd, STUB_XATTR, pointer, length) == 0;
}

void
slots_close(struct slots **slots)
{
    struct slots *self = *slots;

    *slots = NULL;
    if (!self)
        return;
    if (is_assembly(self))
        LL_DELETE(self->place->assemblies, self);
    slots_free(self);
}

/* ---- writing -------------------------------------------------------------------------------- */

static enum outcome
report_conflict(const struct slots *self, struct report *report)
{
    if (is_assembly(self))
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s: other parts are in the way of %s",
            self->place->name, path_excerpt(self->upload->change.path).text);
    return report_set(report, RETRY, CAUSE_BUSY,
        "%s: the upload was completed or aborted while the part arrived", self->place->name);
}

/* Write after `written` bytes of the upload. Earlier attempts may have left bytes in the slot. */
static enum outcome
write_at(const struct slots *self, struct view bytes, uint64_t written, struct report *report)
{
    const off_t offset = (off_t) (self->start + written);

    if (disk_write_changed(self->fd, bytes.at, bytes.length, offset, true) == 0 &&
        local_write_behind(self->place, self->fd, self->start, written, bytes.length) == 0)
        return DONE;
    return local_failed(self->place, errno, "write", self->upload->change.path, report);
}

/*
 * Return true if an assembly may write more bytes: the last part, and a few others. Such bytes take
 * space until the upload ends. An ordinary temporary file is better for more, because it can go.
 */
static bool
may_copy(struct slots *self, size_t bytes)
{
    self->copied += bytes;
    return self->copied <= COPIED_SLOTS * self->slot.bytes + self->upload->written / COPIED_DIVISOR;
}

/*
 * Return true if the assembly has read its bytes at this offset from there, so that a comparison would
 * only read them again. The source must be the slot's claim, and a stub that points to the slot.
 */
static bool
is_from_slot(const struct slots *self, uint64_t at)
{
    const struct upload_source *source = &self->upload->source;
    char name[CLAIM_BYTES], expected[STUB_BYTES], pointer[STUB_BYTES];
    const size_t length = print_pointer(self, source->start, expected);
    struct stat found;

    if (source->start != at - at % self->slot.bytes)
        return false;
    name_claim(self, at / self->slot.bytes + 1, name);
    const int fd = disk->openat(self->parent->fd, name,
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);

    if (fd < 0)
        return false;
    const bool is_source = disk->stat(fd, &found) == 0 &&
        entry_of(self->place, &found).version == source->version &&
        disk->getxattr(fd, STUB_XATTR, pointer, sizeof pointer) == (ssize_t) length &&
        memcmp(pointer, expected, length) == 0;

    disk->close(fd);
    return is_source;
}

static enum outcome
write_assembled(struct slots *self, struct view rest, struct report *report)
{
    enum outcome outcome = DONE;

    for (uint64_t at = self->upload->written; rest.length > 0 && outcome == DONE;) {
        const uint64_t to_border = self->slot.bytes - at % self->slot.bytes;
        const struct view bytes = { rest.at, (size_t) MIN(rest.length, to_border) };

        if (find_claim(self, at / self->slot.bytes + 1) != IN_USE)
            outcome = may_copy(self, bytes.length) ? write_at(self, bytes, at, report)
                                                   : report_conflict(self, report);
        else if (!is_from_slot(self, at) &&
            !disk_has_bytes(self->fd, bytes.at, bytes.length, (off_t) at))
            outcome = report_conflict(self, report);
        at += bytes.length;
        rest = view_after(rest, bytes.length);
    }
    return outcome;
}

enum outcome
slots_write(struct slots *self, struct view bytes, struct report *report)
{
    const struct upload *upload = self->upload;

    if (is_assembly(self))
        return write_assembled(self, bytes, report);
    if (bytes.length > upload->change.expected - upload->written)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "more bytes came for a part than were announced");
    if (!may_write(self, &(struct stat){ 0 }))
        return report_conflict(self, report);
    return write_at(self, bytes, upload->written, report);
}

static enum outcome
finish_part(const struct slots *self, const struct temporary *stub, struct report *report)
{
    struct stat found;
    enum outcome outcome;

    if (disk->truncate(stub->fd, (off_t) self->upload->written) != 0)
        return local_failed(self->place, errno, "finish", self->upload->change.path, report);
    outcome = local_sync_file(self->place, self->upload->place.fiber, self->path, report);
    if (outcome == DONE && disk->stat(self->fd, &found) == 0 && found.st_nlink == 0)
        return report_conflict(self, report);
    return outcome;
}

/* The slot file becomes the temporary. Bytes after the end belong to omitted parts. */
static enum outcome
finish_assembly(struct slots *self, struct temporary *temporary, struct report *report)
{
    const struct change *change = &self->upload->change;
    struct stat found;
    enum outcome outcome;

    if (!is_unfinished(self, &found) || (uint64_t) found.st_size != self->upload->written)
        return report_conflict(self, report);
    outcome = temporary_link(self->place, temporary, change->path, change->seq, self->parent,
        name_of(self->path), report);
    if (outcome != DONE)
        return outcome == REFUSED ? report_conflict(self, report) : outcome;
    if (disk->statat(temporary->parent->fd, temporary->name, &found) != 0 ||
        found.st_ino != self->inode)
        return report_conflict(self, report);
    temporary->fd = self->fd;
    self->fd = -1;
    if (self->place->limits.has_no_modes ||
        disk->chmod(temporary->fd, change->mode & MODE_MASK) == 0)
        return DONE;
    return local_failed(self->place, errno, "set the mode of", change->path, report);
}

enum outcome
slots_finish(struct slots *self, struct temporary *temporary, struct report *report)
{
    return is_assembly(self) ? finish_assembly(self, temporary, report)
                             : finish_part(self, temporary, report);
}

/* ---- reading -------------------------------------------------------------------------------- */

bool
slots_is_stub(int fd)
{
    char pointer[STUB_BYTES];

    return disk->getxattr(fd, STUB_XATTR, pointer, sizeof pointer) > 0;
}

int
slots_follow(const struct backend *place, const struct reading *reading, struct sums_source *source)
{
    const struct view owner = view_of(reading->owner ? reading->owner : reading->path);
    char pointer[STUB_BYTES], *path;
    ssize_t length;

    if (!path_is_in_uploads(owner) && !path_is_under(owner, view_of(STAGE_DIRECTORY)))
        return 0;
    length = disk->getxattr(source->fd, STUB_XATTR, pointer, sizeof pointer - 1);
    if (length < 0)
        return errno == ENODATA || errno == ENOTSUP ? 0 : -1;
    pointer[length] = '\0';
    source->start = strtoull(pointer, &path, 10);
    if (!view_begins(view_of(path), " /") || !view_begins(view_of(name_of(path)), SLOT_FILE)) {
        errno = EBADMSG;
        return -1;
    }
    source->fd = disk->openat(place->root, path + strlen(" /"),
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    return source->fd < 0 ? -1 : 0;
}

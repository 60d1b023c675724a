/*
 * Writes the records of a change; see local_versions.h.
 *
 * A record is a hard link. On a disk without hard links, a file that is removed moves to its
 * record, and any other file is copied.
 */
#include "backends/local/local_versions.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

enum ending { REPLACED, REMOVED, RENAMED, LOST };

struct recording {
    struct backend *place;
    const struct change *change;
    enum ending ending;
    uint64_t made_ns; /* the same for all files of the change; 0 before the first record */
    struct report *report;
};

/* Stat a path below the root. Returns 0, or -1 with errno. */
static int
stat_path(const struct backend *self, const char *path, struct stat *found)
{
    const int fd =
        disk->openat(self->root, path[1] ? path + 1 : ".", O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
    int result;

    if (fd < 0)
        return -1;
    result = disk->stat(fd, found);
    disk->close(fd);
    return result;
}

static bool
is_missing(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ELOOP;
}

/* ---- one record ------------------------------------------------------------------------------ */

/* Choose the time of the change's records. Two changes differ, even with a coarse clock. */
static enum outcome
choose_time(struct recording *recording)
{
    struct backend *self = recording->place;
    const uint64_t now = clock_wall_ns();
    const bool is_used = now <= self->record_ns && self->record_ns - now < MTIME_SECOND;

    if (recording->made_ns > 0)
        return DONE;
    recording->made_ns = self->record_ns = is_used ? self->record_ns + 1 : now;
    return days_enter(self, recording->made_ns, recording->report);
}

static bool
is_same_file(int dir, const char *name, const struct stat *file)
{
    struct stat recorded;

    return disk->statat(dir, name, &recorded) == 0 && recorded.st_ino == file->st_ino &&
        file->st_nlink > 1;
}

/* Return true if the record exists. A failing change is repeated often, and needs one record. */
static bool
has_record(struct backend *self, const struct parent *parent, const struct past_record *wanted,
    const struct stat *file)
{
    struct past_record found;
    struct bytes names;
    bool is_found = false;

    directory_names(self, parent->path, &names);
    for (size_t at = 0; !is_found && at < names.length; at += strlen(names.at + at) + 1)
        is_found = past_record_parse(names.at + at, &found) && found.kind == wanted->kind &&
            found.until_ns == wanted->until_ns &&
            (found.kind != RECORD_FILE || is_same_file(parent->fd, names.at + at, file) ||
                (fingerprint_is_known(&found.stored) &&
                    memcmp(found.stored.hash, wanted->stored.hash, CONTENT_HASH_BYTES) == 0));
    bytes_free(&names);
    return is_found;
}

static enum outcome
copy_file(const struct recording *recording, int from, const char *path, const char *record,
    const struct stat *file)
{
    const int fd =
        disk->openat(from, name_of(path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    enum outcome outcome;

    if (fd < 0)
        return local_failed(recording->place, errno, "keep a version of", path, recording->report);
    outcome = temporary_copy(recording->place, fd, record, recording->change->seq, mode_of(file),
        recording->report);
    disk->close(fd);
    return outcome;
}

static enum outcome
record_file(const struct recording *recording, const char *path, int dir, const char *record,
    const struct stat *file)
{
    struct parent *from = NULL;
    enum outcome outcome = parent_open(recording->place, path, false, &from, recording->report);

    if (outcome == DONE) /* first, because the file may move to the record */
        outcome = attributes_copy(recording->place, path, record, recording->report);
    if (outcome == DONE && disk->linkat(from->fd, name_of(path), dir, name_of(record)) != 0 &&
        (recording->ending != REMOVED ||
            disk_rename(from->fd, name_of(path), dir, name_of(record)) != 0))
        outcome = copy_file(recording, from->fd, path, record, file);
    parent_release(&from);
    return outcome;
}

static enum outcome
record_empty(const struct recording *recording, int dir, const char *record,
    const struct stat *file)
{
    const int fd =
        disk->openat(dir, name_of(record), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

    if (fd < 0)
        return local_failed(recording->place, errno, "create", record, recording->report);
    if (file)
        local_set_time(fd, file->st_mtim);
    disk->close(fd);
    return DONE;
}

/*
 * Build the record for a path. The succession describes one file: the client's file at the target,
 * or else at the path.
 */
static struct past_record
describe(const struct recording *recording, const char *path, const struct stat *file)
{
    const struct change *change = recording->change;
    const struct succession *succession = &change->succession;
    const bool has_target = change->to && !path_is_internal(view_of(change->to));
    struct past_record record = { .kind = RECORD_ABSENT,
        .made_ns = recording->made_ns,
        .until_ns = succession->changed_ns > 0 ? succession->changed_ns : recording->made_ns };

    if (!file)
        return record;
    if (strcmp(path, has_target ? change->to : change->path) == 0)
        record.stored = succession->replaced;
    record.kind = change->kind == PUT && change->whole > 0 ? RECORD_HEAD : RECORD_FILE;
    if (recording->ending == LOST)
        record.kind = RECORD_LOST;
    record.stored.size = (uint64_t) file->st_size;
    record.has_gap = succession->has_gap;
    return record;
}

/* Write one record. `file` NULL: the path has no file. */
static enum outcome
write_record(struct recording *recording, const char *path, const struct stat *file)
{
    struct backend *self = recording->place;
    enum outcome outcome = choose_time(recording);
    const struct past_record facts = describe(recording, path, file);
    char name[RECORD_NAME_BYTES], *record;
    struct parent *parent = NULL;

    if (outcome != DONE)
        return outcome;
    past_record_name(&facts, name);
    record = memory_print("%s%s/%s", self->day_path, path, name);
    outcome = parent_open(self, record, true, &parent, recording->report);
    if (outcome == DONE &&
        !(recording->change->succession.is_repeated && has_record(self, parent, &facts, file)))
        outcome = facts.kind == RECORD_FILE ? record_file(recording, path, parent->fd, record, file)
                                            : record_empty(recording, parent->fd, record, file);
    if (outcome != DONE)
        attributes_forget(self, record, &(struct report){ .cause = CAUSE_NONE });
    parent_release(&parent);
    free(record);
    return outcome;
}

/* ---- the files of a change ------------------------------------------------------------------- */

/*
 * Record that the expected file is missing. If an earlier attempt has removed the file, the record
 * of that attempt is older, and counts.
 */
static enum outcome
record_loss(struct backend *self, const struct change *change, struct report *report)
{
    const struct fingerprint *copy = &change->succession.replaced;
    const struct stat file = { .st_size = (off_t) copy->size,
        .st_mtim = mtime_timespec(copy->mtime_ns) };
    const char *path = change->to ? change->to : change->path;
    struct stat found;

    if (!change->succession.ends_copy || path_is_internal(view_of(path)) ||
        (stat_path(self, path, &found) == 0 ? S_ISREG(found.st_mode) : !is_missing(errno)))
        return DONE;
    return write_record(&(struct recording){ self, change, LOST, 0, report }, path, &file);
}

/* Record that the path has no file, unless a file exists. */
static enum outcome
record_absence(struct recording *recording, const char *path)
{
    struct stat found;

    if (path_is_internal(view_of(path)) ||
        (stat_path(recording->place, path, &found) == 0 && S_ISREG(found.st_mode)))
        return DONE;
    return write_record(recording, path, NULL);
}

static enum outcome
record_target(struct recording *recording, const char *path)
{
    char *target =
        memory_print("%s%s", recording->change->to, path + strlen(recording->change->path));
    const enum outcome outcome = record_absence(recording, target);

    free(target);
    return outcome;
}

static enum outcome record_path(struct recording *, const char *path, bool with_tree);

static enum outcome
record_below(struct recording *recording, const char *path)
{
    enum outcome outcome = DONE;
    struct bytes names;

    if (directory_names(recording->place, path, &names) != 0)
        outcome =
            local_failed(recording->place, errno, "keep versions of", path, recording->report);
    for (size_t at = 0; outcome == DONE && at < names.length; at += strlen(names.at + at) + 1) {
        char *below = memory_print("%s/%s", path[1] ? path : "", names.at + at);

        outcome = record_path(recording, below, true);
        free(below);
    }
    bytes_free(&names);
    return outcome;
}

/*
 * Record the file at `path`, or the files below. The target of a RENAME comes first: an impossible
 * name then fails before any copy is made.
 */
static enum outcome
record_path(struct recording *recording, const char *path, bool with_tree)
{
    enum outcome outcome = DONE;
    struct stat found;

    if (path_is_internal(view_of(path)))
        return DONE;
    if (stat_path(recording->place, path, &found) != 0)
        return is_missing(errno)
            ? DONE
            : local_failed(recording->place, errno, "keep a version of", path, recording->report);
    if (S_ISDIR(found.st_mode) && with_tree)
        return record_below(recording, path);
    if (!S_ISREG(found.st_mode))
        return DONE;
    if (recording->ending == RENAMED)
        outcome = record_target(recording, path);
    return outcome == DONE ? write_record(recording, path, &found) : outcome;
}

/* Record a file that stands where `path` needs a parent directory. The change removes that file. */
static enum outcome
record_above(struct recording *recording, const char *path)
{
    char *above = memory_copy(path, strlen(path));
    enum outcome outcome = DONE;
    struct stat found;

    while (stat_path(recording->place, above, &found) != 0 && errno == ENOTDIR &&
        strrchr(above, '/') != above)
        *strrchr(above, '/') = '\0';
    if (strcmp(above, path) != 0)
        outcome = record_path(recording, above, false);
    free(above);
    return outcome;
}

static enum outcome
record_move(struct recording *recording)
{
    const struct change *change = recording->change;
    struct stat source;
    enum outcome outcome;

    if (strcmp(change->path, change->to) == 0 ||
        (stat_path(recording->place, change->path, &source) != 0 && is_missing(errno)))
        return DONE;
    outcome = record_above(recording, change->to);
    if (outcome == DONE)
        outcome = record_path(recording, change->to, true);
    if (outcome == DONE && (change->kind == LINK || path_is_internal(view_of(change->path))))
        outcome = record_absence(recording, change->to);
    recording->ending = RENAMED;
    return outcome == DONE && change->kind == RENAME ? record_path(recording, change->path, true)
                                                     : outcome;
}

enum outcome
versions_record(struct backend *self, const struct change *change, bool is_publishing,
    struct report *report)
{
    struct recording recording = { self, change, REPLACED, 0, report };
    enum outcome outcome;

    if (!self->keeps_versions || change->kind == CHMOD || change->succession.is_repair)
        return DONE;
    days_update(self);
    outcome = is_publishing ? DONE : record_loss(self, change, report);
    if (outcome != DONE)
        return outcome;
    if (change->kind == RENAME || change->kind == LINK)
        return record_move(&recording);
    if (change->kind == REMOVE || change->kind == REMOVE_TREE) {
        recording.ending = REMOVED;
        return record_path(&recording, change->path, change->kind == REMOVE_TREE);
    }
    outcome = record_above(&recording, change->path);
    if (outcome != DONE || (change->kind == PUT && !is_publishing))
        return outcome;
    return record_path(&recording, change->path, change->kind == PUT);
}

/* ---- births ---------------------------------------------------------------------------------- */

static uint64_t
read_birth(int fd)
{
    uint64_t little;

    return disk->getxattr(fd, BIRTH_XATTR, &little, sizeof little) == sizeof little
        ? le64toh(little)
        : 0;
}

static bool
write_birth(int fd, uint64_t birth_ns)
{
    const uint64_t little = htole64(birth_ns);

    return disk_write_xattr(fd, BIRTH_XATTR, &little, sizeof little) == 0;
}

uint64_t
birth_of(const struct backend *self, const char *path)
{
    const int fd =
        disk->openat(self->root, path + 1, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    const uint64_t birth_ns = fd < 0 ? 0 : read_birth(fd);

    if (fd >= 0)
        disk->close(fd);
    return birth_ns;
}

void
birth_copy(const struct backend *self, int from, int to)
{
    if (self->keeps_versions)
        write_birth(to, read_birth(from));
}

enum outcome
versions_set_birth(struct backend *self, const struct change *change, int fd, struct report *report)
{
    uint64_t birth_ns = change->succession.changed_ns;

    if (!self->keeps_versions || path_is_internal(view_of(change->path)))
        return DONE;
    if (change->succession.is_repair)
        birth_ns = birth_of(self, change->path);
    else if (birth_ns == 0)
        birth_ns = clock_wall_ns();
    if (write_birth(fd, birth_ns))
        return DONE;
    return record_absence(&(struct recording){ self, change, REPLACED, 0, report }, change->path);
}

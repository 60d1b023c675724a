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

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#define NS_PER_S UINT64_C(1000000000)
#define RECORD "until-%02u.%02u.%02u.%09u"

enum { COMPARE_BYTES = 64 << 10 };

enum fate { REPLACED, REMOVED, RENAMED };

struct keeping {
    struct backend *place;
    const struct change *change;
    enum fate fate;
    uint64_t until_ns; /* the same for all files of the change; 0 before the first record */
    struct report *report;
};

static void
record_name(char name[RECORD_NAME_BYTES], uint64_t ns)
{
    const unsigned seconds = (unsigned) (ns % NS_PER_DAY / NS_PER_S);

    snprintf(name, RECORD_NAME_BYTES, RECORD, seconds / 3600, seconds / 60 % 60, seconds % 60,
        (unsigned) (ns % NS_PER_S));
}

bool
record_time(const char *name, uint64_t *ns)
{
    unsigned hours, minutes, seconds, rest;
    char expected[RECORD_NAME_BYTES];

    if (sscanf(name, RECORD, &hours, &minutes, &seconds, &rest) != 4)
        return false;
    *ns = (hours * 3600 + minutes * 60 + seconds) * NS_PER_S + rest;
    record_name(expected, *ns);
    return strncmp(name, expected, strlen(expected)) == 0 &&
        (!name[strlen(expected)] || strcmp(name + strlen(expected), ABSENT) == 0);
}

/* Returns 0, or -1 with errno. */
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
is_nothing(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ELOOP;
}

/* ---- one record ------------------------------------------------------------------------------ */

/* Two changes get different times, even with a coarse clock. */
static enum outcome
choose_time(struct keeping *keeping)
{
    struct backend *self = keeping->place;
    const uint64_t now = clock_wall_ns();
    const bool is_used = now <= self->record_ns && self->record_ns - now < NS_PER_S;

    if (keeping->until_ns > 0)
        return DONE;
    keeping->until_ns = self->record_ns = is_used ? self->record_ns + 1 : now;
    return days_enter(self, keeping->until_ns, keeping->report);
}

static bool
have_same_bytes(const struct backend *self, const char *one, const char *other)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    const int a = disk->openat(self->root, one + 1, flags, 0);
    const int b = disk->openat(self->root, other + 1, flags, 0);
    char *bytes = memory_resize(NULL, 2 * COMPARE_BYTES), *others = bytes + COMPARE_BYTES;
    bool is_same = a >= 0 && b >= 0;
    ssize_t got = 1;

    for (off_t at = 0; is_same && got > 0; at += got) {
        got = disk_read_all(a, bytes, COMPARE_BYTES, at);
        is_same = got >= 0 && disk_read_all(b, others, COMPARE_BYTES, at) == got &&
            memcmp(bytes, others, (size_t) got) == 0;
    }
    if (a >= 0)
        disk->close(a);
    if (b >= 0)
        disk->close(b);
    free(bytes);
    return is_same;
}

/* On a disk with coarse times, two versions may have the same size and time. */
static bool
is_record_of(const struct backend *self, const char *record, const char *path,
    const struct stat *file)
{
    const bool is_absence = strstr(name_of(record), ABSENT);
    struct stat kept;

    if (is_absence || !file)
        return is_absence && !file;
    return stat_path(self, record, &kept) == 0 && kept.st_size == file->st_size &&
        kept.st_mtim.tv_sec == file->st_mtim.tv_sec &&
        kept.st_mtim.tv_nsec == file->st_mtim.tv_nsec &&
        ((kept.st_ino == file->st_ino && file->st_nlink > 1) ||
            have_same_bytes(self, record, path));
}

/*
 * A change that fails is repeated many times. If an earlier attempt has left the last record, that
 * record gets the new time. The search is costly, so it needs a sign: a RENAME, or a second name.
 */
static bool
renew_record(const struct keeping *keeping, const char *path, int dir, const char *record,
    const struct stat *file)
{
    char *directory, *earlier;
    const char *last = "";
    struct bytes names;
    uint64_t ns;
    bool is_renewed;

    if (keeping->change->kind != RENAME && file && file->st_nlink < 2)
        return false;
    directory = view_dup(path_parent(view_of(record)));
    directory_names(keeping->place, directory, &names);
    for (size_t at = 0; at < names.length; at += strlen(names.at + at) + 1)
        if (record_time(names.at + at, &ns) && strcmp(names.at + at, last) > 0)
            last = names.at + at;
    earlier = memory_print("%s/%s", directory, last);
    is_renewed = *last && strcmp(earlier, record) < 0 &&
        is_record_of(keeping->place, earlier, path, file) &&
        attributes_copy(keeping->place, earlier, record, keeping->report) == DONE &&
        disk_rename(dir, last, dir, name_of(record)) == 0;
    if (is_renewed)
        attributes_forget(keeping->place, earlier, keeping->report);
    free(earlier);
    bytes_free(&names);
    free(directory);
    return is_renewed;
}

static enum outcome
copy_file(const struct keeping *keeping, int from, const char *path, const char *record,
    const struct stat *file)
{
    const int fd =
        disk->openat(from, name_of(path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    enum outcome outcome;

    if (fd < 0)
        return local_failed(keeping->place, errno, "keep a version of", path, keeping->report);
    outcome = temporary_copy(keeping->place, fd, record, keeping->change->seq, mode_of(file),
        keeping->report);
    disk->close(fd);
    return outcome;
}

static enum outcome
record_file(const struct keeping *keeping, const char *path, int dir, const char *record,
    const struct stat *file)
{
    struct parent *from;
    enum outcome outcome = parent_open(keeping->place, path, false, &from, keeping->report);

    if (outcome != DONE)
        return outcome;
    if (disk->linkat(from->fd, name_of(path), dir, name_of(record)) != 0 &&
        (keeping->fate != REMOVED ||
            disk_rename(from->fd, name_of(path), dir, name_of(record)) != 0))
        outcome = copy_file(keeping, from->fd, path, record, file);
    parent_release(&from);
    return outcome;
}

static enum outcome
record_absence(const struct keeping *keeping, int dir, const char *record)
{
    const int fd =
        disk->openat(dir, name_of(record), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

    if (fd < 0)
        return local_failed(keeping->place, errno, "create", record, keeping->report);
    disk->close(fd);
    return DONE;
}

/* `file` NULL: the path has no file. */
static enum outcome
write_record(struct keeping *keeping, const char *path, const struct stat *file)
{
    enum outcome outcome = choose_time(keeping);
    char name[RECORD_NAME_BYTES], *record;
    struct parent *parent = NULL;

    if (outcome != DONE)
        return outcome;
    record_name(name, keeping->until_ns);
    record = memory_print("%s%s/%s%s", keeping->place->day_path, path, name, file ? "" : ABSENT);
    outcome = parent_open(keeping->place, record, true, &parent, keeping->report);
    if (outcome == DONE && file) /* first, because the file may move to the record */
        outcome = attributes_copy(keeping->place, path, record, keeping->report);
    if (outcome == DONE && !renew_record(keeping, path, parent->fd, record, file))
        outcome = file ? record_file(keeping, path, parent->fd, record, file)
                       : record_absence(keeping, parent->fd, record);
    if (outcome != DONE)
        attributes_forget(keeping->place, record, &(struct report){ .cause = CAUSE_NONE });
    parent_release(&parent);
    free(record);
    return outcome;
}

/* ---- the files of a change ------------------------------------------------------------------- */

/* A target with a file has its record already. */
static enum outcome
record_target(struct keeping *keeping, const char *path)
{
    char *target = memory_print("%s%s", keeping->change->to, path + strlen(keeping->change->path));
    struct stat found;
    const bool has_file = stat_path(keeping->place, target, &found) == 0 && S_ISREG(found.st_mode);
    const enum outcome outcome = has_file ? DONE : write_record(keeping, target, NULL);

    free(target);
    return outcome;
}

static enum outcome keep(struct keeping *, const char *path, bool with_tree);

static enum outcome
keep_below(struct keeping *keeping, const char *path)
{
    enum outcome outcome = DONE;
    struct bytes names;

    if (directory_names(keeping->place, path, &names) != 0)
        outcome = local_failed(keeping->place, errno, "keep versions of", path, keeping->report);
    for (size_t at = 0; outcome == DONE && at < names.length; at += strlen(names.at + at) + 1) {
        char *below = memory_print("%s/%s", path[1] ? path : "", names.at + at);

        outcome = keep(keeping, below, true);
        free(below);
    }
    bytes_free(&names);
    return outcome;
}

/* The target of a RENAME comes first: an impossible name then fails before any copy is made. */
static enum outcome
keep(struct keeping *keeping, const char *path, bool with_tree)
{
    enum outcome outcome = DONE;
    struct stat found;

    if (path_is_internal(view_of(path)))
        return DONE;
    if (stat_path(keeping->place, path, &found) != 0)
        return is_nothing(errno)
            ? DONE
            : local_failed(keeping->place, errno, "keep a version of", path, keeping->report);
    if (S_ISDIR(found.st_mode) && with_tree)
        return keep_below(keeping, path);
    if (!S_ISREG(found.st_mode))
        return DONE;
    if (keeping->fate == RENAMED)
        outcome = record_target(keeping, path);
    return outcome == DONE ? write_record(keeping, path, &found) : outcome;
}

/* A change that creates `path` removes a file that is in the place of a parent directory. */
static enum outcome
keep_above(struct keeping *keeping, const char *path)
{
    char *above = memory_copy(path, strlen(path));
    enum outcome outcome = DONE;
    struct stat found;

    while (stat_path(keeping->place, above, &found) != 0 && errno == ENOTDIR &&
        strrchr(above, '/') != above)
        *strrchr(above, '/') = '\0';
    if (strcmp(above, path) != 0)
        outcome = keep(keeping, above, false);
    free(above);
    return outcome;
}

static enum outcome
keep_for_move(struct keeping *keeping)
{
    const struct change *change = keeping->change;
    struct stat source;
    enum outcome outcome;

    if (strcmp(change->path, change->to) == 0 ||
        (stat_path(keeping->place, change->path, &source) != 0 && is_nothing(errno)))
        return DONE;
    outcome = keep_above(keeping, change->to);
    if (outcome == DONE)
        outcome = keep(keeping, change->to, true);
    if (outcome == DONE && change->kind == LINK && !path_is_internal(view_of(change->to)))
        outcome = record_target(keeping, change->path);
    keeping->fate = RENAMED;
    return outcome == DONE && change->kind == RENAME ? keep(keeping, change->path, true) : outcome;
}

enum outcome
versions_keep(struct backend *self, const struct change *change, bool is_placing,
    struct report *report)
{
    struct keeping keeping = { self, change, REPLACED, 0, report };
    enum outcome outcome;

    if (!self->keeps_versions || change->kind == CHMOD)
        return DONE;
    if (change->kind == RENAME || change->kind == LINK)
        return keep_for_move(&keeping);
    if (change->kind == REMOVE || change->kind == REMOVE_TREE) {
        keeping.fate = REMOVED;
        return keep(&keeping, change->path, change->kind == REMOVE_TREE);
    }
    if (change->kind == MKDIR && change->clear && !change->path[1])
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "%s: a place with kept versions cannot be emptied", self->name);
    outcome = keep_above(&keeping, change->path);
    if (outcome != DONE || (change->kind == PUT && !is_placing))
        return outcome;
    return keep(&keeping, change->path, change->kind == PUT || change->clear);
}

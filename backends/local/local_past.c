/*
 * Answers for the paths of the past (base/names/past.h), from the records of local_versions.h.
 *
 * The writer makes a record before the change. So a reader opens the present file first, and looks
 * for a record afterwards: without a record, the open file is the right file.
 */
#include "backends/local/local_versions.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/past.h"

#include <errno.h>
#include <fcntl.h>

struct past {
    struct backend *place;
    uint64_t at_ns;
    struct report *report;
};

static enum outcome
past_failed(const struct past *past, int error, const char *path)
{
    return local_failed(past->place, error, "find an earlier version of", path, past->report);
}

static enum outcome
check_time(const struct past *past)
{
    const struct backend *self = past->place;
    enum outcome outcome = DONE;
    struct days days;

    if (self->keep_days == 0)
        return report_set(past->report, REFUSED, CAUSE_UNSUPPORTED,
            "backup '%s' keeps no versions: its \"keep_days\" is not set", self->name);
    if (days_read(past->place, &days) != 0)
        return past_failed(past, errno, "/");
    if (days.count == 0)
        outcome = report_set(past->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "backup '%s' has no versions yet", self->name);
    else if (past->at_ns / NS_PER_DAY < days.at[0].date)
        outcome = report_set(past->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "backup '%s' has no versions from before %.10s (UTC)", self->name,
            name_of(days.at[0].path));
    free(days.at);
    return outcome;
}

/* ---- one path -------------------------------------------------------------------------------- */

struct finding {
    char *record; /* the first record after the time; or NULL */
    uint64_t until_ns;
    char *directory; /* a directory with records of paths below; or NULL */
};

static int
search_day(const struct past *past, const struct day *day, const char *path, struct finding *found)
{
    char *directory = memory_print("%s%s", day->path, path[1] ? path : "");
    struct bytes names;
    const int result = directory_names(past->place, directory, &names);
    uint64_t ns;

    for (size_t at = 0; at < names.length; at += strlen(names.at + at) + 1) {
        const char *name = names.at + at;

        if (!record_time(name, &ns)) {
            if (!found->directory && !name_is_temporary(name) && !name_is_attribute_file(name))
                found->directory = memory_copy(directory, strlen(directory));
            continue;
        }
        ns += day->date * NS_PER_DAY;
        if (ns <= past->at_ns || (found->record && ns >= found->until_ns))
            continue;
        free(found->record);
        found->record = memory_print("%s/%s", directory, name);
        found->until_ns = ns;
    }
    bytes_free(&names);
    free(directory);
    return result;
}

static int
search(const struct past *past, const char *path, struct finding *found)
{
    struct days days;
    int result = days_read(past->place, &days);

    for (size_t i = 0; i < days.count && result == 0; i++)
        if (days.at[i].date >= past->at_ns / NS_PER_DAY)
            result = search_day(past, &days.at[i], path, found);
    free(days.at);
    return result;
}

/* A modification time after the end of the version is no sign of the start of the version. */
static bool
is_file_of_then(const struct past *past, int fd, uint64_t until_ns)
{
    struct stat found;
    uint64_t mtime_ns;

    if (disk->stat(fd, &found) != 0)
        return true; /* the caller meets the error, too */
    mtime_ns = entry_of(past->place, &found).mtime_ns;
    return S_ISREG(found.st_mode) &&
        (mtime_is_before(mtime_ns, 0) || mtime_ns <= past->at_ns || mtime_ns > until_ns);
}

static bool
is_directory(int fd)
{
    struct stat found;

    return fd >= 0 && disk->stat(fd, &found) == 0 && S_ISDIR(found.st_mode);
}

/* Returns `present`, another fd, or -1 with errno. */
static int
choose(const struct past *past, const struct finding *found, int present, int flags)
{
    const int root = past->place->root;

    if (found->record && !strstr(name_of(found->record), ABSENT)) {
        const int fd = disk->openat(root, found->record + 1, flags, 0);

        if (fd < 0 && errno == ENOENT)
            errno = EAGAIN; /* the writer has just renewed the record */
        if (fd < 0 || is_file_of_then(past, fd, found->until_ns))
            return fd;
        disk->close(fd);
    }
    if (is_directory(present) ||
        (present >= 0 && !found->record && is_file_of_then(past, present, clock_wall_ns())))
        return present;
    errno = ENOENT;
    return found->directory ? disk->openat(root, found->directory + 1, flags, 0) : -1;
}

static enum outcome
open_then(const struct past *past, const char *path, int flags, int *fd)
{
    struct backend *self = past->place;
    struct finding found = { NULL, 0, NULL };
    enum outcome outcome = DONE;
    int present = -1;

    *fd = -1;
    if (!names_differ(self, path, NULL)) {
        present = disk->openat(self->root, path[1] ? path + 1 : ".", flags, 0);
        if (present < 0 && errno != ENOENT && errno != ENOTDIR && errno != ELOOP)
            return past_failed(past, errno, path);
    }
    if (search(past, path, &found) == 0)
        *fd = choose(past, &found, present, flags);
    if (*fd < 0)
        outcome = past_failed(past, errno, path);
    if (present >= 0 && present != *fd)
        disk->close(present);
    free(found.record);
    free(found.directory);
    return outcome;
}

enum outcome
past_open(struct backend *self, const char *path, int flags, int *fd, struct report *report)
{
    const struct past past = { self, past_time(view_of(path)), report };
    const enum outcome outcome = check_time(&past);

    return outcome == DONE ? open_then(&past, past_plain(view_of(path)).at, flags, fd) : outcome;
}

int
past_record(struct backend *self, const char *path, char **record)
{
    const struct past past = { self, past_time(view_of(path)), NULL };
    struct finding found = { NULL, 0, NULL };
    const int result = search(&past, past_plain(view_of(path)).at, &found);

    free(found.directory);
    if (result == 0)
        *record = found.record;
    else
        free(found.record);
    return result;
}

/* ---- a directory ----------------------------------------------------------------------------- */

static int
add_names(const struct past *past, const char *path, struct bytes *all)
{
    struct bytes some;
    const int result = directory_names(past->place, path, &some);

    if (some.length > 0)
        bytes_add(all, bytes_view(&some));
    bytes_free(&some);
    return result;
}

/* The names of the present directory, and of the same directory in each day. */
static enum outcome
gather(const struct past *past, const char *path, struct names *names)
{
    struct bytes all = { NULL, 0, 0 };
    struct days days;
    int result = days_read(past->place, &days) == 0 ? add_names(past, path, &all) : -1;
    enum outcome outcome;

    for (size_t i = 0; i < days.count && result == 0; i++) {
        char *directory = memory_print("%s%s", days.at[i].path, path[1] ? path : "");

        if (days.at[i].date >= past->at_ns / NS_PER_DAY)
            result = add_names(past, directory, &all);
        free(directory);
    }
    outcome = result == 0 ? DONE : past_failed(past, errno, path);
    rest_fill(names, &all);
    bytes_free(&all);
    free(days.at);
    return outcome;
}

static enum outcome
emit_name(const struct past *past, const char *directory, const char *name, struct names *names)
{
    char *path = memory_print("%s/%s", directory[1] ? directory : "", name);
    enum outcome outcome = DONE;
    struct stat found;
    int fd = -1;

    if (!path_is_internal(view_of(path)))
        outcome = open_then(past, path, O_PATH | O_NOFOLLOW | O_CLOEXEC, &fd);
    if (fd >= 0 && disk->stat(fd, &found) != 0) {
        outcome = past_failed(past, errno, path);
    } else if (fd >= 0) {
        const struct entry entry = entry_of(past->place, &found);

        names_add(names, name, &entry);
    }
    if (fd >= 0)
        disk->close(fd);
    free(path);
    return outcome != DONE && past->report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

enum outcome
past_list(struct backend *self, const struct listing *listing, struct names *names,
    struct report *report)
{
    const struct past past = { self, past_time(view_of(listing->path)), report };
    const char *directory = past_plain(view_of(listing->path)).at, *name;
    enum outcome outcome = check_time(&past);

    if (outcome == DONE && names->rest.length == 0)
        outcome = gather(&past, directory, names);
    while (outcome == DONE && rest_next(names, listing->limit, &name))
        outcome = emit_name(&past, directory, name, names);
    return outcome;
}

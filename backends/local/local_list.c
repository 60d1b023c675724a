/*
 * local_list - lists a directory. readdir has no order and cannot start at a name. So the first
 * page reads and sorts all names, and leaves them with the caller. Each page looks at its own
 * files.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>

static int
by_name(const void *one, const void *other)
{
    return strcmp(*(const char *const *) one, *(const char *const *) other);
}

static bool
is_hidden(const char *name)
{
    return name_is_temporary(name) || name_is_attribute_file(name) ||
        strcmp(name, PROBE_DIRECTORY) == 0 || strlen(name) > NAME_BYTES_MAX;
}

/* Keep the names after names->last for the next pages. In `all`, each name ends with a NUL. */
static void
later_pages_fill(struct names *names, const struct bytes *all)
{
    const char **sorted;
    size_t count = 0;

    for (size_t at = 0; at < all->length; at += strlen(all->at + at) + 1)
        count++;
    sorted = memory_resize(NULL, (count + 1) * sizeof *sorted);
    count = 0;
    for (size_t at = 0; at < all->length; at += strlen(all->at + at) + 1)
        if (strcmp(all->at + at, names->last) > 0 && !is_hidden(all->at + at))
            sorted[count++] = all->at + at;
    qsort(sorted, count, sizeof *sorted, by_name);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || strcmp(sorted[i - 1], sorted[i]) != 0)
            bytes_add(&names->rest, (struct view){ sorted[i], strlen(sorted[i]) + 1 });
    free(sorted);
}

/* Take the next name. False: the page is complete. */
static bool
later_pages_next(struct names *names, size_t limit, const char **name)
{
    names->has_more = names->rest_offset < names->rest.length;
    if (!names->has_more || names->count == limit)
        return false;
    *name = names->rest.at + names->rest_offset;
    names->rest_offset += strlen(*name) + 1;
    return true;
}

/* Read the file system's clock by touching a directory: a share has a clock of its own. 0: failed. */
static uint64_t
place_clock_ns(int dir)
{
    struct stat touched;

    if (local_set_time(dir, (struct timespec){ .tv_nsec = UTIME_NOW }) != 0 ||
        disk->stat(dir, &touched) != 0)
        return 0;
    return disk_ns(&touched.st_ctim);
}

/*
 * Remove the file if a crash has left it. A write in progress has changed its file since the handle
 * opened. That shows nothing while our clock is set back.
 */
static void
remove_if_stale(const struct backend *self, int dir, const char *name)
{
    uint64_t place_now_ns, now_ns;
    struct stat found;

    if (!name_is_temporary(name) || disk->statat(dir, name, &found) != 0 || !S_ISREG(found.st_mode))
        return;
    place_now_ns = place_clock_ns(dir);
    now_ns = clock_wall_ns();
    if (self->swept_ns < now_ns &&
        disk_ns(&found.st_ctim) + (now_ns - self->swept_ns) < place_now_ns)
        disk->unlinkat(dir, name, 0);
}

/* Read and sort all names. This function and the next two return 0, or -1 with errno. */
static int
read_names(const struct backend *self, int dir, const struct listing *listing, struct names *names)
{
    struct bytes all = { NULL, 0, 0 };
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = disk->list(dir, &stream, &name, &type);

    for (; more > 0; more = disk->list(dir, &stream, &name, &type)) {
        if (listing->sweeps)
            remove_if_stale(self, dir, name);
        bytes_add(&all, (struct view){ name, strlen(name) + 1 });
    }
    disk->list_end(&stream);
    if (more == 0)
        later_pages_fill(names, &all);
    bytes_free(&all);
    return more;
}

static int
list_sorted(const struct backend *self, int dir, const struct listing *listing, struct names *names)
{
    const char *name;
    struct stat found;
    struct entry entry;

    if (names->rest.length == 0 && read_names(self, dir, listing, names) != 0)
        return -1;
    while (later_pages_next(names, listing->limit, &name)) {
        if (local_stat(dir, name, &found) != 0 ||
            local_describe(self, dir, name, &found, &entry, NULL) != 0) {
            if (errno != ENOENT)
                return -1;
        } else if (S_ISREG(found.st_mode) || S_ISDIR(found.st_mode)) {
            names_add(names, name, &entry);
        } else if (listing->shows_special) {
            names_add(names, name, &(struct entry){ .is_special = true });
        }
    }
    return 0;
}

static int
list_raw(int dir, size_t limit, struct names *names)
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = disk->list(dir, &stream, &name, &type);

    for (; more > 0 && names->count < limit; more = disk->list(dir, &stream, &name, &type))
        names_add(names, name, &(struct entry){ .is_directory = true });
    disk->list_end(&stream);
    names->has_more = more > 0;
    return more < 0 ? -1 : 0;
}

enum outcome
local_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    enum outcome outcome = DONE;
    int dir, error;

    (void) fiber;
    if (path_check(self->name, listing->path, report) != DONE)
        return REFUSED;
    error = names_check(self, listing->path, NULL);
    if (error != 0)
        return local_failed(self, error, "list", listing->path, report);
    dir = disk->openat(self->root, listing->path[1] ? listing->path + 1 : ".",
        O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    if (dir < 0)
        return local_failed(self, errno, "list", listing->path, report);
    if ((listing->is_raw ? list_raw(dir, listing->limit, names)
                         : list_sorted(self, dir, listing, names)) != 0)
        outcome = local_failed(self, errno, "list", listing->path, report);
    disk->close(dir);
    return outcome;
}

/*
 * list: pages of a directory in byte order, from a snapshot of the names.
 *
 * readdir has no order and cannot start at a name. Reading and sorting the whole directory for
 * every page would make a long listing quadratic. So the sorted names of the last listed directory
 * are kept until the last page. The snapshot is reused while the directory's modification time is
 * unchanged. That time is coarse. If the time was younger than SETTLED_MS plus the place's
 * resolution when the names were read, the time is no proof, and the names are read again. A CHMOD
 * can set the time back, so the time of the last status change must be unchanged, too.
 *
 * A large directory that changes constantly would still be read for every page. So a later page of
 * a large directory may use a snapshot whose age is at most STALE_FACTOR times the duration of the
 * read. The snapshot first gets the names that this process has touched (backends/touched.h). So
 * only newer names from other programs may be missing. The first page never uses a stale snapshot.
 *
 * A snapshot takes at most SNAPSHOT_MAX bytes. If a directory has more names, the upper half of the
 * names read so far is dropped, and so is every later name that sorts after the cut. The snapshot
 * then covers the names from `from` to `upto`.
 */
#include "backends/local/local_internal.h"

#include "backends/local/local_versions.h"
#include "backends/request.h"
#include "backends/touched.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/past.h"

#include <errno.h>
#include <fcntl.h>

enum {
    SNAPSHOT_MAX = 64 << 20, /* bytes */
    SETTLED_MS = 20,
    LARGE_MIN = 10000, /* names */
    STALE_FACTOR = 20,
};

struct snapshot {
    ino_t directory;
    struct touched *touched;
    struct timespec mtime, ctime;
    bool is_settled;
    uint64_t read_ns, cost_ns;
    char from[NAME_BYTES_MAX + 1]; /* has only names greater than this */
    char upto[NAME_BYTES_MAX + 1]; /* and less than this, unless "" */

    char *bytes; /* the names, NUL-terminated */
    size_t bytes_used, bytes_size;
    uint32_t *starts; /* offset of each name in `bytes` */
    size_t count, capacity;
};

void
list_forget(struct snapshot **snapshot)
{
    struct snapshot *self = *snapshot;

    *snapshot = NULL;
    if (!self)
        return;
    touched_free(&self->touched);
    free(self->bytes);
    free(self->starts);
    free(self);
}

static const char *
name_at(const struct snapshot *self, size_t i)
{
    return self->bytes + self->starts[i];
}

static int
compare_names(const void *a, const void *b, void *bytes)
{
    const uint32_t *left = a, *right = b;

    return strcmp((const char *) bytes + *left, (const char *) bytes + *right);
}

static void
sort(struct snapshot *self)
{
    if (self->count > 1)
        qsort_r(self->starts, self->count, sizeof *self->starts, compare_names, self->bytes);
}

static void
append(struct snapshot *self, const char *name)
{
    const size_t length = strlen(name) + 1;

    if (self->bytes_used + length > self->bytes_size) {
        self->bytes_size = self->bytes_size ? 2 * self->bytes_size : 4096;
        self->bytes = memory_resize(self->bytes, self->bytes_size);
    }
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? 2 * self->capacity : 128;
        self->starts = memory_resize(self->starts, self->capacity * sizeof *self->starts);
    }
    memcpy(self->bytes + self->bytes_used, name, length);
    self->starts[self->count++] = (uint32_t) self->bytes_used;
    self->bytes_used += length;
}

/* Keep the lower half of the names. */
static void
halve(struct snapshot *self)
{
    struct snapshot whole = *self;

    sort(&whole);
    self->bytes = NULL;
    self->starts = NULL;
    self->bytes_used = self->bytes_size = self->count = self->capacity = 0;
    for (size_t i = 0; i < whole.count / 2; i++)
        append(self, name_at(&whole, i));
    memcpy(self->upto, name_at(&whole, whole.count / 2),
        strlen(name_at(&whole, whole.count / 2)) + 1);
    free(whole.bytes);
    free(whole.starts);
}

static bool
covers(const struct snapshot *self, const char *name)
{
    return !name_is_temporary(name) && !name_is_attribute_file(name) &&
        strcmp(name, KEEPS_NAME) != 0 && strlen(name) <= NAME_BYTES_MAX &&
        strcmp(name, self->from) > 0 && (!self->upto[0] || strcmp(name, self->upto) < 0);
}

static void
take(struct snapshot *self, const char *name)
{
    if (self->bytes_used + self->count * sizeof *self->starts > SNAPSHOT_MAX / 2)
        halve(self); /* half of the limit, because buffers double */
    if (covers(self, name))
        append(self, name);
}

static int
take_all(struct snapshot *self, int dir)
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = disk->list(dir, &stream, &name, &type);

    while (more > 0) {
        take(self, name);
        more = disk->list(dir, &stream, &name, &type);
    }
    disk->list_end(&stream);
    return more;
}

static bool
is_old(const struct keeps *keeps, const struct timespec *time)
{
    return mtime_is_before(mtime_of(time) + SETTLED_MS * UINT64_C(1000000) + keeps->step_ns,
        clock_wall_ns());
}

/* Returns NULL with errno on failure. */
static struct snapshot *
snapshot_read(const struct keeps *keeps, int dir, const char *path, const struct stat *directory,
    const char *after)
{
    struct snapshot *self = memory_new(sizeof *self);

    self->touched = touched_new(path);
    self->read_ns = clock_ns();
    self->directory = directory->st_ino;
    self->mtime = directory->st_mtim;
    self->ctime = directory->st_ctim;
    self->is_settled = is_old(keeps, &self->mtime) && is_old(keeps, &self->ctime);
    memcpy(self->from, after, strlen(after) + 1);
    if (take_all(self, dir) != 0) {
        const int error = errno;

        list_forget(&self);
        errno = error;
        return NULL;
    }
    sort(self);
    self->cost_ns = clock_ns() - self->read_ns;
    return self;
}

/* The index of the first name greater than `after`. */
static size_t
first_after(const struct snapshot *self, const char *after)
{
    size_t low = 0, high = self->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strcmp(name_at(self, middle), after) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void
insert(void *context, const char *name)
{
    struct snapshot *self = context;
    const size_t at = first_after(self, name);
    const uint32_t start = (uint32_t) self->bytes_used;

    if (!covers(self, name) || (at > 0 && strcmp(name_at(self, at - 1), name) == 0))
        return;
    append(self, name);
    memmove(self->starts + at + 1, self->starts + at, (self->count - 1 - at) * sizeof start);
    self->starts[at] = start;
}

static bool
snapshot_serves(struct snapshot *self, const struct stat *directory, const char *after)
{
    if (self->directory != directory->st_ino || strcmp(after, self->from) < 0)
        return false;
    if (self->upto[0] && (self->count == 0 || strcmp(after, name_at(self, self->count - 1)) >= 0))
        return false;
    if (self->is_settled && disk_ns(&self->mtime) == disk_ns(&directory->st_mtim) &&
        disk_ns(&self->ctime) == disk_ns(&directory->st_ctim))
        return true;
    return after[0] && self->count >= LARGE_MIN &&
        clock_ns() - self->read_ns < STALE_FACTOR * self->cost_ns &&
        touched_take(self->touched, insert, self);
}

/* A page in progress. */
struct page {
    struct listing *listing;
    size_t told;
    char reached[NAME_BYTES_MAX + 1]; /* the last name handled */
};

/* Report names to the caller, and skip names that no longer exist. Returns 0, or -1 with errno. */
static int
emit_page(const struct backend *backend, int dir, struct page *page)
{
    const struct snapshot *self = backend->snapshot;
    struct listing *listing = page->listing;
    size_t i = first_after(self, page->reached);

    for (; i < self->count && page->told < listing->limit; i++) {
        struct stat found;
        struct entry entry;

        memcpy(page->reached, name_at(self, i), strlen(name_at(self, i)) + 1);
        if (local_stat(dir, name_at(self, i), &found) != 0) {
            if (errno == ENOENT)
                continue;
            return -1;
        }
        if (!S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode))
            continue;
        entry = entry_of(backend, &found);
        listing->found(listing, name_at(self, i), &entry);
        page->told++;
    }
    listing->has_more = i < self->count || self->upto[0];
    return 0;
}

/* Make sure that the cached snapshot is valid for this directory and the names after `after`. */
static int
snapshot_ready(struct backend *self, int dir, const char *path, const char *after)
{
    struct stat directory;

    if (disk->stat(dir, &directory) != 0)
        return -1;
    if (self->snapshot && !snapshot_serves(self->snapshot, &directory, after))
        list_forget(&self->snapshot);
    if (!self->snapshot)
        self->snapshot = snapshot_read(&self->keeps, dir, path, &directory, after);
    return self->snapshot ? 0 : -1;
}

/* The cost does not depend on the size of the directory. Returns 0, or -1 with errno. */
static int
list_sample(int dir, struct listing *listing)
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = disk->list(dir, &stream, &name, &type);

    for (size_t told = 0; more > 0 && told < listing->limit; told++) {
        listing->found(listing, name, &(struct entry){ .is_directory = true });
        more = disk->list(dir, &stream, &name, &type);
    }
    disk->list_end(&stream);
    listing->has_more = more > 0;
    return more < 0 ? -1 : 0;
}

static int
list_open(struct backend *self, int dir, struct listing *listing)
{
    struct page page = { .listing = listing };

    memcpy(page.reached, listing->after, strlen(listing->after) + 1);
    do {
        if (snapshot_ready(self, dir, listing->path, page.reached) != 0 ||
            emit_page(self, dir, &page) != 0)
            return -1;
    } while (listing->has_more && page.told < listing->limit);
    if (!listing->has_more)
        list_forget(&self->snapshot);
    return 0;
}

static enum outcome
list_path(struct backend *self, struct listing *listing, struct report *report)
{
    const char *path = listing->path[1] ? listing->path + 1 : ".";
    enum outcome outcome = DONE;
    int dir;

    if (path_check(self->name, listing->path, report) != DONE)
        return REFUSED;
    if (past_time(view_of(listing->path)) > 0)
        return past_list(self, listing, report);
    if (names_differ(self, listing->path, NULL))
        return local_failed(self, ENOENT, "list", listing->path, report);
    if (strlen(listing->after) > NAME_BYTES_MAX)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%s: no name is as long as the one to list after", self->name);
    dir = disk->openat(self->root, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    if (dir < 0)
        return local_failed(self, errno, "list", listing->path, report);
    if ((listing->is_sample ? list_sample(dir, listing) : list_open(self, dir, listing)) != 0)
        outcome = local_failed(self, errno, "list", listing->path, report);
    disk->close(dir);
    return outcome;
}

void
local_list(struct backend *self, struct listing *listing)
{
    struct report report = { .cause = CAUSE_NONE };
    enum outcome outcome;

    listing->has_more = false;
    outcome = list_path(self, listing, &report);
    listing->ended(listing, outcome, &report);
}

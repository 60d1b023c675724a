/*
 * checkpoints - remembers up to when each directory that uses fscrypt had been sent.
 *
 * Once such a directory is locked, we can neither name its entries nor match them against the excludes.
 * But ctimes and inode numbers stay visible. So while it is unlocked and nothing in it is unsent, we note
 * the time, the digests of its directories and files (stamps.c), and the inodes of the entries that are not copied or
 * that a mount covers. audit.c needs only these.
 *
 * The server stores the checkpoints for the next watcher, without reading them. Each one is
 *
 *     path, NUL, time, length of the numbers in bytes, numbers: the identity, the digests, the inodes
 *
 * with 8 bytes for each number. Whatever is lost, in a crash or for lack of space, can only make more
 * entries look unsent. To keep that loss small, a checkpoint is reported at once, but only one a second.
 *
 * Tests: folder_mounts_story.py.
 */

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <fcntl.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

enum { INODES_MAX = 2048, PACKED_BYTES_MAX = 24 << 10 }; /* of a folder; they must fit a report */
enum { FINISH_MS = 5000 }; /* that a stop may spend on looking at files */
enum { TICK_MS = 10 };     /* of the coarse clock, at most */

struct head {
    uint64_t identity, digest, files_digest;
};

/* The ordinary clock runs ahead of this one, so a later change could get an earlier ctime. */
uint64_t
checkpoints_now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME_COARSE, &now);
    return mtime_of(&now);
}

static void
add_number(struct bytes *bytes, uint64_t number)
{
    bytes_add(bytes, (struct view){ (const char *) &number, sizeof number });
}

/* A checkpoint holds neither for another directory at the path, nor with other excludes. */
static uint64_t
identify(const struct watcher *self, const char *directory)
{
    const int fd = nofollow_open(self->plan.top_fd, directory, O_PATH | O_DIRECTORY);
    const uint64_t identity = fd >= 0 ? sources_identify(fd) : 0;

    if (fd >= 0)
        close(fd);
    return identity ^ patterns_digest(self->plan.excludes);
}

/* ---- the entries that are not copied --------------------------------------------------------- */

static bool
has_stamped_parent(const struct watcher *self, const char *path)
{
    const char *slash = strrchr(path, '/');
    const struct watch_job *parent;

    HASH_FIND(hh, self->locks.stamps, path, slash ? (size_t) (slash - path) : 0, parent);
    return parent != nullptr;
}

/* Whatever keeps a directory out of the copy, it gets no listing, and so no stamp. */
void
checkpoints_note_entry(struct watcher *self, const char *path, bool is_directory, bool exists)
{
    struct watch_job **queue = &self->locks.excluded[is_directory];

    if (!exists) {
        job_drop(queue, job_find(*queue, path));
        stamps_forget(self, path);
    } else if (has_stamped_parent(self, path) &&
        (is_directory ? !job_find(self->locks.stamps, path)
                      : patterns_match(self->plan.excludes, path, false))) {
        job_add(queue, path);
    }
}

void
checkpoints_note_listing(struct watcher *self, const char *directory)
{
    if (!stamps_cover(self, directory))
        return;
    stamps_add(self, directory);
    job_drop(&self->locks.excluded[true], job_find(self->locks.excluded[true], directory));
    DIR *stream = stamps_open_listing(self, directory);

    for (const struct dirent *entry; stream && (entry = readdir(stream));) {
        AUTO_FREE char *path =
            memory_print("%s%s%s", directory, *directory ? "/" : "", entry->d_name);

        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            checkpoints_note_entry(self, path, entry->d_type == DT_DIR, true);
    }
    if (stream)
        closedir(stream);
}

/*
 * A file with several links may also have a name that is not excluded. Returns false if some do not
 * fit.
 */
static bool
add_inodes(struct watcher *self, const char *directory, bool are_directories, struct bytes *numbers)
{
    const size_t most_bytes =
        INODES_MAX / MAX(HASH_COUNT(self->locks.encrypted), 1u) * sizeof(uint64_t);
    struct watch_job **queue = &self->locks.excluded[are_directories];
    struct stat found;

    for (struct watch_job *job = *queue, *next; job; job = next) {
        next = job->hh.next;
        if (!watch_is_within(job->path, directory) || !stamps_cover(self, job->path))
            continue;
        if (numbers->length >= most_bytes)
            return false;
        if (nofollow_stat(self->plan.top_fd, job->path, &found) &&
            (are_directories ? S_ISDIR(found.st_mode) : found.st_nlink == 1))
            add_number(numbers, found.st_ino);
        else
            job_drop(queue, job);
    }
    return true;
}

/* ---- mounts ---------------------------------------------------------------------------------- */

/* Return the path of a mount below the directory, beginning the search at `*index`; or NULL. */
static const char *
next_mount(const struct watcher *self, const char *directory, size_t *index)
{
    while (*index < self->mounts.count) {
        const char *point = self->mounts.at[(*index)++].point;

        if (!path_is_under(view_of(point), view_of(self->top)))
            continue;
        const char *path = point + (self->top[1] ? strlen(self->top) + 1 : 1);

        if (watch_is_within(path, directory) && strcmp(path, directory) != 0)
            return path;
    }
    return nullptr;
}

/* Only the listing of the parent still shows the inode that a mount covers. */
static void
add_covered(struct watcher *self, const char *mount, struct bytes *numbers)
{
    AUTO_FREE char *parent =
        view_dup(strchr(mount, '/') ? path_parent(view_of(mount)) : view_of(""));
    DIR *stream = has_stamped_parent(self, mount) ? stamps_open_listing(self, parent) : nullptr;
    const uint64_t flag = patterns_match(self->plan.excludes, mount, true) ? 0 : INODE_IS_COVERED;

    if (job_find(self->locks.stamps, mount))
        stamps_forget_within(self, mount);
    for (const struct dirent *entry; stream && (entry = readdir(stream));)
        if (strcmp(entry->d_name, local_name(mount)) == 0)
            add_number(numbers, entry->d_ino | flag);
    if (stream)
        closedir(stream);
}

/* ---- advancing ------------------------------------------------------------------------------- */

static bool
overlaps(const struct watch_job *job, const char *directory)
{
    while (job && !watch_is_within(job->path, directory) && !watch_is_within(directory, job->path))
        job = job->hh.next;
    return job != nullptr;
}

static bool
has_unsent(const struct watcher *self, const char *directory)
{
    struct watch_job *waiting = nullptr;
    const struct watch_job *const queues[] = { self->paths[URGENT], self->listings[URGENT],
        self->large[URGENT], self->large[BACKGROUND], self->failed, self->protected,
        self->absences.paths, self->owners.directories };
    bool has_job;

    for (size_t i = 0; i < sizeof queues / sizeof *queues; i++)
        if (overlaps(queues[i], directory))
            return true;
    if (!self->is_comparing &&
        (overlaps(self->paths[BACKGROUND], directory) ||
            overlaps(self->listings[BACKGROUND], directory)))
        return true;
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && watch_is_within(lane->path, directory))
            return true;
    pace_list_waiting(self, &waiting);
    has_job = overlaps(waiting, directory);
    jobs_clear(&waiting);
    return has_job;
}

/* The daily comparison need not end first, because the events tell of all changes meanwhile. */
static bool
catches_up(const struct watcher *self, struct watch_job *encrypted)
{
    if (!self->has_compared || self->compare_ms == 0 ||
        job_find(self->locks.locked, encrypted->path))
        encrypted->is_followed = false;
    else if (!encrypted->is_followed || self->lacks_watches || self->has_dropped)
        encrypted->is_followed = !overlaps(self->paths[BACKGROUND], encrypted->path) &&
            !overlaps(self->listings[BACKGROUND], encrypted->path);
    return encrypted->is_followed;
}

/* An audit would count the entries whose inodes do not fit, so their digest is missing then. */
static struct bytes
make_numbers(struct watcher *self, const struct watch_job *encrypted)
{
    struct head head = { .identity = identify(self, encrypted->path) };
    struct bytes numbers = {};
    const char *mount;

    bytes_add(&numbers, (struct view){ (const char *) &head, sizeof head });
    for (size_t i = 0; (mount = next_mount(self, encrypted->path, &i));)
        add_covered(self, mount, &numbers);
    stamps_sum_files(self, UINT64_MAX);
    if (add_inodes(self, encrypted->path, true, &numbers))
        head.digest = encrypted->digest;
    if (add_inodes(self, encrypted->path, false, &numbers) && head.digest != 0)
        head.files_digest = encrypted->files_digest;
    memcpy(numbers.at, &head, sizeof head);
    return numbers;
}

/*
 * We ask for the lock last. A locking hides the entries, so their jobs end although nothing was sent.
 * Test: a_change_right_before_the_logout_is_a_problem.
 */
static void
advance(struct watcher *self, struct watch_job *encrypted, uint64_t sent_ns)
{
    [[gnu::cleanup(bytes_free)]] struct bytes numbers = make_numbers(self, encrypted);

    if (locked_hides_entries(self, encrypted->path))
        return;
    struct watch_job *checkpoint = job_add(&self->locks.checkpoints, encrypted->path);

    checkpoint->stamp = encrypted->stamp = sent_ns;
    checkpoint->digests.length = 0;
    bytes_add(&checkpoint->digests, bytes_view(&numbers));
    self->locks.has_new_checkpoint = true;
    if (sent_ns != self->locks.changed_ns)
        self->report_ms = MIN(self->report_ms, self->locks.report_ms);
}

void
checkpoints_note_change(struct watcher *self)
{
    self->locks.changed_ns = self->events_read_ns;
    for (struct watch_job *job = self->locks.encrypted; job; job = job->hh.next)
        job->stamp = 0;
}

/* A checkpoint with the time of the last change does not cover that change, so another one follows. */
uint64_t
checkpoints_advance(struct watcher *self)
{
    const struct locks *locks = &self->locks;
    const uint64_t sent_ns =
        self->lacks_watches || self->has_dropped ? locks->compared_ns : self->events_read_ns;
    uint64_t due_ms = UINT64_MAX;

    for (struct watch_job *job = locks->encrypted; job; job = job->hh.next) {
        if (!catches_up(self, job) || (job->stamp != 0 && job->stamp != locks->changed_ns) ||
            has_unsent(self, job->path))
            continue;
        if (job->stamp != sent_ns)
            advance(self, job, sent_ns);
        if (job->stamp == locks->changed_ns && sent_ns == self->events_read_ns)
            due_ms = clock_ms() + TICK_MS;
    }
    return due_ms;
}

void
checkpoints_confirm_files(struct watcher *self, const char *directory, uint64_t files_digest)
{
    const struct watch_job *stored = job_find(self->locks.checkpoints, directory);
    struct head head;

    if (!stored)
        return;
    memcpy(&head, stored->digests.at, sizeof head);
    if (head.files_digest != 0)
        head.files_digest = files_digest;
    memcpy(stored->digests.at, &head, sizeof head);
    self->locks.has_new_checkpoint = true;
}

/* Test: a_change_through_another_hard_link_is_a_problem_in_a_locked_home[nothing]. */
void
checkpoints_finish(struct watcher *self)
{
    const uint64_t until_ms = clock_ms() + FINISH_MS;

    locked_finish(self, until_ms);
    for (const struct watch_job *job = self->locks.stamps; job; job = job->hh.next)
        stamps_note_file(self, job->path);
    stamps_sum_files(self, until_ms);
    for (const struct watch_job *job = self->locks.encrypted; job; job = job->hh.next)
        if (job->is_followed && job->stamp != 0 && !locked_hides_entries(self, job->path))
            checkpoints_confirm_files(self, job->path, job->files_digest);
}

/* A checkpoint in the future shows that the clock was set back, so the ctimes of files prove nothing. */
struct checkpoint
checkpoints_find(const struct watcher *self, const char *directory)
{
    const struct watch_job *stored = job_find(self->locks.checkpoints, directory);
    struct checkpoint found = {};
    struct head head;

    if (!stored || stored->stamp > checkpoints_now_ns())
        return found;
    memcpy(&head, stored->digests.at, sizeof head);
    if (head.identity != identify(self, directory))
        return found;
    found = (struct checkpoint){ .sent_ns = stored->stamp,
        .digest = head.digest,
        .files_digest = head.files_digest };
    bytes_add(&found.inodes, view_after(bytes_view(&stored->digests), sizeof head));
    return found;
}

/* ---- for the server -------------------------------------------------------------------------- */

struct bytes
checkpoints_pack(const struct watcher *self)
{
    const struct locks *locks = &self->locks;
    struct bytes packed = {};

    for (const struct watch_job *job = locks->checkpoints; job && locks->has_new_checkpoint;
         job = job->hh.next) {
        const size_t before = packed.length;

        bytes_add(&packed, (struct view){ job->path, strlen(job->path) + 1 });
        add_number(&packed, job->stamp);
        add_number(&packed, job->digests.length);
        bytes_add(&packed, bytes_view(&job->digests));
        if (packed.length > PACKED_BYTES_MAX ||
            (self->has_compared && !job_find(locks->encrypted, job->path)))
            packed.length = before;
    }
    return packed;
}

void
checkpoints_unpack(struct watcher *self, struct view packed)
{
    const char *at = packed.at, *end = at + packed.length;
    uint64_t head[2]; /* the time and the length */
    const ptrdiff_t head_bytes = sizeof head;

    jobs_clear(&self->locks.checkpoints);
    for (const char *nul;
         (nul = memchr(at, '\0', (size_t) (end - at))) && end - nul > head_bytes;) {
        const char *numbers = nul + 1 + head_bytes;
        struct watch_job *checkpoint;

        memcpy(head, nul + 1, sizeof head);
        if (head[1] < sizeof(struct head) || head[1] % sizeof(uint64_t) != 0 ||
            head[1] > (size_t) (end - numbers))
            return;
        checkpoint = job_add(&self->locks.checkpoints, at);
        checkpoint->stamp = head[0];
        bytes_add(&checkpoint->digests, (struct view){ numbers, head[1] });
        at = numbers + head[1];
    }
}

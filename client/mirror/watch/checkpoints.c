/*
 * checkpoints - remembers up to when each directory that uses fscrypt had been sent.
 *
 * Once such a directory is locked, we can neither name its entries nor match them against the excludes.
 * But ctimes and inode numbers stay visible. So while it is unlocked and nothing in it is unsent, we note
 * the time and the inodes of its excluded entries, and audit.c needs only these.
 *
 * The server stores the checkpoints for the next watcher, without reading them. Each one is
 *
 *     path, NUL, time, length of the numbers in bytes, numbers: the identity, then the inodes
 *
 * with 8 bytes for each number. Whatever is lost, in a crash or for lack of space, can only make more
 * entries look unsent.
 *
 * Tests: folder_mounts_story.py.
 */

#include "base/cleanup.h"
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

/* ---- the excluded entries -------------------------------------------------------------------- */

void
checkpoints_note_excluded(struct watcher *self, const char *path, bool is_directory, bool exists)
{
    struct watch_job **queue = &self->locks.excluded[is_directory];

    if (!exists)
        job_drop(queue, job_find(*queue, path));
    else if (job_covering(self->locks.encrypted, path))
        job_add(queue, path);
}

void
checkpoints_find_excluded(struct watcher *self, const char *directory)
{
    const int fd = self->plan.excludes && job_covering(self->locks.encrypted, directory)
        ? nofollow_open(self->plan.top_fd, directory, O_PATH | O_DIRECTORY)
        : -1;
    DIR *stream = fd >= 0 ? local_open_listing(fd) : nullptr;

    for (const struct dirent *entry; stream && (entry = readdir(stream));) {
        AUTO_FREE char *path =
            memory_print("%s%s%s", directory, *directory ? "/" : "", entry->d_name);

        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            patterns_match(self->plan.excludes, path, entry->d_type == DT_DIR))
            checkpoints_note_excluded(self, path, entry->d_type == DT_DIR, true);
    }
    if (stream)
        closedir(stream);
    if (fd >= 0)
        close(fd);
}

/* A file with several links may also have a name that is not excluded. */
static void
add_inodes(struct watcher *self, const char *directory, bool are_directories, struct bytes *numbers)
{
    const size_t most_bytes =
        INODES_MAX / MAX(HASH_COUNT(self->locks.encrypted), 1u) * sizeof(uint64_t);
    struct watch_job **queue = &self->locks.excluded[are_directories];
    struct stat found;

    for (struct watch_job *job = *queue, *next; job && numbers->length < most_bytes; job = next) {
        next = job->hh.next;
        if (!watch_is_within(job->path, directory))
            continue;
        if (nofollow_stat(self->plan.top_fd, job->path, &found) &&
            (are_directories ? S_ISDIR(found.st_mode) : found.st_nlink == 1))
            add_number(numbers, found.st_ino);
        else
            job_drop(queue, job);
    }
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

/*
 * We ask for the lock last. A locking hides the entries, so their jobs end although nothing was sent.
 * Test: a_change_right_before_the_logout_is_a_problem.
 */
void
checkpoints_advance(struct watcher *self)
{
    struct locks *locks = &self->locks;
    const uint64_t sent_ns =
        self->lacks_watches || self->has_dropped ? locks->compared_ns : self->events_read_ns;

    for (struct watch_job *job = locks->encrypted; job; job = job->hh.next) {
        struct watch_job *checkpoint = job_find(locks->checkpoints, job->path);
        const bool is_recent =
            job->stamp > locks->changed_ns || (checkpoint && job->stamp == sent_ns);
        [[gnu::cleanup(bytes_free)]] struct bytes numbers = {};

        if (!catches_up(self, job) || is_recent || has_unsent(self, job->path))
            continue;
        add_number(&numbers, identify(self, job->path));
        add_inodes(self, job->path, true, &numbers);
        add_inodes(self, job->path, false, &numbers);
        if (locked_hides_entries(self, job->path))
            continue;
        checkpoint = job_add(&locks->checkpoints, job->path);
        checkpoint->stamp = job->stamp = sent_ns;
        checkpoint->digests.length = 0;
        bytes_add(&checkpoint->digests, bytes_view(&numbers));
        locks->has_new_checkpoint = true;
    }
}

/* A checkpoint in the future shows that the clock was set back, so the ctimes prove nothing. */
uint64_t
checkpoints_find(const struct watcher *self, const char *directory, struct bytes *inodes)
{
    const struct watch_job *checkpoint = job_find(self->locks.checkpoints, directory);
    const uint64_t identity = identify(self, directory);

    if (!checkpoint || memcmp(checkpoint->digests.at, &identity, sizeof identity) != 0 ||
        checkpoint->stamp > checkpoints_now_ns())
        return 0;
    bytes_add(inodes,
        (struct view){ checkpoint->digests.at + sizeof identity,
            checkpoint->digests.length - sizeof identity });
    return checkpoint->stamp;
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
        if (head[1] == 0 || head[1] % sizeof(uint64_t) != 0 || head[1] > (size_t) (end - numbers))
            return;
        checkpoint = job_add(&self->locks.checkpoints, at);
        checkpoint->stamp = head[0];
        bytes_add(&checkpoint->digests, (struct view){ numbers, head[1] });
        at = numbers + head[1];
    }
}

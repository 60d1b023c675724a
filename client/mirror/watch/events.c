/*
 * events - turns the events of inotify(7) into jobs, and repeats renames on the server.
 *
 * A directory gets its watch before its listing. So an entry is in the listing or causes an event,
 * however fast a tree grows.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/path.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/mirror/local_source.h"
#include "client/mirror/overwrite.h"
#include "client/mirror/watch/watcher.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <unistd.h>

struct watched_directory {
    UT_hash_handle hh;
    int watch;
    char *path;
};

static void
remove_watch(struct watcher *self, struct watched_directory *watched)
{
    inotify_rm_watch(self->inotify, watched->watch);
    HASH_DEL(self->watches, watched);
    free(watched->path);
    free(watched);
}

void
events_close(struct watcher *self)
{
    while (self->watches)
        remove_watch(self, self->watches);
    if (self->inotify >= 0)
        close(self->inotify);
    self->inotify = -1;
    bytes_free(&self->events);
    self->taken_bytes = 0;
}

void
events_open(struct watcher *self)
{
    self->lacks_watches = false;
    if (self->inotify < 0)
        self->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
}

/* Watch a directory below the top.  inotify_add_watch() alone would follow links in the parents. */
static int
add_watch(struct watcher *self, const char *path)
{
    const int fd = nofollow_open(self->plan.top_fd, path, O_PATH | O_DIRECTORY);
    char name[32];
    int watch;

    if (fd < 0)
        return -1;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    watch = inotify_add_watch(self->inotify, name,
        IN_CREATE | IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB | IN_MOVE | IN_DELETE | IN_EXCL_UNLINK);
    close(fd);
    return watch;
}

void
events_watch(struct watcher *self, const struct copy_item *directory)
{
    const int watch = add_watch(self, directory->path);
    const bool is_unreachable =
        errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == EACCES;
    struct watched_directory *watched;

    self->lacks_watches |= watch < 0 && !is_unreachable;
    if (watch < 0)
        return;
    HASH_FIND_INT(self->watches, &watch, watched);
    if (!watched) {
        watched = memory_new(sizeof *watched);
        watched->watch = watch;
        HASH_ADD_INT(self->watches, watch, watched);
    }
    if (watched->path && strcmp(watched->path, directory->path) != 0)
        self->has_unwatched_names |= add_watch(self, watched->path) == watch; /* a bind mount */
    free(watched->path);
    watched->path = memory_print("%s", directory->path);
}

/* Update the paths of the watches after a rename.  `to` NULL: the directory has left. */
static void
move_watches(struct watcher *self, const char *from, const char *to)
{
    for (struct watched_directory *watched = self->watches, *next; watched; watched = next) {
        char *old = watched->path;

        next = watched->hh.next;
        if (!watch_is_within(old, from))
            continue;
        if (to) {
            watched->path = memory_print("%s%s", to, old + strlen(from));
            free(old);
        } else {
            remove_watch(self, watched);
        }
    }
}

void
events_unwatch(struct watcher *self, const char *directory)
{
    move_watches(self, directory, nullptr);
}

/* Return the event's path, on the heap.  NULL: the directory is not watched any more. */
static char *
path_of(const struct watcher *self, const struct inotify_event *event)
{
    struct watched_directory *watched;

    HASH_FIND_INT(self->watches, &event->wd, watched);
    return watched ? memory_print("%s%s%s", watched->path, *watched->path ? "/" : "", event->name)
                   : NULL;
}

static const struct inotify_event *
next_event(const struct inotify_event *event)
{
    return (const void *) (event->name + event->len);
}

/*
 * Return true if the local file begins with the server's shorter one. The server sees that a file has
 * only grown when it gets the new bytes, but not when a rename replaces the file.
 */
static bool
has_grown(struct watcher *self, const struct copy_item *local, const struct copy_item *stored)
{
    enum { READ_BYTES_MAX = 64 << 20 }; /* this thread must not be silent for long */
    const struct tree_file file = { self->plan.top_fd, local->path, local->path };
    struct local_source source;
    bool begins_with;

    if (stored->size >= local->size || stored->size > READ_BYTES_MAX ||
        !source_open_in_tree(&source, file))
        return false;
    begins_with = source_starts_with(&source, stored->size, stored->hash);
    source_close(&source);
    return begins_with;
}

/* Return true if the server may repeat the local rename of a file. */
static bool
may_move_file(struct watcher *self, char *from, char *to)
{
    struct copy_plan *plan = &self->plan;
    struct copy_item here = { .path = to }, source = { .path = from }, target = { .path = to };
    struct rename_facts facts;
    enum rename_action action;
    bool is_free, may_move;

    if (protection_covers(self, from) || protection_covers(self, to))
        return false;
    facts.has_moved_locally =
        !copy_stat_local(plan, &source) && copy_stat_local(plan, &here) && !here.is_secret;
    facts.is_stored =
        facts.has_moved_locally && copy_stat_remote(plan, &source) && !source.is_directory;
    facts.is_stored_complete =
        source.size == here.size && mtime_is_near(source.mtime_ns, here.mtime_ns);
    action = overwrite_for_rename(facts);
    is_free = action != RENAME_SKIP && !copy_stat_remote(plan, &target);
    may_move = (action == RENAME_AND_REPLACE || is_free) && !databases_forbid_move(self, &here);
    if (may_move && !is_free && has_grown(self, &here, &target)) {
        job_add(&self->paths[URGENT], from); /* it goes before the new bytes arrive */
        may_move = false;
    }
    free(source.hash);
    free(target.hash);
    return may_move;
}

/*
 * Queue the waiting events below a renamed directory under its new name, too. On a pool, a listing
 * does not explain a removal from just before the rename, so we would suspect a lost disk.
 */
static void
repeat_events(struct watcher *self, const char *from, const char *to)
{
    pace_release_within(self, from);
    for (const struct watch_job *job = self->paths[URGENT]; job; job = job->hh.next) {
        if (watch_is_within(job->path, from) && strcmp(job->path, from) != 0) {
            char *path = memory_print("%s%s", to, job->path + strlen(from));
            struct watch_job *moved = job_add(&self->paths[URGENT], path);

            moved->is_deep |= job->is_deep;
            moved->is_cleared |= job->is_cleared;
            free(path);
        }
    }
}

/*
 * Return the other half of a rename, or NULL if the entry has left the folder. Only the events of
 * other processors can come between the two, so we need not search far.
 */
static const struct inotify_event *
find_arrival(const struct inotify_event *event, const void *end)
{
    enum { DISTANCE_MAX = 1000 };
    const struct inotify_event *other = next_event(event);

    for (int i = 0; i < DISTANCE_MAX && other != end; i++, other = next_event(other))
        if (other->cookie == event->cookie)
            return other;
    return NULL;
}

/*
 * Repeat a local rename on the server. The move only saves an upload. Both names are compared
 * afterwards.
 */
static void
follow_rename(struct watcher *self, char *from, const struct inotify_event *event, const void *end)
{
    struct copy_item source = { .path = from, .is_directory = event->mask & IN_ISDIR },
                     target = source;
    const struct inotify_event *arrival = find_arrival(event, end);
    bool stays;

    target.path = arrival ? path_of(self, arrival) : NULL;
    stays = target.path && !copy_ignores(&self->plan, &target);
    work_cancel(self, from);
    if (source.is_directory)
        move_watches(self, from, stays ? target.path : NULL);
    if (stays && source.is_directory)
        protection_follow_rename(self, from, target.path);
    if (stays && source.is_directory && sources_is_on_pool(self, from))
        repeat_events(self, from, target.path);
    if (stays && !self->plan.is_aborted &&
        (source.is_directory || may_move_file(self, from, target.path))) {
        work_cancel(self, target.path);
        watch_move(self, &source, &target);
        if (source.is_directory || job_find(self->excluded, from))
            excluded_look_again(self, from);
    }
    /* The kernel does not announce that a mount has moved. Its files must have moved before we look. */
    if (source.is_directory && (left_out_look_again(self, from) || sources_have_within(self, from)))
        sources_read(self, false);
    free(target.path);
}

static enum file_event
file_event_of(uint32_t mask)
{
    if (mask & IN_MODIFY)
        return FILE_WRITTEN;
    return mask & IN_CREATE ? FILE_CREATED : FILE_SETTLED;
}

static void
take_named(struct watcher *self, char *path, const struct inotify_event *event, const void *end)
{
    if (strcmp(event->name, INTERNAL_PREFIX "-place") == 0)
        self->identity = 0; /* a watched directory has become a backup */
    if (event->mask & IN_MOVED_FROM)
        follow_rename(self, path, event, end);
    if (event->mask & IN_ISDIR && event->mask & IN_MOVED_FROM)
        stamps_forget_within(self, path);
    checkpoints_note_entry(self, path, event->mask & IN_ISDIR,
        !(event->mask & (IN_DELETE | IN_MOVED_FROM)));
    if (patterns_match(self->plan.excludes, path, event->mask & IN_ISDIR))
        return;
    /* The files of a moved directory have no events of their own. But some of them may be held. */
    if (event->mask & IN_ISDIR && event->mask & IN_MOVED_FROM && !self->has_pool_loss)
        work_add_cleared(self, path, URGENT);
    else if (event->mask & IN_ISDIR)
        job_add(&self->paths[URGENT], path)->is_deep |= !(event->mask & IN_ATTRIB);
    else
        pace_note_event(self, path, file_event_of(event->mask));
}

static void
take(struct watcher *self, const struct inotify_event *event, const void *end)
{
    char *path = event->len > 0 ? path_of(self, event) : NULL;
    struct watched_directory *watched;

    HASH_FIND_INT(self->watches, &event->wd, watched);
    if (event->mask & IN_Q_OVERFLOW)
        self->compare_ms = 0;
    if (watched && (!path || event->mask & (IN_CREATE | IN_MOVE | IN_DELETE)))
        stamps_note_event(self, watched->path);
    if (watched && path)
        stamps_note_file(self, watched->path);
    if (watched && event->mask & IN_ATTRIB && !path) /* no parent tells of the top or of a mount */
        owners_queue_directory(self, watched->path);
    if (watched && event->mask & IN_IGNORED && !*watched->path)
        self->identity = 0;
    if (watched && event->mask & IN_IGNORED)
        remove_watch(self, watched);
    if (path)
        take_named(self, path, event, end);
    free(path);
}

/*
 * Return true if the work must catch up before it gets more. Once the comparison of a flush is over,
 * the flush waits for an empty queue, which a busy folder would otherwise never have.
 */
static bool
is_behind(const struct watcher *self)
{
    const bool is_ending_flush = self->flushed != self->flushes && !self->is_comparing;

    return HASH_COUNT(self->paths[URGENT]) >= (is_ending_flush ? 1 : JOBS_MAX);
}

static int
count_unread_bytes(const struct watcher *self)
{
    int waiting = 0;

    return ioctl(self->inotify, FIONREAD, &waiting) == 0 ? waiting : 0;
}

bool
events_are_unread(const struct watcher *self)
{
    return count_unread_bytes(self) > 0;
}

/* Read the whole queue, to have both halves of a rename. */
static void
read_events(struct watcher *self)
{
    int waiting;
    ssize_t got;

    if (is_behind(self))
        return;
    stamps_refresh(self);
    self->events_read_ns = checkpoints_now_ns();
    waiting = count_unread_bytes(self);
    if (waiting == 0)
        return;
    checkpoints_note_change(self);
    self->events = (struct bytes){ memory_new((size_t) waiting), 0, (size_t) waiting };
    got = read(self->inotify, self->events.at, (size_t) waiting);
    self->events.length = got > 0 ? (size_t) got : 0;
}

bool
events_end_with_change(struct watcher *self)
{
    bool has_change = self->events.at || is_behind(self);

    jobs_clear(&self->locks.outdated); /* the top may be closed */
    if (!has_change)
        read_events(self);
    for (size_t at = 0; at < self->events.length && !has_change;) {
        const struct inotify_event *event = (const void *) (self->events.at + at);
        char *path = event->len > 0 ? path_of(self, event) : NULL;

        has_change = event->mask & IN_Q_OVERFLOW ||
            (path && !patterns_match(self->plan.excludes, path, event->mask & IN_ISDIR));
        at += sizeof *event + event->len;
        free(path);
    }
    events_close(self);
    return has_change;
}

/* Each rename waits for the server, so all events together may take longer than we may be silent. */
bool
events_take(struct watcher *self)
{
    const uint64_t until_ms = clock_ms() + SLICE_MS;

    if (!self->events.at)
        read_events(self);
    while (self->taken_bytes < self->events.length && clock_ms() < until_ms) {
        const struct inotify_event *event = (const void *) (self->events.at + self->taken_bytes);

        self->taken_bytes += sizeof *event + event->len;
        take(self, event, self->events.at + self->events.length);
    }
    watch_send_changes(self);
    if (self->taken_bytes < self->events.length)
        return false;
    bytes_free(&self->events);
    self->taken_bytes = 0;
    return true;
}

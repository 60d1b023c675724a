/*
 * pace - decides when a changed file is sent.
 *
 * Each copy of a file becomes a version on the backups. So a busy file waits between two copies:
 *
 *     the file                          is sent
 *     -------------------------------   -----------------------------------------------------
 *     is closed after a rest            at once
 *     stays open                        3 s after a write, and 1 s later for each 10 MB
 *     changes again soon after a copy   1 s for each MiB after that copy; then twice as late,
 *                                       up to an hour. A rest of a quarter of the wait ends it
 *     the same after any other attempt  likewise, but the first wait is 1 s for each 10 MB
 *
 * The last row limits the reading of a file that makes no version: one that changes during every
 * attempt, or that a program keeps opening and closing without a change. After a change has spoiled
 * an attempt, we also watch the file's time, because mmap() and other machines cause no events. If
 * such a file is closed after it was open for a quarter of its wait, as when a virtual machine shuts
 * down, it goes at once.
 *
 * NAME and NAME-* are one group, like a database and its journal. The files of a group wait and go
 * together, removals too. If a file changes while its group is being sent, the group goes once more
 * without a wait. A SQLite database needs no second try, because databases.c sends it whole.
 *
 * Each copy of an unfinished download would be uploaded in full, and be of no use to anybody. So
 * these files wait for their end, or for a flush:
 *
 *     the file                                      waits                              at most
 *     -------------------------------------------   --------------------------------   -------
 *     has a suffix such as .part                    until it has rested for a minute   a day
 *                                                   or, if it is closed, for 10 s
 *     stays open, grows fast, and is neither text   until it is closed, or slows down  an hour
 *     nor named *.log, nor a part of a database
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"
#include "client/tree/restoring.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum { OPEN_MS = 3000, READ_BYTES_PER_MS = 10000 };
enum { BYTES_PER_MS = (1 << 20) / 1000, WAIT_MIN_MS = 100, WAIT_MAX_MS = 3600000, REST_PART = 4 };
enum {
    SENDING_MS = 250
}; /* an event this soon after a copy may be older than the end of that copy */
enum { PARTIAL_OPEN_MS = 60000, PARTIAL_CLOSED_MS = 10000, PARTIAL_MAX_MS = 86400000 };
enum { DOWNLOAD_BYTES_PER_MS = 16, DOWNLOAD_LOOK_MS = 10000 };

struct file_group {
    UT_hash_handle hh;
    struct watch_job *waiting;
    uint64_t open_due_ms, changed_ms; /* of the waiting files; the first is 0 for closed files */
    uint64_t opened_ms;               /* the first write since the last close; or 0 */
    uint64_t unsent_ms;               /* the first change of the waiting files */
    uint64_t size, size_ms;           /* of an open file at our last look; and that time */
    uint64_t sent_ms, wait_ms, least_wait_ms;
    uint64_t stamp;      /* of the waiting files, after a spoiled attempt; else 0 */
    bool has_companions; /* a file NAME-* */
    bool is_database;
    bool is_torn, is_repeated;
    bool is_hurried; /* a backup waits, so the files go as soon as the present save has ended */
    bool
        is_finished; /* the last event has closed a file that could not be copied while it was open */
    char name[];
};

static bool
find_file(const struct watcher *self, const char *path, struct stat *found)
{
    return nofollow_stat(self->plan.top_fd, path, found) && S_ISREG(found->st_mode);
}

/* Return the name of a file's group, on the heap: the shortest NAME that exists. */
static char *
name_of_group(const struct watcher *self, const char *path)
{
    char *name = memory_print("%s", path), *slash = strrchr(name, '/');
    struct stat found;

    for (char *dash = slash ? slash + 1 : name; (dash = strchr(dash + 1, '-')); *dash = '-') {
        *dash = '\0';
        if (find_file(self, name, &found))
            break;
    }
    return name;
}

/* Find or add the group of a file. */
static struct file_group *
group_of(struct watcher *self, const char *path)
{
    char *name = name_of_group(self, path);
    struct file_group *group;

    HASH_FIND_STR(self->groups, name, group);
    if (!group) {
        group = memory_new(sizeof *group + strlen(name) + 1);
        strcpy(group->name, name);
        HASH_ADD_STR(self->groups, name, group);
    }
    group->has_companions |= strcmp(name, path) != 0;
    free(name);
    return group;
}

bool
pace_holds(struct watcher *self, const char *path)
{
    char *name = self->groups && *path ? name_of_group(self, path) : NULL;
    struct file_group *group = NULL;

    if (name)
        HASH_FIND_STR(self->groups, name, group);
    free(name);
    return group && job_find(group->waiting, path);
}

static bool
is_being_sent(const struct watcher *self, const struct file_group *group)
{
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && strncmp(lane->path, group->name, strlen(group->name)) == 0)
            return true;
    return clock_ms() < group->sent_ms + SENDING_MS;
}

/* ---- downloads ------------------------------------------------------------------------------- */

/* Return true if the name is one that browsers and other programs give to an unfinished file. */
static bool
is_partial(const char *path)
{
    static const char *const suffixes[] = { ".part", ".partial", ".filepart", ".crdownload",
        ".opdownload", ".download", ".!qB", ".!ut" };
    const char *suffix = strrchr(path, '.');

    for (size_t i = 0; suffix && i < sizeof suffixes / sizeof *suffixes; i++)
        if (strcmp(suffix, suffixes[i]) == 0)
            return true;
    return false;
}

/* Return true if the file is named like a log, or begins with text. */
static bool
may_be_log(const struct watcher *self, const char *path)
{
    unsigned char start[4096];
    const int fd = nofollow_open_file(self->plan.top_fd, path);
    const ssize_t length = fd >= 0 ? read(fd, start, sizeof start) : 0;
    bool is_text = true;

    if (fd >= 0)
        close(fd);
    for (ssize_t i = 0; i < length; i++)
        is_text &= start[i] >= '\a';
    return is_text || strstr(local_name(path), ".log");
}

/* Return true if an open file has grown like a download since our last look, and plan the next. */
static bool
postpone_download(const struct watcher *self, struct file_group *group)
{
    const uint64_t now_ms = clock_ms();
    struct stat found;

    if (group->opened_ms == 0 || group->has_companions ||
        now_ms >= group->unsent_ms + WAIT_MAX_MS || !find_file(self, group->name, &found))
        return false;
    if ((uint64_t) found.st_size <=
            group->size + (now_ms - group->size_ms) * DOWNLOAD_BYTES_PER_MS ||
        may_be_log(self, group->name))
        return false;
    group->size = (uint64_t) found.st_size;
    group->size_ms = now_ms;
    group->open_due_ms = now_ms + DOWNLOAD_LOOK_MS;
    return true;
}

/* ---- events and turns ------------------------------------------------------------------------ */

void
pace_note_event(struct watcher *self, const char *path, enum file_event event)
{
    struct file_group *group = group_of(self, path);
    struct stat found;

    if (!group->waiting)
        group->unsent_ms = clock_ms();
    job_add(&group->waiting, path);
    group->changed_ms = clock_ms();
    group->is_torn |= group->has_companions && !group->is_database && !group->is_repeated &&
        is_being_sent(self, group);
    group->is_finished = event == FILE_SETTLED && job_find(self->failed, path) &&
        (group->is_finished ||
            (group->opened_ms > 0 && clock_ms() >= group->opened_ms + group->wait_ms / REST_PART));
    if (event == FILE_SETTLED)
        group->open_due_ms = group->opened_ms = 0;
    if (event == FILE_WRITTEN && group->opened_ms == 0)
        group->opened_ms = clock_ms();
    if (is_partial(group->name) && find_file(self, group->name, &found))
        group->open_due_ms = MIN(group->unsent_ms + PARTIAL_MAX_MS,
            clock_ms() + (event == FILE_SETTLED ? PARTIAL_CLOSED_MS : PARTIAL_OPEN_MS));
    if (event != FILE_WRITTEN || group->open_due_ms > 0 || !find_file(self, path, &found))
        return;
    group->size = (uint64_t) found.st_size;
    group->size_ms = clock_ms();
    group->open_due_ms = clock_ms() + OPEN_MS + group->size / READ_BYTES_PER_MS;
    self->has_unwatched_names |= found.st_nlink > 1;
}

void
pace_note_replaced(struct watcher *self, const char *path, uint64_t size)
{
    struct file_group *group = group_of(self, path);
    const uint64_t wait_ms = MIN(MAX(size / BYTES_PER_MS, WAIT_MIN_MS), WAIT_MAX_MS);

    group->least_wait_ms = MAX(group->least_wait_ms, wait_ms);
    group->wait_ms = MAX(group->wait_ms, wait_ms);
    group->sent_ms = clock_ms();
}

void
pace_note_database(struct watcher *self, const char *name)
{
    struct file_group *group = group_of(self, name);

    group->is_database = true;
    group->sent_ms = clock_ms();
}

/* Notice a change without an event. */
static void
look_at_files(const struct watcher *self, struct file_group *group)
{
    uint64_t stamp = 0;
    struct stat found;

    for (const struct watch_job *job = group->waiting; job; job = job->hh.next)
        stamp += find_file(self, job->path, &found) ? local_stamp(&found) : 0;
    if (stamp != group->stamp)
        group->changed_ms = clock_ms();
    group->stamp = stamp;
}

void
pace_note_spoiled(struct watcher *self, const char *path)
{
    struct file_group *group = group_of(self, path);

    if (!job_find(group->waiting, path))
        pace_note_event(self, path, FILE_WRITTEN);
    group->sent_ms = clock_ms();
    look_at_files(self, group);
}

/* Return true if a lane still works on a waiting file. The next attempt would follow without a pause. */
static bool
is_in_lane(const struct watcher *self, const struct file_group *group)
{
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path &&
            (job_find(group->waiting, lane->path) ||
                (lane->database && lane_has(lane, group->name))))
            return true;
    return false;
}

static uint64_t
due_ms_of(const struct watcher *self, const struct file_group *group)
{
    const uint64_t rest_ms =
        group->is_hurried ? SENDING_MS : MAX(group->least_wait_ms, group->wait_ms / REST_PART);
    const uint64_t paced_ms = MIN(group->sent_ms + group->wait_ms, group->changed_ms + rest_ms);

    if (!group->is_torn && is_in_lane(self, group))
        return clock_ms() + SENDING_MS;
    return MAX(group->open_due_ms, group->is_torn || group->is_finished ? 0 : paced_ms);
}

/* Return true if the group has had no change since its last copy, for twice its wait. */
static bool
has_rested(const struct watcher *self, const struct file_group *group)
{
    return !group->waiting && clock_ms() >= group->sent_ms + 2 * group->wait_ms &&
        !is_being_sent(self, group);
}

static void
release(struct watcher *self, struct file_group *group)
{
    uint64_t bytes = 0;
    struct stat found;

    for (; group->waiting; job_drop(&group->waiting, group->waiting)) {
        job_add(&self->paths[URGENT], group->waiting->path)->is_deep = true;
        bytes += find_file(self, group->waiting->path, &found) ? (uint64_t) found.st_size : 0;
    }
    if (!group->is_torn)
        group->wait_ms = MIN(MAX(2 * group->wait_ms, bytes / READ_BYTES_PER_MS), WAIT_MAX_MS);
    group->is_repeated = group->is_torn;
    group->is_torn = group->is_finished = group->is_hurried = false;
    group->open_due_ms = group->stamp = 0;
    group->sent_ms = clock_ms();
}

static void
drop(struct watcher *self, struct file_group *group)
{
    HASH_DEL(self->groups, group);
    jobs_clear(&group->waiting);
    free(group);
}

/* Return true if the waiting files go now. */
static bool
take_turn(const struct watcher *self, struct file_group *group)
{
    return due_ms_of(self, group) <= clock_ms() && !postpone_download(self, group);
}

uint64_t
pace_release(struct watcher *self, bool releases_all)
{
    uint64_t next_ms = UINT64_MAX;

    for (struct file_group *group = self->groups, *next; group; group = next) {
        next = group->hh.next;
        if (group->stamp != 0)
            look_at_files(self, group);
        if (has_rested(self, group))
            drop(self, group);
        else if (group->waiting && (releases_all || take_turn(self, group)))
            release(self, group);
        else if (group->waiting)
            next_ms = MIN(next_ms, due_ms_of(self, group));
    }
    return next_ms;
}

void
pace_release_within(struct watcher *self, const char *directory)
{
    for (struct file_group *group = self->groups; group; group = group->hh.next)
        if (group->waiting && watch_is_within(group->name, directory))
            release(self, group);
}

void
pace_hurry(struct watcher *self, const char *path)
{
    struct file_group *group = group_of(self, path);

    job_add(&group->waiting, path);
    group->is_hurried = true;
}

bool
pace_is_empty(const struct watcher *self)
{
    const struct file_group *group = self->groups;

    while (group && !group->waiting)
        group = group->hh.next;
    return !group;
}

void
pace_list_waiting(const struct watcher *self, struct watch_job **into)
{
    for (const struct file_group *group = self->groups; group; group = group->hh.next)
        for (const struct watch_job *job = group->waiting; job; job = job->hh.next)
            job_add(into, job->path);
}

void
pace_close(struct watcher *self)
{
    while (self->groups)
        drop(self, self->groups);
}

/*
 * Each of a restore's batches would otherwise become several small ones, each with its own flushes.
 * Test: the_watcher_collects_the_files_of_a_restore_for_a_few_seconds, in restore_many_story.py.
 */
bool
pace_awaits_restore(struct watcher *self)
{
    constexpr uint64_t longest_ms = 5000;

    if (!work_is_ready(self) || !restoring_is_announced(self->plan.top_fd))
        self->collect_ms = 0;
    else if (self->collect_ms == 0)
        self->collect_ms = clock_ms() + longest_ms;
    return clock_ms() < self->collect_ms && self->flushed == self->flushes;
}

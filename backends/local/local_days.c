/*
 * local_days - the days in /.knarr-versions; see local_versions.h.
 *
 * An expired day is first renamed, so no reader sees a part of a day. The removal then takes at
 * most REMOVAL_MS at a time. Names that are not days are never removed.
 */
#include "backends/local/local_versions.h"

#include "backends/place/walk.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#define EXPIRED INTERNAL_PREFIX "-expired"
#define NS_PER_MS UINT64_C(1000000)
#define FROM "from-%" PRIu64

enum { S_PER_DAY = 86400, DAY_CHECK_MS = 30000, REMOVAL_MS = 500, STEP_NAMES = 256 };

int
directory_names(struct backend *self, const char *path, struct bytes *names)
{
    const int dir = disk->openat(self->root, path[1] ? path + 1 : ".",
        O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more, error;

    *names = (struct bytes){ NULL, 0, 0 };
    if (dir < 0)
        return errno == ENOENT || errno == ENOTDIR ? 0 : -1;
    more = disk->list(dir, &stream, &name, &type);
    for (; more > 0; more = disk->list(dir, &stream, &name, &type))
        bytes_add(names, (struct view){ name, strlen(name) + 1 });
    error = errno;
    disk->list_end(&stream);
    disk->close(dir);
    errno = error;
    return more;
}

static struct day
day_of(uint64_t date, uint64_t serial)
{
    const time_t seconds = (time_t) (date * S_PER_DAY);
    struct day day = { .date = date, .serial = serial };
    struct tm parts;
    char text[16];

    gmtime_r(&seconds, &parts);
    strftime(text, sizeof text, "%Y-%m-%d", &parts);
    snprintf(day.path, sizeof day.path, VERSIONS "/%s.%" PRIu64, text, serial);
    return day;
}

/* Parse the name of a day. True only for a name that day_of() makes. */
static bool
day_parse(const char *name, struct day *day)
{
    struct tm parts = { 0 };
    const char *serial = strptime(name, "%Y-%m-%d.", &parts);

    if (!serial || timegm(&parts) < 0)
        return false;
    *day = day_of((uint64_t) timegm(&parts) / S_PER_DAY, strtoull(serial, NULL, 10));
    return strcmp(name_of(day->path), name) == 0;
}

static int
by_date(const void *one, const void *other)
{
    return strcmp(((const struct day *) one)->path, ((const struct day *) other)->path);
}

int
days_read(struct backend *self, struct days *days)
{
    struct bytes names;
    const int result = directory_names(self, VERSIONS, &names);
    struct day day;

    *days = (struct days){ NULL, 0, 0 };
    for (size_t at = 0; result == 0 && at < names.length; at += strlen(names.at + at) + 1) {
        sscanf(names.at + at, FROM, &days->from_ns);
        if (!day_parse(names.at + at, &day))
            continue;
        days->at = memory_resize(days->at, (days->count + 1) * sizeof day);
        days->at[days->count++] = day;
    }
    if (days->count > 0)
        qsort(days->at, days->count, sizeof day, by_date);
    bytes_free(&names);
    return result;
}

/* The day with this date; a new day gets the next serial number. */
static struct day
day_find(const struct days *days, uint64_t date)
{
    uint64_t highest = 0;

    for (size_t i = 0; i < days->count; i++) {
        if (days->at[i].date == date)
            return days->at[i];
        if (days->at[i].serial > highest)
            highest = days->at[i].serial;
    }
    return day_of(date, highest + 1);
}

static bool
is_expired(const struct backend *self, const struct day *day, const struct day *today)
{
    return today->date > day->date && today->date - day->date > self->keep_days &&
        today->serial > day->serial && today->serial - day->serial > self->keep_days;
}

static void
expire(struct backend *self, int dir, const struct days *days, const struct day *today,
    uint64_t until_ns)
{
    struct report report;
    enum outcome outcome = local_remove_tree(self, dir, EXPIRED, VERSIONS, until_ns, &report);

    for (size_t i = 0; i < days->count && outcome == DONE; i++) {
        const char *name = name_of(days->at[i].path);

        if (!is_expired(self, &days->at[i], today))
            continue;
        if (disk_rename(dir, name, dir, EXPIRED) != 0) {
            outcome = local_failed(self, errno, "remove", days->at[i].path, &report);
            break;
        }
        LOG(INFO, "versions_expired", "backup=%s day=%s", log_quote(self->name), name);
        outcome = local_remove_tree(self, dir, EXPIRED, VERSIONS, until_ns, &report);
    }
    self->is_expiring = outcome != DONE && clock_ns() > until_ns;
    if (outcome != DONE && !self->is_expiring)
        LOG(WARN, "versions_not_expired", "reason=%s", log_quote(report.text));
}

/* Move the horizon by a rename, which needs no space on the disk. */
static enum outcome
set_horizon(struct backend *self, const struct days *days, uint64_t from_ns, struct report *report)
{
    char old[DAY_PATH_BYTES], new[DAY_PATH_BYTES];
    struct parent *parent;
    enum outcome outcome;
    int fd;

    snprintf(old, sizeof old, FROM, days->from_ns);
    snprintf(new, sizeof new, VERSIONS "/" FROM, from_ns);
    outcome = parent_open(self, new, false, &parent, report);
    if (outcome != DONE)
        return outcome;
    fd = disk->openat(parent->fd, old, O_RDONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC,
        0600);
    if (fd < 0 || disk->close(fd) != 0 ||
        disk_rename(parent->fd, old, parent->fd, name_of(new)) != 0)
        outcome = local_failed(self, errno, "create", new, report);
    parent_release(&parent);
    return outcome;
}

/* Create the directory for a date. Remove expired days first, because the disk may be full. */
static enum outcome
begin_day(struct backend *self, int dir, uint64_t date, uint64_t until_ns, struct report *report)
{
    struct days days;
    struct day today;

    if (days_read(self, &days) != 0)
        return local_failed(self, errno, "list", VERSIONS, report);
    today = day_find(&days, date);
    expire(self, dir, &days, &today, until_ns);
    free(days.at);
    if (days.count == 0 &&
        set_horizon(self, &days, clock_wall_ns() / MTIME_SECOND * MTIME_SECOND, report) != DONE)
        return RETRY;
    if (disk->mkdirat(dir, name_of(today.path), PARENT_MODE) != 0 && errno != EEXIST)
        return local_failed(self, errno, "make", today.path, report);
    memcpy(self->day_path, today.path, sizeof today.path);
    return DONE;
}

/*
 * Begin the days that have passed without an access, and then the present day. An idle day counts
 * as a day of use, but only if the monotonic clock has seen that day, too.
 */
static enum outcome
begin_days(struct backend *self, int dir, uint64_t now_ns, struct report *report)
{
    const uint64_t until_ns = clock_ns() + REMOVAL_MS * NS_PER_MS;
    const uint64_t idle_ns = self->day_path[0] ? (clock_ms() - self->day_ms) * NS_PER_MS : 0;
    const uint64_t end = MIN(now_ns, self->day_wall_ns + idle_ns) / NS_PER_DAY;
    enum outcome outcome = DONE;

    for (uint64_t date = self->day_wall_ns / NS_PER_DAY + 1; date < end && outcome == DONE; date++)
        outcome = begin_day(self, dir, date, until_ns, report);
    if (outcome == DONE)
        outcome = begin_day(self, dir, now_ns / NS_PER_DAY, until_ns, report);
    if (outcome != DONE)
        return outcome;
    self->day_wall_ns = now_ns;
    self->day_ms = clock_ms();
    return DONE;
}

static enum outcome
enter_now(struct backend *self, uint64_t now_ns, struct report *report)
{
    enum outcome outcome;
    int dir;

    /* Private, because the directories of a record lack the modes of the real directories. */
    if (disk->mkdirat(self->root, name_of(VERSIONS), 0700) != 0 && errno != EEXIST)
        return local_failed(self, errno, "make", VERSIONS, report);
    dir = disk->openat(self->root, name_of(VERSIONS), O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    if (dir < 0)
        return local_failed(self, errno, "open", VERSIONS, report);
    outcome = begin_days(self, dir, now_ns, report);
    disk->close(dir);
    return outcome;
}

enum outcome
days_enter(struct backend *self, uint64_t now_ns, struct report *report)
{
    const bool is_entered =
        self->day_path[0] && self->day_wall_ns / NS_PER_DAY == now_ns / NS_PER_DAY;

    return is_entered && clock_ms() < self->day_ms + DAY_CHECK_MS ? DONE
                                                                  : enter_now(self, now_ns, report);
}

void
days_update(struct backend *self)
{
    struct report report; /* the next change that needs a record reports the failure */

    if (self->keeps_versions)
        days_enter(self, clock_wall_ns(), &report);
}

/* ---- all records ----------------------------------------------------------------------------- */

/* Remove a record, and the directories that become empty, except the day. */
static enum outcome
remove_record(struct backend *self, const struct day *day, const char *record,
    struct report *report)
{
    char *path = view_dup(view_of(record));
    struct change change = { .kind = REMOVE, .path = path };
    const enum outcome outcome = local_change(self, NULL, &change, report);

    do
        *strrchr(path, '/') = '\0';
    while (strlen(path) > strlen(day->path) &&
        disk->unlinkat(self->root, path + 1, AT_REMOVEDIR) == 0);
    parents_forget(self);
    free(path);
    return outcome;
}

/*
 * Count or remove the old records of a day. Both times count, so a false time from a server brings
 * no version into a prune.
 */
static enum outcome
visit_day(struct backend *self, struct fiber *fiber, const struct day *day,
    struct old_versions *old, struct report *report)
{
    enum outcome outcome = DONE;
    struct past_record record;
    struct walk walk;

    walk_init(&walk, backend_kind_find("local"), self, day->path);
    walk.fiber = fiber;
    walk.shows_internal = true;
    for (uint64_t count = 1; outcome == DONE && walk_next(&walk) == WALK_ENTRY; count++) {
        if (!walk.entry.is_directory && past_record_parse(name_of(walk.path), &record) &&
            record.until_ns <= old->before_ns && record.made_ns <= old->before_ns) {
            old->bytes += walk.entry.size;
            outcome = old->removes ? remove_record(self, day, walk.path, report) : DONE;
        }
        if (count % STEP_NAMES == 0)
            fiber_pause(fiber);
    }
    if (walk.outcome != DONE && !is_absent(walk.outcome, &walk.report)) {
        outcome = walk.outcome;
        *report = walk.report;
    }
    walk_fini(&walk);
    return outcome;
}

/* Remove all expired days, in turns. The next access to an idle place may be a week away. */
static void
finish_expiry(struct backend *self, struct fiber *fiber)
{
    struct report ignored;

    days_update(self);
    while (self->is_expiring && !fiber_is_cancelled(fiber)) {
        self->is_expiring = false;
        enter_now(self, clock_wall_ns(), &ignored);
        fiber_pause(fiber);
    }
}

enum outcome
local_versions(struct backend *self, struct fiber *fiber, struct old_versions *old,
    struct report *report)
{
    enum outcome outcome = DONE;
    struct days days;

    finish_expiry(self, fiber);
    if (days_read(self, &days) != 0)
        return local_failed(self, errno, "list", VERSIONS, report);
    if (old->removes && days.count > 0 && old->before_ns > days.from_ns)
        outcome = set_horizon(self, &days, old->before_ns, report);
    for (size_t i = 0; i < days.count && outcome == DONE; i++)
        outcome = visit_day(self, fiber, &days.at[i], old, report);
    free(days.at);
    if (old->removes)
        LOG(WARN, "versions_freed", "backup=%s before_ns=%" PRIu64 " bytes=%" PRIu64 " complete=%s",
            log_quote(self->name), old->before_ns, old->bytes, outcome == DONE ? "yes" : "no");
    return outcome;
}

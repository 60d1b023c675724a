/* doctor_workspace - checks the machine, the workspace, and the server's files in the workspace. */

#include "cli/commands/doctor/doctor_checks.h"

#include "actors/runtime/curve.h"
#include "actors/server/server.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/size.h"
#include "base/wal/wal.h"
#include "conf/authorized_keys.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

enum { OTHERS = 067 }; /* forbidden for others; the group may enter, to reach the socket */

static const uint64_t first_second = 1704067200; /* of 2024: an earlier time is wrong */

enum { LEAST_FREE_BYTES = 100 << 20, AMPLE_FREE_BYTES = 1 << 30, LEAST_PERCENT = 5 };

/* ---- keys ------------------------------------------------------------------------------------ */

/* The directories with the keys of clients and of workers. */

/* Return a line for each copied key file; or NULL. */
static char *
list_duplicates(const struct authorized_keys *keys)
{
    char *list = NULL, *longer;

    for (size_t i = 0; i < keys->count; i++) {
        const struct authorized_key *duplicate = authorized_keys_find_duplicate(keys, i);

        if (!duplicate)
            continue;
        longer = memory_print("%s%s%s has the key of %s", list ? list : "", list ? "\n" : "",
            keys->keys[i].file, duplicate->file);
        free(list);
        list = longer;
    }
    return list;
}

static void
check_directory(struct doctor *self, const char *label, const char *directory, const char *whose)
{
    struct authorized_keys keys = { 0 };
    struct report report;
    zcert_t *own;
    char *duplicates;

    if (!directory)
        return;
    own = curve_load(directory, &report);
    authorized_keys_refresh(&keys, directory);
    duplicates = list_duplicates(&keys);
    if (!own || authorized_keys_check(&keys, directory, &report) != DONE)
        checks_fail(self->checks, label, remedy_of(report.cause), "%s", report.text);
    else if (duplicates)
        checks_warn(self->checks, label, "remove the copies", "%s", duplicates);
    else
        checks_pass(self->checks, label, "encrypted, for %s whose keys are in %s", whose,
            directory);
    free(duplicates);
    authorized_keys_clear(&keys);
    zcert_destroy(&own);
}

static bool
awaits_leader(const struct conf *conf)
{
    struct report report = { CAUSE_NONE, "" };
    zcert_t *own = conf->cluster.name && conf->worker_curve_dir
        ? curve_load(conf->worker_curve_dir, &report)
        : NULL;

    zcert_destroy(&own);
    return report.cause == CAUSE_NOT_FOUND;
}

static void
check_keys(struct doctor *self)
{
    check_directory(self, "Connections", self->conf->curve_dir, "clients");
    if (awaits_leader(self->conf))
        checks_pass(self->checks, "Workers' keys", "the leader makes or sends the keys");
    else
        check_directory(self, "Workers' keys", self->conf->worker_curve_dir, "workers");
}

/* ---- the machine ----------------------------------------------------------------------------- */

static void
check_clock(struct doctor *self)
{
    const uint64_t seconds = clock_wall_ns() / 1000000000;

    if (seconds < first_second)
        checks_warn(self->checks, "Clock",
            "set the time (timedatectl, chrony); the clock gives the times of files and versions, "
            "and the lag after a restart",
            "the date is before 2024");
    else
        checks_pass(self->checks, "Clock", "plausible");
}

static void
check_file_limit(struct doctor *self)
{
    const uint64_t needed = server_descriptors_needed(self->conf);
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    if (limit.rlim_cur < needed)
        checks_warn(self->checks, "Open files",
            "raise the limit: LimitNOFILE= in the unit, or ulimit -n",
            "%ju are allowed, and %zu backups may need %" PRIu64, (uintmax_t) limit.rlim_cur,
            self->conf->backup_count, needed);
    else
        checks_pass(self->checks, "Open files",
            "%ju are allowed, at most %" PRIu64 " needed beside the clients",
            (uintmax_t) limit.rlim_cur, needed);
}

void
doctor_check_system(struct doctor *self)
{
    check_clock(self);
    check_file_limit(self);
    check_keys(self);
}

/* ---- the workspace ---------------------------------------------------------------- */

static void
build_workspace(struct doctor *self)
{
    struct scaffold scaffold;
    struct report report;

    if (scaffold_build(&scaffold, self->directory, &report) == DONE)
        checks_pass(self->checks, "Workspace", "%s does not exist yet, and can be created",
            self->directory);
    else
        checks_fail(self->checks, "Workspace", remedy_of(report.cause), "%s", report.text);
    scaffold_remove(&scaffold, self->directory);
}

/*
 * Take the lock, or read the pid of the process that has the lock.  False: the error is reported.
 */
static bool
take_lock(struct doctor *self, char holder[32])
{
    char *path = memory_print("%s/lock", self->directory);
    struct report report;
    ssize_t got;

    self->lock = disk->openat(AT_FDCWD, path, O_RDWR, 0);
    if (self->lock < 0 && errno != ENOENT) {
        report_errno_at(&report, errno, path, "cannot open %.200s", path);
        checks_fail(self->checks, "Workspace", remedy_of(report.cause), "%s", report.text);
        free(path);
        return false;
    }
    free(path);
    if (self->lock < 0 || disk->lock(self->lock, LOCK_EX) == 0)
        return true;
    self->is_running = true;
    got = disk->pread(self->lock, holder, 31, 0);
    holder[got > 0 ? got : 0] = '\0';
    return true;
}

static void
check_state_directory(struct doctor *self, const struct stat *found)
{
    char holder[32] = "";
    char *remedy;

    if (!take_lock(self, holder))
        return;
    if (self->is_running)
        checks_pass(self->checks, "Workspace", "%s: a server is running (pid %s)",
            self->conf->workspace, holder);
    else if ((found->st_mode & OTHERS) == 0)
        checks_pass(self->checks, "Workspace", "%s, and no server is running",
            self->conf->workspace);
    if ((found->st_mode & OTHERS) == 0)
        return;
    remedy = memory_print(CMD "chmod 710 %s" CMD_END, shell_word(self->directory).text);
    checks_warn(self->checks, "Workspace", remedy, "%s has mode %04o: others may look into it",
        self->directory, (unsigned) found->st_mode & 07777);
    free(remedy);
}

void
doctor_check_workspace(struct doctor *self)
{
    struct stat found;

    if (disk->statat(AT_FDCWD, self->directory, &found) != 0)
        build_workspace(self);
    else if (!S_ISDIR(found.st_mode))
        checks_fail(self->checks, "Workspace", "move it away, or configure another workspace",
            "%s is not a directory", self->directory);
    else
        check_state_directory(self, &found);
}

void
release_workspace(struct doctor *self)
{
    if (self->lock >= 0)
        disk->close(self->lock);
    self->lock = -1;
}

/* ---- journal, catalog ---------------------------------------------------------------- */

static void
report_journal(struct doctor *self, const struct wal_found *found)
{
    if (found->torn_bytes > 0)
        checks_warn(self->checks, "Journal",
            "start the server: it discards these bytes, and keeps every acknowledged write",
            "%" PRIu64 " records; the last stop was a crash, and %" PRIu64
            " bytes at the end belong to an unfinished write",
            found->records, found->torn_bytes);
    else
        checks_pass(self->checks, "Journal", "%" PRIu64 " records, the last one number %" PRIu64,
            found->records, found->last_seq);
}

void
doctor_check_journal(struct doctor *self)
{
    char *path = memory_print("%s/journal", self->directory);
    int directory = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, 0);
    struct wal_found found;
    struct report report;

    if (self->is_running) {
        checks_pass(self->checks, "Journal", "in use by the server, which read it when it started");
    } else if (directory < 0 && errno == ENOENT) {
        checks_pass(self->checks, "Journal", "none yet");
    } else if (directory < 0) {
        report_errno_at(&report, errno, path, "cannot open %.200s", path);
        checks_fail(self->checks, "Journal", remedy_of(report.cause), "%s", report.text);
    } else if (wal_check(directory, &found, &report) == DONE) {
        report_journal(self, &found);
    } else {
        checks_fail(self->checks, "Journal",
            report.cause == CAUSE_DAMAGED ? "see docs/users/troubleshooting.md first"
                                          : remedy_of(report.cause),
            "%s", report.text);
    }
    if (directory >= 0)
        disk->close(directory);
    free(path);
}

static void
add_known_backup(void *context, const struct catalog_backup *backup)
{
    struct doctor *self = context;

    self->known = memory_resize(self->known, (self->known_count + 1) * sizeof *self->known);
    self->known[self->known_count++] = *backup;
}

void
doctor_check_catalog(struct doctor *self)
{
    struct report report;
    enum outcome outcome;
    char *remedy;

    if (self->is_running) {
        checks_pass(self->checks, "Catalog", "in use by the server");
        return;
    }
    outcome = catalog_check(self->directory, &self->has_catalog, add_known_backup, self, &report);
    if (outcome == DONE && self->has_catalog) {
        checks_pass(self->checks, "Catalog", "intact; known backups: %zu", self->known_count);
    } else if (outcome == DONE) {
        checks_pass(self->checks, "Catalog", "none yet");
    } else if (report.cause == CAUSE_CONFIG) {
        self->has_catalog = false;
        checks_fail(self->checks, "Catalog",
            "see 'Messages of a start' in docs/users/troubleshooting.md", "%s", report.text);
    } else {
        self->has_catalog = false;
        remedy = memory_print("set it aside: " CMD
                              "find %s -maxdepth 1 -name 'catalog.db*' ! -name '*.damaged' -exec "
                              "mv {} {}.damaged ';'" CMD_END ". Then %s",
            shell_word(self->directory).text,
            conf_keeps_manifests(self->conf) ? "run: " CMD "knarr recover" CMD_END
                                             : "start the server" HOW_TO_START);
        checks_fail(self->checks, "Catalog",
            report.cause == CAUSE_DAMAGED ? remedy : remedy_of(report.cause), "%s", report.text);
        free(remedy);
    }
}

/* ---- the disk -------------------------------------------------------------------------- */

/* Open the workspace, or the nearest existing directory above. */
static int
open_nearest(const char *path)
{
    char *copy = memory_copy(path, strlen(path));
    int directory;

    while ((directory = disk->openat(AT_FDCWD, copy, O_RDONLY | O_DIRECTORY, 0)) < 0) {
        char *slash = strrchr(copy, '/');

        if (!slash || slash == copy)
            break;
        *slash = '\0';
    }
    free(copy);
    return directory;
}

void
doctor_check_disk(struct doctor *self)
{
    static const char remedy[] =
        "free some space, or put the workspace on a larger disk. It needs 100 MiB, and should have "
        "1 GiB and 5 % free, because a full disk refuses every write";
    int directory = open_nearest(self->conf->workspace);
    struct statvfs found;
    uint64_t free_bytes, percent;
    char size[SIZE_TEXT_BYTES];

    if (directory < 0 || disk->space(directory, &found) != 0) {
        checks_warn(self->checks, "Disk", remedy_of(CAUSE_IO), "the free space is unknown: %s",
            strerror(errno));
    } else {
        free_bytes = (uint64_t) found.f_bavail * found.f_frsize;
        percent = found.f_blocks ? found.f_bavail * 100 / found.f_blocks : 100;
        if (free_bytes < LEAST_FREE_BYTES)
            checks_fail(self->checks, "Disk", remedy, "%s free", size_text(free_bytes, size));
        else if (free_bytes < AMPLE_FREE_BYTES || percent < LEAST_PERCENT)
            checks_warn(self->checks, "Disk", remedy,
                "%s free, which is %" PRIu64 " %% of the disk", size_text(free_bytes, size),
                percent);
        else
            checks_pass(self->checks, "Disk", "%s free", size_text(free_bytes, size));
    }
    if (directory >= 0)
        disk->close(directory);
}

/* ---- missing directories --------------------------------------------------------------------- */

/* Creates a missing place for the checks, and removes the place again. */

enum { PLACE_MODE = 0700 };

/* Create the directory like mkdir -p, and remember the first created directory. */
enum outcome
scaffold_build(struct scaffold *self, const char *place, struct report *report)
{
    char *path = memory_copy(place, strlen(place)), *whole = memory_print("%s/", place);
    enum outcome outcome = DONE;

    self->missing[0] = '\0';
    for (char *at = path + 1; outcome == DONE; at++) {
        const char saved = *at;

        if (saved != '/' && saved != '\0')
            continue;
        *at = '\0';
        if (disk->mkdirat(AT_FDCWD, path, PLACE_MODE) == 0) {
            if (!self->missing[0])
                snprintf(self->missing, sizeof self->missing, "%s", path);
        } else if (errno != EEXIST) {
            outcome =
                report_errno_at(report, errno, whole, "cannot make the directory %.200s", path);
        }
        *at = saved;
        if (saved == '\0')
            break;
    }
    free(whole);
    free(path);
    return outcome;
}

/* Remove the created directories, the innermost first. */
void
scaffold_remove(const struct scaffold *self, const char *place)
{
    char *path = memory_copy(place, strlen(place));

    while (self->missing[0] && strlen(path) >= strlen(self->missing)) {
        char *slash = strrchr(path, '/');

        /* Skip a directory that could not be created.  Stop at a directory with content. */
        if (disk->unlinkat(AT_FDCWD, path, AT_REMOVEDIR) != 0 && errno != ENOENT)
            break;
        if (!slash || slash == path)
            break;
        *slash = '\0';
    }
    free(path);
}

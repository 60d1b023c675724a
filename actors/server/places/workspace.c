#include "actors/server/places/workspace.h"

#include "actors/catalog/catalog.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/privacy.h"
#include "base/system/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/*
 * The group may enter, to reach the socket.  The mode of the socket limits access
 * (actors/runtime/connection_limit.h).
 */
enum { OWN_MODE = 0710 };
enum { LOCK_TRIES = 500, LOCK_AGAIN_MS = 2 };

/*
 * Create a directory durably. If the primary is on another disk, no other sync would do that, and a
 * power cut could take the whole catalog along. False: errno says why, and may be EEXIST.
 */
static bool
make_directory(const char *path, mode_t mode)
{
    return disk->mkdirat(AT_FDCWD, path, mode) == 0 && disk_sync_parent(path);
}

static struct rights_tree
tree_of(const char *workspace)
{
    return (struct rights_tree){ workspace, "/.knarr/lock" };
}

/* Like mkdir -p; existing directories stay unchanged. */
static enum outcome
make_directories(const char *path, const char *workspace, bool *is_new, struct report *report)
{
    char *copy = memory_copy(path, strlen(path)), *above = memory_print("%s/", workspace);
    enum outcome outcome = DONE;

    for (char *slash = copy + 1; outcome == DONE && *slash; slash++) {
        if (*slash != '/')
            continue;
        *slash = '\0';
        if (!make_directory(copy, 0755) && errno != EEXIST)
            outcome = report_errno_at(report, errno, above, "cannot make the directory %s", copy);
        *slash = '/';
    }
    *is_new = outcome == DONE && make_directory(copy, OWN_MODE);
    if (outcome == DONE && !*is_new && errno != EEXIST)
        outcome = rights_report_in_tree(report, errno, tree_of(workspace), above,
            "cannot make the directory %s", copy);
    free(above);
    free(copy);
    return outcome;
}

/* A command that asks whether a server runs holds a shared lock for a moment. Wait for that. */
static bool
lock_exclusively(int lock)
{
    for (int tries = 0; disk->lock(lock, LOCK_EX) != 0; tries++) {
        if (tries == LOCK_TRIES || disk->lock(lock, LOCK_SH) != 0)
            return false;
        disk->lock(lock, LOCK_UN);
        poll(NULL, 0, LOCK_AGAIN_MS);
    }
    return true;
}

static enum outcome
take_lock(struct workspace *workspace, const char *top, struct report *report)
{
    char *path = memory_print("%s/lock", workspace->directory);
    char holder[32] = "";
    enum outcome outcome = DONE;

    workspace->lock = disk->openat(AT_FDCWD, path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (workspace->lock < 0) {
        outcome = rights_report_in_tree(report, errno, tree_of(top), path, "cannot open %s", path);
    } else if (!lock_exclusively(workspace->lock)) {
        ssize_t got = disk->pread(workspace->lock, holder, sizeof holder - 1, 0);

        holder[got > 0 ? got : 0] = '\0';
        outcome =
            report_set(report, REFUSED, CAUSE_CONFLICT, "another process (pid %s) is using %s",
                holder[0] ? holder : "unknown", workspace->directory);
    } else {
        outcome = catalog_check_format(workspace->directory, report);
    }
    if (outcome == DONE) {
        int length = snprintf(holder, sizeof holder, "%ld", (long) getpid());

        /* The pid is information for people.  Only the lock counts. */
        if (disk->truncate(workspace->lock, 0) == 0)
            disk_write_all(workspace->lock, holder, (size_t) length, 0);
    }
    free(path);
    return outcome;
}

enum outcome
workspace_open(struct workspace *workspace, const struct conf *conf, struct report *report)
{
    enum outcome outcome;

    *workspace = (struct workspace){ .directory = memory_print("%s/.knarr", conf->workspace),
        .lock = -1,
        .primary = -1,
        .run = clock_wall_ns() / 1000000000 };
    outcome = make_directories(workspace->directory, conf->workspace, &workspace->is_new, report);
    return outcome == DONE ? take_lock(workspace, conf->workspace, report) : outcome;
}

/* Remove the new directory of a refused start, because a disk may be mounted there later. */
static void
remove_unused(const struct workspace *workspace)
{
    char *lock = memory_print("%s/lock", workspace->directory);

    disk->unlinkat(AT_FDCWD, lock, 0);
    disk->unlinkat(AT_FDCWD, workspace->directory, AT_REMOVEDIR);
    free(lock);
}

void
workspace_close(struct workspace *workspace)
{
    if (workspace->is_new && workspace->lock >= 0)
        remove_unused(workspace);
    if (workspace->lock >= 0)
        disk->close(workspace->lock);
    if (workspace->primary >= 0)
        disk->close(workspace->primary);
    workspace->lock = workspace->primary = -1;
    free(workspace->directory);
    workspace->directory = NULL;
}

static enum outcome
rename_directory(const struct workspace *workspace, char *name, size_t capacity,
    struct report *report)
{
    enum outcome outcome = DONE;
    struct stat found;
    char *to = NULL;
    unsigned number = 0;

    do {
        free(to);
        snprintf(name, capacity, ".knarr.old-%u", ++number);
        to = memory_print("%s.old-%u", workspace->directory, number);
    } while (disk->statat(AT_FDCWD, to, &found) == 0);
    if (disk->renameat(AT_FDCWD, workspace->directory, AT_FDCWD, to) != 0)
        outcome = report_errno(report, errno, "cannot rename %s", workspace->directory);
    free(to);
    return outcome;
}

/*
 * Bring the list of private copies back from the directory `aside`, for the new catalog to inherit.
 *
 * Test: a_new_catalog_takes_the_marks_of_the_workspaces_list, in private_folders_story.py.
 */
static enum outcome
keep_privacy_marks(const struct conf *conf, const char *aside, struct report *report)
{
    AUTO_FREE char *from =
        memory_print("%s/%s%s", conf->workspace, aside, strrchr(PRIVACY_DIRECTORY, '/'));
    AUTO_FREE char *to = memory_print("%s" PRIVACY_DIRECTORY, conf->workspace);

    if (disk->renameat(AT_FDCWD, from, AT_FDCWD, to) == 0 || errno == ENOENT)
        return DONE;
    return report_errno(report, errno, "cannot move %s", from);
}

enum outcome
workspace_set_aside(struct workspace *workspace, const struct conf *conf, char *name,
    size_t capacity, struct report *report)
{
    const int primary = workspace->primary;
    enum outcome outcome = rename_directory(workspace, name, capacity, report);

    if (outcome != DONE)
        return outcome;
    workspace->primary = -1;
    workspace_close(workspace);
    outcome = workspace_open(workspace, conf, report);
    workspace->primary = primary;
    return outcome == DONE ? keep_privacy_marks(conf, name, report) : outcome;
}

int
workspace_read_text(const char *directory, const char *name, char *text, size_t capacity)
{
    char *path = memory_print("%s/%s", directory, name);
    char *content = disk_read_file(path, capacity - 1, NULL);
    const int error = content ? 0 : errno;

    strcpy(text, content ? content : "");
    free(content);
    free(path);
    return error;
}

enum outcome
workspace_set_recovering(const struct workspace *workspace, const char *command,
    struct report *report)
{
    const int directory =
        disk->openat(AT_FDCWD, workspace->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const int fd =
        command ? disk->openat(directory, RECOVERING, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;
    const bool is_done = command
        ? fd >= 0 && disk_write_all(fd, command, strlen(command) + 1, 0) == 0 && disk->sync(fd) == 0
        : disk->unlinkat(directory, RECOVERING, 0) == 0 || errno == ENOENT;
    const enum outcome outcome = is_done && disk->sync(directory) == 0
        ? DONE
        : report_errno(report, errno, "cannot change %s/" RECOVERING, workspace->directory);

    if (fd >= 0)
        disk->close(fd);
    if (directory >= 0)
        disk->close(directory);
    return outcome;
}

struct catalog *
workspace_read_catalog(const char *workspace)
{
    char *directory = memory_print("%s/" INTERNAL_PREFIX, workspace);
    struct catalog *catalog = NULL;
    struct report ignored;

    catalog_open_read_only(&catalog, directory, &ignored);
    free(directory);
    return catalog;
}

enum outcome
workspace_check_recovered(const char *directory, struct report *report)
{
    char command[REPORT_TEXT_BYTES];
    const int error = workspace_read_text(directory, RECOVERING, command, sizeof command);

    if (error != 0 && error != ENOENT)
        return report_errno(report, error, "cannot read %s/" RECOVERING, directory);
    if (!command[0])
        return DONE;
    if (view_begins(view_of(command), PROMOTING))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "a promotion was interrupted. " ADVICE "To finish it: " CMD "%.*s" CMD_END,
            (int) strcspn(command, "\n"), command);
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "a recovery was interrupted, so the primary has only a part of its files. " ADVICE
        "To go on: " CMD "%s" CMD_END,
        command);
}

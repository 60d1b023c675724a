/*
 * {workspace}/.knarr/restoring - the name of the backup, while the restore is incomplete.
 */

#include "cli/knarrd/restore/restore_internal.h"

#include "base/disk.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#define RESTORING "restoring"

void
restore_read_unfinished(const char *directory, char name[NAME_BYTES_MAX + 1])
{
    workspace_read_text(directory, RESTORING, name, NAME_BYTES_MAX + 1);
}

enum outcome
restore_check_ended(const char *directory, struct report *report)
{
    char name[NAME_BYTES_MAX + 1];

    restore_read_unfinished(directory, name);
    if (!name[0])
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "the primary has only a part of backup '%s': go on with `knarr restore %s`", name, name);
}

static enum outcome
sync_directory(const char *directory, struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const bool is_synced = fd >= 0 && disk->sync(fd) == 0;
    const int error = errno;

    if (fd >= 0)
        disk->close(fd);
    return is_synced ? DONE : report_errno(report, error, "cannot sync %s", directory);
}

enum outcome
restore_begin(const struct restore *self, struct report *report)
{
    const char *directory = self->workspace.directory, *name = self->backup->name;
    char *path = memory_print("%s/" RESTORING, directory);
    const int fd = disk->openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    enum outcome outcome = DONE;

    if (fd < 0 || disk_write_all(fd, name, strlen(name), 0) != 0 || disk->sync(fd) != 0)
        outcome = report_errno(report, errno, "cannot write %s", path);
    if (fd >= 0)
        disk->close(fd);
    free(path);
    return outcome == DONE ? sync_directory(directory, report) : outcome;
}

enum outcome
restore_end(const struct restore *self, struct report *report)
{
    char *path = memory_print("%s/" RESTORING, self->workspace.directory);
    enum outcome outcome = DONE;

    if (disk->unlinkat(AT_FDCWD, path, 0) != 0 && errno != ENOENT)
        outcome = report_errno(report, errno, "cannot remove %s", path);
    free(path);
    return outcome == DONE ? sync_directory(self->workspace.directory, report) : outcome;
}

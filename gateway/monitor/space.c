#include "gateway/monitor/space.h"

#include "base/disk.h"
#include "base/memory.h"

#include <fcntl.h>

/*
 * Measure the file system of the marker.  At an empty mount point, the numbers would come from
 * another disk.
 */
static void
measure(struct job *job)
{
    struct space *self = (struct space *) ((char *) job - offsetof(struct space, job));
    char *marker = memory_print("%s/.knarr-place", self->place);
    const int fd = disk->openat(AT_FDCWD, marker, O_PATH | O_CLOEXEC, 0);
    struct statvfs found = { 0 };

    if (fd >= 0 && disk->space(fd, &found) != 0)
        found.f_blocks = 0;
    self->free_bytes = (uint64_t) found.f_bavail * found.f_frsize;
    self->total_bytes = (uint64_t) found.f_blocks * found.f_frsize;
    if (fd >= 0)
        disk->close(fd);
    free(marker);
    self->is_refreshing = false;
}

void
space_init(struct space *self, const struct conf_backend *backend)
{
    const bool is_local = strcmp(backend->kind, "local") == 0;

    *self = (struct space){ .job.run = measure, .place = is_local ? backend->place : NULL };
}

void
space_refresh(struct space *self, struct jobs *jobs)
{
    if (!self->place)
        return;
    if (atomic_exchange(&self->is_refreshing, true))
        self->total_bytes = 0;
    else
        jobs_add(jobs, &self->job);
}

/*
 * queues - the watcher's sets of paths, which keep the order of their arrival.
 */

#include "base/memory.h"
#include "base/names/path.h"
#include "client/mirror/watch/watcher.h"

#include <stdlib.h>
#include <string.h>

struct watch_job *
job_find(struct watch_job *queue, const char *path)
{
    struct watch_job *job;

    HASH_FIND_STR(queue, path, job);
    return job;
}

struct watch_job *
job_add(struct watch_job **queue, const char *path)
{
    struct watch_job *job = job_find(*queue, path);

    if (!job) {
        job = memory_new(sizeof *job + strlen(path) + 1);
        strcpy(job->path, path);
        HASH_ADD_STR(*queue, path, job);
    }
    return job;
}

struct watch_job *
job_covering(struct watch_job *queue, const char *path)
{
    struct watch_job *job = NULL;

    for (size_t length = strlen(path); queue && !job && length > 0; length--)
        if (path[length] == '/' || path[length] == '\0')
            HASH_FIND(hh, queue, path, length, job);
    return job ? job : job_find(queue, "");
}

bool
jobs_move(struct watch_job **queue, const char *from, const char *to)
{
    bool has_moved = false;

    for (struct watch_job *job = *queue, *next; job; job = next) {
        next = job->hh.next;
        if (!watch_is_within(job->path, from))
            continue;
        if (to) {
            char *path = memory_print("%s%s", to, job->path + strlen(from));
            struct watch_job *moved = job_add(queue, path);

            moved->is_held = job->is_held;
            moved->is_directory = job->is_directory;
            free(path);
        }
        job_drop(queue, job);
        has_moved = true;
    }
    return has_moved;
}

void
job_drop(struct watch_job **queue, struct watch_job *job)
{
    if (!job)
        return;
    HASH_DEL(*queue, job);
    bytes_free(&job->digests);
    free(job->reason);
    free(job);
}

void
jobs_clear(struct watch_job **queue)
{
    while (*queue)
        job_drop(queue, *queue);
}

void
job_append_line(const struct watch_job *job, char list[FOLDER_LIST_BYTES])
{
    const size_t used = strlen(list), length = strlen(job->path);

    if (used + length + 1 >= FOLDER_LIST_BYTES)
        return;
    for (size_t i = 0; i < length; i++)
        list[used + i] = job->path[i] == '\n' ? '?' : job->path[i];
    strcpy(list + used + length, "\n");
}

bool
watch_is_within(const char *path, const char *outer)
{
    return !*outer || strcmp(path, outer) == 0 || path_is_under(view_of(path), view_of(outer));
}

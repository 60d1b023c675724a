/*
 * unmounted - tells the empty mount point of a folder's missing disk from a folder that has lost its files.
 *
 * A restore into such a directory would fill the system's disk, and the real disk would later hide the
 * files. The watcher has told the server where its disk was mounted, and a recovery keeps that.
 */

#include "cli/commands/folder/folder.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "cli/commands/doctor/doctor_checks.h"
#include "conf/places.h"

#include <dirent.h>
#include <errno.h>

static bool
is_empty_or_missing(const char *path)
{
    DIR *stream = nofollow_list_typed(path);
    bool is_empty = stream || errno == ENOENT;

    for (const struct dirent *entry; stream && is_empty && (entry = readdir(stream));)
        is_empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    if (stream)
        closedir(stream);
    return is_empty;
}

/* Return the first names of the path, if no disk is mounted there. */
static char *
find_former_point(const char *directory, uint64_t depth)
{
    size_t length = 0;
    char *point;

    for (uint64_t i = 0; i < depth && directory[length]; i++)
        length += 1 + strcspn(directory + length + 1, "/");
    point = memory_copy(directory, length);
    if (places_disk_depth(point) != depth)
        return point;
    free(point);
    return nullptr;
}

static char *
find_listed_point(const char *directory)
{
    AUTO_FREE char *name = memory_print("%s", directory);
    bool is_listed = false;
    char *point = find_unmounted(&(struct resolved_path){ .name = name }, &is_listed);

    if (is_listed)
        return point;
    free(point);
    return nullptr;
}

char *
folder_find_unmounted(const struct folder *folder)
{
    char *point = folder->state.disk_depth > 0
        ? find_former_point(folder->directory, folder->state.disk_depth)
        : find_listed_point(folder->directory);

    if (point && is_empty_or_missing(point))
        return point;
    free(point);
    return nullptr;
}

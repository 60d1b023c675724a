#include "cli/commands/folder/space.h"

#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/placeholder.h"
#include "cli/output/text.h"
#include "conf/changes.h"
#include "conf/places.h"
#include "transport/folder.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

void
space_add_file(struct space_need *need, const struct conf *conf, const char *path, uint64_t size,
    uint64_t bytes)
{
    const bool gets_placeholder = rules_allow_placeholder(conf, path, size);

    need->with_copy += bytes;
    need->without_copy += gets_placeholder ? MIN(bytes, PLACEHOLDER_SPACE_BYTES) : bytes;
    need->without_backup += size > PLACEHOLDER_ABOVE_BYTES && rules_backups(conf, path, size) == 0;
}

static bool
add_size(void *bytes, const struct knarr_entry *entry)
{
    if (!entry->is_directory)
        *(uint64_t *) bytes += entry->is_placeholder ? PLACEHOLDER_SPACE_BYTES : entry->size;
    return true;
}

struct space_need
space_still_needed(struct space_need need, struct knarr *server, const char *uri)
{
    struct knarr_result result;
    uint64_t stored = 0;

    if (server) {
        knarr_list(server, uri, 0, true, add_size, &stored, &result);
        knarr_result_clear(&result);
    }
    need.with_copy -= MIN(need.with_copy, stored);
    need.without_copy -= MIN(need.without_copy, stored);
    return need;
}

/* Count the primary's retained versions as free space, because they give way to any write. */
static void
add_retained(const char *place, struct statvfs *space)
{
    AUTO_FREE char *path = memory_print("%s" RETAINED_DIRECTORY, place);
    DIR *directory = opendir(path);
    uint64_t bytes = 0;
    struct stat found;

    if (!directory)
        return;
    for (const struct dirent *entry = readdir(directory); entry; entry = readdir(directory))
        if (fstatat(dirfd(directory), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(found.st_mode))
            bytes += (uint64_t) found.st_blocks * S_BLKSIZE;
    closedir(directory);
    space->f_bavail += space->f_frsize > 0 ? bytes / space->f_frsize : 0;
}

/* Before the first start, the primary is missing, so take the disk on which the server will make it. */
static bool
find_space(const struct conf *conf, struct statvfs *space)
{
    char *state, *place;
    bool is_found;

    if (strcmp(conf->primary.kind, "local") != 0)
        return false;
    state = places_below(conf->workspace, ".knarr");
    place = memory_print("%s", conf->primary.place);
    while (!places_exists(state) && !places_exists(place) && strrchr(place, '/') > place)
        *strrchr(place, '/') = '\0';
    is_found = statvfs(place, space) == 0;
    if (is_found)
        add_retained(place, space);
    free(place);
    free(state);
    return is_found;
}

bool
space_is_scarce(const struct conf *conf, uint64_t copy_bytes)
{
    struct statvfs space;

    return conf_allows_placeholders(conf) && find_space(conf, &space) && space.f_blocks > 0 &&
        copy_bytes > MIN(space.f_bavail * space.f_frsize / 2, folder_free_bytes(&space));
}

enum exit_code
space_check_no_copy(const struct conf *conf)
{
    if (conf_allows_placeholders(conf))
        return EXIT_DONE;
    return call_failed("%s always keeps a second copy of a folder",
        conf->cluster.name ? "a cluster" : "a primary in a bucket");
}

/* ---- a folder that does not fit -------------------------------------------------------------- */

enum { NEW_NAME_BYTES = 32 };

static void
choose_backup_name(const struct conf *conf, const char *wanted, char name[NEW_NAME_BYTES])
{
    snprintf(name, NEW_NAME_BYTES, "%s", wanted);
    for (unsigned number = 2; conf_find_backup(conf, name); number++)
        snprintf(name, NEW_NAME_BYTES, "%s-%u", wanted, number);
}

/* The old primary must not stay a backup, or the folder would fill its disk after all. */
static char *
print_way_to_larger_disk(const struct conf *conf)
{
    char larger[NEW_NAME_BYTES], smaller[NEW_NAME_BYTES];

    if (conf->cluster.name)
        return memory_print("Or enlarge the primary's disk on each node");
    choose_backup_name(conf, "larger-disk", larger);
    choose_backup_name(conf, "smaller-disk", smaller);
    return memory_print("Or move the primary to a larger disk, and repeat this command afterwards. "
                        "%s a new directory on that disk: " CMD
                        "knarr backup add %s DIRECTORY" CMD_END ", then " CMD
                        "knarr wait --on %s" CMD_END ", then " CMD
                        "knarr promote %s --old-name %s --yes" CMD_END ", then " CMD
                        "knarr backup remove %s" CMD_END,
        call_has_server() ? "Choose" : "Start the server" HOW_TO_START ". Then choose", larger,
        larger, larger, smaller, smaller);
}

/* Return the advice that comes before all other, with a space at its end; or "". */
static char *
print_way_without_copy(const struct conf *conf, bool would_fit, const char *how)
{
    if (!conf_allows_placeholders(conf))
        return memory_print("%s", "");
    if (would_fit)
        return memory_print("To do without a copy of its large files, %s. ", how);
    if (conf_durable_receivers(conf) == 0)
        return memory_print("It can do without a copy only of the files that a backup gets. So add "
                            "a backup, and repeat this command afterwards: " CMD
                            "knarr backup add NAME DIRECTORY" CMD_END ". ");
    return memory_print("Even with --no-copy, it holds files of up to %d KiB, redirected files, "
                        "and those that no backup gets. ",
        PLACEHOLDER_ABOVE_BYTES >> 10);
}

enum exit_code
space_check_need(const struct conf *conf, uint64_t bytes, uint64_t least_bytes, const char *how)
{
    char needed[TEXT_FIELD_BYTES], available[TEXT_FIELD_BYTES];
    struct statvfs space;
    char *first, *last;

    if (!find_space(conf, &space) || bytes <= folder_free_bytes(&space))
        return EXIT_DONE;
    first = print_way_without_copy(conf, least_bytes <= folder_free_bytes(&space), how);
    last = print_way_to_larger_disk(conf);
    call_failed("the primary needs %s for its second copy of the folder's files. %s has only %s, "
                "apart from a reserve of %d %%. %sYou can free some space, or exclude files. %s",
        size_text(bytes, needed), conf->primary.place,
        size_text(folder_free_bytes(&space), available), FOLDER_FREE_PERCENT, first, last);
    free(first);
    free(last);
    return EXIT_FAILED;
}

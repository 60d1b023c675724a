/* swap_give_up - deletes what a restore has set aside. Root may do that in a hostile user's folder. */
#include "client/tree/swap.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/system/nofollow.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { DEPTH_MAX = PATH_MAX / 2 };

/* A bind mount has the device of its source, so only the number of its mount tells it apart. */
static bool
is_same_mount(int one, int other)
{
    struct statx first = {}, second = {};

    return statx(one, "", AT_EMPTY_PATH, STATX_MNT_ID, &first) == 0 &&
        statx(other, "", AT_EMPTY_PATH, STATX_MNT_ID, &second) == 0 &&
        first.stx_dev_major == second.stx_dev_major &&
        first.stx_dev_minor == second.stx_dev_minor && first.stx_mnt_id == second.stx_mnt_id;
}

static int delete_entry(int directory, const char *name, unsigned depth);

/* Delete all that we can, and return the first errno, or 0. */
static int
delete_entries(int directory, unsigned depth)
{
    DIR *stream = local_open_listing(directory);
    int error = stream ? 0 : errno;

    for (const char *name; (name = local_next_name(stream));) {
        const int failure = delete_entry(directory, name, depth);

        error = error ? error : failure;
    }
    if (stream)
        closedir(stream);
    return error;
}

static int
delete_entry(int directory, const char *name, unsigned depth)
{
    int fd, error;

    if (unlinkat(directory, name, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno != EISDIR)
        return errno;
    if (depth == DEPTH_MAX)
        return ENAMETOOLONG;
    fd = nofollow_open(directory, name, O_PATH | O_DIRECTORY);
    if (fd < 0)
        return errno == ENOENT ? 0 : errno;
    error = is_same_mount(directory, fd) ? delete_entries(fd, depth + 1) : EXDEV;
    close(fd);
    if (!error && unlinkat(directory, name, AT_REMOVEDIR) != 0 && errno != ENOENT)
        return errno;
    return error;
}

/* Return true for ".knarr/replaced/TIME", at the top or below it. */
static bool
is_time_directory(const char *below)
{
    const char *time = local_name(below);
    AUTO_FREE char *parent = memory_print("/%.*s", (int) (time - below), below);
    const size_t length = strlen(parent), end = strlen("/" SWAP_REPLACED "/");

    return length >= end && strcmp(parent + length - end, "/" SWAP_REPLACED "/") == 0 &&
        *time != '.';
}

int
swap_give_up(int top_fd, const char *below)
{
    int parent, error;

    if (!is_time_directory(below))
        return EINVAL;
    parent = local_open_parent((struct tree_file){ .top_fd = top_fd, .below = below });
    if (parent < 0)
        return errno == ENOENT ? 0 : errno;
    error = delete_entry(parent, local_name(below), 0);
    close(parent);
    return error;
}

#include "client/mirror/symlink.h"

#include "base/attributes.h"
#include "base/content_hash.h"
#include "base/hex.h"
#include "base/system/nofollow.h"
#include "client/tree/local.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

bool
symlink_is_marked(const struct knarr_entry *entry)
{
    return !entry->is_directory && attributes_get(entry->attributes, SYMLINK_MARK).at;
}

ssize_t
symlink_read(struct tree_file link, char target[PATH_MAX], struct stat *found)
{
    const int fd = nofollow_open(link.top_fd, link.below, O_PATH | O_NOFOLLOW);
    ssize_t length;

    if (fd < 0)
        return -1;
    length = fstat(fd, found) == 0 ? readlinkat(fd, "", target, PATH_MAX) : -1;
    close(fd);
    return length;
}

bool
symlink_has_hash(struct tree_file link, const char *hash)
{
    struct content_hash *sum = content_hash_new();
    uint8_t bytes[CONTENT_HASH_BYTES];
    char target[PATH_MAX], text[2 * sizeof bytes + 1];
    struct stat found;
    const ssize_t length = symlink_read(link, target, &found);

    content_hash_add(sum, target, length > 0 ? (size_t) length : 0);
    content_hash_result(sum, bytes);
    content_hash_free(&sum);
    hex_write(text, bytes, sizeof bytes);
    return strcmp(text, hash) == 0;
}

/*
 * Append downloaded bytes to the link's target.  Content that is too long, or has a NUL, leaves the
 * target empty.
 */
static bool
take_target(void *target, const void *bytes, size_t length, uint64_t size)
{
    const bool fits =
        size < PATH_MAX && strlen(target) + length <= size && !memchr(bytes, '\0', length);

    if (fits)
        strncat(target, bytes, length);
    else
        *(char *) target = '\0';
    return fits;
}

/* Return 0 or an errno. */
static int
make_durably(const char *target, struct tree_file link, uint64_t mtime_ns)
{
    const int directory = local_open_parent(link);
    int error = directory < 0 ? errno : local_make_link(target, link, mtime_ns);

    if (!error)
        error = shared_sync_alone(directory);
    if (directory >= 0)
        close(directory);
    return error;
}

/*
 * Download the target, and create the link.  The read is fresh, because an older version may have
 * been a file.
 */
enum knarr_outcome
symlink_get(struct knarr *knarr, const char *backup, const struct knarr_entry *entry,
    struct tree_file link, const struct frontend *frontend, struct knarr_result *result)
{
    const struct knarr_read_options read_options = { .consistency = KNARR_FRESH,
        .verifies = !backup,
        .backup = backup };
    char target[PATH_MAX] = "";
    int error = 0;

    if (!frontend_allows(frontend, knarr, entry->uri, link, result))
        return result->outcome;
    (frontend->past ? frontend->past->get : knarr_get)(knarr, entry->uri, 0, UINT64_MAX,
        take_target, target, &read_options, result);
    if (result->outcome == KNARR_DONE)
        error = make_durably(target, link, entry->mtime_ns);
    else if (*result->source && !*target)
        error = EINVAL;
    return error ? local_refuse(result, link.path, "made a symbolic link", error) : result->outcome;
}

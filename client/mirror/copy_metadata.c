#include "client/mirror/copy_metadata.h"

#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/tree/symlink.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

static void
omit_all(struct metadata *metadata)
{
    metadata_fini(metadata);
    metadata->mode &= ~(mode_t) (S_IRWXG | S_IRWXO);
    metadata->omitted = METADATA_ACL | METADATA_XATTR;
}

static struct metadata
read_open(int fd, const struct stat *found)
{
    struct metadata metadata;

    if (metadata_read(&metadata, fd, found) != 0)
        omit_all(&metadata);
    return metadata;
}

static void
describe(const struct copy_plan *plan, struct copy_item *item, struct metadata take_metadata)
{
    free(item->attributes);
    item->attributes =
        plan->usual.are_known ? metadata_print(&take_metadata, &plan->usual, !*item->path) : NULL;
    item->mode = item->is_link ? SYMLINK_STORED_MODE : metadata_narrow_mode(&take_metadata);
    item->has_omissions = plan->usual.are_known && take_metadata.omitted;
    metadata_fini(&take_metadata);
}

/* ---- with content ---------------------------------------------------------------------------- */

uint32_t
copy_narrow_mode(const struct local_source *source)
{
    struct metadata metadata;
    uint32_t mode;

    if (!S_ISREG(source->found.st_mode))
        return 0;
    metadata = read_open(source->fd, &source->found);
    mode = metadata_narrow_mode(&metadata);
    metadata_fini(&metadata);
    return mode;
}

void
copy_prepare_file(const struct copy_plan *plan, struct copy_item *item,
    const struct local_source *source, struct knarr_write_options *options)
{
    describe(plan, item, read_open(source->fd, &source->found));
    options->mode = item->mode;
    options->mtime_ns = local_mtime_ns(&source->found);
    options->attributes = item->attributes;
}

ssize_t
copy_prepare_link(const struct copy_plan *plan, struct copy_item *item, char target[PATH_MAX],
    struct knarr_write_options *options)
{
    struct stat found;
    const ssize_t length =
        local_read_link((struct tree_file){ plan->top_fd, item->path, item->path }, target, &found);
    char *marked;

    if (length < 0)
        return -1;
    describe(plan, item, metadata_of_stat(&found));
    marked = memory_print(SYMLINK_MARK ": true\n%s", item->attributes ? item->attributes : "");
    free(item->attributes);
    options->attributes = item->attributes = marked;
    options->mode = item->mode;
    options->mtime_ns = local_mtime_ns(&found);
    return length;
}

/* ---- without content ------------------------------------------------------------------------- */

/*
 * Read the metadata of an item. False: the file has changed since its content was compared, so this
 * may be the metadata of other content. That change causes another comparison.
 */
static bool
read_item(struct copy_plan *plan, const struct copy_item *item, struct metadata *metadata)
{
    struct stat found = { .st_mode = item->local.mode,
        .st_uid = item->local.owner,
        .st_gid = item->local.group };
    char *path = copy_path(plan, item);
    const bool may_have_more = !item->is_link && (!*item->path || metadata_may_have_more(path));
    const int fd =
        may_have_more ? nofollow_open(plan->top_fd, item->path, O_PATH | O_NOFOLLOW) : -1;
    bool is_same = false;

    if (fd >= 0 && fstat(fd, &found) == 0)
        is_same = item->is_directory ? S_ISDIR(found.st_mode) : local_stamp(&found) == item->stamp;
    else if (may_have_more && errno != ENOENT && errno != ENOTDIR)
        copy_report_errno(plan, path, "read");
    *metadata = is_same ? read_open(fd, &found) : metadata_of_stat(&found);
    if (may_have_more && !is_same)
        omit_all(metadata);
    if (fd >= 0)
        close(fd);
    free(path);
    return is_same || !may_have_more;
}

/*
 * Return the stamp under which the cache of hashes remembers that a file agrees with its row; or 0.
 * That spares a listing one call for each file, which on NFS is a round trip. A change of metadata
 * changes the file's own stamp, and we can rely on that one if the cache has vouched for the content.
 */
static uint64_t
stamp_of_agreement(const struct copy_plan *plan, const struct copy_item *item,
    const struct copy_item *stored)
{
    const uint64_t parts[] = { item->stamp, stored->mode, plan->usual.are_known,
        plan->usual.here[PRINCIPAL_USER], plan->usual.here[PRINCIPAL_GROUP] };

    return plan->reads_no_files && !item->is_link ? XXH3_64bits(parts, sizeof parts) : 0;
}

bool
copy_compare_metadata(struct copy_plan *plan, struct copy_item *item,
    const struct copy_item *stored)
{
    const uint64_t stamp = stored ? stamp_of_agreement(plan, item, stored) : 0;
    const char *row = stored && stored->attributes ? stored->attributes : "no lines";
    struct metadata metadata;
    bool is_read, differs;

    if (plan->reads_no_files && item->is_directory) /* it gets a full comparison anyway */
        return false;
    if (stamp != 0 && hash_cache_has(&plan->hashes, stamp, row))
        return false;
    is_read = read_item(plan, item, &metadata);
    describe(plan, item, metadata);
    if (!is_read || !stored)
        return false;
    differs = (!item->is_link && item->mode != stored->mode) ||
        (item->attributes && !metadata_lines_match(item->attributes, stored->attributes));
    if (!differs && !item->has_omissions)
        hash_cache_add(&plan->hashes, stamp, row);
    return differs;
}

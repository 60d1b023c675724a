#include "gateway/server/direct.h"

#include "base/attributes.h"
#include "base/content_hash.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "base/sums/packed.h"
#include "base/system/nofollow.h"
#include "conf/gateway/board.h"
#include "conf/gateway/excerpt.h"
#include "gateway/core/context.h"
#include "gateway/server/private.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { TO_READ = O_RDONLY | O_CLOEXEC | O_NONBLOCK };

int
direct_root(const struct conf *conf)
{
    if (strcmp(conf->primary.kind, "local") != 0 || conf->primary.is_encrypted ||
        conf->has_redirects || conf->has_read_backups || conf->cluster.name)
        return -1;
    return disk->openat(AT_FDCWD, conf->primary.place, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
}

/*
 * Return false after a promotion, while only the server can tell whether a file is right. A promotion
 * restarts the gateways, so once the sign is gone we need not look again.
 */
static bool
direct_is_trusted(const struct conf *conf)
{
    static atomic_bool is_trusted;
    struct stat found;
    char *sign;

    if (is_trusted)
        return true;
    sign = memory_print("%s" UNVERIFIED_SIGN, conf->workspace);
    if (disk->statat(AT_FDCWD, sign, &found) != 0 && errno == ENOENT)
        is_trusted = true;
    free(sign);
    return is_trusted;
}

/* Open a path of the primary.  Without a session, fail if a name in the path is not cached. */
static int
open_path(const struct request *request, const char *path, int flags)
{
    const int root = request->gateway->root;
    const struct open_how how = {
        .flags = (unsigned) flags,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_CACHED,
    };

    if (request->knarr)
        return nofollow_open(root, path + 1, flags);
    return (int) syscall(SYS_openat2, root, path + 1, &how, sizeof how);
}

/* Turn the URI into a path of the primary.  False: only the server can answer. */
static bool
find_path(const struct request *request, const char *uri, char path[PATH_BYTES_MAX + 1])
{
    const struct identity *who = &request->identity;
    struct report report;

    return request->gateway->root >= 0 &&
        uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, &report) ==
        DONE &&
        !path_is_in_uploads(view_of(path)) && /* only the backend can read a part */
        !private_may_cover(request->gateway->conf, path);
}

/* In a region, only a permit shows that a file is not older than its row. */
static uint64_t
read_permit(const struct request *request, const char *path)
{
    return request->gateway->board ? board_read_permit(request->gateway->board, path) : UINT64_MAX;
}

static bool
is_permitted(const struct request *request, uint64_t permit, const char *path,
    const struct stat *stat)
{
    return !request->gateway->board ||
        permit == board_permit_for(path, (uint64_t) stat->st_size, mtime_of(&stat->st_mtim));
}

static bool
is_same(const struct stat *then, const struct stat *now)
{
    return then->st_dev == now->st_dev && then->st_ino == now->st_ino &&
        then->st_size == now->st_size &&
        memcmp(&then->st_mtim, &now->st_mtim, sizeof now->st_mtim) == 0;
}

/*
 * Return true if no append is under way.  During an append, the size may include a part of the new
 * bytes.
 */
static bool
is_size_final(int fd, const struct stat *stat)
{
    struct stat again;

    return !disk_is_marked(fd) && disk->stat(fd, &again) == 0 && is_same(stat, &again);
}

/* Open the file, and load its checksums.  Only the server can check a file that lacks any. */
int
direct_open(struct request *request, const char *uri, struct stat *stat)
{
    char path[PATH_BYTES_MAX + 1];
    int fd;

    if (!find_path(request, uri, path) || !direct_is_trusted(request->gateway->conf))
        return -1;
    const uint64_t permit = read_permit(request, path);

    if (permit == 0)
        return -1;
    /* A new access time would cost a write of the inode.  Only the file's owner may prevent that. */
    fd = open_path(request, path, TO_READ | O_NOATIME);
    if (fd < 0 && errno == EPERM)
        fd = open_path(request, path, TO_READ);
    if (fd < 0)
        return -1;
    if (disk->stat(fd, stat) != 0 || !S_ISREG(stat->st_mode) ||
        !is_permitted(request, permit, path, stat) || !is_size_final(fd, stat) ||
        !sums_load(&request->direct.sums, fd, stat) || !sums_are_complete(&request->direct.sums)) {
        disk->close(fd);
        return -1;
    }
    stat->st_size = (off_t) request->direct.sums.size;
    request->direct.version = read_version((uint64_t) stat->st_size, mtime_of(&stat->st_mtim));
    return fd;
}

char *
direct_attributes(int fd)
{
    char text[ATTRIBUTES_BYTES];
    const ssize_t got =
        packed_expand(text, disk->getxattr(fd, ATTRIBUTES_XATTR, text, sizeof text), sizeof text);

    if (got < 0 && errno != ENODATA && errno != ENOTSUP)
        return NULL;
    return memory_copy(text, got < 0 ? 0 : (size_t) got);
}

bool
direct_lacks_attributes(struct request *request, const char *uri)
{
    const int fd = direct_open(request, uri, &(struct stat){ 0 });
    char *attributes = fd < 0 ? NULL : direct_attributes(fd);
    const bool has_none = attributes && !*attributes;

    if (fd >= 0)
        disk->close(fd);
    free(attributes);
    return has_none;
}

/*
 * Compare inode, size and times.  A link in the path does no harm: the caller has opened the same
 * inode beneath the root.
 */
bool
direct_is_unchanged(const struct request *request, const char *uri, const struct stat *then)
{
    char path[PATH_BYTES_MAX + 1];
    struct stat now;

    return find_path(request, uri, path) &&
        is_permitted(request, read_permit(request, path), path, then) &&
        disk->statat(request->gateway->root, path + 1, &now) == 0 && is_same(then, &now) &&
        memcmp(&then->st_ctim, &now.st_ctim, sizeof now.st_ctim) == 0;
}

enum presence
direct_lookup(const struct request *request, const char *uri)
{
    enum presence presence = IS_UNKNOWN;
    char path[PATH_BYTES_MAX + 1];
    struct stat stat;
    int fd;

    if (!find_path(request, uri, path))
        return IS_UNKNOWN;
    fd = open_path(request, path, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return IS_UNKNOWN;
    if (disk->stat(fd, &stat) == 0 && (S_ISREG(stat.st_mode) || S_ISDIR(stat.st_mode)))
        presence = S_ISDIR(stat.st_mode) ? IS_DIRECTORY : IS_FILE;
    disk->close(fd);
    return presence;
}

static ssize_t
read_cached(int fd, void *into, size_t bytes, off_t offset)
{
    struct iovec part = { into, bytes };
    const ssize_t got = preadv2(fd, &part, 1, offset, RWF_NOWAIT);

    if (got == (ssize_t) bytes)
        return got;
    errno = EAGAIN;
    return -1;
}

ssize_t
direct_read(const struct request *request, int fd, void *into, size_t bytes, uint64_t offset)
{
    const struct sums_source source = { fd, request->knarr ? disk_read_all : read_cached,
        .is_bounded = !request->knarr, .root = &request->gateway->root };

    return sums_read(&request->direct.sums, &source, into, bytes, offset);
}

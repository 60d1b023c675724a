#include "gateway/server/cache.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "gateway/http/quick.h"
#include "gateway/server/direct.h"

#include <xxhash.h>

enum {
    SLOTS = 256,
    CONTENT_BYTES_MAX = 16 << 10,
    TICK_SECONDS_MAX = 2, /* two changes within one tick of a file system may get the same ctime */
};

struct slot {
    uint64_t key; /* a hash of the URI; 0: the file must be read again */
    struct stat stat;
    char *attributes, *content;
};

static _Thread_local struct slot *slots;

static bool
fill(struct slot *slot, uint64_t key, struct request *request, const struct opened_file *file)
{
    const time_t now_s = (time_t) (clock_wall_ns() / 1000000000);
    const off_t size = file->stat.st_size;

    free(slot->attributes);
    free(slot->content);
    *slot = (struct slot){ .stat = file->stat,
        .attributes = direct_attributes(file->fd),
        .content = memory_resize(NULL, (size_t) size + 1) };
    if (!slot->attributes ||
        direct_read(request, file->fd, slot->content, (size_t) size, 0) != size)
        return false;
    if (slot->stat.st_ctime < now_s - TICK_SECONDS_MAX)
        slot->key = key;
    return true;
}

/*
 * Look the URI up, and fill its slot after a miss.  Two accounts have different files for one URI,
 * and the inode tells the files apart.
 */
bool
cache_open(struct request *request, const char *uri, struct opened_file *file)
{
    const uint64_t hash = XXH3_64bits(uri, strlen(uri)), key = hash | 1;
    struct slot *slot = NULL;

    if (!request->knarr && strcmp(request->method, "GET") == 0) {
        if (!slots)
            slots = memory_new(SLOTS * sizeof *slots);
        slot = &slots[hash % SLOTS];
    }
    if (!slot || slot->key != key || !direct_is_unchanged(request, uri, &slot->stat)) {
        *file = (struct opened_file){ .content = NULL };
        file->fd = direct_open(request, uri, &file->stat);
        if (file->fd < 0)
            return false;
        if (!slot || file->stat.st_size > CONTENT_BYTES_MAX || !fill(slot, key, request, file))
            return true;
        disk->close(file->fd);
    }
    *file = (struct opened_file){ slot->stat, -1, slot->attributes, slot->content };
    return true;
}

bool
cache_open_or_peek(struct request *request, const char *uri, enum peek_depth depth,
    struct opened_file *file)
{
    if (cache_open(request, uri, file))
        return true;
    const struct peeked *found =
        strcmp(request->method, "GET") == 0 ? quick_peek(request, uri, depth) : nullptr;

    if (found)
        *file = (struct opened_file){ { .st_size = (off_t) found->size,
                                          .st_mtim = mtime_timespec(found->mtime_ns) },
            -1, found->attributes, found->content };
    return found;
}

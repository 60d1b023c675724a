#include "gateway/server/cache.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "gateway/server/plain.h"

#include <xxhash.h>

enum {
    SLOTS = 256,
    CONTENT_BYTES_MAX = 16 << 10,
    TICK_SECONDS_MAX = 2, /* two changes within one tick of a file system may get the same ctime */
};

struct slot {
    uint64_t key; /* a hash of the URI; 0: the file must be read again */
    struct cached_file file;
};

static _Thread_local struct slot *slots;

/* `file` has the stat. */
static bool
load(struct request *request, int fd, struct cached_file *file)
{
    const off_t size = file->stat.st_size;

    if (size > CONTENT_BYTES_MAX)
        return false;
    file->attributes = plain_attributes(fd);
    file->content = memory_resize(NULL, (size_t) size + 1);
    return file->attributes && plain_read(request, fd, file->content, (size_t) size, 0) == size;
}

static bool
fill(struct slot *slot, uint64_t key, struct request *request, const char *uri)
{
    const time_t now_s = (time_t) (clock_wall_ns() / 1000000000);
    bool is_loaded;
    int fd;

    free(slot->file.attributes);
    free(slot->file.content);
    *slot = (struct slot){ .key = 0 };
    fd = plain_open(request, uri, &slot->file.stat);
    if (fd < 0)
        return false;
    is_loaded = load(request, fd, &slot->file);
    disk->close(fd);
    if (is_loaded && slot->file.stat.st_ctime < now_s - TICK_SECONDS_MAX)
        slot->key = key;
    return is_loaded;
}

/* Two accounts have different files for one URI, and the inode tells the files apart. */
const struct cached_file *
cache_read(struct request *request, const char *uri)
{
    const uint64_t hash = XXH3_64bits(uri, strlen(uri)), key = hash | 1;
    struct slot *slot;

    if (!slots)
        slots = memory_new(SLOTS * sizeof *slots);
    slot = &slots[hash % SLOTS];
    if (slot->key == key && plain_is_unchanged(request, uri, &slot->file.stat))
        return &slot->file;
    return fill(slot, key, request, uri) ? &slot->file : NULL;
}

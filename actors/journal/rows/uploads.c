#include "actors/journal/rows/uploads.h"

#include "base/disk.h"
#include "base/names/object.h"
#include "conf/gateway/key_list.h"

#include <fcntl.h>
#include <stdio.h>

enum { LEVELS = 2 }; /* the uploads, and their parts */

static void
take_path(void *path, const struct catalog_row *row)
{
    strcpy(path, row->path);
}

bool
uploads_next(struct journal *self, char after[PATH_BYTES_MAX + 3], char path[PATH_BYTES_MAX + 1])
{
    while (catalog_rows(self->catalog, "/", after, 1, take_path, after) > 0) {
        const int length = 1 + (int) path_account(after).length;

        if (!after[length] || after[length + 1] == '\xff') /* "/a-b" lies between "/a" and "/a/b" */
            continue;
        snprintf(path, PATH_BYTES_MAX + 1, "%.*s/" BUCKETS_SCOPE "/" UPLOADS_BUCKET, length, after);
        strcpy(after + length, "/\xff");
        return true;
    }
    return false;
}

/* Ask the disk, because the bytes of a part that has failed stay in its slot, without a row. */
static uint64_t
space_below(int parent, const char *path, int levels)
{
    const int fd = disk->openat(parent, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    uint64_t bytes = 0;
    void *stream = NULL;
    unsigned char type;
    struct stat found;
    const char *name;

    if (fd < 0)
        return 0;
    while (disk->list(fd, &stream, &name, &type) > 0) {
        if (disk->statat(fd, name, &found) != 0)
            continue;
        bytes += (uint64_t) found.st_blocks * S_BLKSIZE;
        if (S_ISDIR(found.st_mode) && levels > 1)
            bytes += space_below(fd, name, levels - 1);
    }
    disk->list_end(&stream);
    disk->close(fd);
    return bytes;
}

char *
uploads_find_largest(struct journal *self, uint64_t *bytes)
{
    char after[PATH_BYTES_MAX + 3] = "", path[PATH_BYTES_MAX + 1], *largest = NULL;

    *bytes = 0;
    while (self->primary_directory && uploads_next(self, after, path)) {
        const struct view account = path_account(path);
        uint64_t sum;

        if (view_is(account, GATEWAY_ACCOUNT)) /* it has the intents of gateway/files/staging.h */
            continue;
        sum = space_below(*self->primary_directory, path + 1, LEVELS);
        if (sum <= *bytes)
            continue;
        free(largest);
        largest = view_dup(account);
        *bytes = sum;
    }
    return largest;
}

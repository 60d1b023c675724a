#include "backends/place/spool.h"

#include "base/cleanup.h"
#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/temporary.h"

#include <errno.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

struct spool {
    int fd;
    struct file_key key; /* for a stream cipher, in which decrypting also encrypts */
};

/* Take the space at once, so that the next spool sees what is left. */
static bool
reserve(int fd, uint64_t size)
{
    struct statvfs space;

    return disk->space(fd, &space) == 0 && size <= (uint64_t) space.f_bavail * space.f_frsize / 2 &&
        (disk->allocate(fd, 0, (off_t) size) == 0 || errno == EOPNOTSUPP);
}

struct spool *
spool_open(uint64_t size)
{
    struct spool *self = memory_new(sizeof *self);

    self->fd = temporary_open();
    if (self->fd < 0 || size > LAYOUT_WHOLE_MAX || !reserve(self->fd, size) ||
        RAND_bytes(self->key.key, sizeof self->key.key) != 1)
        spool_close(&self);
    return self;
}

void
spool_close(struct spool **spool)
{
    struct spool *self = *spool;

    if (!self)
        return;
    if (self->fd >= 0)
        disk->close(self->fd);
    file_key_erase(&self->key);
    free(self);
    *spool = nullptr;
}

void
spool_write(struct spool **spool, uint64_t offset, const void *bytes, size_t length)
{
    const struct spool *self = *spool;

    if (!self || length == 0)
        return;
    AUTO_FREE char *encrypted = memcpy(memory_resize(nullptr, length), bytes, length);

    cipher_decrypt_some(&self->key, offset, encrypted, length);
    if (disk_write_all(self->fd, encrypted, length, (off_t) offset) != 0)
        spool_close(spool);
}

bool
spool_read(struct spool **spool, uint64_t offset, void *into, size_t length)
{
    const struct spool *self = *spool;

    if (!self)
        return false;
    AUTO_FREE char *bytes = memory_resize(nullptr, 1 + length);

    if (disk_read_all(self->fd, bytes, length, (off_t) offset) != (ssize_t) length) {
        spool_close(spool);
        return false;
    }
    cipher_decrypt_some(&self->key, offset, bytes, length);
    memcpy(into, bytes, length);
    return true;
}

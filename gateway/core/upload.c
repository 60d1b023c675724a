#include "gateway/core/upload.h"

#include "base/disk.h"
#include "base/memory.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

enum { SPOOL_BYTES = 256 << 10, RESERVE_BYTES = 128 << 20 };

static bool encrypts;

void
upload_encrypt_all(void)
{
    encrypts = true;
}

/* Encrypt or decrypt the bytes at `offset` of the file, in place: AES-256-CTR. */
static void
apply_key(const struct upload *self, uint64_t offset, void *bytes, size_t length)
{
    const uint64_t counter[2] = { 0, htobe64(offset / sizeof counter) };
    uint8_t skipped[sizeof counter] = { 0 };
    EVP_CIPHER_CTX *cipher;
    int done;

    if (!encrypts || length == 0)
        return;
    cipher = EVP_CIPHER_CTX_new();
    if (!cipher || !EVP_EncryptInit(cipher, EVP_aes_256_ctr(), self->key, (const void *) counter) ||
        !EVP_EncryptUpdate(cipher, skipped, &done, skipped, (int) (offset % sizeof counter)) ||
        !EVP_EncryptUpdate(cipher, bytes, &done, bytes, (int) length))
        memory_exhausted();
    EVP_CIPHER_CTX_free(cipher);
}

void
upload_init(struct upload *self)
{
    *self = (struct upload){ .fd = -1 };
}

void
upload_fini(struct upload *self)
{
    bytes_free(&self->buffer);
    if (self->fd >= 0)
        disk->close(self->fd);
    self->fd = -1;
}

static enum outcome
open_temporary(struct upload *self, const char *directory, struct report *report)
{
    if (encrypts && RAND_bytes(self->key, sizeof self->key) != 1)
        return report_set(report, RETRY, CAUSE_IO, "the system has no random bytes for a key");
    self->fd = disk->openat(AT_FDCWD, directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (self->fd >= 0)
        return DONE;
    return report_errno(report, errno, "%s: cannot keep an upload there", directory);
}

static enum outcome
check_space(const struct upload *self, const char *directory, struct report *report)
{
    const uint64_t left = self->expected > self->stored ? self->expected - self->stored : 0;
    const uint64_t wanted = left > self->buffer.length ? left : self->buffer.length;
    struct statvfs space;

    if (disk->space(self->fd, &space) != 0 ||
        (uint64_t) space.f_bavail * space.f_frsize >= wanted + RESERVE_BYTES)
        return DONE;
    return report_set(report, RETRY, CAUSE_NO_SPACE,
        "%s: no room for an upload of %" PRIu64 " bytes", directory, self->stored + wanted);
}

enum outcome
upload_store(struct upload *self, const char *directory, struct report *report)
{
    enum outcome outcome = self->fd < 0 ? open_temporary(self, directory, report) : DONE;

    if (outcome == DONE)
        outcome = check_space(self, directory, report);
    if (outcome != DONE)
        return outcome;
    apply_key(self, self->stored, self->buffer.at, self->buffer.length);
    if (disk_write_all(self->fd, self->buffer.at, self->buffer.length, (off_t) self->stored) != 0) {
        outcome = report_errno(report, errno, "%s: cannot keep an upload there", directory);
        apply_key(self, self->stored, self->buffer.at, self->buffer.length);
        return outcome;
    }
    self->stored += self->buffer.length;
    self->buffer.length = 0;
    return DONE;
}

enum outcome
upload_spool(struct upload *self, const char *directory, struct report *report)
{
    return self->buffer.length < SPOOL_BYTES ? DONE : upload_store(self, directory, report);
}

ssize_t
upload_read(const struct upload *self, uint64_t offset, void *into, size_t capacity)
{
    ssize_t got = 0;
    uint64_t skipped;
    size_t length;

    if (offset < self->stored && capacity > 0) {
        length = self->stored - offset < capacity ? (size_t) (self->stored - offset) : capacity;
        got = disk_read_all(self->fd, into, length, (off_t) offset);
        apply_key(self, offset, into, got > 0 ? (size_t) got : 0);
        if (got < (ssize_t) length)
            return got;
    }
    skipped = offset + (uint64_t) got - self->stored; /* of the buffer */
    if ((size_t) got == capacity || skipped >= self->buffer.length)
        return got;
    length = self->buffer.length - (size_t) skipped;
    length = length < capacity - (size_t) got ? length : capacity - (size_t) got;
    memcpy((char *) into + got, self->buffer.at + skipped, length);
    return got + (ssize_t) length;
}

ssize_t
upload_more(void *upload, void *into, size_t capacity)
{
    struct upload *self = upload;
    const ssize_t got = upload_read(self, self->read, into, capacity);

    if (got > 0)
        self->read += (uint64_t) got;
    return got;
}

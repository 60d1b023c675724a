#include "base/content_hash.h"

#include "base/memory.h"
#include "base/mtime.h"

/* The EVP interface loads providers in every command, and allocates for every small file. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

struct content_hash {
    SHA256_CTX state;
};

void
content_hash_of(struct view content, uint8_t hash[CONTENT_HASH_BYTES])
{
    SHA256_CTX state;

    SHA256_Init(&state);
    SHA256_Update(&state, content.at, content.length);
    SHA256_Final(hash, &state);
}

struct view
content_hash_view(const uint8_t hash[CONTENT_HASH_BYTES])
{
    static const uint8_t unknown[CONTENT_HASH_BYTES];
    const bool is_known = memcmp(hash, unknown, sizeof unknown) != 0;

    return (struct view){ (const char *) hash, is_known ? CONTENT_HASH_BYTES : 0 };
}

void
content_hash_from(uint8_t hash[CONTENT_HASH_BYTES], struct view bytes)
{
    if (bytes.length == CONTENT_HASH_BYTES)
        memcpy(hash, bytes.at, CONTENT_HASH_BYTES);
    else
        memset(hash, 0, CONTENT_HASH_BYTES);
}

/* ---- pieces ------------------------------------------------------------------------------ */

struct content_hash *
content_hash_new(void)
{
    struct content_hash *self = memory_new(sizeof *self);

    SHA256_Init(&self->state);
    return self;
}

void
content_hash_free(struct content_hash **self)
{
    free(*self);
    *self = NULL;
}

void
content_hash_copy(struct content_hash *into, const struct content_hash *self)
{
    *into = *self;
}

void
content_hash_add(struct content_hash *self, const void *bytes, size_t length)
{
    SHA256_Update(&self->state, bytes, length);
}

bool
content_hash_take(void *hash, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    content_hash_add(hash, bytes, length);
    return true;
}

void
content_hash_result(const struct content_hash *self, uint8_t hash[CONTENT_HASH_BYTES])
{
    SHA256_CTX state = self->state;

    SHA256_Final(hash, &state);
}

bool
content_hash_is(const struct content_hash *self, const uint8_t wanted[CONTENT_HASH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_result(self, hash);
    return memcmp(hash, wanted, sizeof hash) == 0;
}

/* ---- versions ---------------------------------------------------------------------------- */

bool
fingerprint_is_known(const struct fingerprint *self)
{
    return content_hash_view(self->hash).length > 0;
}

bool
fingerprint_covers(const struct fingerprint *self, uint64_t size, uint64_t mtime_ns)
{
    return fingerprint_is_known(self) && size <= self->size &&
        mtime_is_near(mtime_ns, self->mtime_ns);
}

bool
fingerprint_fits(const struct fingerprint *self, uint64_t size, uint64_t mtime_ns)
{
    return size == self->size && fingerprint_covers(self, size, mtime_ns);
}

struct view
fingerprint_view(const struct fingerprint *self)
{
    return (struct view){ (const char *) self, fingerprint_is_known(self) ? sizeof *self : 0 };
}

struct fingerprint
fingerprint_from(struct view bytes)
{
    struct fingerprint self = { .size = 0 };

    if (bytes.length == sizeof self)
        memcpy(&self, bytes.at, sizeof self);
    return self;
}

uint64_t
read_version(uint64_t size, uint64_t mtime_ns)
{
    const uint64_t both[] = { size, mtime_ns };
    const uint64_t version = XXH3_64bits(both, sizeof both);

    return version ? version : 1;
}

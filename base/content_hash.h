#ifndef BASE_CONTENT_HASH_H
#define BASE_CONTENT_HASH_H

/*
 * content_hash - SHA-256 (FIPS 180-4) of the content of a file, as `sha256sum` computes it.
 *
 * Size and time may show that two files differ. Only the hash shows that two files are equal.
 */

#include "base/view.h"

#include <stdbool.h>
#include <stdint.h>

enum { CONTENT_HASH_BYTES = 32 };

void content_hash_of(struct view content, uint8_t hash[CONTENT_HASH_BYTES]);
/* A hash of zeros is unknown. Its view is empty, and a view of another length gives zeros. */
struct view content_hash_view(const uint8_t hash[CONTENT_HASH_BYTES]);
void content_hash_from(uint8_t hash[CONTENT_HASH_BYTES], struct view);

/* The hash of content that arrives in pieces. More pieces may follow a result. */
struct content_hash;

struct content_hash *content_hash_new(void);
void content_hash_free(struct content_hash **);
void content_hash_copy(struct content_hash *into, const struct content_hash *);
void content_hash_add(struct content_hash *, const void *bytes, size_t length);
/* Like content_hash_add(), but as a callback for knarr_get(). Always returns true. */
bool content_hash_take(void *hash, const void *bytes, size_t length, uint64_t size);
void content_hash_result(const struct content_hash *, uint8_t hash[CONTENT_HASH_BYTES]);
bool content_hash_is(const struct content_hash *, const uint8_t wanted[CONTENT_HASH_BYTES]);

/* One version of a file, as the catalog has recorded the version. */
struct fingerprint {
    uint64_t size, mtime_ns;
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: unknown */
};

bool fingerprint_is_known(const struct fingerprint *);
/* True if the hash is known, and size and time show no difference. */
bool fingerprint_fits(const struct fingerprint *, uint64_t size, uint64_t mtime_ns);
/*
 * Return true if a file with this size and time must have the recorded hash, so that other bytes
 * are damage. An edit would have changed the time, or made the file longer.
 */
bool fingerprint_covers(const struct fingerprint *, uint64_t size, uint64_t mtime_ns);
/* For messages inside the server. The view of an unknown fingerprint is empty. */
struct view fingerprint_view(const struct fingerprint *);
struct fingerprint fingerprint_from(struct view);

/*
 * Return a number, never 0, that identifies a version of a file and is equal for all its copies.
 * The time of a write has nanoseconds, so two writes differ unless a client gives both the same
 * time.
 */
uint64_t read_version(uint64_t size, uint64_t mtime_ns);

#endif

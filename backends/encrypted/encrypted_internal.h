#ifndef BACKENDS_ENCRYPTED_ENCRYPTED_INTERNAL_H
#define BACKENDS_ENCRYPTED_ENCRYPTED_INTERNAL_H

/*
 * encrypted_internal - what the files of the encrypting backend share. Read encrypted.h first.
 *
 *     encrypted.c        the struct backend_kind; sizes; attributes
 *     encrypted_put.c    PUT: encrypts or decrypts the arriving bytes
 *     encrypted_read.c   read
 */

#include "backends/backend.h"
#include "backends/encrypted/encrypted.h"
#include "base/crypto/cipher.h"
#include "base/crypto/cipher_pool.h"

enum {
    SPARES_MAX = 8,
    CACHED_MAX = 32,
    VERIFIED_MAX = 1024,
    ENCRYPTED_TRIES = 16, /* attempts to read a file that is replaced again and again */
};

/* A decrypted file that is read in pieces. */
struct cached_file {
    uint64_t id;
    struct bytes plain;
};

struct backend {
    char *name;
    struct encrypted_args args;
    struct backend *inner;
    struct pool *pool;              /* or NULL */
    struct waiter *whole_file_lock; /* a lock for reads that need a whole large file */
    bool is_reader;
    unsigned pooled_reads;           /* that wait for the encryption pool */
    struct bytes spares[SPARES_MAX]; /* buffers for the next reads */
    unsigned spare_count;
    struct cached_file cached[CACHED_MAX]; /* the oldest first */
    size_t cached_count;
    /* Large files that are encrypted as a whole and were authenticated to the end. */
    uint64_t verified[VERIFIED_MAX];
    unsigned verified_next;
};

static inline struct blocking
encrypted_inner(const struct backend *self, struct fiber *fiber)
{
    return (struct blocking){ self->args.kind, self->inner, fiber };
}

/* Return the path that selects a file's account. `owner` is from the request, or NULL. */
const char *encrypted_owner(const struct backend *, const char *path, const char *owner);

/* Turn stored attributes into plain attributes. They may be NULL. */
void encrypted_plain_attributes(const struct backend *, const char *owner, struct attributes *);
/* Return true for a file that identifies the place (backends/place/place.h), and stays plain. */
bool encrypted_is_marker(const char *path);
/* Return true if the stored size shows that the file is plain, however it begins. */
bool encrypted_is_known_plain(const struct backend *, const struct reading *,
    const struct entry *stored);

/*
 * Change the stored size in the entry to the plain size. CONFLICT: the file was replaced.
 * `is_outdated` may be NULL.
 */
enum outcome encrypted_plain_size(struct backend *, struct fiber *, const char *path,
    uint64_t ahead_key, bool *is_outdated, struct entry *, struct report *);

/* Read at most `length` stored bytes, without decryption. */
enum outcome encrypted_read_raw(struct backend *, struct fiber *, const struct reading *,
    uint64_t offset, void *into, size_t length, size_t *got, struct entry *, struct report *);

enum outcome encrypted_change(struct backend *, struct fiber *, const struct change *,
    struct report *);
enum outcome encrypted_begin(struct backend *, struct upload *, struct report *);
enum outcome encrypted_write(struct backend *, struct upload *, struct view, struct report *);
enum outcome encrypted_finish(struct backend *, struct upload *, struct report *);
void encrypted_drop(struct backend *, struct draft *);
enum outcome encrypted_read(struct backend *, struct fiber *, struct reading *, struct report *);
void encrypted_wipe(struct bytes *plain);  /* erase and free */
void encrypted_wipe_all(struct backend *); /* drop all decrypted bytes */

#endif

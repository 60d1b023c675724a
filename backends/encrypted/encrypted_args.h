#ifndef BACKENDS_ENCRYPTED_ENCRYPTED_ARGS_H
#define BACKENDS_ENCRYPTED_ENCRYPTED_ARGS_H

/* encrypted_args - how a place encrypts its files; see encrypted.h. */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

/* Stands for the keys in the check of a place, because a backup has no key. */
struct key_holder {
    /* DONE: a key decrypts the file with this header. REFUSED: no key does. */
    enum outcome (*open)(struct key_holder *, const char *path, struct view header,
        bool *is_retired, struct report *);
    struct view guard; /* an encrypted empty file */
};

struct encrypted_args {
    const struct backend_kind *kind; /* the wrapped kind, which stores the files */
    struct keys *keys;               /* NULL: no encryption anywhere */
    struct key_holder *holder;       /* instead of keys; or NULL */
    const char *owner;      /* all files belong to this path's account; NULL: by their own path */
    bool is_plain;          /* files arrive encrypted, but are stored unencrypted here */
    bool allows_other;      /* also accept files with different or no encryption */
    uint64_t segments_from; /* larger files can be read in parts; at least SEGMENTS_MIN */
    /* Return true if the path's content is recorded with this size and time. May be NULL. */
    bool (*is_recorded)(void *records, const char *path, uint64_t size, uint64_t mtime_ns);
    void *records;
};

static inline bool
is_encrypting(const struct encrypted_args *args)
{
    return (args->keys || args->holder) && !args->is_plain;
}

#endif

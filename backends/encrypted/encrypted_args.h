#ifndef BACKENDS_ENCRYPTED_ENCRYPTED_ARGS_H
#define BACKENDS_ENCRYPTED_ENCRYPTED_ARGS_H

/*
 * encrypted_args - the options of the encrypting backend (encrypted.h): which keys a place uses,
 * and which files it accepts. They are a part of struct backend_args.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

/*
 * A backup has no keys, but must check that the files in its place are encrypted with the server's
 * (backends/place/place.h). It asks the server through this struct.
 */
struct key_holder {
    /* DONE: a key decrypts the file with this header. REFUSED: no key does. */
    enum outcome (*open)(struct key_holder *, const char *path, struct view header,
        bool *is_retired, struct report *);
    struct view guard; /* an encrypted empty file, to be stored as PLACE_GUARD */
};

struct encrypted_args {
    const struct backend_kind *kind; /* the wrapped kind, which stores the files */
    struct keys *keys;               /* NULL: no encryption anywhere */
    struct key_holder *holder;       /* instead of keys; or NULL */
    /* Encrypt all files with the key of this path's account; NULL: each by its own path. */
    const char *owner;
    bool is_plain;          /* files arrive encrypted, but are stored unencrypted here */
    bool allows_other;      /* also accept files with different or no encryption */
    uint64_t segments_from; /* larger files can be read in parts; at least SEGMENTS_MIN */
    /*
     * Return true if the path's row has this size and time, which shows that the stored file is
     * plain. It gets `records` as its first argument. May be NULL.
     */
    bool (*is_recorded)(void *records, const char *path, uint64_t size, uint64_t mtime_ns);
    void *records;
};

static inline bool
is_encrypting(const struct encrypted_args *args)
{
    return (args->keys || args->holder) && !args->is_plain;
}

#endif

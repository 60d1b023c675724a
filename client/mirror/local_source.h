#ifndef CLIENT_MIRROR_LOCAL_SOURCE_H
#define CLIENT_MIRROR_LOCAL_SOURCE_H

/*
 * local_source - reads a local file or standard input, and uploads it. The commands and the copy of
 * a tree use it.
 *
 * A regular file is read through base/disk, which skips its holes. Anything else may be a pipe, and
 * gets a plain read().
 *
 * Another program may write to a regular file during the read. Unless local_stamp() shows that the
 * file is unchanged, a second read must give the same bytes. Else the upload ends before its last
 * bytes, so the server keeps the earlier version. A file that only grows passes this check.
 */

#include "base/content_hash.h"
#include "client/knarr.h"
#include "client/mirror/frontend.h"
#include "client/put.h"
#include "client/tree/local.h"

#include <stdatomic.h>
#include <xxhash.h>

struct local_source {
    const char *name;
    int fd;
    int error; /* errno of the failed read, or 0 */
    /* KNARR_SIZE_UNKNOWN unless a large regular file: files in /proc and /sys have wrong sizes */
    uint64_t size;
    struct stat found;   /* of a regular file with a name, before the first read; else zeros */
    uint64_t stamp;      /* local_stamp() before the first read; 0: the stamp may miss a write */
    off_t start, offset; /* of the first byte and the next byte */
    XXH3_state_t *sum;   /* of the bytes between these two; NULL unless a regular file */
    bool is_torn;        /* the file has changed during the read, so the upload fails */
    const atomic_bool *is_cancelled; /* by another thread; or NULL */
    const struct frontend *frontend; /* set it before you send the file, or read it whole */
    struct put_terms terms;
    /* Or NULL. Is asked before the last bytes leave, perhaps repeatedly. False makes the file torn. */
    bool (*confirm)(void *context);
    void *context;
    struct content_hash *hash; /* of the bytes so far, after source_starts_with(); else NULL */
};

/* Open a file.  "-" is standard input.  False: see errno; a directory is EISDIR. */
bool source_open(struct local_source *, const char *name);
/* Open only a regular file, and follow no link. */
bool source_open_in_tree(struct local_source *, struct tree_file);
/* Read an open file from its start. No second read checks it while it keeps its present stamp. */
bool source_open_settled(struct local_source *, const char *name, int fd);
void source_close(struct local_source *);

/*
 * Read the rest of the content.  The caller frees the result.  NULL: an error, or too much for a
 * batch (client/batch.h).
 */
void *source_read_small(struct local_source *, size_t *length);

/* Read the first `size` bytes. True if these bytes have the hash, which is in hexadecimal. */
bool source_starts_with(struct local_source *, uint64_t size, const char *hash);
/* After that call, write the hash of all bytes that we have read so far. */
enum { SOURCE_HASH_BYTES = 2 * CONTENT_HASH_BYTES + 1 };
void source_print_hash(const struct local_source *, char text[SOURCE_HASH_BYTES]);

/*
 * If the server's file is the start of this large one, read past that part, turn the options into
 * an append, and return true.  We only know the file's record, from which its bytes may differ.  So
 * the append counts only if its receipt has the hash of the whole local file.
 */
bool source_skip_stored(struct local_source *, struct knarr *, const char *uri,
    struct knarr_write_options *);

/* Send the whole content.  An error of the local file becomes the result's reason. */
enum knarr_outcome source_put(struct local_source *, struct knarr *, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);

/*
 * Send only the new bytes if the server's file is the start of this file, by its recorded hash.
 * Otherwise send the whole content.
 */
enum knarr_outcome source_put_grown(struct local_source *, struct knarr *, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);

#endif

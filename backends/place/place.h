#ifndef BACKENDS_PLACE_PLACE_H
#define BACKENDS_PLACE_PLACE_H

/*
 * place - inspects and writes the files at the top of a place that say whose it is, and whether it
 * is encrypted. The server does this for the primary at a start, and each backup for its own place.
 *
 *     /.knarr-place        the *marker*, which names the owner (marker.h)
 *     /.knarr-place-seq    on the primary: its highest seq (actors/journal/primary/rollback.c)
 *     /.knarr-seq          in a bucket: the highest seq, of a primary or a backup (seq_name.h)
 *     /.knarr-kit-KEY      on a backup: the recovery kit for a root key (actors/encryption/kit.h)
 *     /backend_meta.json   the *guard*, as in OpenViking: a file without content that is stored
 *                          like all others, and so shows whether they are encrypted, and how
 *
 * Backend kinds that lose their files at a restart have no marker.
 */

#include "backends/place/marker.h"

#define PLACE_GUARD "/backend_meta.json"
#define PLACE_PROBE "/" INTERNAL_PREFIX "-doctor" /* begins the names of test files */
#define REDIRECTED_DIRECTORY "/" INTERNAL_PREFIX "-kept"
#define RETAINED_DIRECTORY "/" INTERNAL_PREFIX "-retained" /* see actors/journal/feed/retained.h */
#define PLACE_SEQ PLACE_MARKER "-seq"
/* The name of a number in the catalog: PLACE_SEQ has at least that seq. */
#define PRIMARY_SEQ "primary_seq"

#define KIT_PREFIX INTERNAL_PREFIX "-kit-"
enum { KIT_PATH_BYTES = sizeof KIT_PREFIX + 17, KIT_BYTES_MAX = 3 << 20 };
const char *kit_path(char path[KIT_PATH_BYTES], uint64_t key_id);

/*
 * A backup stores the content of a redirected file in REDIRECTED_DIRECTORY, under a *content id*,
 * which is usually the seq of the write. The server asks for it by redirected_path(). The name of
 * the stored file has a suffix, too.
 */
enum { REDIRECTED_PATH_BYTES = 40 };
#define CONTENT_ID_GENERATED (UINT64_C(1) << 62) /* ids from here on are made up, and are no seqs */
const char *redirected_path(char path[REDIRECTED_PATH_BYTES], uint64_t content_id);
uint64_t redirected_id(struct view path); /* with or without a suffix; 0: any other path */

/* Whether the files are encrypted: according to the guard or, without a guard, to all files. */
enum place_encryption { ENCRYPTION_UNKNOWN, ENCRYPTION_NONE, ENCRYPTION_ALL, ENCRYPTION_MIXED };

struct place {
    struct marker marker;
    bool is_empty; /* has only knarr's own files and the files that systems put on every disk */
    bool has_seq;  /* a primary with a complete PLACE_SEQ, or with a name in its stead */
    uint64_t seq;  /* from these */
    enum place_encryption encryption;
    bool has_other_key; /* encrypted with an unknown key */
    bool has_old_guard; /* encrypted with a retired root key */
};

/* Inspect a place without changing it. */
enum outcome place_inspect(const struct backend_kind *, const struct backend_args *, struct place *,
    struct report *);
/* Open the place, and read only the marker and its seq. */
enum outcome place_read_marker(const struct backend_kind *, const struct backend_args *,
    struct marker *, struct report *);
/* Open the place, and read one file. A missing one counts as empty. */
enum outcome place_read_file(const struct backend_kind *, const struct backend_args *,
    const char *path, size_t most_bytes, struct bytes *file, struct report *);
/* Lock the directory of a backup until the handle closes. RETRY: another handle has the lock. */
enum outcome place_lock(const struct backend_kind *, struct backend *, const struct backend_args *,
    struct report *);
/*
 * Check that a key decrypts the file with this header, like key_holder.open in
 * backends/encrypted/encrypted_args.h. Uses the keys if `encrypted_args` has them, and else their
 * holder.
 */
enum outcome place_try_keys(const struct encrypted_args *, const char *path, struct view header,
    bool *is_retired, struct report *);

/*
 * Write the marker with the fields of `wanted`. If `wanted` has no id, the place keeps its id or
 * gets a new id. If `wanted` is NULL, the place only needs an id. RETRY if another process uses the
 * directory. After a failure, `place` has no id. With `must_exist`, the place must already have
 * the id of `wanted`.
 *
 * If the guard is missing or differs from the configuration, all files are inspected. The place
 * gets the configured guard only if the files match the configuration, or no file shows whether it
 * is encrypted. That can take long, so the fiber, if there is one, pauses after each file.
 */
enum outcome place_mark(const struct backend_kind *, struct fiber *, const struct backend_args *,
    const struct marker *wanted, struct place *, struct report *);

/* Report that the place no longer has the expected marker. Returns RETRY. */
enum outcome place_report_replaced(const struct backend_args *, struct report *);

/* True for a name that systems or knarr put at the top of every place. */
bool place_is_own_name(const char *name);

/*
 * Check how the files are encrypted against the configuration. REFUSED explains the problem and the
 * solution.
 */
enum outcome place_check_encryption(const struct place *, const struct backend_args *,
    struct report *);
/* Returns REFUSED: the place has plain files, and should have encrypted files. */
enum outcome place_refuse_plain(const struct backend_args *, struct report *);

/* place_encryption.c: find out from all its files whether a place without a guard is encrypted. */
enum outcome place_find_encryption(const struct backend_kind *, struct backend *, struct fiber *,
    const struct backend_args *, struct place *, struct report *);

#endif

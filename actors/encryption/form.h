#ifndef ACTORS_ENCRYPTION_FORM_H
#define ACTORS_ENCRYPTION_FORM_H
/*
 * form - converts hashes, attributes and small content to and from the *form* in which a place
 * stores them: plain, or encrypted with a certain key and layout. stream.h does the same for
 * content of any size.
 *
 * A backup has no key, and a plain hash would confirm a guess of the content. So an encrypted
 * backup knows a version only by a keyed hash (docs/reference/manifest.md). That hash also covers
 * the root key, the account and the layout. A copy with the same keyed hash is thus right as it is,
 * and a new key makes every copy outdated.
 *
 * Each `path` is the client's path of the file, and selects the key of the account.
 */
#include "backends/backend.h"
#include "transport/body.h"

struct conf;
struct conf_backend;

struct form {
    struct keys *keys; /* of the workspace, not held; or NULL */
    bool encrypts;
    uint64_t segments_from; /* bytes; UINT64_MAX: only OpenViking's layout */
};

struct form form_of(const struct conf *, unsigned backup);
struct form form_of_place(const struct backend_args *);
struct form form_keyed(const struct conf *); /* encrypts, if the workspace has keys */
struct form form_plain(struct keys *);       /* decrypts, if there are keys */

/* ---- files ---- */

/* Return the most bytes that content of this size needs in any form. */
uint64_t form_size_max(uint64_t plain_bytes);
/* Return true if a file with these first bytes has the current key and an allowed layout. */
bool form_fits(const struct form *, const char *path, struct view header);
/* Return true if files may have a retired key, or a layout that the configuration now forbids. */
bool form_may_be_outdated(const struct conf *);
/*
 * Find the form of a backup's copy from its first bytes, and change the stored `size` to the size
 * of the content. False: the copy should be encrypted, but its header or its size is wrong.
 */
bool form_examine_copy(const struct conf *, const struct conf_backend *, struct view first,
    bool *is_encrypted, uint64_t *size);
/* Convert the content of a small file. False: no key decrypts the bytes, and `stored` is empty. */
bool form_content(const struct form *, const char *path, const struct body *, bool is_encrypted,
    struct body *stored);

/* ---- rows ---- */

/* Replace the SHA-256 of the content by the hash for the backup. An unknown hash stays unknown. */
void form_hash(const struct form *, const char *path, struct fingerprint *);
/* Make the keyed hashes of all root keys and layouts, for `n` from 0 on. False: there are no more. */
bool form_nth_keyed_hash(struct keys *, unsigned n, const char *path,
    const uint8_t plain[CONTENT_HASH_BYTES], uint8_t keyed[CONTENT_HASH_BYTES]);
/*
 * Turn a keyed hash back into the SHA-256. Only the row's MAC can show which root key has made
 * the hash, so check that first. False: only the content can tell its SHA-256.
 */
bool form_decrypt_hash(struct keys *, unsigned root, const char *path,
    uint8_t hash[CONTENT_HASH_BYTES]);
/* Return true if `recorded` stands for this SHA-256 in any form. The keys may be NULL. */
bool form_recognizes(struct keys *, const char *path, const uint8_t plain[CONTENT_HASH_BYTES],
    struct view recorded);
/* Return new keys with only the root key that gives this SHA-256 the keyed hash; or NULL. */
struct keys *form_keys_of_hash(struct keys *, const char *path,
    const uint8_t plain[CONTENT_HASH_BYTES], struct view keyed);
void form_free_keys(struct keys **); /* from form_keys_of_hash() */
/* Convert attributes of either form. */
void form_attributes(const struct form *, const char *path, struct view, struct attributes *stored);
/*
 * Return the label of plain attributes: a short hash, by which a backup compares them without a
 * key.
 */
uint64_t form_label(const struct form *, const char *path, struct view plain);

/* ---- the guard: an empty file that shows the form and the key of its place ---- */

/* Append the content of a new guard. */
void form_make_guard(const struct form *, struct bytes *guard);
/*
 * Read the guard of a backup. REFUSED: the guard is encrypted, and the settings or keys do not fit.
 */
enum outcome form_check_guard(const struct conf *, unsigned backup, struct blocking stored,
    struct report *);

#endif

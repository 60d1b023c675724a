#ifndef ACTORS_ENCRYPTION_FORM_H
#define ACTORS_ENCRYPTION_FORM_H
/*
 * form - rows and content as one backup stores them.
 *
 * A backup has no key, and a plain hash would confirm a guess of the content. So an encrypted
 * backup knows a version only by a keyed hash (docs/reference/manifest.md). That hash also covers the root
 * key, the account and the layout. A copy with the same keyed hash is thus right as it is, and a new
 * key makes every copy outdated.
 */
#include "base/attributes.h"
#include "base/content_hash.h"
#include "base/crypto/cipher.h"
#include "transport/body.h"

struct conf;

struct form {
    struct keys *keys; /* of the workspace, held by the configuration; or NULL */
    bool encrypts;
    uint64_t segments_from; /* bytes */
};

struct form form_of(const struct conf *, unsigned backup);
struct form form_keyed(const struct conf *); /* encrypts, if the workspace has keys */
enum cipher_layout form_layout(const struct form *, uint64_t size);
/* True if a file with these first bytes has the newest key and an allowed layout. */
bool form_fits(const struct form *, const char *path, struct view header);

/* Replace the SHA-256 of the content by the hash for the backup. An unknown hash stays unknown. */
void form_hash(const struct form *, const char *path, struct fingerprint *);
/* True if `recorded` stands for this SHA-256 in any form, also with a retired key. No keys: NULL. */
bool form_recognizes(struct keys *, const char *path, const uint8_t plain[CONTENT_HASH_BYTES],
    struct view recorded);
/* Convert plain attributes. Returns their label for an ITEM. */
uint64_t form_attributes(const struct form *, const char *path, struct view plain,
    struct attributes *);
/* Convert the content of a small file. False: the bytes cannot be decrypted. */
bool form_content(const struct form *, const char *path, const struct body *, bool is_encrypted,
    struct body *stored);

#endif

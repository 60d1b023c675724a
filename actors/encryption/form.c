#include "actors/encryption/form.h"

#include "backends/encrypted/encrypted.h"
#include "backends/place/place.h"
#include "base/crypto/cipher.h"
#include "base/names/path.h"
#include "conf/conf.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#define HASH_ACCOUNT "/manifest" /* no real account has a slash */

struct form
form_keyed(const struct conf *conf)
{
    return (struct form){ conf->keys, conf->keys != NULL,
        conf->encrypts_whole ? UINT64_MAX : conf->segments_from };
}

struct form
form_of(const struct conf *conf, unsigned backup)
{
    struct form form = form_keyed(conf);

    form.encrypts &= backup < conf->backup_count ? conf->backups[backup].is_encrypted
                                                 : conf->primary.is_encrypted;
    return form;
}

struct form
form_of_place(const struct backend_args *args)
{
    const struct encrypted_args *encrypted = &args->encrypted;

    return (struct form){ encrypted->keys, is_encrypting(encrypted), encrypted->segments_from };
}

struct form
form_plain(struct keys *keys)
{
    return (struct form){ .keys = keys };
}

/* ---- files --------------------------------------------------------------------------------- */

uint64_t
form_size_max(uint64_t plain_bytes)
{
    return cipher_encrypted_size(LAYOUT_SEGMENTS, plain_bytes);
}

bool
form_fits(const struct form *self, const char *path, struct view header)
{
    struct file_key key = { .root = 0 };
    struct report ignored;
    const bool fits = header.length >= CIPHER_HEADER &&
        file_key_unwrap(self->keys, path, header.at, &key, &ignored) == DONE && key.root == 0 &&
        (key.layout == LAYOUT_WHOLE || self->segments_from != UINT64_MAX);

    file_key_erase(&key);
    return fits;
}

bool
form_may_be_outdated(const struct conf *conf)
{
    return conf->keys && (keys_count(conf->keys) > 1 || conf->encrypts_whole);
}

bool
form_examine_copy(const struct conf *conf, const struct conf_backend *backup, struct view first,
    bool *is_encrypted, uint64_t *size)
{
    struct report ignored;

    *is_encrypted =
        conf->keys && (conf->allows_plain ? cipher_is_encrypted(first) : backup->is_encrypted);
    return !*is_encrypted || cipher_plain_size(first, *size, size, &ignored) == DONE;
}

bool
form_content(const struct form *self, const char *path, const struct body *content,
    bool is_encrypted, struct body *stored)
{
    struct bytes converted = { NULL, 0, 0 };
    struct report ignored;
    bool is_done = true;

    if (is_encrypted == self->encrypts) {
        body_share(stored, content);
        return true;
    }
    if (self->encrypts)
        cipher_encrypt(self->keys, path, body_view(content), &converted);
    else
        is_done = self->keys &&
            cipher_decrypt(self->keys, path, body_view(content), &converted, &ignored) == DONE;
    body_take(stored, &converted);
    return is_done;
}

/* ---- rows ---------------------------------------------------------------------------------- */

/* A keyed hash that begins with these bytes cannot be decrypted: see key_hash(). */
static const uint8_t one_way[4] = { 0 };

/* Encrypt or decrypt a hash in place, with a key for the layout and the account. */
static void
crypt_hash(struct keys *keys, unsigned root, bool is_large_whole, const char *path, bool encrypts,
    uint8_t hash[CONTENT_HASH_BYTES])
{
    const struct view account = keys_account(path);
    uint8_t key[KEY_BYTES], text[1 + NAME_BYTES_MAX] = { is_large_whole }, own[KEY_BYTES];
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    int length;

    memcpy(text + 1, account.at, account.length);
    keys_derive(keys, root, view_of(HASH_ACCOUNT), key);
    if (!context || !HMAC(EVP_sha256(), key, sizeof key, text, 1 + account.length, own, NULL) ||
        !EVP_CipherInit_ex(context, EVP_aes_256_ecb(), NULL, own, NULL, encrypts) ||
        !EVP_CIPHER_CTX_set_padding(context, 0) ||
        !EVP_CipherUpdate(context, hash, &length, hash, CONTENT_HASH_BYTES))
        memory_exhausted();
    EVP_CIPHER_CTX_free(context);
    explicit_bzero(key, sizeof key);
    explicit_bzero(own, sizeof own);
}

/*
 * Replace a SHA-256 by its keyed hash. ECB is right here: both halves of a SHA-256 are random, and
 * equal content must give an equal result. Decrypting with the wrong layout would silently give a
 * wrong hash, so the rare layout is marked, at the price of its first bytes.
 */
static void
key_hash(struct keys *keys, unsigned root, bool is_large_whole, const char *path,
    uint8_t hash[CONTENT_HASH_BYTES])
{
    crypt_hash(keys, root, is_large_whole, path, true, hash);
    if (is_large_whole)
        memcpy(hash, one_way, sizeof one_way);
}

bool
form_decrypt_hash(struct keys *keys, unsigned root, const char *path,
    uint8_t hash[CONTENT_HASH_BYTES])
{
    if (memcmp(hash, one_way, sizeof one_way) == 0)
        return false;
    crypt_hash(keys, root, false, path, false, hash);
    return true;
}

void
form_hash(const struct form *self, const char *path, struct fingerprint *version)
{
    if (self->encrypts && fingerprint_is_known(version))
        key_hash(self->keys, 0, self->segments_from == UINT64_MAX && version->size >= SEGMENTS_MIN,
            path, version->hash);
}

bool
form_nth_keyed_hash(struct keys *keys, unsigned n, const char *path,
    const uint8_t plain[CONTENT_HASH_BYTES], uint8_t keyed[CONTENT_HASH_BYTES])
{
    if (!keys || n / 2 >= keys_count(keys))
        return false;
    key_hash(keys, n / 2, n % 2, path, memcpy(keyed, plain, CONTENT_HASH_BYTES));
    return true;
}

/* Return the root key with which the plain hash has this keyed hash; or ROOTS_MAX. */
static unsigned
find_root(struct keys *keys, const char *path, const uint8_t plain[CONTENT_HASH_BYTES],
    struct view recorded)
{
    uint8_t keyed[CONTENT_HASH_BYTES];

    for (unsigned n = 0; form_nth_keyed_hash(keys, n, path, plain, keyed); n++)
        if (view_equal(content_hash_view(keyed), recorded))
            return n / 2;
    return ROOTS_MAX;
}

bool
form_recognizes(struct keys *keys, const char *path, const uint8_t plain[CONTENT_HASH_BYTES],
    struct view recorded)
{
    return view_equal(content_hash_view(plain), recorded) ||
        find_root(keys, path, plain, recorded) < ROOTS_MAX;
}

struct keys *
form_keys_of_hash(struct keys *keys, const char *path, const uint8_t plain[CONTENT_HASH_BYTES],
    struct view keyed)
{
    const unsigned root = find_root(keys, path, plain, keyed);

    return root < ROOTS_MAX ? keys_new_of_root(keys, root) : NULL;
}

void
form_free_keys(struct keys **keys)
{
    keys_free(keys);
}

void
form_attributes(const struct form *self, const char *path, struct view given,
    struct attributes *stored)
{
    attributes_fill(stored, given);
    if (self->encrypts)
        attributes_encrypt(self->keys, path, stored);
    else if (self->keys)
        attributes_decrypt(self->keys, path, stored);
}

uint64_t
form_label(const struct form *self, const char *path, struct view plain)
{
    struct fingerprint text = { .size = 0 };
    uint64_t label = 0;

    if (plain.length == 0)
        return 0;
    content_hash_of(plain, text.hash);
    form_hash(self, path, &text);
    for (size_t i = 0; i < sizeof label; i++)
        label = label << 8 | text.hash[i];
    return label;
}

/* ---- the guard ----------------------------------------------------------------------------- */

void
form_make_guard(const struct form *self, struct bytes *guard)
{
    if (self->encrypts)
        cipher_encrypt(self->keys, PLACE_GUARD, view_of(""), guard);
}

enum outcome
form_check_guard(const struct conf *conf, unsigned index, struct blocking stored,
    struct report *report)
{
    const struct conf_backend *backup = &conf->backups[index];
    char guard[CIPHER_OVERHEAD];
    struct reading reading = { .path = PLACE_GUARD, .into = guard, .length = sizeof guard };
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .encrypted = { .keys = conf->keys,
            .is_plain = !backup->is_encrypted,
            .allows_other = conf->allows_plain } };
    struct place place = { .encryption = ENCRYPTION_ALL };

    if (blocking_read(stored, &reading, report) != DONE ||
        !cipher_is_encrypted((struct view){ guard, reading.got }))
        return DONE;
    place.has_other_key =
        place_try_keys(&args.encrypted, PLACE_GUARD, (struct view){ guard, reading.got },
            &place.has_old_guard, report) != DONE;
    return place_check_encryption(&place, &args, report);
}

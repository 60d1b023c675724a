#include "actors/encryption/form.h"

#include "backends/encrypted/encrypted.h"
#include "base/names/path.h"
#include "conf/conf.h"

#include <openssl/hmac.h>

#define HASH_ACCOUNT "/manifest" /* no real account has a slash */

struct form
form_of(const struct conf *conf, unsigned backup)
{
    return (struct form){ conf->keys, conf->keys && conf->backups[backup].is_encrypted,
        conf->encrypts_whole ? UINT64_MAX : conf->segments_from };
}

enum cipher_layout
form_layout(const struct form *self, uint64_t size)
{
    return size >= self->segments_from ? LAYOUT_SEGMENTS : LAYOUT_WHOLE;
}

bool
form_fits(const struct form *self, const char *path, struct view header)
{
    struct file_key key = { .root = 0 };
    struct report untold;
    const bool fits = header.length >= CIPHER_HEADER &&
        file_key_unwrap(self->keys, path, header.at, &key, &untold) == DONE && key.root == 0 &&
        (key.layout == LAYOUT_WHOLE || self->segments_from != UINT64_MAX);

    file_key_erase(&key);
    return fits;
}

void
form_hash(const struct form *self, const char *path, struct fingerprint *version)
{
    const struct view account = keys_account(path);
    uint8_t key[KEY_BYTES], text[CONTENT_HASH_BYTES + 1 + NAME_BYTES_MAX];

    if (!self->encrypts || !fingerprint_is_known(version))
        return;
    memcpy(text, version->hash, CONTENT_HASH_BYTES);
    text[CONTENT_HASH_BYTES] = self->segments_from == UINT64_MAX && version->size >= SEGMENTS_MIN;
    memcpy(text + CONTENT_HASH_BYTES + 1, account.at, account.length);
    keys_derive(self->keys, 0, view_of(HASH_ACCOUNT), key);
    if (!HMAC(EVP_sha256(), key, sizeof key, text, CONTENT_HASH_BYTES + 1 + account.length,
            version->hash, NULL))
        memory_exhausted();
    explicit_bzero(key, sizeof key);
}

uint64_t
form_attributes(const struct form *self, const char *path, struct view plain,
    struct attributes *stored)
{
    struct fingerprint text = { .size = 0 };
    uint64_t label = 0;

    attributes_fill(stored, plain);
    if (plain.length == 0)
        return 0;
    if (self->encrypts)
        attributes_encrypt(self->keys, path, stored);
    content_hash_of(plain, text.hash);
    form_hash(self, path, &text);
    for (size_t i = 0; i < sizeof label; i++)
        label = label << 8 | text.hash[i];
    return label;
}

bool
form_content(const struct form *self, const char *path, const struct body *content,
    bool is_encrypted, struct body *stored)
{
    struct bytes converted = { NULL, 0, 0 };
    struct report untold;
    bool is_done = true;

    if (is_encrypted == self->encrypts) {
        body_share(stored, content);
        return true;
    }
    if (self->encrypts)
        cipher_encrypt(self->keys, path, body_view(content), &converted);
    else
        is_done = cipher_decrypt(self->keys, path, body_view(content), &converted, &untold) == DONE;
    body_take(stored, &converted);
    return is_done;
}

#include "actors/encryption/secrets.h"

#include "actors/encryption/mac.h"
#include "base/crypto/cipher.h"

#include <assert.h>

#define OWNER "/catalog"

struct secrets {
    struct keys *keys; /* held */
    bool encrypts;
};

struct secrets *
secrets_new(struct keys *keys, bool encrypts)
{
    const struct secrets secrets = { keys_hold(keys), encrypts };

    assert(keys || !encrypts);
    return keys ? memory_copy(&secrets, sizeof secrets) : NULL;
}

void
secrets_free(struct secrets **secrets)
{
    if (*secrets)
        keys_free(&(*secrets)->keys);
    free(*secrets);
    *secrets = NULL;
}

uint64_t
secrets_key_id(const struct secrets *self)
{
    return self && self->encrypts ? keys_id(self->keys, 0) : 0;
}

uint64_t
secrets_share(const struct secrets *self, struct view path, uint64_t seq)
{
    return mac_share(self->keys, path, seq);
}

void
secrets_encrypt(const struct secrets *self, struct view plain, struct attributes *stored)
{
    const bool encrypts = self && self->encrypts && plain.length > 0;
    struct bytes encrypted = { NULL, 0, 0 };

    if (encrypts)
        cipher_encrypt(self->keys, OWNER, plain, &encrypted);
    attributes_fill(stored, encrypts ? bytes_view(&encrypted) : plain);
    bytes_free(&encrypted);
}

void
secrets_decrypt(const struct secrets *self, struct view stored, struct attributes *plain)
{
    /* A plain hash may begin like an encrypted file, but is shorter. */
    const bool is_encrypted = stored.length > CIPHER_OVERHEAD && cipher_is_encrypted(stored);
    struct bytes decrypted = { NULL, 0, 0 };
    struct report ignored;

    if (is_encrypted && self)
        cipher_decrypt(self->keys, OWNER, stored, &decrypted, &ignored);
    attributes_fill(plain, is_encrypted ? bytes_view(&decrypted) : stored);
    bytes_free(&decrypted);
}

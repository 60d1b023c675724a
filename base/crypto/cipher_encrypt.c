/* cipher_encrypt - encrypts a file piece by piece, in either layout. */

#include "base/crypto/cipher_internal.h"

struct encryptor {
    struct file_key key;
    EVP_CIPHER_CTX *cipher; /* only for LAYOUT_WHOLE */
    uint64_t number;        /* of the next segment */
    size_t used;            /* plain bytes in `buffered` */
    /*
     * The last segment has a different nonce, and only encryptor_end() can tell which segment is
     * the last. So a full segment waits here until more bytes follow. NULL for LAYOUT_WHOLE.
     */
    char *buffered;
};

/* Prepare an encryptor that has its key. */
static struct encryptor *
prepare(struct encryptor *encryptor)
{
    if (encryptor->key.layout == LAYOUT_WHOLE)
        encryptor->cipher = cipher_algorithm(&encryptor->key, 0, true, true);
    else
        encryptor->buffered = memory_resize(NULL, SEGMENT_BYTES);
    return encryptor;
}

struct encryptor *
encryptor_new(struct keys *keys, const char *path, enum cipher_layout layout, struct bytes *out)
{
    struct encryptor *encryptor = memory_new(sizeof *encryptor);

    cipher_begin(keys, path, layout, &encryptor->key, out);
    return prepare(encryptor);
}

struct encryptor *
encryptor_new_repeatable(struct keys *keys, const char *path, enum cipher_layout layout,
    const uint8_t plain_hash[CONTENT_HASH_BYTES], struct bytes *out)
{
    struct encryptor *encryptor = memory_new(sizeof *encryptor);

    cipher_begin_derived(keys, path, layout, plain_hash, &encryptor->key, out);
    return prepare(encryptor);
}

static void
update(EVP_CIPHER_CTX *cipher, struct view plain, struct bytes *out)
{
    /* EVP_CipherUpdate takes an int as length. */
    while (plain.length > 0) {
        const size_t part = plain.length < INT32_MAX / 2 ? plain.length : INT32_MAX / 2;
        int length;

        if (EVP_CipherUpdate(cipher, (uint8_t *) bytes_more(out, part), &length,
                (const uint8_t *) plain.at, (int) part) != 1)
            memory_exhausted();
        out->length += part;
        plain.at += part;
        plain.length -= part;
    }
}

static void
finish(EVP_CIPHER_CTX **cipher, struct bytes *out)
{
    uint8_t *tag = (uint8_t *) bytes_more(out, CIPHER_TAG);
    int length;

    if (EVP_CipherFinal_ex(*cipher, tag, &length) != 1 ||
        EVP_CIPHER_CTX_ctrl(*cipher, EVP_CTRL_AEAD_GET_TAG, CIPHER_TAG, tag) != 1)
        memory_exhausted();
    out->length += CIPHER_TAG;
    EVP_CIPHER_CTX_free(*cipher);
    *cipher = NULL;
}

static void
encrypt_segment(struct encryptor *encryptor, struct view plain, bool is_last, struct bytes *out)
{
    EVP_CIPHER_CTX *cipher = cipher_algorithm(&encryptor->key, encryptor->number++, is_last, true);

    update(cipher, plain, out);
    finish(&cipher, out);
}

static void
add_segments(struct encryptor *encryptor, struct view plain, struct bytes *out)
{
    while (plain.length > 0) {
        size_t part = SEGMENT_BYTES - encryptor->used;

        if (part == 0) {
            encrypt_segment(encryptor, (struct view){ encryptor->buffered, SEGMENT_BYTES }, false,
                out);
            encryptor->used = 0;
        } else if (encryptor->used == 0 && plain.length > SEGMENT_BYTES) {
            encrypt_segment(encryptor, (struct view){ plain.at, SEGMENT_BYTES }, false, out);
            plain.at += SEGMENT_BYTES;
            plain.length -= SEGMENT_BYTES;
        } else {
            part = part < plain.length ? part : plain.length;
            memcpy(encryptor->buffered + encryptor->used, plain.at, part);
            encryptor->used += part;
            plain.at += part;
            plain.length -= part;
        }
    }
}

void
encryptor_add(struct encryptor *encryptor, struct view plain, struct bytes *out)
{
    if (encryptor->buffered)
        add_segments(encryptor, plain, out);
    else
        update(encryptor->cipher, plain, out);
}

void
encryptor_drop(struct encryptor **dropped)
{
    struct encryptor *encryptor = *dropped;

    if (!encryptor)
        return;
    if (encryptor->buffered)
        OPENSSL_cleanse(encryptor->buffered, SEGMENT_BYTES);
    free(encryptor->buffered);
    EVP_CIPHER_CTX_free(encryptor->cipher);
    file_key_erase(&encryptor->key);
    free(encryptor);
    *dropped = NULL;
}

void
encryptor_end(struct encryptor **ended, struct bytes *out)
{
    struct encryptor *encryptor = *ended;

    if (encryptor->buffered)
        encrypt_segment(encryptor, (struct view){ encryptor->buffered, encryptor->used }, true,
            out);
    else
        finish(&encryptor->cipher, out);
    encryptor_drop(ended);
}

void
cipher_encrypt(struct keys *keys, const char *path, struct view plain, struct bytes *out)
{
    struct encryptor *encryptor;

    bytes_more(out, plain.length + CIPHER_OVERHEAD);
    encryptor = encryptor_new(keys, path, LAYOUT_WHOLE, out);
    encryptor_add(encryptor, plain, out);
    encryptor_end(&encryptor, out);
}

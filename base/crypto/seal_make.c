#include "base/crypto/seal_internal.h"

struct sealing {
    struct seal_key key;
    EVP_CIPHER_CTX *cipher; /* only for SEAL_WHOLE */
    uint64_t number;        /* of the next segment */
    size_t used;            /* plain bytes in `held` */
    /*
     * The last segment has a different nonce, and only sealing_end() can tell which segment is the
     * last. So a full segment waits here until more bytes follow. NULL for SEAL_WHOLE.
     */
    char *held;
};

struct sealing *
sealing_new(struct keys *keys, const char *path, enum seal_layout layout, struct bytes *out)
{
    struct sealing *sealing = memory_new(sizeof *sealing);

    seal_begin(keys, path, layout, &sealing->key, out);
    if (layout == SEAL_WHOLE)
        sealing->cipher = seal_cipher(&sealing->key, 0, true, true);
    else
        sealing->held = memory_resize(NULL, SEGMENT_BYTES);
    return sealing;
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
    uint8_t *tag = (uint8_t *) bytes_more(out, SEAL_TAG);
    int length;

    if (EVP_CipherFinal_ex(*cipher, tag, &length) != 1 ||
        EVP_CIPHER_CTX_ctrl(*cipher, EVP_CTRL_AEAD_GET_TAG, SEAL_TAG, tag) != 1)
        memory_exhausted();
    out->length += SEAL_TAG;
    EVP_CIPHER_CTX_free(*cipher);
    *cipher = NULL;
}

static void
seal_segment(struct sealing *sealing, struct view plain, bool is_last, struct bytes *out)
{
    EVP_CIPHER_CTX *cipher = seal_cipher(&sealing->key, sealing->number++, is_last, true);

    update(cipher, plain, out);
    finish(&cipher, out);
}

static void
add_segments(struct sealing *sealing, struct view plain, struct bytes *out)
{
    while (plain.length > 0) {
        size_t part = SEGMENT_BYTES - sealing->used;

        if (part == 0) {
            seal_segment(sealing, (struct view){ sealing->held, SEGMENT_BYTES }, false, out);
            sealing->used = 0;
        } else if (sealing->used == 0 && plain.length > SEGMENT_BYTES) {
            seal_segment(sealing, (struct view){ plain.at, SEGMENT_BYTES }, false, out);
            plain.at += SEGMENT_BYTES;
            plain.length -= SEGMENT_BYTES;
        } else {
            part = part < plain.length ? part : plain.length;
            memcpy(sealing->held + sealing->used, plain.at, part);
            sealing->used += part;
            plain.at += part;
            plain.length -= part;
        }
    }
}

void
sealing_add(struct sealing *sealing, struct view plain, struct bytes *out)
{
    if (sealing->held)
        add_segments(sealing, plain, out);
    else
        update(sealing->cipher, plain, out);
}

void
sealing_drop(struct sealing **dropped)
{
    struct sealing *sealing = *dropped;

    if (!sealing)
        return;
    if (sealing->held)
        OPENSSL_cleanse(sealing->held, SEGMENT_BYTES);
    free(sealing->held);
    EVP_CIPHER_CTX_free(sealing->cipher);
    seal_forget(&sealing->key);
    free(sealing);
    *dropped = NULL;
}

void
sealing_end(struct sealing **ended, struct bytes *out)
{
    struct sealing *sealing = *ended;

    if (sealing->held)
        seal_segment(sealing, (struct view){ sealing->held, sealing->used }, true, out);
    else
        finish(&sealing->cipher, out);
    sealing_drop(ended);
}

void
seal_whole(struct keys *keys, const char *path, struct view plain, struct bytes *out)
{
    struct sealing *sealing;

    bytes_more(out, plain.length + SEAL_OVERHEAD);
    sealing = sealing_new(keys, path, SEAL_WHOLE, out);
    sealing_add(sealing, plain, out);
    sealing_end(&sealing, out);
}

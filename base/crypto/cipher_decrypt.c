/* cipher_decrypt - decrypts a file piece by piece, in either layout. */

#include "base/crypto/cipher_internal.h"

struct decryptor {
    struct keys *keys;
    char *path;
    struct file_key key; /* valid if has_key */
    bool has_key;
    EVP_CIPHER_CTX *cipher; /* only for LAYOUT_WHOLE */
    uint64_t number;        /* of the next segment */
    /* Bytes that must wait: an incomplete header, a possible tag, or a possible last segment. */
    struct bytes buffered;
};

struct decryptor *
decryptor_new(struct keys *keys, const char *path)
{
    struct decryptor *decryptor = memory_new(sizeof *decryptor);

    decryptor->keys = keys;
    decryptor->path = memory_copy(path, strlen(path));
    return decryptor;
}

void
decryptor_free(struct decryptor **freed)
{
    struct decryptor *decryptor = *freed;

    if (!decryptor)
        return;
    EVP_CIPHER_CTX_free(decryptor->cipher);
    file_key_erase(&decryptor->key);
    if (decryptor->buffered.at)
        OPENSSL_cleanse(decryptor->buffered.at, decryptor->buffered.capacity);
    bytes_free(&decryptor->buffered);
    free(decryptor->path);
    free(decryptor);
    *freed = NULL;
}

static void
drop_buffered(struct decryptor *decryptor, size_t length)
{
    decryptor->buffered.length -= length;
    memmove(decryptor->buffered.at, decryptor->buffered.at + length, decryptor->buffered.length);
}

static enum outcome
unwrap_header(struct decryptor *decryptor, struct report *report)
{
    enum outcome outcome = file_key_unwrap(decryptor->keys, decryptor->path, decryptor->buffered.at,
        &decryptor->key, report);

    if (outcome != DONE)
        return outcome;
    decryptor->has_key = true;
    if (decryptor->key.segment == 0)
        decryptor->cipher = cipher_algorithm(&decryptor->key, 0, true, false);
    drop_buffered(decryptor, CIPHER_HEADER);
    return DONE;
}

/* Decrypt all bytes except the last 16, which may be the tag. */
static void
decrypt_whole(struct decryptor *decryptor, struct bytes *out)
{
    const size_t ready = decryptor->buffered.length - CIPHER_TAG;
    int length;

    if (decryptor->buffered.length <= CIPHER_TAG)
        return;
    if (EVP_CipherUpdate(decryptor->cipher, (uint8_t *) bytes_more(out, ready), &length,
            (const uint8_t *) decryptor->buffered.at, (int) ready) != 1)
        memory_exhausted();
    out->length += ready;
    drop_buffered(decryptor, ready);
}

static enum outcome
decrypt_segment(struct decryptor *decryptor, char *at, size_t length, bool is_last,
    struct bytes *out, struct report *report)
{
    enum outcome outcome =
        cipher_decrypt_part(&decryptor->key, decryptor->number++, is_last, at, length, at, report);

    if (outcome == DONE)
        bytes_add(out, (struct view){ at, length - CIPHER_TAG });
    return outcome;
}

/* Decrypt every segment with more bytes after the segment. */
static enum outcome
decrypt_segments(struct decryptor *decryptor, struct bytes *out, struct report *report)
{
    const size_t encrypted = (size_t) decryptor->key.segment + CIPHER_TAG;
    enum outcome outcome = DONE;
    size_t done = 0;

    while (outcome == DONE && decryptor->buffered.length - done > encrypted) {
        outcome = decrypt_segment(decryptor, decryptor->buffered.at + done, encrypted, false, out,
            report);
        done += encrypted;
    }
    drop_buffered(decryptor, done);
    return outcome;
}

enum outcome
decryptor_add(struct decryptor *decryptor, struct view encrypted, struct bytes *out,
    struct report *report)
{
    enum outcome outcome = DONE;

    bytes_add(&decryptor->buffered, encrypted);
    if (!decryptor->has_key && decryptor->buffered.length >= CIPHER_HEADER)
        outcome = unwrap_header(decryptor, report);
    if (outcome != DONE || !decryptor->has_key)
        return outcome;
    if (decryptor->key.segment > 0)
        return decrypt_segments(decryptor, out, report);
    decrypt_whole(decryptor, out);
    return DONE;
}

enum outcome
decryptor_end(struct decryptor *decryptor, struct bytes *out, struct report *report)
{
    uint8_t none[CIPHER_TAG];
    int length;

    if (!decryptor->has_key && !cipher_is_encrypted(bytes_view(&decryptor->buffered)))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "the file is not encrypted");
    if (!decryptor->has_key || decryptor->buffered.length < CIPHER_TAG)
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "the encrypted file is damaged: it is truncated");
    if (decryptor->key.segment > 0)
        return decrypt_segment(decryptor, decryptor->buffered.at, decryptor->buffered.length, true,
            out, report);
    if (EVP_CIPHER_CTX_ctrl(decryptor->cipher, EVP_CTRL_AEAD_SET_TAG, CIPHER_TAG,
            decryptor->buffered.at) == 1 &&
        EVP_CipherFinal_ex(decryptor->cipher, none, &length) == 1)
        return DONE;
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "the encrypted file is damaged: its bytes are not what was written");
}

/* Decrypt in plain counter mode, on which GCM builds. The content starts at counter 2. */
void
cipher_decrypt_some(const struct file_key *key, uint64_t offset, void *bytes, size_t length)
{
    enum { BLOCK = 16 };
    EVP_CIPHER *counting = EVP_CIPHER_fetch(NULL, "AES-256-CTR", NULL);
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    const uint64_t block = 2 + offset / BLOCK;
    uint8_t counter[BLOCK], skipped[BLOCK] = { 0 };
    int done;

    memcpy(counter, key->nonce, NONCE_BYTES);
    for (unsigned i = 0; i < 4; i++)
        counter[NONCE_BYTES + i] = (uint8_t) (block >> (24 - 8 * i));
    if (!counting || !cipher ||
        EVP_CipherInit_ex2(cipher, counting, key->key, counter, false, NULL) != 1 ||
        EVP_CipherUpdate(cipher, skipped, &done, skipped, (int) (offset % BLOCK)) != 1 ||
        EVP_CipherUpdate(cipher, bytes, &done, bytes, (int) length) != 1)
        memory_exhausted();
    EVP_CIPHER_CTX_free(cipher);
    EVP_CIPHER_free(counting);
}

enum outcome
cipher_decrypt(struct keys *keys, const char *path, struct view encrypted, struct bytes *out,
    struct report *report)
{
    struct decryptor *decryptor = decryptor_new(keys, path);
    const size_t before = out->length;
    enum outcome outcome = decryptor_add(decryptor, encrypted, out, report);

    if (outcome == DONE)
        outcome = decryptor_end(decryptor, out, report);
    if (outcome != DONE && out->length > before)
        OPENSSL_cleanse(out->at + before, out->length - before);
    if (outcome != DONE)
        out->length = before;
    decryptor_free(&decryptor);
    return outcome;
}

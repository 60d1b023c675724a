#include "base/crypto/seal_internal.h"

struct opening {
    struct keys *keys;
    char *path;
    struct seal_key key; /* valid if has_key */
    bool has_key;
    EVP_CIPHER_CTX *cipher; /* only for SEAL_WHOLE */
    uint64_t number;        /* of the next segment */
    /* Bytes that must wait: an incomplete header, a possible tag, or a possible last segment. */
    struct bytes held;
};

struct opening *
opening_new(struct keys *keys, const char *path)
{
    struct opening *opening = memory_new(sizeof *opening);

    opening->keys = keys;
    opening->path = memory_copy(path, strlen(path));
    return opening;
}

void
opening_free(struct opening **freed)
{
    struct opening *opening = *freed;

    if (!opening)
        return;
    EVP_CIPHER_CTX_free(opening->cipher);
    seal_forget(&opening->key);
    if (opening->held.at)
        OPENSSL_cleanse(opening->held.at, opening->held.room);
    bytes_free(&opening->held);
    free(opening->path);
    free(opening);
    *freed = NULL;
}

static void
drop_held(struct opening *opening, size_t length)
{
    opening->held.length -= length;
    memmove(opening->held.at, opening->held.at + length, opening->held.length);
}

static enum outcome
open_header(struct opening *opening, struct report *report)
{
    enum outcome outcome =
        seal_open_key(opening->keys, opening->path, opening->held.at, &opening->key, report);

    if (outcome != DONE)
        return outcome;
    opening->has_key = true;
    if (opening->key.segment == 0)
        opening->cipher = seal_cipher(&opening->key, 0, true, false);
    drop_held(opening, SEAL_HEADER);
    return DONE;
}

/* Decrypt all bytes except the last 16, which may be the tag. */
static void
open_whole(struct opening *opening, struct bytes *out)
{
    const size_t ready = opening->held.length - SEAL_TAG;
    int length;

    if (opening->held.length <= SEAL_TAG)
        return;
    if (EVP_CipherUpdate(opening->cipher, (uint8_t *) bytes_more(out, ready), &length,
            (const uint8_t *) opening->held.at, (int) ready) != 1)
        memory_exhausted();
    out->length += ready;
    drop_held(opening, ready);
}

static enum outcome
open_segment(struct opening *opening, char *at, size_t length, bool is_last, struct bytes *out,
    struct report *report)
{
    enum outcome outcome =
        seal_open_part(&opening->key, opening->number++, is_last, at, length, report);

    if (outcome == DONE)
        bytes_add(out, (struct view){ at, length - SEAL_TAG });
    return outcome;
}

/* Decrypt every segment with more bytes after the segment. */
static enum outcome
open_segments(struct opening *opening, struct bytes *out, struct report *report)
{
    const size_t sealed = (size_t) opening->key.segment + SEAL_TAG;
    enum outcome outcome = DONE;
    size_t done = 0;

    while (outcome == DONE && opening->held.length - done > sealed) {
        outcome = open_segment(opening, opening->held.at + done, sealed, false, out, report);
        done += sealed;
    }
    drop_held(opening, done);
    return outcome;
}

enum outcome
opening_add(struct opening *opening, struct view sealed, struct bytes *out, struct report *report)
{
    enum outcome outcome = DONE;

    bytes_add(&opening->held, sealed);
    if (!opening->has_key && opening->held.length >= SEAL_HEADER)
        outcome = open_header(opening, report);
    if (outcome != DONE || !opening->has_key)
        return outcome;
    if (opening->key.segment > 0)
        return open_segments(opening, out, report);
    open_whole(opening, out);
    return DONE;
}

enum outcome
opening_end(struct opening *opening, struct bytes *out, struct report *report)
{
    uint8_t none[SEAL_TAG];
    int length;

    if (!opening->has_key || opening->held.length < SEAL_TAG)
        return seal_is((struct view){ opening->held.at, opening->held.length }) || opening->has_key
            ? report_set(report, REFUSED, CAUSE_DAMAGED, "the sealed file is damaged: it was cut")
            : report_set(report, REFUSED, CAUSE_DAMAGED, "the file is not sealed");
    if (opening->key.segment > 0)
        return open_segment(opening, opening->held.at, opening->held.length, true, out, report);
    if (EVP_CIPHER_CTX_ctrl(opening->cipher, EVP_CTRL_AEAD_SET_TAG, SEAL_TAG, opening->held.at) ==
            1 &&
        EVP_CipherFinal_ex(opening->cipher, none, &length) == 1)
        return DONE;
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "the sealed file is damaged: its bytes are not what was written");
}

/* GCM encrypts in counter mode, and the content starts at counter 2. */
void
seal_open_some(const struct seal_key *key, uint64_t offset, void *bytes, size_t length)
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
seal_open(struct keys *keys, const char *path, struct view sealed, struct bytes *out,
    struct report *report)
{
    struct opening *opening = opening_new(keys, path);
    const size_t before = out->length;
    enum outcome outcome = opening_add(opening, sealed, out, report);

    if (outcome == DONE)
        outcome = opening_end(opening, out, report);
    if (outcome != DONE && out->length > before)
        OPENSSL_cleanse(out->at + before, out->length - before);
    if (outcome != DONE)
        out->length = before;
    opening_free(&opening);
    return outcome;
}

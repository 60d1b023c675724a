/*
 * Decrypt any bytes as a file, whole and in pieces. The two results must agree. If decryption
 * succeeds, the file's stated size must be correct.
 */

#include "base/crypto/cipher.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PIECE = 7 };

static void
must(bool condition)
{
    if (!condition)
        abort();
}

static enum outcome
decrypt_in_pieces(struct keys *keys, struct view encrypted, struct bytes *out)
{
    struct decryptor *decryptor = decryptor_new(keys, "/default/a");
    enum outcome outcome = DONE;
    struct report report;

    for (size_t at = 0; at < encrypted.length && outcome == DONE; at += PIECE)
        outcome = decryptor_add(decryptor,
            (struct view){ encrypted.at + at,
                encrypted.length - at < PIECE ? encrypted.length - at : PIECE },
            out, &report);
    if (outcome == DONE)
        outcome = decryptor_end(decryptor, out, &report);
    decryptor_free(&decryptor);
    return outcome;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t root[KEY_BYTES] = { 0 };
    static struct keys *keys;
    const struct view encrypted = { (const char *) data, size };
    struct bytes whole = { 0 }, pieces = { 0 };
    struct report report;
    uint64_t stated_size = 0;
    bool has_size;

    if (!keys)
        keys = keys_new(root, KEY_LOCAL);
    has_size = cipher_plain_size(encrypted, size, &stated_size, &report) == DONE;
    if (cipher_decrypt(keys, "/default/a", encrypted, &whole, &report) == DONE) {
        must(has_size && stated_size == whole.length);
        must(decrypt_in_pieces(keys, encrypted, &pieces) == DONE);
        must(view_equal((struct view){ whole.at, whole.length },
            (struct view){ pieces.at, pieces.length }));
    } else {
        must(whole.length == 0 && decrypt_in_pieces(keys, encrypted, &pieces) != DONE);
    }
    bytes_free(&whole);
    bytes_free(&pieces);
    return 0;
}

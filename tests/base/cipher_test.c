/* Encrypted files: OpenViking's test vectors in both directions, and damage on disk. */

#include "base/crypto/cipher.h"
#include "base/crypto/cipher_internal.h"
#include "tests/check.h"

#include <stdio.h>

static struct keys *keys;

static void
begin(void)
{
    uint8_t root[KEY_BYTES];

    for (unsigned i = 0; i < KEY_BYTES; i++)
        root[i] = (uint8_t) i;
    keys = keys_new(root, KEY_LOCAL);
}

static void
hex(const void *bytes, size_t length, char *text)
{
    for (size_t i = 0; i < length; i++)
        sprintf(text + 2 * i, "%02x", ((const uint8_t *) bytes)[i]);
}

static struct bytes
unhex(const char *text)
{
    struct bytes bytes = { 0 };

    for (; *text; text += 2) {
        unsigned byte;

        check(sscanf(text, "%2x", &byte) == 1);
        *bytes_more(&bytes, 1) = (char) byte;
        bytes.length++;
    }
    return bytes;
}

/* ---- vectors ------------------------------------------------------------------------ */

static void
accounts_have_the_keys_that_openviking_gives_them(void)
{
    static const struct {
        const char *account, *key;
    } rows[] = {
        { "tenant-7", "a5447823b691e80727c6bf913bd3ac051f32c36ad387f39bf062f81c68307ae4" },
        { "default", "cd2c859916c9426c1da55e60297eb91b526978e808356312cdd56d7b376dead6" },
        { "_system", "def12f82177679c33a9a7a92bcb55e4da48aae2124c1cf05b636f1beafeb5a8e" },
    };
    uint8_t key[KEY_BYTES];
    char text[2 * KEY_BYTES + 1];

    begin();
    for (size_t i = 0; i < 2 * sizeof rows / sizeof *rows; i++) { /* derived, then cached */
        keys_derive(keys, 0, view_of(rows[i % 3].account), key);
        hex(key, sizeof key, text);
        check(strcmp(text, rows[i % 3].key) == 0);
    }
    keys_free(&keys);
}

static void
a_path_belongs_to_an_account(void)
{
    check(view_is(keys_account("/default/resources/a"), "default"));
    check(view_is(keys_account("/tenant-7/x"), "tenant-7"));
    check(view_is(keys_account("/.sync_log.json"), "_system"));
    check(view_is(keys_account("/_system/.multiwrite.global.json"), "_system"));
    check(view_is(keys_account("/backend_meta.json"), "_system"));
}

/* The file key, the content nonce and the key nonce are each one repeated byte. */
struct vector {
    const char *path, *plain;
    uint8_t key, nonce, random;
    const char *encrypted;
};

static const struct vector vectors[] = {
    { "/tenant-7/a", "cross-lang interop check \xe4\xbd\xa0\xe5\xa5\xbd", 0xab, 0x11, 0x22,
        "4f56453101010030000c000c8b657147aa0adcb942c4bf88cfa642f5c510fa79bcd6a6e8f4eb5d1b697e5966"
        "305be43086704e128b6a8408535ee4d3222222222222222222222222111111111111111111111111c42d408a"
        "1d21e8707cbd617acc62cb9b75dffea1ef5e7889163d970d13a8622cd4d31cddc163f4736556c0180cbfb5" },
    { "/backend_meta.json", "", 0x01, 0x03, 0x02,
        "4f56453101010030000c000c7c7c6c892d8e099733387ebedb8df018915eef2f3078f505e6713fe976f2c1d7"
        "a1d00843d6e557885c271b73b7d79576020202020202020202020202030303030303030303030303ed14a1e4"
        "3d3d2503f3777e0041128fe6" },
    { "/default/resources/a", "hello\n", 0x01, 0x03, 0x02,
        "4f56453101010030000c000cab81031ef2d65f4ba871f7c09482904941702398c6b8fa90a1d15739d8f99fd6"
        "bdbfb170214af3103b12320a205e3ef0020202020202020202020202030303030303030303030303900478f6"
        "908e812e1af602188bd9e3986746c228793b" },
};

static void
the_vectors_of_openviking_hold_in_both_directions(void)
{
    begin();
    for (size_t i = 0; i < sizeof vectors / sizeof *vectors; i++) {
        const struct vector *v = &vectors[i];
        struct bytes encrypted = unhex(v->encrypted), out = { 0 }, ours = { 0 };
        struct file_key key = { .layout = LAYOUT_WHOLE };
        uint8_t random[NONCE_BYTES];
        EVP_CIPHER_CTX *cipher;
        struct report report;
        int length;

        check(cipher_decrypt(keys, v->path, (struct view){ encrypted.at, encrypted.length }, &out,
                  &report) == DONE);
        check(view_equal((struct view){ out.at, out.length }, view_of(v->plain)));

        memset(key.key, v->key, sizeof key.key);
        memset(key.nonce, v->nonce, sizeof key.nonce);
        memset(random, v->random, sizeof random);
        cipher_header(keys, v->path, &key, random, &ours);
        cipher = cipher_algorithm(&key, 0, true, true);
        bytes_more(&ours, strlen(v->plain) + CIPHER_TAG);
        check(EVP_CipherUpdate(cipher, (uint8_t *) ours.at + ours.length, &length,
                  (const uint8_t *) v->plain, (int) strlen(v->plain)) == 1);
        ours.length += strlen(v->plain);
        check(EVP_CipherFinal_ex(cipher, (uint8_t *) ours.at + ours.length, &length) == 1);
        check(EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, CIPHER_TAG,
                  ours.at + ours.length) == 1);
        ours.length += CIPHER_TAG;
        EVP_CIPHER_CTX_free(cipher);
        check(view_equal((struct view){ ours.at, ours.length },
            (struct view){ encrypted.at, encrypted.length }));
        bytes_free(&encrypted);
        bytes_free(&out);
        bytes_free(&ours);
    }
    keys_free(&keys);
}

/* The vector is in docs/reference/envelope.md. A program in a different language made the vector. */
static void
segments_are_as_specified(void)
{
    struct bytes encrypted = unhex(
        "4f56453102011000cf056a01b3a905f20303030303030300020202020202020202020202ab81031ef2d65f4ba8"
        "71f7c09482904941702398c6b8fa90a1d15739d8f99fd6c55641fc43a776a8c0234cbb170af499be8a453a1b02"
        "7d1a55c359846ef150c8770b18461f1a");
    struct bytes out = { 0 };
    struct report report;

    begin();
    check(keys_id(keys, 0) == UINT64_C(0xcf056a01b3a905f2));
    check(cipher_decrypt(keys, "/default/resources/a",
              (struct view){ encrypted.at, encrypted.length }, &out, &report) == DONE);
    check(view_equal((struct view){ out.at, out.length }, view_of("hello\n")));
    bytes_free(&encrypted);
    bytes_free(&out);
    keys_free(&keys);
}

/* ---- any size ------------------------------------------------------------------------- */

static const size_t sizes[] = { 0, 1, 15, 16, 17, 1000, SEGMENT_BYTES - 1, SEGMENT_BYTES,
    SEGMENT_BYTES + 1, 2 * SEGMENT_BYTES - 1, 2 * SEGMENT_BYTES, 2 * SEGMENT_BYTES + 1,
    5 * SEGMENT_BYTES + 77 };

static struct bytes
plain_of(size_t size)
{
    struct bytes bytes = { 0 };

    bytes_more(&bytes, size + 1);
    for (size_t i = 0; i < size; i++)
        bytes.at[i] = (char) (i * 7 + i / 251);
    bytes.length = size;
    return bytes;
}

static struct view
seen(const struct bytes *bytes)
{
    return (struct view){ bytes->at, bytes->length };
}

/* In pieces of `step` bytes. */
static struct bytes
encrypt_it(enum cipher_layout layout, struct view plain, size_t step)
{
    struct bytes out = { 0 };
    struct encryptor *encryptor = encryptor_new(keys, "/default/a", layout, &out);

    for (size_t at = 0; at < plain.length; at += step)
        encryptor_add(encryptor,
            (struct view){ plain.at + at, plain.length - at < step ? plain.length - at : step },
            &out);
    encryptor_end(&encryptor, &out);
    return out;
}

static enum outcome
open_in_steps(const char *path, struct view encrypted, size_t step, struct bytes *out,
    struct report *report)
{
    struct decryptor *decryptor = decryptor_new(keys, path);
    enum outcome outcome = DONE;

    for (size_t at = 0; at < encrypted.length && outcome == DONE; at += step)
        outcome = decryptor_add(decryptor,
            (struct view){ encrypted.at + at,
                encrypted.length - at < step ? encrypted.length - at : step },
            out, report);
    if (outcome == DONE)
        outcome = decryptor_end(decryptor, out, report);
    decryptor_free(&decryptor);
    return outcome;
}

static void
content_of_any_size_decrypts_in_any_pieces(void)
{
    static const size_t steps[] = { 7, 83, 4096, SEGMENT_BYTES, SEGMENT_BYTES + 16, 1 << 20 };

    begin();
    for (int layout = LAYOUT_WHOLE; layout <= LAYOUT_SEGMENTS; layout++)
        for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
            for (size_t k = 0; k < sizeof steps / sizeof *steps; k++) {
                struct bytes plain = plain_of(sizes[i]), out = { 0 }, encrypted;
                struct report report;
                uint64_t size;

                encrypted = encrypt_it((enum cipher_layout) layout, seen(&plain), steps[k] + 1);
                check(encrypted.length ==
                    cipher_encrypted_size((enum cipher_layout) layout, sizes[i]));
                check(
                    cipher_plain_size(seen(&encrypted), encrypted.length, &size, &report) == DONE);
                check(size == sizes[i]);
                check(
                    open_in_steps("/default/b", seen(&encrypted), steps[k], &out, &report) == DONE);
                check(view_equal(seen(&out), seen(&plain)));
                bytes_free(&plain);
                bytes_free(&encrypted);
                bytes_free(&out);
            }
    keys_free(&keys);
}

/* ---- damage by a disk or an attacker --------------------------------------------------------- */

static void
refuses(const char *path, struct view encrypted, const char *why)
{
    struct bytes out = { 0 };
    struct report report = { CAUSE_NONE, "" };

    check(cipher_decrypt(keys, path, encrypted, &out, &report) == REFUSED);
    check(out.length == 0);
    if (!strstr(report.text, why))
        fprintf(stderr, "%s\n", report.text);
    check(strstr(report.text, why));
    bytes_free(&out);
}

static void
every_flipped_bit_is_noticed(void)
{
    begin();
    for (int layout = LAYOUT_WHOLE; layout <= LAYOUT_SEGMENTS; layout++) {
        struct bytes plain = plain_of(40);
        struct bytes encrypted = encrypt_it((enum cipher_layout) layout, seen(&plain), 40);

        for (size_t i = 0; i < encrypted.length; i++) {
            if (i == 5 && layout == LAYOUT_WHOLE)
                continue; /* the provider of the root key: only informative */
            for (int bit = 0; bit < 8; bit++) {
                encrypted.at[i] ^= (char) (1 << bit);
                refuses("/default/a", seen(&encrypted), "");
                encrypted.at[i] ^= (char) (1 << bit);
            }
        }
        bytes_free(&plain);
        bytes_free(&encrypted);
    }
    keys_free(&keys);
}

static void
a_refusal_names_the_damage(void)
{
    uint8_t other_root[KEY_BYTES] = { 9 };
    struct bytes plain = plain_of(3 * SEGMENT_BYTES), whole, segments;
    struct keys *ours;

    begin();
    whole = encrypt_it(LAYOUT_WHOLE, seen(&plain), 1 << 20);
    segments = encrypt_it(LAYOUT_SEGMENTS, seen(&plain), 1 << 20);
    refuses("/other/a", seen(&whole), "the key of account 'other' does not open");
    refuses("/other/a", seen(&segments), "the key of account 'other' does not open");
    refuses("/default/a", seen(&plain), "not encrypted");
    refuses("/default/a", view_of(""), "not encrypted");
    refuses("/default/a", (struct view){ whole.at, 50 }, "it is truncated");
    refuses("/default/a", (struct view){ whole.at, whole.length - 1 }, "not what was written");
    segments.at[CIPHER_HEADER + ENCRYPTED_SEGMENT] ^= 1;
    refuses("/default/a", seen(&segments), "its bytes from 65536 on");
    segments.at[CIPHER_HEADER + ENCRYPTED_SEGMENT] ^= 1;
    segments.at[4] = 3;
    refuses("/default/a", seen(&segments), "version 3");
    segments.at[4] = 2;
    ours = keys;
    keys = keys_new(other_root, KEY_LOCAL);
    refuses("/default/a", seen(&segments), "another root key");
    refuses("/default/a", seen(&whole), "does not open the file");
    keys_free(&keys);
    keys = ours;
    keys_free(&keys);
    bytes_free(&plain);
    bytes_free(&whole);
    bytes_free(&segments);
}

/* Segments are omitted, swapped, inserted from a different file, or added. */
static void
moved_segments_are_refused(void)
{
    struct bytes plain = plain_of(3 * SEGMENT_BYTES + 5), a, b, c = { 0 };
    char *first, *second;

    begin();
    a = encrypt_it(LAYOUT_SEGMENTS, seen(&plain), 1 << 20);
    b = encrypt_it(LAYOUT_SEGMENTS, seen(&plain), 1 << 20);
    first = a.at + CIPHER_HEADER;
    second = first + ENCRYPTED_SEGMENT;

    bytes_add(&c, (struct view){ a.at, CIPHER_HEADER + 2 * ENCRYPTED_SEGMENT });
    /* Not the last segment originally. */
    refuses("/default/a", seen(&c), "its bytes from 65536 on");
    c.length = CIPHER_HEADER;
    bytes_add(&c, (struct view){ second, a.length - CIPHER_HEADER - ENCRYPTED_SEGMENT });
    refuses("/default/a", seen(&c), "its bytes from 0 on");
    c.length = CIPHER_HEADER;
    bytes_add(&c, (struct view){ first, ENCRYPTED_SEGMENT });
    bytes_add(&c, (struct view){ first, ENCRYPTED_SEGMENT });
    bytes_add(&c, (struct view){ second, a.length - CIPHER_HEADER - ENCRYPTED_SEGMENT });
    refuses("/default/a", seen(&c), "its bytes from 65536 on");
    c.length = 0;
    bytes_add(&c, (struct view){ a.at, CIPHER_HEADER + ENCRYPTED_SEGMENT });
    bytes_add(&c, (struct view){ b.at + c.length, b.length - c.length });
    refuses("/default/a", seen(&c), "its bytes from 65536 on");
    c.length = 0;
    bytes_add(&c, seen(&a));
    bytes_add(&c, view_of("more"));
    refuses("/default/a", seen(&c), "its bytes from 196608 on");
    bytes_free(&plain);
    bytes_free(&a);
    bytes_free(&b);
    bytes_free(&c);
    keys_free(&keys);
}

/* The bytes after the first 84 stay unchanged. */
static void
a_file_with_a_retired_key_is_readable_and_gets_the_current_key(void)
{
    const uint8_t new_root[KEY_BYTES] = { 9 }, old_root[KEY_BYTES] = { 7 };
    struct bytes plain = plain_of(SEGMENT_BYTES + 9);

    for (int layout = LAYOUT_WHOLE; layout <= LAYOUT_SEGMENTS; layout++) {
        struct bytes encrypted, out = { 0 }, header = { 0 };
        struct file_key key;
        struct report report;

        keys = keys_new(old_root, KEY_LOCAL);
        encrypted = encrypt_it((enum cipher_layout) layout, seen(&plain), 1 << 20);
        keys_free(&keys);
        keys = keys_new(new_root, KEY_LOCAL);
        refuses("/default/a", seen(&encrypted), "another root key");
        keys_add_retired(keys, new_root);
        keys_add_retired(keys, old_root);
        check(keys_count(keys) == 2);
        check(file_key_unwrap(keys, "/default/a", encrypted.at, &key, &report) == DONE &&
            key.root == 1);
        file_key_rewrap(keys, "/default/a", &key, &header);
        memcpy(encrypted.at, header.at, CIPHER_HEADER);
        keys_free(&keys);
        keys = keys_new(new_root, KEY_LOCAL);
        check(cipher_decrypt(keys, "/default/a", seen(&encrypted), &out, &report) == DONE);
        check(view_equal(seen(&out), seen(&plain)));
        keys_free(&keys);
        bytes_free(&encrypted);
        bytes_free(&out);
        bytes_free(&header);
    }
    bytes_free(&plain);
}

static void
no_two_files_have_a_key_or_a_nonce_in_common(void)
{
    enum { FILES = 2000 };
    struct bytes encrypted = { 0 };

    begin();
    for (unsigned i = 0; i < FILES; i++)
        cipher_encrypt(keys, "/default/a", view_of("x"), &encrypted);
    for (unsigned i = 0; i < FILES; i++)
        for (unsigned k = 0; k < i; k++) {
            const char *a = encrypted.at + (size_t) i * (CIPHER_OVERHEAD + 1);
            const char *b = encrypted.at + (size_t) k * (CIPHER_OVERHEAD + 1);

            check(memcmp(a + 12, b + 12, KEY_BYTES) != 0);
            check(memcmp(a + 60, b + 60, NONCE_BYTES) != 0);
            check(memcmp(a + 72, b + 72, NONCE_BYTES) != 0);
        }
    bytes_free(&encrypted);
    keys_free(&keys);
}

static const struct test tests[] = {
    { "accounts have the keys that OpenViking gives them",
        accounts_have_the_keys_that_openviking_gives_them },
    { "a path belongs to an account", a_path_belongs_to_an_account },
    { "the vectors of OpenViking hold in both directions",
        the_vectors_of_openviking_hold_in_both_directions },
    { "segments are as specified", segments_are_as_specified },
    { "content of any size decrypts in any pieces", content_of_any_size_decrypts_in_any_pieces },
    { "every flipped bit is noticed", every_flipped_bit_is_noticed },
    { "a refusal names the damage", a_refusal_names_the_damage },
    { "moved segments are refused", moved_segments_are_refused },
    { "a file with a retired key is readable and gets the current key",
        a_file_with_a_retired_key_is_readable_and_gets_the_current_key },
    { "no two files have a key or a nonce in common",
        no_two_files_have_a_key_or_a_nonce_in_common },
};

TEST_MAIN(tests)

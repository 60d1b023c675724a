#include "base/crypto/cipher_internal.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <pthread.h>

/*
 * Offsets in a header. Both layouts have equal length. Integers are big-endian, other bytes are 0.
 */
enum {
    MAGIC = 0,    /* "OVE1" */
    VERSION = 4,  /* the number of the layout */
    PROVIDER = 5, /* the store of the root key, for information */

    /* LAYOUT_WHOLE */
    WHOLE_LENGTHS = 6, /* lengths of the next three fields */
    WHOLE_WRAPPED = 12,
    WHOLE_WRAP_NONCE = 60,
    WHOLE_NONCE = 72,

    /* LAYOUT_SEGMENTS */
    SEGMENT_LOG2 = 6, /* log2 of the plain bytes in a segment */
    KEY_ID = 8,
    PREFIX = 16,           /* the first bytes of each nonce */
    ASSOCIATED_BYTES = 24, /* header bytes that the wrapped key authenticates */
    WRAP_NONCE = 24,
    WRAPPED = 36,
};

enum { PREFIX_BYTES = 7, LOG2_MIN = 10, LOG2_MAX = 24, LOG2_OURS = 16 };

#define DERIVING_ACCOUNT "/transfer" /* no real account has a slash */

static const char magic[4] = { 'O', 'V', 'E', '1' };
static const uint8_t whole_lengths[6] = { 0, WRAPPED_BYTES, 0, NONCE_BYTES, 0, NONCE_BYTES };

/* ---- the cipher ----------------------------------------------------------------------- */

static EVP_CIPHER *gcm;

static void
fetch_gcm(void)
{
    gcm = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
}

static EVP_CIPHER_CTX *
cipher_new(const uint8_t *key, const uint8_t *nonce, struct view associated, bool encrypts)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    int length;

    pthread_once(&once, fetch_gcm);
    if (!cipher || !gcm || EVP_CipherInit_ex2(cipher, gcm, key, nonce, encrypts, NULL) != 1 ||
        (associated.length > 0 &&
            EVP_CipherUpdate(cipher, NULL, &length, (const uint8_t *) associated.at,
                (int) associated.length) != 1))
        memory_exhausted();
    return cipher;
}

EVP_CIPHER_CTX *
cipher_algorithm(const struct file_key *key, uint64_t number, bool is_last, bool encrypts)
{
    struct view associated = { NULL, 0 };
    uint8_t nonce[NONCE_BYTES];

    memcpy(nonce, key->nonce, sizeof nonce);
    if (key->layout == LAYOUT_SEGMENTS) {
        for (unsigned i = 0; i < 4; i++)
            nonce[PREFIX_BYTES + i] = (uint8_t) (number >> (24 - 8 * i));
        nonce[NONCE_BYTES - 1] = is_last;
        associated = (struct view){ (const char *) key->associated, sizeof key->associated };
    }
    return cipher_new(key->key, nonce, associated, encrypts);
}

static void
wrap(const uint8_t *account_key, const uint8_t *nonce, struct view associated, const uint8_t *key,
    uint8_t *wrapped)
{
    EVP_CIPHER_CTX *cipher = cipher_new(account_key, nonce, associated, true);
    int length;

    if (EVP_CipherUpdate(cipher, wrapped, &length, key, KEY_BYTES) != 1 ||
        EVP_CipherFinal_ex(cipher, wrapped + KEY_BYTES, &length) != 1 ||
        EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, CIPHER_TAG, wrapped + KEY_BYTES) != 1)
        memory_exhausted();
    EVP_CIPHER_CTX_free(cipher);
}

static bool
unwrap(const uint8_t *account_key, const uint8_t *nonce, struct view associated,
    const uint8_t *wrapped, uint8_t *key)
{
    EVP_CIPHER_CTX *cipher = cipher_new(account_key, nonce, associated, false);
    uint8_t tag[CIPHER_TAG], none[CIPHER_TAG];
    int length;
    bool is_right;

    memcpy(tag, wrapped + KEY_BYTES, sizeof tag);
    is_right = EVP_CipherUpdate(cipher, key, &length, wrapped, KEY_BYTES) == 1 &&
        EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, sizeof tag, tag) == 1 &&
        EVP_CipherFinal_ex(cipher, none, &length) == 1;
    EVP_CIPHER_CTX_free(cipher);
    if (!is_right)
        OPENSSL_cleanse(key, KEY_BYTES);
    return is_right;
}

/* ---- sizes ------------------------------------------------------------------------------ */

bool
cipher_is_encrypted(struct view bytes)
{
    return bytes.length >= sizeof magic && memcmp(bytes.at, magic, sizeof magic) == 0;
}

bool
cipher_has_segments(const char header[CIPHER_HEADER])
{
    return header[sizeof magic] == LAYOUT_SEGMENTS;
}

uint64_t
cipher_encrypted_size(enum cipher_layout layout, uint64_t plain)
{
    const uint64_t tags =
        layout == LAYOUT_WHOLE || plain == 0 ? 1 : (plain + SEGMENT_BYTES - 1) / SEGMENT_BYTES;

    return CIPHER_HEADER + plain + tags * CIPHER_TAG;
}

/* Compute the plain size. False if no number of segments has exactly this size. */
static bool
size_in_segments(uint64_t segment, uint64_t encrypted, uint64_t *plain)
{
    const uint64_t encrypted_segment = segment + CIPHER_TAG;
    const uint64_t tags = (encrypted + encrypted_segment - 1) / encrypted_segment;
    const uint64_t last = encrypted - (tags - 1) * encrypted_segment;

    *plain = encrypted - tags * CIPHER_TAG;
    return last > CIPHER_TAG || (tags == 1 && last == CIPHER_TAG);
}

static enum outcome
report_damage(struct report *report, const char *what)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED, "the encrypted file is damaged: %s", what);
}

/* Check the lengths of the fields, as far as an incomplete header has them. */
static bool
has_our_lengths(struct view header)
{
    const size_t there = header.length - WHOLE_LENGTHS;

    return memcmp(header.at + WHOLE_LENGTHS, whole_lengths,
               there < sizeof whole_lengths ? there : sizeof whole_lengths) == 0;
}

/* Read the fields before the keys. `segment` is 0 for LAYOUT_WHOLE. */
static enum outcome
read_layout(struct view header, enum cipher_layout *layout, uint64_t *segment,
    struct report *report)
{
    const uint8_t *at = (const uint8_t *) header.at;

    *segment = 0;
    if (!cipher_is_encrypted(header))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "the file is not encrypted");
    if (header.length < KEY_ID)
        return report_damage(report, "its header is incomplete");
    *layout = (enum cipher_layout) at[VERSION];
    if (*layout == LAYOUT_SEGMENTS && at[SEGMENT_LOG2] >= LOG2_MIN && at[SEGMENT_LOG2] <= LOG2_MAX)
        *segment = UINT64_C(1) << at[SEGMENT_LOG2];
    else if (*layout != LAYOUT_WHOLE || !has_our_lengths(header))
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "the file is encrypted in a way that this program does not know (version %u)",
            at[VERSION]);
    return DONE;
}

enum outcome
cipher_plain_size(struct view header, uint64_t bytes, uint64_t *plain, struct report *report)
{
    enum cipher_layout layout;
    uint64_t segment;
    enum outcome outcome = read_layout(header, &layout, &segment, report);

    if (outcome != DONE)
        return outcome;
    if (bytes < CIPHER_OVERHEAD)
        return report_damage(report, "it is too short");
    *plain = bytes - CIPHER_OVERHEAD;
    if (segment > 0 && !size_in_segments(segment, bytes - CIPHER_HEADER, plain))
        return report_damage(report, "it is truncated");
    return DONE;
}

/* ---- keys --------------------------------------------------------------------------------- */

static void
set_segment_size(struct file_key *key, unsigned log2)
{
    const uint8_t associated[sizeof key->associated] = { 'O', 'V', 'E', '1', LAYOUT_SEGMENTS, 0,
        (uint8_t) log2, 0 };

    key->segment = UINT64_C(1) << log2;
    memcpy(key->associated, associated, sizeof associated);
}

static void
write_id(uint8_t *at, uint64_t id)
{
    for (unsigned i = 0; i < sizeof id; i++)
        at[i] = (uint8_t) (id >> (56 - 8 * i));
}

void
cipher_header(struct keys *keys, const char *path, const struct file_key *key,
    const uint8_t random[NONCE_BYTES], struct bytes *out)
{
    uint8_t *at = (uint8_t *) bytes_more(out, CIPHER_HEADER), account[KEY_BYTES];

    memset(at, 0, CIPHER_HEADER);
    memcpy(at + MAGIC, magic, sizeof magic);
    at[VERSION] = (uint8_t) key->layout;
    at[PROVIDER] = (uint8_t) (1 + keys_provider(keys));
    keys_derive(keys, 0, keys_account(path), account);
    if (key->layout == LAYOUT_WHOLE) {
        memcpy(at + WHOLE_LENGTHS, whole_lengths, sizeof whole_lengths);
        memcpy(at + WHOLE_WRAP_NONCE, random, NONCE_BYTES);
        memcpy(at + WHOLE_NONCE, key->nonce, NONCE_BYTES);
        wrap(account, random, view_of(""), key->key, at + WHOLE_WRAPPED);
    } else {
        at[SEGMENT_LOG2] = key->associated[SEGMENT_LOG2];
        write_id(at + KEY_ID, keys_id(keys, 0));
        memcpy(at + PREFIX, key->nonce, PREFIX_BYTES);
        memcpy(at + WRAP_NONCE, random, NONCE_BYTES);
        wrap(account, random, (struct view){ (char *) at, ASSOCIATED_BYTES }, key->key,
            at + WRAPPED);
    }
    OPENSSL_cleanse(account, sizeof account);
    out->length += CIPHER_HEADER;
}

void
cipher_begin(struct keys *keys, const char *path, enum cipher_layout layout, struct file_key *key,
    struct bytes *out)
{
    uint8_t random[NONCE_BYTES];

    *key = (struct file_key){ .layout = layout };
    if (layout == LAYOUT_SEGMENTS)
        set_segment_size(key, LOG2_OURS);
    if (RAND_priv_bytes(key->key, KEY_BYTES) != 1 || RAND_bytes(key->nonce, NONCE_BYTES) != 1 ||
        RAND_bytes(random, sizeof random) != 1)
        memory_exhausted();
    cipher_header(keys, path, key, random, out);
}

/*
 * Derive the key and both nonces by HMAC-SHA512. The text has every value that the header or the
 * content depends on. So equal nonces mean equal files.
 */
void
cipher_begin_derived(struct keys *keys, const char *path, enum cipher_layout layout,
    const uint8_t plain_hash[CONTENT_HASH_BYTES], struct file_key *key, struct bytes *out)
{
    const char form[] = { (char) layout, (char) (1 + keys_provider(keys)), LOG2_OURS };
    uint8_t secret[KEY_BYTES], derived[EVP_MAX_MD_SIZE];
    struct bytes text = { NULL, 0, 0 };

    bytes_add(&text, (struct view){ (const char *) plain_hash, CONTENT_HASH_BYTES });
    bytes_add(&text, (struct view){ form, sizeof form });
    bytes_add(&text, keys_account(path));
    keys_derive(keys, 0, view_of(DERIVING_ACCOUNT), secret);
    if (!HMAC(EVP_sha512(), secret, sizeof secret, (uint8_t *) text.at, text.length, derived, NULL))
        memory_exhausted();
    *key = (struct file_key){ .layout = layout };
    if (layout == LAYOUT_SEGMENTS)
        set_segment_size(key, LOG2_OURS);
    memcpy(key->key, derived, KEY_BYTES);
    memcpy(key->nonce, derived + KEY_BYTES, NONCE_BYTES);
    cipher_header(keys, path, key, derived + KEY_BYTES + NONCE_BYTES, out);
    OPENSSL_cleanse(secret, sizeof secret);
    OPENSSL_cleanse(derived, sizeof derived);
    bytes_free(&text);
}

void
file_key_rewrap(struct keys *keys, const char *path, const struct file_key *key,
    struct bytes *header)
{
    uint8_t random[NONCE_BYTES];

    if (RAND_bytes(random, sizeof random) != 1)
        memory_exhausted();
    cipher_header(keys, path, key, random, header);
}

/* Find the root key by the id in the header. */
static enum outcome
find_root(struct keys *keys, const uint8_t *at, unsigned *root, struct report *report)
{
    uint8_t ours[8];

    for (*root = 0; *root < keys_count(keys); ++*root) {
        write_id(ours, keys_id(keys, *root));
        if (memcmp(ours, at, sizeof ours) == 0)
            return DONE;
    }
    write_id(ours, keys_id(keys, 0));
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "the file is encrypted with another root key (%02x%02x%02x%02x..., not "
        "%02x%02x%02x%02x...)",
        at[0], at[1], at[2], at[3], ours[0], ours[1], ours[2], ours[3]);
}

static bool
unwrap_segments_key(struct keys *keys, struct view account, const uint8_t *at, struct file_key *key)
{
    uint8_t account_key[KEY_BYTES];
    bool is_right;

    set_segment_size(key, at[SEGMENT_LOG2]);
    memcpy(key->nonce, at + PREFIX, PREFIX_BYTES);
    keys_derive(keys, key->root, account, account_key);
    is_right = unwrap(account_key, at + WRAP_NONCE,
        (struct view){ (const char *) at, ASSOCIATED_BYTES }, at + WRAPPED, key->key);
    OPENSSL_cleanse(account_key, sizeof account_key);
    return is_right;
}

/* Unwrap the file key with each root key in turn, because this header has no key id. */
static bool
unwrap_whole_key(struct keys *keys, struct view account, const uint8_t *at, struct file_key *key)
{
    uint8_t account_key[KEY_BYTES];
    bool is_right = false;

    memcpy(key->nonce, at + WHOLE_NONCE, NONCE_BYTES);
    for (key->root = 0; !is_right && key->root < keys_count(keys); key->root += !is_right) {
        keys_derive(keys, key->root, account, account_key);
        is_right =
            unwrap(account_key, at + WHOLE_WRAP_NONCE, view_of(""), at + WHOLE_WRAPPED, key->key);
    }
    OPENSSL_cleanse(account_key, sizeof account_key);
    return is_right;
}

enum outcome
file_key_unwrap(struct keys *keys, const char *path, const void *header, struct file_key *key,
    struct report *report)
{
    const struct view account = keys_account(path);
    const uint8_t *at = header;
    enum outcome outcome;

    *key = (struct file_key){ .layout = LAYOUT_WHOLE };
    outcome =
        read_layout((struct view){ header, CIPHER_HEADER }, &key->layout, &key->segment, report);
    if (outcome == DONE && key->segment > 0)
        outcome = find_root(keys, at + KEY_ID, &key->root, report);
    if (outcome != DONE)
        return outcome;
    if (key->segment > 0 ? unwrap_segments_key(keys, account, at, key)
                         : unwrap_whole_key(keys, account, at, key))
        return DONE;
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "the key of account '%.*s' does not open the file: it was encrypted for another account, "
        "with another root key, or its header is damaged",
        VIEW(account));
}

void
file_key_erase(struct file_key *key)
{
    OPENSSL_cleanse(key, sizeof *key);
}

enum outcome
cipher_decrypt_part(const struct file_key *key, uint64_t number, bool is_last, void *bytes,
    size_t length, void *into, struct report *report)
{
    const size_t plain = length - CIPHER_TAG;
    uint8_t *at = bytes, none[CIPHER_TAG];
    EVP_CIPHER_CTX *cipher;
    int done = 0;
    bool is_right;

    if (length < CIPHER_TAG)
        return report_damage(report, "it is truncated");
    cipher = cipher_algorithm(key, number, is_last, false);
    is_right = EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, CIPHER_TAG, at + plain) == 1 &&
        (plain == 0 || EVP_CipherUpdate(cipher, into, &done, at, (int) plain) == 1) &&
        EVP_CipherFinal_ex(cipher, none, &done) == 1;
    EVP_CIPHER_CTX_free(cipher);
    if (is_right)
        return DONE;
    OPENSSL_cleanse(into, plain);
    if (key->segment > 0)
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "the encrypted file is damaged: its bytes from %ju on are not what was written",
            (uintmax_t) (number * key->segment));
    return report_damage(report, "its bytes are not what was written");
}

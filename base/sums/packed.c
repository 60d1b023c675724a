#include "base/sums/packed.h"

#include "base/attributes.h"
#include "base/bytes.h"
#include "base/disk.h"
#include "base/hex.h"
#include "base/names/base64.h"
#include "base/sums/little.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    FORMAT = 1,
    HEADER_BYTES = 16,
    FIRST_PAIR = 128, /* the codes of two digits, from "00" to "99" */
    FIRST_WORD = FIRST_PAIR + 100,
    DIGEST_BYTES_MAX = 20,
    PIECE_BYTES = 64, /* the text of a code, with a NUL */
};

/*
 * A code below FIRST_PAIR is its own character. A word with a digest stands for a whole line, and the
 * bytes of the digest follow its code. Stored files have these codes: only add rows at the end.
 */
static const struct word {
    const char *text;
    size_t digest_bytes;
    bool is_hex; /* else base64 */
} words[] = {
    { "etag: ", 16, true },
    { "x-amz-checksum-crc32: ", 4, false },
    { "x-amz-checksum-crc32c: ", 4, false },
    { "x-amz-checksum-crc64nvme: ", 8, false },
    { "x-amz-checksum-sha1: ", 20, false },
    { "content-type: binary/octet-stream\n", 0, false },
    { "content-type: application/octet-stream\n", 0, false },
    { "content-type: application/x-www-form-urlencoded\n", 0, false },
    { "content-type: application/", 0, false },
    { "content-type: image/", 0, false },
    { "content-type: text/", 0, false },
    { "content-type: ", 0, false },
    { "; charset=utf-8\n", 0, false },
    { "x-amz-meta-mtime: ", 0, false },
    { "x-amz-meta-", 0, false },
};
enum { WORDS = sizeof words / sizeof *words };

/* ---- decoding ---------------------------------------------------------------------------- */

/* Write the text of the first code. Returns the bytes of the code; 0: the code is invalid. */
static size_t
decode_one(char piece[PIECE_BYTES], struct view codes)
{
    const uint8_t *code = (const uint8_t *) codes.at;
    char digest[2 * DIGEST_BYTES_MAX + 1] = "";
    const struct word *word;

    if (*code < FIRST_PAIR) {
        piece[0] = (char) *code;
        piece[1] = '\0';
        return *code != 0;
    }
    if (*code < FIRST_WORD) {
        sprintf(piece, "%02d", *code - FIRST_PAIR);
        return 1;
    }
    if (*code >= FIRST_WORD + WORDS)
        return 0;
    word = &words[*code - FIRST_WORD];
    if (word->digest_bytes >= codes.length)
        return 0;
    if (word->is_hex)
        hex_write(digest, code + 1, word->digest_bytes);
    else
        base64_encode(digest, code + 1, word->digest_bytes);
    stpcpy(stpcpy(stpcpy(piece, word->text), digest), *digest ? "\n" : "");
    return 1 + word->digest_bytes;
}

/* Return the length of the text; 0: a code is invalid, or the text is too long. */
static size_t
decode(char *text, size_t capacity, struct view codes)
{
    char piece[PIECE_BYTES];
    size_t length = 0;

    while (codes.length > 0) {
        const size_t used = decode_one(piece, codes);

        if (used == 0 || strlen(piece) > capacity - length)
            return 0;
        memcpy(text + length, piece, strlen(piece));
        length += strlen(piece);
        codes = view_after(codes, used);
    }
    return length;
}

static bool
is_packed(const char *value, ssize_t length)
{
    return length > HEADER_BYTES && length <= PACKED_BYTES && value[0] == FORMAT;
}

bool
packed_read_sum(int fd, struct packed_sum *into)
{
    char value[PACKED_BYTES];

    if (!is_packed(value, disk->getxattr(fd, ATTRIBUTES_XATTR, value, sizeof value)))
        return false;
    *into = (struct packed_sum){ little_get(value + 1, 3), little_get(value + 4, 8),
        (uint32_t) little_get(value + 12, 4) };
    return into->size > 0;
}

ssize_t
packed_expand(char *value, ssize_t length, size_t capacity)
{
    char codes[PACKED_BYTES];

    if (!is_packed(value, length))
        return length;
    memcpy(codes, value, (size_t) length);
    return (ssize_t) decode(value, capacity,
        view_after((struct view){ codes, (size_t) length }, HEADER_BYTES));
}

/* ---- encoding ---------------------------------------------------------------------------- */

/* Read the digest at the start of the text. The bytes are undefined if the text has no digest. */
static void
parse_digest(char *bytes, const struct word *word, struct view text)
{
    const size_t length = word->is_hex ? 2 * word->digest_bytes : (word->digest_bytes + 2) / 3 * 4;

    if (length > text.length)
        return;
    if (!word->is_hex) {
        base64_decode(bytes, (struct view){ text.at, length });
        return;
    }
    for (size_t i = 0; i < word->digest_bytes; i++)
        bytes[i] = (char) strtoul((char[]){ text.at[2 * i], text.at[2 * i + 1], '\0' }, NULL, 16);
}

/* Add the code, if the text begins with the text of that code. Then advance the text. */
static bool
add_if_right(struct bytes *codes, struct view code, struct view *text)
{
    char piece[PIECE_BYTES];

    if (decode_one(piece, code) != code.length || !view_begins(*text, piece))
        return false;
    bytes_add(codes, code);
    *text = view_after(*text, strlen(piece));
    return true;
}

/* Add the code for the start of the text, and advance the text. False: there is no such code. */
static bool
encode_one(struct bytes *codes, struct view *text)
{
    const uint8_t *at = (const uint8_t *) text->at;
    char code[2 + DIGEST_BYTES_MAX] = { 0 }; /* base64_decode() writes groups of three bytes */

    for (const struct word *word = words; word < words + WORDS; word++) {
        if (!view_begins(*text, word->text))
            continue;
        code[0] = (char) (FIRST_WORD + (word - words));
        parse_digest(code + 1, word, view_after(*text, strlen(word->text)));
        if (add_if_right(codes, (struct view){ code, 1 + word->digest_bytes }, text))
            return true;
    }
    if (text->length > 1 && isdigit(at[0]) && isdigit(at[1]))
        code[0] = (char) (FIRST_PAIR + 10 * (at[0] - '0') + at[1] - '0');
    else
        code[0] = (char) at[0];
    return add_if_right(codes, (struct view){ code, 1 }, text);
}

size_t
packed_encode(char value[PACKED_BYTES], const struct packed_sum *sum, struct view text)
{
    struct bytes codes = { NULL, 0, 0 };
    size_t length = 0;

    while (text.length > 0 && codes.length <= PACKED_BYTES && encode_one(&codes, &text))
        continue;
    if (text.length == 0 && codes.length > 0 && codes.length <= PACKED_BYTES - HEADER_BYTES) {
        value[0] = FORMAT;
        little_put(value + 1, sum->size, 3);
        little_put(value + 4, sum->mtime_ns, 8);
        little_put(value + 12, sum->sum, 4);
        memcpy(value + HEADER_BYTES, codes.at, codes.length);
        length = HEADER_BYTES + codes.length;
    }
    bytes_free(&codes);
    return length;
}

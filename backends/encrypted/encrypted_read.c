/*
 * read: a range of the plain content. To "open" means to decrypt.
 *
 *     a small file                 read and decrypt at once
 *     a larger file, in segments   read and decrypt the segments that contain the range
 *     a larger file, as a whole    decrypt the whole file, and keep the result until its end is
 *                                    read; above WHOLE_MAX, authenticate the file in one pass,
 *                                    then read parts as long as the file stays the same
 */
#include "backends/encrypted/encrypted_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <openssl/crypto.h>
#include <xxhash.h>

enum { FIRST_MAX = 64 << 10, WHOLE_MAX = 16 << 20, STEP_BYTES = 1 << 20 };

enum outcome
encrypted_read_raw(struct backend *self, struct fiber *fiber, const struct reading *reading,
    uint64_t offset, void *into, size_t length, size_t *got, struct entry *entry,
    struct report *report)
{
    struct reading raw = {
        .path = reading->path,
        .offset = offset,
        .into = into,
        .length = length,
        .if_version = reading->if_version,
        .attributes = reading->attributes,
        .shows_damage = reading->shows_damage,
        .is_bounded = reading->is_bounded,
    };
    enum outcome outcome = blocking_read(encrypted_inner(self, fiber), &raw, report);

    *got = raw.got;
    *entry = raw.entry;
    return outcome;
}

/* ---- stored bytes ------------------------------------------------------------------------ */

static enum outcome
not_encrypted(const struct backend *self, const struct reading *reading, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is not encrypted, but all files in this location must be", self->name,
        path_excerpt(reading->path).text);
}

static enum outcome
read_stored(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const enum outcome outcome = encrypted_read_raw(self, fiber, reading, reading->offset,
        reading->into, reading->length, &reading->got, &reading->entry, report);
    struct view begin = { reading->into, reading->got };

    if (outcome != DONE)
        return outcome;
    if (reading->offset == 0 && reading->length >= CIPHER_OVERHEAD && !cipher_is_encrypted(begin))
        return self->how.allows_other ? DONE : not_encrypted(self, reading, report);
    reading->stored_size = reading->entry.size;
    return encrypted_resize(self, fiber, reading->path, NULL, &reading->entry, report);
}

/* ---- plain content ------------------------------------------------------------------------ */

/* A file being read. `scratch` holds the bytes that were read, at first the start of the file. */
struct content {
    struct backend *place;
    struct fiber *fiber;
    struct reading *reading;
    struct bytes scratch;
    struct file_key key;
    uint64_t stored;  /* total stored size */
    uint64_t version; /* every read must see this version */
};

static enum outcome
damaged(const struct content *c, struct report *report)
{
    const struct report why = *report;

    return report_set(report, REFUSED, why.cause, "%s: %s: %.250s", c->place->name,
        path_excerpt(c->reading->path).text, why.text);
}

/* Read the stored bytes at `offset` into the scratch buffer. */
static enum outcome
fetch(struct content *c, uint64_t offset, uint64_t length, struct report *report)
{
    const struct reading same = { .path = c->reading->path, .if_version = c->version };
    struct bytes *scratch = &c->scratch;
    struct entry entry;
    size_t got;
    enum outcome outcome;

    scratch->length = 0;
    outcome = encrypted_read_raw(c->place, c->fiber, &same, offset, bytes_more(scratch, length),
        length, &got, &entry, report);
    if (outcome == DONE && got < length)
        return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s became another while it was read",
            c->place->name, path_excerpt(c->reading->path).text);
    scratch->length = length;
    return outcome;
}

/* Copy the requested range from plain bytes that begin at file offset `from`. */
static void
hand_over(struct content *c, const char *plain, uint64_t from, uint64_t length)
{
    struct reading *reading = c->reading;
    const uint64_t skipped = reading->offset - from;

    reading->got = reading->length;
    if (reading->got > length - skipped)
        reading->got = (size_t) (length - skipped);
    memcpy(reading->into, plain + skipped, reading->got);
}

/* The whole file is in the scratch buffer. */
static enum outcome
open_whole(struct content *c, struct report *report)
{
    char *behind = c->scratch.at + CIPHER_HEADER;
    const size_t length = (size_t) c->stored - CIPHER_HEADER;

    if (cipher_decrypt_part(&c->key, 0, true, behind, length, report) != DONE)
        return damaged(c, report);
    hand_over(c, behind, 0, length - CIPHER_TAG);
    return DONE;
}

static enum outcome
open_segments(struct content *c, struct report *report)
{
    const uint64_t plain = c->key.segment, stored = plain + CIPHER_TAG;
    const uint64_t size = c->reading->entry.size, end = c->reading->offset + c->reading->length;
    const uint64_t first = c->reading->offset / plain;
    const uint64_t behind = ((end < size ? end : size) + plain - 1) / plain;
    const uint64_t begin = CIPHER_HEADER + first * stored;
    uint64_t length = (behind - first) * stored, opened = 0;
    enum outcome outcome;
    char *at;

    if (length > c->stored - begin)
        length = c->stored - begin;
    outcome = fetch(c, begin, length, report);
    at = c->scratch.at;
    for (uint64_t i = first; i < behind && outcome == DONE; i++) {
        const uint64_t part =
            length - (i - first) * stored < stored ? length - (i - first) * stored : stored;
        char *segment = at + (i - first) * stored;

        outcome = cipher_decrypt_part(&c->key, i, begin + (i - first) * stored + part == c->stored,
            segment, (size_t) part, report);
        if (outcome != DONE)
            return damaged(c, report);
        memmove(at + opened, segment, (size_t) part - CIPHER_TAG);
        opened += part - CIPHER_TAG;
    }
    if (outcome == DONE)
        hand_over(c, at, first * plain, opened);
    return outcome;
}

/* ---- a file that is read in pieces ---------------------------------------------------------- */

void
encrypted_wipe(struct bytes *plain)
{
    if (plain->at)
        OPENSSL_cleanse(plain->at, plain->capacity);
    bytes_free(plain);
}

static void
forget_opened(struct backend *self)
{
    encrypted_wipe(&self->opened);
    self->opened_name = 0;
}

void
encrypted_forget(struct backend *self)
{
    forget_opened(self);
    encrypted_wipe(&self->scratch);
}

/* Decrypted data is valid only for this path: versions come from the place, which is untrusted. */
static uint64_t
name_of(const struct content *c)
{
    const char *path = c->reading->path;

    return XXH3_64bits_withSeed(path, strlen(path), c->version ^ c->stored);
}

/* Use the content that an earlier piece has decrypted. The content is kept until the last piece. */
static bool
hand_over_opened(struct content *c)
{
    struct backend *self = c->place;

    if (self->opened_name != name_of(c) || c->reading->offset >= self->opened.length)
        return false;
    hand_over(c, self->opened.at, 0, self->opened.length);
    if (c->reading->offset + c->reading->got == self->opened.length)
        forget_opened(self);
    return true;
}

static enum outcome
open_for_pieces(struct content *c, struct report *report)
{
    struct bytes *scratch = &c->scratch;
    enum outcome outcome = fetch(c, 0, c->stored, report);

    if (outcome == DONE)
        outcome = open_whole(c, report);
    if (outcome != DONE || c->reading->offset + c->reading->got == c->reading->entry.size)
        return outcome;
    forget_opened(c->place);
    bytes_add(&c->place->opened,
        (struct view){ scratch->at + CIPHER_HEADER, (size_t) c->stored - CIPHER_OVERHEAD });
    c->place->opened_name = name_of(c);
    return DONE;
}

/* ---- large files that are encrypted as a whole ---------------------------------------------- */

static bool
is_verified(const struct content *c)
{
    const uint64_t name = name_of(c);

    for (unsigned i = 0; i < VERIFIED_MAX; i++)
        if (c->place->verified[i] == name)
            return true;
    return false;
}

static enum outcome
verify(struct content *c, struct report *report)
{
    const char *owner = encrypted_owner(c->place, c->reading->path, c->reading->owner);
    struct decryptor *decryptor = decryptor_new(c->place->how.keys, owner);
    struct bytes plain = { 0 };
    enum outcome outcome = DONE;

    for (uint64_t at = 0; at < c->stored && outcome == DONE; at += STEP_BYTES) {
        outcome = fetch(c, at, c->stored - at < STEP_BYTES ? c->stored - at : STEP_BYTES, report);
        plain.length = 0;
        if (outcome == DONE &&
            decryptor_add(decryptor, (struct view){ c->scratch.at, c->scratch.length }, &plain,
                report) != DONE)
            outcome = damaged(c, report);
    }
    if (outcome == DONE && decryptor_end(decryptor, &plain, report) != DONE)
        outcome = damaged(c, report);
    encrypted_wipe(&plain);
    decryptor_free(&decryptor);
    if (outcome == DONE)
        c->place->verified[c->place->verified_next++ % VERIFIED_MAX] = name_of(c);
    return outcome;
}

static enum outcome
open_verified(struct content *c, struct report *report)
{
    struct reading *reading = c->reading;
    const uint64_t left = reading->entry.size - reading->offset;
    const size_t length = reading->length < left ? reading->length : (size_t) left;
    enum outcome outcome = is_verified(c) ? DONE : verify(c, report);

    if (outcome == DONE)
        outcome = fetch(c, CIPHER_HEADER + reading->offset, length, report);
    if (outcome != DONE)
        return outcome;
    cipher_decrypt_some(&c->key, reading->offset, c->scratch.at, length);
    hand_over(c, c->scratch.at, reading->offset, length);
    return DONE;
}

/* ---- choice of the method ------------------------------------------------------------------ */

static enum outcome
open_large(struct content *c, struct report *report)
{
    if (hand_over_opened(c))
        return DONE;
    return c->stored > WHOLE_MAX ? open_verified(c, report) : open_for_pieces(c, report);
}

/*
 * Pieces of a whole file take turns, so the first piece fetches the file for all others. A read of
 * the whole file, or of a verified file, has nothing to share.
 */
static enum outcome
open_in_turn(struct content *c, struct report *report)
{
    const struct reading *reading = c->reading;
    struct waiter waiter = { .pool = c->place->pool, .fiber = c->fiber };
    enum outcome outcome;

    if ((reading->offset == 0 && reading->length >= reading->entry.size) || is_verified(c))
        return open_large(c, report);
    outcome =
        pool_lock(&c->place->wholes, &waiter) ? open_large(c, report) : report_cancelled(report);
    pool_unlock(&c->place->wholes, &waiter);
    return outcome;
}

static enum outcome
open_content(struct content *c, struct report *report)
{
    const struct reading *reading = c->reading;
    const char *owner = encrypted_owner(c->place, reading->path, reading->owner);
    const uint64_t got = c->scratch.length;

    if (cipher_plain_size((struct view){ c->scratch.at, got }, c->stored, &c->reading->entry.size,
            report) != DONE ||
        file_key_unwrap(c->place->how.keys, owner, c->scratch.at, &c->key, report) != DONE)
        return damaged(c, report);
    if (c->key.segment == 0 && reading->entry.size > LAYOUT_WHOLE_MAX)
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "%s: %s is too large for its encryption format", c->place->name,
            path_excerpt(reading->path).text);
    if (c->stored == CIPHER_OVERHEAD && got == c->stored && reading->offset == 0)
        return open_whole(c, report); /* even an empty file may be damaged */
    if (reading->offset >= reading->entry.size || reading->length == 0)
        return DONE;
    if (c->key.segment > 0)
        return open_segments(c, report);
    if (got == c->stored)
        return open_whole(c, report);
    if (hand_over_opened(c))
        return DONE;
    if (reading->is_bounded)
        return report_set(report, REFUSED, CAUSE_ELSEWHERE, "%s: %s is opened as a whole",
            c->place->name, path_excerpt(reading->path).text);
    return open_in_turn(c, report);
}

/* The first bytes show the layout, and often contain the whole file. */
static enum outcome
read_content(struct content *c, struct report *report)
{
    struct backend *self = c->place;
    struct reading *reading = c->reading;
    const uint64_t end = reading->offset + reading->length;
    const size_t wanted = end <= FIRST_MAX ? (size_t) end + CIPHER_OVERHEAD : CIPHER_HEADER;
    enum outcome outcome;
    size_t got;

    c->scratch.length = 0;
    outcome = encrypted_read_raw(self, c->fiber, reading, 0, bytes_more(&c->scratch, wanted),
        wanted, &got, &reading->entry, report);
    if (outcome != DONE)
        return outcome;
    c->scratch.length = got;
    if (!cipher_is_encrypted((struct view){ c->scratch.at, got }))
        return self->how.allows_other
            ? encrypted_read_raw(self, c->fiber, reading, reading->offset, reading->into,
                  reading->length, &reading->got, &reading->entry, report)
            : not_encrypted(self, reading, report);
    c->stored = reading->entry.size;
    c->version = reading->entry.version;
    outcome = open_content(c, report);
    file_key_erase(&c->key);
    return outcome;
}

/* A header that is being rewritten can look damaged. */
static bool
is_being_renewed(const struct backend *self, const struct report *report, int tries)
{
    enum { ENOUGH = 3 };

    return keys_count(self->how.keys) > 1 && report->cause == CAUSE_DAMAGED && tries < ENOUGH;
}

/* Without if_version, the caller wants the current file: repeat after a CONFLICT. */
static enum outcome
read_current(struct content *c, struct report *report)
{
    struct reading *reading = c->reading;
    enum outcome outcome = RETRY;

    for (int tries = 0; tries < ENCRYPTED_TRIES; tries++) {
        outcome = reading->wants_stored ? read_stored(c->place, c->fiber, reading, report)
                                        : read_content(c, report);
        if (outcome == DONE ||
            (!is_being_renewed(c->place, report, tries) &&
                (reading->if_version || report->cause != CAUSE_CONFLICT)))
            break;
        reading->got = 0;
        reading->stored_size = 0;
    }
    return outcome;
}

/* The read borrows the place's spare buffer, and leaves its own buffer as the next spare buffer. */
static enum outcome
read_plain(struct content c, struct report *report)
{
    struct backend *self = c.place;
    struct reading *reading = c.reading;
    enum outcome outcome;

    c.scratch = self->scratch;
    self->scratch = (struct bytes){ 0 };
    outcome = read_current(&c, report);
    encrypted_wipe(&self->scratch);
    self->scratch = c.scratch;
    if (outcome != DONE) /* the stored size may be a part of the damage */
        reading->entry.size = 0;
    encrypted_present(self, encrypted_owner(self, reading->path, reading->owner),
        reading->attributes);
    return outcome;
}

enum outcome
encrypted_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    if ((self->how.is_plain && !self->how.allows_other) || encrypted_is_mark(reading->path))
        return blocking_read(encrypted_inner(self, fiber), reading, report);
    return read_plain((struct content){ .place = self, .fiber = fiber, .reading = reading },
        report);
}

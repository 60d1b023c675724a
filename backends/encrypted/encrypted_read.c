/*
 * encrypted_read - reads a range of the plain content.
 *
 *     a small file                 read and decrypt at once
 *     a larger file, in segments   read and decrypt the segments that contain the range
 *     a larger file, as a whole    decrypt the whole file, and cache the result until its end is
 *                                    read; above WHOLE_MAX, authenticate the file in one pass,
 *                                    then read parts as long as the file stays the same
 */
#include "backends/encrypted/encrypted_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <openssl/crypto.h>
#include <sys/param.h>
#include <xxhash.h>

enum { FIRST_MAX = 64 << 10, WHOLE_MAX = 16 << 20, STEP_BYTES = 1 << 20 };
enum { CACHED_BYTES_MAX = 2 * WHOLE_MAX };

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
        .is_check = reading->is_check && reading->offset == 0, /* each piece reads the header */
        .ahead_key = reading->ahead_key,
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
        "%s: %s is not encrypted, but all files here must be", self->name,
        path_excerpt(reading->path).text);
}

static enum outcome
read_stored(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const enum outcome outcome = encrypted_read_raw(self, fiber, reading, reading->offset,
        reading->into, reading->length, &reading->got, &reading->entry, report);
    struct view begin = { reading->into, reading->got };

    if (outcome != DONE || encrypted_is_known_plain(self, reading, &reading->entry))
        return outcome;
    if (reading->offset == 0 && reading->length >= CIPHER_OVERHEAD && !cipher_is_encrypted(begin))
        return self->args.allows_other ? DONE : not_encrypted(self, reading, report);
    reading->stored_size = reading->entry.size;
    return encrypted_plain_size(self, fiber, reading->path, reading->ahead_key, NULL,
        &reading->entry, report);
}

/* ---- plain content ------------------------------------------------------------------------ */

/* A file being read. `scratch` holds the bytes that were read, at first the start of the file. */
struct content {
    struct backend *place;
    struct fiber *fiber;
    struct reading *reading;
    struct bytes scratch;
    struct file_key key;
    uint64_t stored;             /* total stored size */
    uint64_t version;            /* every read must see this version */
    uint64_t fetched_from;       /* the offset of `scratch` in the stored file */
    struct decryptor *decryptor; /* during verify() */
};

static enum outcome
damaged(const struct content *c, struct report *report)
{
    const struct report why = *report;

    return report_set(report, REFUSED, why.cause, "%s: %s: %s", c->place->name,
        path_excerpt(c->reading->path).text, why.text);
}

/* Read the stored bytes at `offset` into the scratch buffer. */
static enum outcome
fetch(struct content *c, uint64_t offset, uint64_t length, struct report *report)
{
    const struct reading same = { .path = c->reading->path,
        .if_version = c->version,
        .ahead_key = c->reading->ahead_key };
    struct bytes *scratch = &c->scratch;
    struct entry entry;
    size_t got;
    enum outcome outcome;

    scratch->length = 0;
    outcome = encrypted_read_raw(c->place, c->fiber, &same, offset, bytes_more(scratch, length),
        length, &got, &entry, report);
    if (outcome == DONE && got < length)
        return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s was replaced while it was read",
            c->place->name, path_excerpt(c->reading->path).text);
    scratch->length = length;
    c->fetched_from = offset;
    return outcome;
}

/* Copy the requested range from plain bytes that begin at file offset `from`. */
static void
copy_range(struct content *c, const char *plain, uint64_t from, uint64_t length)
{
    struct reading *reading = c->reading;
    const uint64_t skipped = reading->offset - from;

    reading->got = reading->length;
    if (reading->got > length - skipped)
        reading->got = (size_t) (length - skipped);
    memcpy(reading->into, plain + skipped, reading->got);
}

/* ---- the cipher, in any thread ------------------------------------------------------------- */

/* Decrypts the scratch buffer, and must not use the handle. */
typedef enum outcome decryption(struct content *, struct report *);

static enum outcome
decrypt_whole(struct content *c, struct report *report)
{
    char *body = c->scratch.at + CIPHER_HEADER;
    const size_t length = (size_t) c->stored - CIPHER_HEADER;

    if (cipher_decrypt_part(&c->key, 0, true, body, length, body, report) != DONE)
        return REFUSED;
    copy_range(c, body, 0, length - CIPHER_TAG);
    return DONE;
}

/* Decrypt straight into the reading. Only a segment that is wanted in part needs a copy. */
static enum outcome
decrypt_segments(struct content *c, struct report *report)
{
    struct reading *reading = c->reading;
    size_t done = 0, got = 0;

    for (uint64_t number = reading->offset / c->key.segment; done < c->scratch.length; number++) {
        const size_t length = MIN(c->scratch.length - done, (size_t) c->key.segment + CIPHER_TAG);
        const bool is_last = c->fetched_from + done + length == c->stored;
        const size_t skipped = done == 0 ? (size_t) (reading->offset % c->key.segment) : 0;
        const size_t wanted = MIN(length - CIPHER_TAG - skipped, reading->length - got);
        const bool is_whole = wanted == length - CIPHER_TAG;
        char *segment = c->scratch.at + done, *into = (char *) reading->into + got;

        if (cipher_decrypt_part(&c->key, number, is_last, segment, length,
                is_whole ? into : segment, report) != DONE)
            return REFUSED;
        if (!is_whole)
            memcpy(into, segment + skipped, wanted);
        got += wanted;
        done += length;
    }
    reading->got = got;
    return DONE;
}

/* Authenticate the next piece of a file, and drop the content. */
static enum outcome
decrypt_to_verify(struct content *c, struct report *report)
{
    struct bytes plain = { 0 };
    enum outcome outcome = decryptor_add(c->decryptor, bytes_view(&c->scratch), &plain, report);

    if (outcome == DONE && c->fetched_from + c->scratch.length == c->stored)
        outcome = decryptor_end(c->decryptor, &plain, report);
    encrypted_wipe(&plain);
    return outcome;
}

/* Decrypt a range of a file that verify() has authenticated. */
static enum outcome
decrypt_verified(struct content *c, struct report *report)
{
    (void) report;
    cipher_decrypt_some(&c->key, c->reading->offset, c->scratch.at, c->scratch.length);
    copy_range(c, c->scratch.at, c->reading->offset, c->scratch.length);
    return DONE;
}

struct decryption_call {
    decryption *method;
    struct content *content;
    struct report *report;
    enum outcome outcome;
};

static void
run_decryption(void *arg)
{
    struct decryption_call *call = arg;

    call->outcome = call->method(call->content, call->report);
}

/* Return true if other jobs may run during the read. With a network, they always do. */
static bool
may_wait(const struct content *c)
{
    const bool is_allowed = c->place->is_reader || c->reading->may_yield;

    return !(c->place->args.kind->traits & HAS_NO_NETWORK) || (c->fiber && is_allowed);
}

/*
 * Return true if the scratch buffer is work for the encryption pool. The short last piece of a
 * download must not overtake the pieces in the pool, because the caller may hash all pieces in
 * order.
 */
static bool
needs_pool(const struct content *c)
{
    const bool is_large = c->scratch.length >= CIPHER_POOL_MIN_BYTES;
    const bool would_overtake = c->reading->offset > 0 && c->place->pooled_reads > 0;

    return may_wait(c) && (is_large || would_overtake);
}

static enum outcome
decrypt(struct content *c, decryption *method, struct report *report)
{
    struct decryption_call call = { method, c, report, DONE };

    if (needs_pool(c)) {
        c->place->pooled_reads++;
        cipher_pool_run(c->place->pool, c->fiber, run_decryption, &call);
        c->place->pooled_reads--;
    } else {
        run_decryption(&call);
    }
    if (fiber_is_cancelled(c->fiber))
        return report_cancelled(report);
    return call.outcome == DONE ? DONE : damaged(c, report);
}

/* ---- a file in segments -------------------------------------------------------------------- */

static enum outcome
read_segments(struct content *c, struct report *report)
{
    const uint64_t plain = c->key.segment, stored = plain + CIPHER_TAG;
    const uint64_t end = MIN(c->reading->offset + c->reading->length, c->reading->entry.size);
    const uint64_t first = c->reading->offset / plain, count = (end + plain - 1) / plain - first;
    const uint64_t begin = CIPHER_HEADER + first * stored;
    const enum outcome outcome = fetch(c, begin, MIN(count * stored, c->stored - begin), report);

    return outcome == DONE ? decrypt(c, decrypt_segments, report) : outcome;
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
drop_cached(struct backend *self, size_t index)
{
    encrypted_wipe(&self->cached[index].plain);
    self->cached_count--;
    memmove(&self->cached[index], &self->cached[index + 1],
        (self->cached_count - index) * sizeof *self->cached);
}

/* Return the index of the cached file, or `cached_count`. */
static size_t
find_cached(const struct backend *self, uint64_t id)
{
    size_t index = 0;

    while (index < self->cached_count && self->cached[index].id != id)
        index++;
    return index;
}

/*
 * A restore downloads several files side by side. If the cache held only one, each piece would
 * replace it, and so fetch its whole file again.
 *
 * Test: test_a_restore_downloads_each_file_once, in content_once_story.py.
 */
static void
add_cached(struct backend *self, uint64_t id, struct view plain)
{
    size_t bytes = plain.length;

    for (size_t i = 0; i < self->cached_count; i++)
        bytes += self->cached[i].plain.length;
    while (self->cached_count == CACHED_MAX || bytes > CACHED_BYTES_MAX) {
        bytes -= self->cached[0].plain.length;
        drop_cached(self, 0);
    }
    self->cached[self->cached_count] = (struct cached_file){ .id = id };
    bytes_add(&self->cached[self->cached_count++].plain, plain);
}

void
encrypted_wipe_all(struct backend *self)
{
    while (self->cached_count > 0)
        drop_cached(self, 0);
    while (self->spare_count > 0)
        encrypted_wipe(&self->spares[--self->spare_count]);
}

/*
 * Identify the file for the caches. The id covers the path, because versions come from the place,
 * which is untrusted.
 */
static uint64_t
cache_id_of(const struct content *c)
{
    const char *path = c->reading->path;

    return XXH3_64bits_withSeed(path, strlen(path), c->version ^ c->stored);
}

/*
 * Answer from the content that an earlier piece has decrypted. The last piece drops that content.
 */
static bool
copy_from_cache(struct content *c)
{
    struct backend *self = c->place;
    const size_t index = find_cached(self, cache_id_of(c));

    if (index == self->cached_count || c->reading->offset >= self->cached[index].plain.length)
        return false;
    copy_range(c, self->cached[index].plain.at, 0, self->cached[index].plain.length);
    if (c->reading->offset + c->reading->got == self->cached[index].plain.length)
        drop_cached(self, index);
    return true;
}

static enum outcome
read_and_cache(struct content *c, struct report *report)
{
    struct bytes *scratch = &c->scratch;
    enum outcome outcome = fetch(c, 0, c->stored, report);

    if (outcome == DONE)
        outcome = decrypt(c, decrypt_whole, report);
    if (outcome != DONE || c->reading->offset + c->reading->got == c->reading->entry.size)
        return outcome;
    add_cached(c->place, cache_id_of(c),
        (struct view){ scratch->at + CIPHER_HEADER, (size_t) c->stored - CIPHER_OVERHEAD });
    return DONE;
}

/* ---- large files that are encrypted as a whole ---------------------------------------------- */

static bool
is_verified(const struct content *c)
{
    const uint64_t name = cache_id_of(c);

    for (unsigned i = 0; i < VERIFIED_MAX; i++)
        if (c->place->verified[i] == name)
            return true;
    return false;
}

/* Forget what earlier reads have learned about the file, because its bytes may have rotted since. */
static void
forget_file(struct content *c)
{
    const uint64_t name = cache_id_of(c);

    for (size_t i = c->place->cached_count; i-- > 0;)
        if (c->place->cached[i].id == name)
            drop_cached(c->place, i);
    for (unsigned i = 0; i < VERIFIED_MAX; i++)
        if (c->place->verified[i] == name)
            c->place->verified[i] = 0;
}

static enum outcome
verify(struct content *c, struct report *report)
{
    const char *owner = encrypted_owner(c->place, c->reading->path, c->reading->owner);
    enum outcome outcome = DONE;

    c->decryptor = decryptor_new(c->place->args.keys, owner);
    for (uint64_t at = 0; at < c->stored && outcome == DONE; at += STEP_BYTES) {
        outcome = fetch(c, at, MIN(c->stored - at, STEP_BYTES), report);
        if (outcome == DONE)
            outcome = decrypt(c, decrypt_to_verify, report);
    }
    decryptor_free(&c->decryptor);
    if (outcome == DONE)
        c->place->verified[c->place->verified_next++ % VERIFIED_MAX] = cache_id_of(c);
    return outcome;
}

static enum outcome
read_verified_range(struct content *c, struct report *report)
{
    struct reading *reading = c->reading;
    const uint64_t left = reading->entry.size - reading->offset;
    const size_t length = reading->length < left ? reading->length : (size_t) left;
    const enum outcome outcome = fetch(c, CIPHER_HEADER + reading->offset, length, report);

    return outcome == DONE ? decrypt(c, decrypt_verified, report) : outcome;
}

/* ---- choice of the method ------------------------------------------------------------------ */

/*
 * Go through the whole file, unless an earlier piece has done that. Up to WHOLE_MAX, that answers
 * the read.
 */
static enum outcome
pass_once(struct content *c, struct report *report)
{
    if (c->stored > WHOLE_MAX)
        return is_verified(c) ? DONE : verify(c, report);
    return copy_from_cache(c) ? DONE : read_and_cache(c, report);
}

/*
 * Read from a large file that is encrypted as a whole. Its pieces take turns, so the first piece
 * fetches the file for all others. A read of the whole file, or of a verified file, has nothing to
 * share.
 */
static enum outcome
read_in_turn(struct content *c, struct report *report)
{
    const struct reading *reading = c->reading;
    struct waiter waiter = { .pool = c->place->pool, .fiber = c->fiber };
    enum outcome outcome;

    if ((reading->offset == 0 && reading->length >= reading->entry.size) || is_verified(c) ||
        !may_wait(c)) {
        outcome = pass_once(c, report);
    } else {
        outcome = pool_lock(&c->place->whole_file_lock, &waiter) ? pass_once(c, report)
                                                                 : report_cancelled(report);
        pool_unlock(&c->place->whole_file_lock, &waiter);
    }
    return outcome == DONE && c->stored > WHOLE_MAX ? read_verified_range(c, report) : outcome;
}

static enum outcome
read_encrypted(struct content *c, struct report *report)
{
    const struct reading *reading = c->reading;
    const char *owner = encrypted_owner(c->place, reading->path, reading->owner);
    const uint64_t got = c->scratch.length;

    if (cipher_plain_size((struct view){ c->scratch.at, got }, c->stored, &c->reading->entry.size,
            report) != DONE ||
        file_key_unwrap(c->place->args.keys, owner, c->scratch.at, &c->key, report) != DONE)
        return damaged(c, report);
    if (c->key.segment == 0 && reading->entry.size > LAYOUT_WHOLE_MAX)
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "%s: %s is too large for its encryption format", c->place->name,
            path_excerpt(reading->path).text);
    if (c->stored == CIPHER_OVERHEAD && got == c->stored && reading->offset == 0)
        return decrypt(c, decrypt_whole, report); /* even an empty file may be damaged */
    if (reading->offset >= reading->entry.size || reading->length == 0)
        return DONE;
    if (c->key.segment > 0)
        return read_segments(c, report);
    if (got == c->stored)
        return decrypt(c, decrypt_whole, report);
    if (copy_from_cache(c))
        return DONE;
    if (reading->is_bounded)
        return report_set(report, REFUSED, CAUSE_ELSEWHERE, "%s: %s is opened as a whole",
            c->place->name, path_excerpt(reading->path).text);
    return read_in_turn(c, report);
}

/* Read a file that is stored without encryption. */
static enum outcome
read_unencrypted(struct content *c, bool has_magic, struct report *report)
{
    enum outcome outcome;

    if (!c->place->args.allows_other)
        return not_encrypted(c->place, c->reading, report);
    outcome = blocking_read(encrypted_inner(c->place, c->fiber), c->reading, report);
    /* One of our own files may have a plain size by damage, so the caller must compare the hash. */
    c->reading->is_unchecked |= has_magic;
    return outcome;
}

/* Read plain bytes. The first bytes show the layout, and often contain the whole file. */
static enum outcome
read_content(struct content *c, struct report *report)
{
    struct backend *self = c->place;
    struct reading *reading = c->reading;
    const uint64_t end = reading->offset + reading->length;
    const size_t wanted = end <= FIRST_MAX ? (size_t) end + CIPHER_OVERHEAD : CIPHER_HEADER;
    enum outcome outcome;
    bool has_magic;
    size_t got;

    c->scratch.length = 0;
    outcome = encrypted_read_raw(self, c->fiber, reading, 0, bytes_more(&c->scratch, wanted),
        wanted, &got, &reading->entry, report);
    if (outcome != DONE)
        return outcome;
    c->scratch.length = got;
    has_magic = cipher_is_encrypted((struct view){ c->scratch.at, got });
    reading->is_unchecked = false;
    if (!has_magic || encrypted_is_known_plain(self, reading, &reading->entry))
        return read_unencrypted(c, has_magic, report);
    c->stored = reading->entry.size;
    c->version = reading->entry.version;
    if (reading->is_check && reading->offset == 0)
        forget_file(c);
    outcome = read_encrypted(c, report);
    file_key_erase(&c->key);
    return outcome;
}

/*
 * Return true if a damaged file deserves another try. A header that is being rewritten can look
 * damaged.
 */
static bool
is_being_renewed(const struct backend *self, const struct report *report, int tries)
{
    enum { ENOUGH = 3 };

    return keys_count(self->args.keys) > 1 && report->cause == CAUSE_DAMAGED && tries < ENOUGH;
}

/* Read, and repeat after a CONFLICT, unless the caller wants a certain version. */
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

/* Keep a buffer for a later read, or erase the buffer. Only the first spare may be large. */
static void
keep_spare(struct backend *self, struct bytes *buffer)
{
    if (self->spare_count == 0 ||
        (self->spare_count < SPARES_MAX && buffer->capacity <= 2 * STEP_BYTES))
        self->spares[self->spare_count++] = *buffer;
    else
        encrypted_wipe(buffer);
}

static enum outcome
read_plain(struct content c, struct report *report)
{
    struct backend *self = c.place;
    struct reading *reading = c.reading;
    enum outcome outcome;

    if (self->spare_count > 0)
        c.scratch = self->spares[--self->spare_count];
    outcome = read_current(&c, report);
    keep_spare(self, &c.scratch);
    if (outcome != DONE && !reading->entry.is_placeholder)
        reading->entry.size = 0; /* the stored size may be a part of the damage */
    encrypted_plain_attributes(self, encrypted_owner(self, reading->path, reading->owner),
        reading->attributes);
    return outcome;
}

enum outcome
encrypted_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    if ((self->args.is_plain && !self->args.allows_other) || encrypted_is_marker(reading->path))
        return blocking_read(encrypted_inner(self, fiber), reading, report);
    return read_plain((struct content){ .place = self, .fiber = fiber, .reading = reading },
        report);
}

static enum outcome
check_key(struct blocking place, const char *path, struct report *report)
{
    char header[CIPHER_HEADER];
    struct reading first = { .path = path,
        .into = header,
        .length = sizeof header,
        .shows_damage = true };
    enum outcome outcome = blocking_read(encrypted_unwrap(place), &first, report);
    struct file_key key;

    if (outcome != DONE || first.got < sizeof header ||
        !cipher_is_encrypted((struct view){ header, first.got }))
        return outcome;
    outcome = file_key_unwrap(place.backend->args.keys, path, header, &key, report);
    file_key_erase(&key);
    return outcome == DONE
        ? DONE
        : damaged(&(struct content){ .place = place.backend, .reading = &first }, report);
}

enum outcome
encrypted_read_damaged(struct blocking place, struct reading *reading, struct report *report)
{
    const struct blocking stored = encrypted_unwrap(place);
    const bool may_be_encrypted = stored.backend != place.backend &&
        (!place.backend->args.is_plain || place.backend->args.allows_other);
    const enum outcome outcome = may_be_encrypted ? check_key(place, reading->path, report) : DONE;

    reading->shows_damage = true;
    return outcome == DONE ? blocking_read(stored, reading, report) : outcome;
}

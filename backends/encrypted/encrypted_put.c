/*
 * encrypted_put - encrypts or decrypts bytes that do not arrive in their stored form.
 *
 * The size decides whether a file is encrypted as a whole or in segments. If the size is unknown,
 * the first bytes are buffered until the layout is clear.
 */
#include "backends/encrypted/encrypted_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <openssl/crypto.h>

struct draft {
    struct upload inner;
    struct attributes attributes;   /* in the stored form */
    struct placeholder placeholder; /* likewise */
    bool converts;                  /* the content; else the bytes pass unchanged */
    struct encryptor *encryptor;    /* NULL: decrypting, or the layout is not clear yet */
    struct decryptor *decryptor;
    struct bytes buffered; /* plain bytes, buffered until the layout is clear */
    struct bytes out;
};

static const char *
owner_of(const struct backend *self, const struct change *change)
{
    return encrypted_owner(self, change->to ? change->to : change->path, change->owner);
}

static void
convert_attributes(const struct backend *self, struct change *change, struct attributes *stored)
{
    if (change->attributes.length == 0 ||
        attributes_are_encrypted(change->attributes) != self->args.is_plain)
        return;
    attributes_fill(stored, change->attributes);
    (self->args.is_plain ? attributes_decrypt : attributes_encrypt)(self->args.keys,
        owner_of(self, change), stored);
    change->attributes = attributes_view(stored);
}

enum outcome
encrypted_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    struct change inner = *change;
    struct attributes stored;

    convert_attributes(self, &inner, &stored);
    return blocking_change(encrypted_inner(self, fiber), &inner, NULL, report);
}

/* The hash would confirm a guess of the content, so it is encrypted like a small file. */
static void
convert_placeholder(const struct backend *self, struct change *change, struct placeholder *stored)
{
    struct bytes hash = { NULL, 0, 0 };

    if (!change->placeholder || self->args.is_plain)
        return;
    cipher_encrypt(self->args.keys, owner_of(self, change), placeholder_hash(change->placeholder),
        &hash);
    *stored = placeholder_of(change->placeholder->size, bytes_view(&hash));
    bytes_free(&hash);
    change->placeholder = stored;
}

static enum cipher_layout
layout_of(const struct backend *self, uint64_t size)
{
    return size >= self->args.segments_from ? LAYOUT_SEGMENTS : LAYOUT_WHOLE;
}

static uint64_t
inner_size(const struct backend *self, const struct change *change)
{
    if (self->args.is_plain || change->size == SIZE_UNKNOWN)
        return SIZE_UNKNOWN;
    return cipher_encrypted_size(layout_of(self, change->size), change->size);
}

bool
encrypted_size_fits(uint64_t stored_bytes, uint64_t plain_bytes)
{
    return stored_bytes == cipher_encrypted_size(LAYOUT_WHOLE, plain_bytes) ||
        stored_bytes == cipher_encrypted_size(LAYOUT_SEGMENTS, plain_bytes);
}

/* One piece for the cipher of a draft. */
struct conversion {
    struct draft *draft;
    struct view bytes;
    enum outcome outcome;
    struct report *report;
};

static void
run_cipher(void *conversion)
{
    struct conversion *call = conversion;
    struct draft *draft = call->draft;

    if (draft->decryptor)
        call->outcome = decryptor_add(draft->decryptor, call->bytes, &draft->out, call->report);
    else
        encryptor_add(draft->encryptor, call->bytes, &draft->out);
}

/* Append the stored form of the bytes to `out`. A large piece runs in the encryption pool. */
static enum outcome
convert(const struct backend *self, const struct upload *upload, struct view bytes,
    struct report *report)
{
    struct conversion call = { upload->draft, bytes, DONE, report };

    if (bytes.length < CIPHER_POOL_MIN_BYTES)
        run_cipher(&call);
    else if (!cipher_pool_run(self->pool, upload->place.fiber, run_cipher, &call))
        return report_cancelled(report);
    return call.outcome;
}

/* Begin to encrypt in the layout for a file of this size, with the bytes that have waited. */
static enum outcome
begin_encrypting(const struct backend *self, const struct upload *upload, uint64_t size,
    struct report *report)
{
    struct draft *draft = upload->draft;
    enum outcome outcome;

    draft->encryptor = encryptor_new(self->args.keys, owner_of(self, &upload->change),
        layout_of(self, size), &draft->out);
    outcome = convert(self, upload, bytes_view(&draft->buffered), report);
    encrypted_wipe(&draft->buffered);
    return outcome;
}

enum outcome
encrypted_begin(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    const uint64_t expected = change->size == SIZE_UNKNOWN ? change->expected : change->size;
    struct draft *draft = upload->draft = memory_new(sizeof *draft);

    draft->inner.change = *change;
    convert_attributes(self, &draft->inner.change, &draft->attributes);
    draft->converts = change->is_encrypted == self->args.is_plain && !change->placeholder &&
        !encrypted_is_marker(change->path);
    if (draft->converts) {
        draft->inner.change.size = inner_size(self, change);
        draft->inner.change.expected = expected;
        draft->inner.change.holes = 0;
        draft->inner.change.hash = NULL; /* the hash is for the outer bytes */
    }
    upload_start(&draft->inner, encrypted_inner(self, upload->place.fiber));
    upload->is_shared = draft->inner.is_shared;
    if (draft->inner.outcome != DONE || !draft->converts)
        return upload_outcome(&draft->inner, report);
    if (self->args.is_plain)
        draft->decryptor = decryptor_new(self->args.keys, owner_of(self, change));
    else if (expected > 0 || self->args.segments_from == UINT64_MAX)
        return begin_encrypting(self, upload, expected, report);
    return DONE;
}

/* Convert the next bytes, or keep the bytes until the layout is clear. */
static enum outcome
take_bytes(const struct backend *self, const struct upload *upload, struct view bytes,
    struct report *report)
{
    struct draft *draft = upload->draft;

    if (draft->decryptor)
        return convert(self, upload, bytes, report);
    if (self->args.segments_from == UINT64_MAX &&
        (upload->written + bytes.length > LAYOUT_WHOLE_MAX ||
            draft->inner.change.expected > LAYOUT_WHOLE_MAX))
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%s: %s is larger than what OpenViking can encrypt; see \"envelope\" in ov.conf",
            self->name, path_excerpt(upload->change.path).text);
    if (draft->encryptor)
        return convert(self, upload, bytes, report);
    bytes_add(&draft->buffered, bytes);
    if (layout_of(self, draft->buffered.length) == LAYOUT_SEGMENTS)
        return begin_encrypting(self, upload, draft->buffered.length, report);
    return DONE;
}

enum outcome
encrypted_write(struct backend *self, struct upload *upload, struct view bytes,
    struct report *report)
{
    struct draft *draft = upload->draft;
    const enum outcome outcome = draft->converts ? take_bytes(self, upload, bytes, report) : DONE;

    draft->inner.place.fiber = upload->place.fiber;
    if (outcome != DONE)
        return outcome;
    if (draft->converts && upload->written + bytes.length == upload->change.size)
        return DONE; /* the last bytes go together with the tag */
    upload_write(&draft->inner, draft->converts ? bytes_view(&draft->out) : bytes);
    draft->out.length = 0;
    return upload_outcome(&draft->inner, report);
}

enum outcome
encrypted_finish(struct backend *self, struct upload *upload, struct report *report)
{
    struct draft *draft = upload->draft;
    enum outcome outcome = DONE;

    draft->inner.place.fiber = upload->place.fiber;
    convert_placeholder(self, &draft->inner.change, &draft->placeholder);
    if (draft->decryptor)
        outcome = decryptor_end(draft->decryptor, &draft->out, report);
    else if (draft->converts && !draft->encryptor)
        outcome = begin_encrypting(self, upload, draft->buffered.length, report);
    if (draft->encryptor)
        encryptor_end(&draft->encryptor, &draft->out);
    if (outcome == DONE)
        upload_write(&draft->inner, bytes_view(&draft->out));
    return upload_end(&draft->inner, outcome, report);
}

void
encrypted_drop(struct backend *self, struct draft *draft)
{
    (void) self;
    if (draft->inner.place.kind && (draft->inner.place.kind->traits & HAS_NO_NETWORK))
        draft->inner.place.fiber = NULL; /* that job may have ended */
    upload_end(&draft->inner, RETRY, NULL);
    encrypted_wipe(&draft->buffered);
    (draft->decryptor ? encrypted_wipe : bytes_free)(&draft->out);
    encryptor_drop(&draft->encryptor);
    decryptor_free(&draft->decryptor);
    free(draft);
}

#include "actors/encryption/stream.h"

#include "backends/request.h"
#include "base/crypto/cipher.h"
#include "base/crypto/cipher_pool.h"

#include <assert.h>
#include <sys/param.h>

struct stream {
    struct pool *pool;
    struct fiber *fiber;
    struct form form;    /* its keys are held */
    uint64_t size, left; /* of the plain content */
    bool has_ended;
    struct decryptor *decryptor; /* NULL: the input is plain */
    struct encryptor *encryptor; /* from plain to encrypted, up to the last piece; else NULL */
    struct bytes encrypted;      /* the next output of the encryptor */
    struct content_hash *plain_hash;
    struct content_hash *encrypted_hash; /* NULL: the output is plain */
    struct bytes previews;               /* the plain hash after each piece of the preview */
    size_t compared;                     /* bytes of `previews` */
};

/* One call of stream_convert(). */
struct conversion {
    struct stream *stream;
    struct bytes *piece;
    bool is_last;
    enum outcome outcome;
    struct report *report;
};

/* ---- the work, in any thread --------------------------------------------------------------- */

static void
erase(struct bytes *plain)
{
    if (plain->at)
        explicit_bzero(plain->at, plain->length);
    bytes_free(plain);
}

/* Hash plain bytes. If these bytes are the output, first cut off the bytes after the size. */
static void
hash_plain(struct stream *self, struct bytes *plain)
{
    if (!self->form.encrypts) {
        plain->length = (size_t) MIN(plain->length, self->left);
        self->left -= plain->length;
    }
    content_hash_add(self->plain_hash, plain->at, plain->length);
}

static enum outcome
convert_encrypted(struct stream *self, struct bytes *piece, bool is_last, struct report *report)
{
    struct bytes plain = { NULL, 0, 0 };
    enum outcome outcome;

    bytes_more(&plain, piece->length + 1);
    outcome = decryptor_add(self->decryptor, bytes_view(piece), &plain, report);
    if (outcome == DONE && is_last)
        outcome = decryptor_end(self->decryptor, &plain, report);
    hash_plain(self, &plain);
    if (self->form.encrypts) {
        erase(&plain);
    } else {
        bytes_free(piece);
        *piece = plain;
    }
    return outcome;
}

/* Return true if the content so far is equal to the preview, and ends together with the preview. */
static bool
follows_preview(struct stream *self, bool is_last)
{
    const uint8_t *expected = (uint8_t *) self->previews.at + self->compared;

    self->compared += CONTENT_HASH_BYTES;
    return content_hash_is(self->plain_hash, expected) &&
        is_last == (self->compared == self->previews.length);
}

static enum outcome
convert_plain(struct stream *self, struct bytes *piece, bool is_last, struct report *report)
{
    hash_plain(self, piece);
    if (!self->form.encrypts)
        return DONE;
    if (self->previews.length > 0 && !follows_preview(self, is_last))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "the file has changed between two reads");
    encryptor_add(self->encryptor, bytes_view(piece), &self->encrypted);
    if (is_last)
        encryptor_end(&self->encryptor, &self->encrypted);
    erase(piece);
    *piece = self->encrypted;
    self->encrypted = (struct bytes){ NULL, 0, 0 };
    return DONE;
}

static void
convert(void *conversion)
{
    struct conversion *call = conversion;
    struct stream *self = call->stream;

    call->outcome = self->decryptor
        ? convert_encrypted(self, call->piece, call->is_last, call->report)
        : convert_plain(self, call->piece, call->is_last, call->report);
    if (self->encrypted_hash)
        content_hash_add(self->encrypted_hash, call->piece->at, call->piece->length);
}

/* ---- the job ------------------------------------------------------------------------------- */

static enum cipher_layout
layout_of(const struct stream *self)
{
    return self->size >= self->form.segments_from ? LAYOUT_SEGMENTS : LAYOUT_WHOLE;
}

struct stream *
stream_new(const struct stream_args *args)
{
    struct stream *self = memory_new(sizeof *self);
    struct keys *keys = keys_hold(args->form.keys);

    assert(keys || (!args->is_encrypted && !args->form.encrypts));
    *self = (struct stream){ .pool = args->pool,
        .fiber = args->fiber,
        .form = args->form,
        .size = args->size,
        .left = args->size,
        .plain_hash = content_hash_new(),
        .encrypted_hash = args->form.encrypts ? content_hash_new() : NULL };
    if (args->is_encrypted)
        self->decryptor = decryptor_new(keys, args->path);
    else if (args->form.encrypts)
        self->encryptor = encryptor_new(keys, args->path, layout_of(self), &self->encrypted);
    return self;
}

void
stream_free(struct stream **stream)
{
    struct stream *self = *stream;

    if (!self)
        return;
    decryptor_free(&self->decryptor);
    encryptor_drop(&self->encryptor);
    bytes_free(&self->encrypted);
    bytes_free(&self->previews);
    content_hash_free(&self->plain_hash);
    content_hash_free(&self->encrypted_hash);
    keys_free(&self->form.keys);
    free(self);
    *stream = NULL;
}

enum outcome
stream_convert(struct stream *self, struct bytes *piece, bool is_last, struct report *report)
{
    struct conversion call = { self, piece, is_last, .report = report };

    assert(!self->has_ended);
    if (piece->length < CIPHER_POOL_MIN_BYTES)
        convert(&call);
    else if (!cipher_pool_run(self->pool, self->fiber, convert, &call))
        call.outcome = report_cancelled(report);
    if (call.outcome != DONE)
        erase(piece);
    self->has_ended = is_last || call.outcome != DONE;
    return call.outcome;
}

void
stream_preview(struct stream *self, struct bytes *piece)
{
    hash_plain(self, piece);
    stream_plain_hash(self, (uint8_t *) bytes_more(&self->previews, CONTENT_HASH_BYTES));
    self->previews.length += CONTENT_HASH_BYTES;
    erase(piece);
}

void
stream_rewind(struct stream *self, const char *path)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    assert(self->encryptor && self->previews.length > 0 && self->compared == 0);
    stream_plain_hash(self, hash);
    content_hash_free(&self->plain_hash);
    self->plain_hash = content_hash_new();
    encryptor_drop(&self->encryptor);
    self->encrypted.length = 0;
    self->encryptor =
        encryptor_new_repeatable(self->form.keys, path, layout_of(self), hash, &self->encrypted);
}

void
stream_plain_hash(const struct stream *self, uint8_t hash[CONTENT_HASH_BYTES])
{
    content_hash_result(self->plain_hash, hash);
}

void
stream_output_hash(const struct stream *self, uint8_t hash[CONTENT_HASH_BYTES])
{
    content_hash_result(self->form.encrypts ? self->encrypted_hash : self->plain_hash, hash);
}

uint64_t
stream_output_size(const struct stream *self, uint64_t input_bytes)
{
    if (!self->form.encrypts)
        return self->size;
    return self->decryptor ? input_bytes : cipher_encrypted_size(layout_of(self), self->size);
}

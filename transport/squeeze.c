#include "transport/squeeze.h"

#include "base/bytes.h"
#include "base/memory.h"

#include <assert.h>
#include <zstd.h>

enum {
    LEVEL = 1,       /* faster than most links */
    WINDOW_LOG = 18, /* the size of the context: 256 KiB */
    ROOM_MIN = 4096,
    SMALL = 4096,    /* below this size, always compress */
    SPARED_MAX = 16, /* longest run without an attempt */
};

/* The first byte of each message. */
enum { AS_IT_IS, PACKED };

struct squeeze {
    ZSTD_CCtx *packing;
    ZSTD_DCtx *unpacking;
    unsigned spared,
        to_spare; /* compressed files come in runs, so some messages skip the attempt */
};

struct squeeze *
squeeze_new(void)
{
    struct squeeze *self = memory_new(sizeof *self);

    self->packing = ZSTD_createCCtx();
    self->unpacking = ZSTD_createDCtx();
    if (!self->packing || !self->unpacking)
        memory_exhausted();
    ZSTD_CCtx_setParameter(self->packing, ZSTD_c_compressionLevel, LEVEL);
    ZSTD_CCtx_setParameter(self->packing, ZSTD_c_windowLog, WINDOW_LOG);
    ZSTD_DCtx_setParameter(self->unpacking, ZSTD_d_windowLogMax, WINDOW_LOG);
    return self;
}

void
squeeze_free(struct squeeze **squeeze)
{
    struct squeeze *self = *squeeze;

    *squeeze = NULL;
    if (!self)
        return;
    ZSTD_freeCCtx(self->packing);
    ZSTD_freeDCtx(self->unpacking);
    free(self);
}

static void
replace(struct body *body, struct bytes *with)
{
    body_clear(body);
    body_copy(body, (struct view){ with->at, with->length });
    bytes_free(with);
}

/* True if the message skips compression after failed attempts. */
static bool
is_spared(struct squeeze *self, size_t length)
{
    if (length < SMALL || self->spared == self->to_spare)
        return false;
    self->spared++;
    return true;
}

static void
learn(struct squeeze *self, size_t length, size_t packed)
{
    if (length < SMALL)
        return;
    self->spared = 0;
    if (packed < length - length / 16)
        self->to_spare = 0;
    else if (self->to_spare < SPARED_MAX)
        self->to_spare = self->to_spare ? 2 * self->to_spare : 1;
}

static void
pack(struct squeeze *self, struct view whole, struct bytes *packed)
{
    ZSTD_inBuffer in = { whole.at, whole.length, 0 };
    size_t left = 1;

    while (left > 0) {
        const size_t room = whole.length / 2 + ROOM_MIN;
        ZSTD_outBuffer out = { bytes_more(packed, room), room, 0 };

        left = ZSTD_compressStream2(self->packing, &out, &in, ZSTD_e_flush);
        assert(!ZSTD_isError(left));
        packed->length += out.pos;
    }
    learn(self, whole.length, packed->length);
}

void
squeeze_pack(struct squeeze *self, struct body *body)
{
    const struct view whole = body_view(body);
    const bool is_packed = !is_spared(self, whole.length);
    struct bytes made = { NULL, 0, 0 };

    bytes_add(&made, (struct view){ (char[]){ is_packed ? PACKED : AS_IT_IS }, 1 });
    if (is_packed)
        pack(self, whole, &made);
    else
        bytes_add(&made, whole);
    replace(body, &made);
}

static bool
unpack(struct squeeze *self, struct view packed, size_t limit, struct bytes *whole)
{
    ZSTD_inBuffer in = { packed.at, packed.length, 0 };
    bool is_sound = true, has_more = true;

    while (is_sound && has_more) {
        const size_t room = 2 * packed.length + ROOM_MIN;
        ZSTD_outBuffer out = { bytes_more(whole, room), room, 0 };

        is_sound = !ZSTD_isError(ZSTD_decompressStream(self->unpacking, &out, &in));
        whole->length += out.pos;
        is_sound = is_sound && whole->length <= limit;
        has_more = in.pos < in.size || out.pos == out.size;
    }
    return is_sound;
}

bool
squeeze_unpack(struct squeeze *self, struct body *body, size_t limit)
{
    const struct view made = body_view(body);
    struct view rest = { made.at + 1, made.length - 1 };
    struct bytes whole = { NULL, 0, 0 };
    bool is_sound = made.length > 0 && (made.at[0] == PACKED || rest.length <= limit);

    if (is_sound && made.at[0] == PACKED)
        is_sound = unpack(self, rest, limit, &whole);
    else if (is_sound)
        bytes_add(&whole, rest);
    replace(body, &whole);
    return is_sound;
}

#include "actors/store/staging.h"

#include "actors/runtime/held.h"
#include "base/content_hash.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

enum { COPY_BYTES = 1 << 20 }; /* size of one read from the base */

enum phase { LINKING, HEAD, FRESH, TAIL, ENDING, WHOLE, FLUSHING };

struct staging {
    struct change change; /* first: the backend hands back a pointer to it */
    UT_hash_handle hh;    /* by request */
    struct stagings *all;
    uint64_t request;
    enum phase phase;
    char *path, *base, *owner;
    uint64_t head;     /* number of leading bytes from base, or zeros */
    uint64_t fresh_in; /* new bytes received */
    bool keeps_tail, is_last;
    bool skips_head; /* the head is hashed, but not written */
    uint64_t copied; /* position in base */
    bool is_copied;  /* base is copied to its end */
    bool is_reading; /* the next slice of base is being read */
    struct held *held;
    uint64_t size; /* current size of the stage */
    struct content_hash *hash;
    uint8_t head_hash[CONTENT_HASH_BYTES];
};

/* A slice of a base that is being read. The stage may be gone when the read completes. */
struct slice {
    struct reading reading; /* first: the backend hands back a pointer to it */
    struct slice *prev, *next;
    struct stagings *all;
    uint64_t request;
    char *base;
};

struct removal {
    struct change change; /* first */
    struct removal *prev, *next;
    struct stagings *all;
    char path[];
};

struct stagings {
    struct host *host;
    const struct backend_kind *kind;
    struct backend *backend;
    struct prefixes *prefixes;
    struct staging *by_request;
    struct slice *slices;
    struct removal *removals;
};

struct stagings *
stagings_new(struct host *host, const struct backend_kind *kind, struct backend *backend,
    struct prefixes *prefixes)
{
    struct stagings *all = memory_new(sizeof *all);

    *all =
        (struct stagings){ .host = host, .kind = kind, .backend = backend, .prefixes = prefixes };
    return all;
}

static struct staging *
find(const struct stagings *all, uint64_t request)
{
    struct staging *s;

    HASH_FIND(hh, all->by_request, &request, sizeof request, s);
    return s;
}

static void
staging_free(struct staging *s)
{
    HASH_DEL(s->all->by_request, s);
    held_drop(&s->held);
    free(s->path);
    free(s->base);
    free(s->owner);
    content_hash_free(&s->hash);
    free(s);
}

static void
slice_free(struct slice *slice)
{
    DL_DELETE(slice->all->slices, slice);
    free(slice->reading.into);
    free(slice->base);
    free(slice);
}

void
stagings_stop(struct stagings *all)
{
    struct staging *s, *next;

    HASH_ITER(hh, all->by_request, s, next)
    {
        if (s->phase < WHOLE)
            all->kind->cancel(all->backend, &s->change);
        staging_free(s);
    }
}

void
stagings_free(struct stagings **stagings)
{
    struct stagings *all = *stagings;
    struct removal *removal, *next;

    if (!all)
        return;
    while (all->slices)
        slice_free(all->slices);
    DL_FOREACH_SAFE(all->removals, removal, next)
    {
        free(removal);
    }
    free(all);
    *stagings = NULL;
}

static void
send_staged(struct staging *s, enum outcome outcome, const struct report *report)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    if (outcome == DONE && s->skips_head)
        prefixes_put(s->all->prefixes, s->base, s->size, s->change.mtime_ns, s->hash);
    content_hash_result(s->hash, hash);
    host_post(s->all->host, "router",
        &(struct message){
            .tag = STAGED,
            .staged = {
                .request = s->request,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .size = s->size,
                .hash = { (const char *) hash, s->base && s->head == UINT64_MAX
                        ? 0 : sizeof hash },
                .head_hash = content_hash_view(s->head_hash),
            },
        },
        NULL);
    staging_free(s);
}

static void
send_room(struct staging *s, uint64_t bytes)
{
    host_post(s->all->host, "router",
        &(struct message){
            .tag = STAGE_ROOM,
            .stage_room = { .request = s->request, .bytes = bytes },
        },
        NULL);
}

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct staging *s = (struct staging *) change;

    if (outcome != DONE)
        send_staged(s, outcome, report);
    else
        s->phase = WHOLE;
}

/* The client may send as many bytes as the backend has consumed. */
static void
on_consumed(struct change *change, size_t bytes)
{
    struct staging *s = (struct staging *) change;
    const size_t gone = held_consume(&s->held, bytes);

    if (s->phase == FRESH && gone > 0)
        send_room(s, gone);
}

static void
fail(struct staging *s, enum outcome outcome, const struct report *report)
{
    s->all->kind->cancel(s->all->backend, &s->change);
    send_staged(s, outcome, report);
}

/* False if the stage is gone: the backend refused the bytes. */
static bool
append(struct staging *s, struct body *take)
{
    struct stagings *all = s->all;
    const uint64_t request = s->request;
    struct view bytes;

    if (body_view(take).length == 0)
        return true;
    bytes = held_add(&s->held, take);
    content_hash_add(s->hash, bytes.at, bytes.length);
    s->size += bytes.length;
    all->kind->write(all->backend, &s->change, bytes.at, bytes.length);
    return find(all, request) != NULL;
}

/* If base ends before the offset of the new bytes, zeros fill the gap. */
static void
take_slice(struct staging *s, struct slice *slice)
{
    struct reading *reading = &slice->reading;
    struct body body;

    s->is_copied = reading->got < reading->length;
    if (s->phase == HEAD)
        reading->got = reading->length;
    s->copied += reading->got;
    if (s->skips_head) {
        content_hash_add(s->hash, reading->into, reading->got);
        s->size += reading->got;
        return;
    }
    body_init(&body);
    if (reading->got > 0) {
        body_wrap(&body, reading->into, reading->got);
        reading->into = NULL;
    }
    append(s, &body);
}

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct slice *slice = (struct slice *) reading;
    struct staging *s = find(slice->all, slice->request);

    if (s)
        s->is_reading = false;
    if (s && outcome != DONE)
        fail(s, outcome, report);
    else if (s)
        take_slice(s, slice);
    slice_free(slice);
}

/* A read or write is in progress. The staging continues when the request completes. */
static bool
is_busy(const struct staging *s)
{
    return s->is_reading || s->held;
}

/* Copy the next slice of base, up to `end`. true: the slice is written and the stage exists. */
static bool
copy_slice(struct staging *s, uint64_t end)
{
    const struct report fine = { .cause = CAUSE_NONE };
    const uint64_t left = end - s->copied, request = s->request;
    struct stagings *all = s->all;
    struct slice *slice = memory_new(sizeof *slice);

    slice->all = all;
    slice->request = request;
    slice->base = s->base ? memory_copy(s->base, strlen(s->base)) : NULL;
    slice->reading = (struct reading){
        .path = slice->base,
        .offset = s->copied,
        .length = left < COPY_BYTES ? (size_t) left : COPY_BYTES,
        .ended = on_read,
    };
    slice->reading.into = memory_new(slice->reading.length);
    DL_APPEND(all->slices, slice);
    s->is_reading = true;
    if (s->base)
        all->kind->read(all->backend, &slice->reading);
    else
        on_read(&slice->reading, DONE, &fine);
    s = find(all, request);
    return s && !is_busy(s);
}

static void
finish(struct staging *s)
{
    s->phase = ENDING;
    s->all->kind->finish(s->all->backend, &s->change);
}

/* The new bytes are complete: continue with the tail of base, or finish. */
static bool
leave_fresh(struct staging *s)
{
    if (!s->keeps_tail) {
        finish(s);
        return false;
    }
    s->copied = s->head + s->fresh_in;
    s->is_copied = false;
    s->phase = TAIL;
    return true;
}

static bool
copies(const struct staging *s)
{
    return !is_busy(s) && (s->phase == TAIL || (s->phase == HEAD && s->copied < s->head));
}

/* Do one slice of work. true: more work is possible without a message. */
static bool
step(struct staging *s)
{
    if (is_busy(s))
        return false;
    if (s->phase == HEAD) {
        if (s->copied < s->head && !copy_slice(s, s->head))
            return false;
        if (s->copied < s->head)
            return true;
        s->phase = FRESH;
        content_hash_result(s->hash, s->head_hash);
        if (s->head > 0)
            send_room(s, 0);
    }
    if (s->phase == FRESH)
        return s->is_last && leave_fresh(s);
    if (s->phase == TAIL) {
        if (!s->is_copied && !copy_slice(s, s->copied + COPY_BYTES))
            return false;
        if (!s->is_copied)
            return true;
        finish(s);
    }
    return false;
}

static bool
recall_head(struct staging *s)
{
    struct report report;
    struct entry base;

    return backend_look(s->all->kind, s->all->backend, s->base, &base, &report) == DONE &&
        base.size == s->head && prefixes_get(s->all->prefixes, s->base, &base, s->hash);
}

void
stagings_begin(struct stagings *all, const struct message_stage *m)
{
    struct staging *s = memory_new(sizeof *s);
    bool links = m->head == UINT64_MAX;

    s->all = all;
    s->request = m->request;
    s->path = view_dup(m->path);
    s->base = m->base.length > 0 ? view_dup(m->base) : NULL;
    s->owner = view_dup(m->owner);
    s->head = m->head;
    s->keeps_tail = m->tail;
    s->is_last = m->size == 0;
    s->hash = content_hash_new();
    s->skips_head = m->is_tail;
    if (s->skips_head && recall_head(s))
        s->copied = s->size = s->head;
    s->change = (struct change){
        .kind = links ? LINK : PUT,
        .path = links ? s->base : s->path,
        .to = links ? s->path : NULL,
        .seq = UINT64_MAX - m->request,
        .size = SIZE_UNKNOWN,
        .owner = s->owner,
        .expected = m->whole,
        .mode = (uint32_t) m->mode,
        .mtime_ns = m->mtime_ns,
        .ended = on_ended,
        .consumed = on_consumed,
    };
    s->phase = links ? LINKING : HEAD;
    HASH_ADD(hh, all->by_request, request, sizeof s->request, s);
    all->kind->begin(all->backend, &s->change);
}

void
stagings_data(struct stagings *all, const struct message_stage_data *m, struct body *take)
{
    struct staging *s = find(all, m->request);

    if (!s)
        return; /* the stage failed, and the router was informed */
    if (s->phase == HEAD)
        step(s); /* no head to copy; else the router would wait for STAGE_ROOM */
    assert(s->phase == FRESH);
    s->fresh_in += body_view(take).length;
    s->is_last = m->last;
    append(s, take);
}

/* If the removal fails, the next start removes the stage. */
static void
on_removed(struct change *change, enum outcome outcome, const struct report *report)
{
    struct removal *removal = (struct removal *) change;

    (void) outcome;
    (void) report;
    DL_DELETE(removal->all->removals, removal);
    free(removal);
}

static void
remove_stage(struct stagings *all, uint64_t request, struct view path)
{
    struct removal *removal = memory_new(sizeof *removal + path.length + 1);

    removal->all = all;
    memcpy(removal->path, path.at, path.length);
    removal->change = (struct change){
        .kind = REMOVE,
        .path = removal->path,
        .seq = UINT64_MAX - request,
        .ended = on_removed,
    };
    DL_APPEND(all->removals, removal);
    all->kind->begin(all->backend, &removal->change);
}

void
stagings_drop(struct stagings *all, const struct message_unstage *m)
{
    struct staging *s = find(all, m->request);

    if (s && s->phase < WHOLE)
        all->kind->cancel(all->backend, &s->change);
    else
        remove_stage(all, m->request, m->path);
    if (s)
        staging_free(s);
}

bool
stagings_work(struct stagings *all)
{
    struct staging *s, *next, *copied = NULL;
    bool has_more = false;

    HASH_ITER(hh, all->by_request, s, next)
    {
        if (copies(s) && copied) {
            has_more = true;
            continue;
        }
        if (copies(s)) { /* move to the end: the other stages come first next time */
            copied = s;
            HASH_DEL(all->by_request, s);
            HASH_ADD(hh, all->by_request, request, sizeof s->request, s);
        }
        has_more = step(s) || has_more;
    }
    return has_more;
}

bool
stagings_want_flush(const struct stagings *all)
{
    for (const struct staging *s = all->by_request; s; s = s->hh.next)
        if (s->phase == WHOLE)
            return true;
    return false;
}

void
stagings_flushing(struct stagings *all)
{
    for (struct staging *s = all->by_request; s; s = s->hh.next)
        if (s->phase == WHOLE)
            s->phase = FLUSHING;
}

void
stagings_flushed(struct stagings *all, enum outcome outcome, const struct report *report)
{
    struct staging *s, *next;

    HASH_ITER(hh, all->by_request, s, next)
    {
        if (s->phase == FLUSHING)
            send_staged(s, outcome, report);
    }
}

/*
 * PUT. An object appears complete or not at all:
 *
 *     up to part_bytes:   all bytes received ──▶ claim ──▶ directory ──▶ PUT
 *     more:               multipart upload, several parts at once (s3_upload.c)
 *                             all parts uploaded ──▶ claim ──▶ directory ──▶ complete
 *
 * A directory at the path is removed after the object exists.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/crypto/seal.h"

#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

enum { TRIES_MAX = 8, UPLOADS_BYTES = 256 << 20 };

static const uint64_t object_max = S3_PARTS_MAX * (UINT64_C(5) << 30); /* bytes; limit of S3 */

/* Bytes from the caller that are not yet reported as consumed. */
struct given {
    const char *at;
    size_t length;
};

struct put {
    struct multipart upload; /* must be first */
    struct task *task;
    uint64_t part_bytes, came;
    struct given *given;
    size_t given_count;
    bool is_over; /* no more bytes will arrive */
    bool is_committing, is_working;
    unsigned tries;
    XXH3_state_t *hash;  /* of the received bytes, if a hash was announced; else NULL */
    struct view whole;   /* the caller's bytes, if one write() had the whole file */
    struct bytes buffer; /* bytes not sent yet */
};

/* ---- creating the object -------------------------------------------------------------------- */

static void
on_cleared(struct task *task)
{
    folder_forget(task->place, task->key);
    task_put_done(task);
}

static void
on_there(struct task *task, const char *tag)
{
    struct put *put = task->put;

    task->version = version_of(tag);
    recent_note(task->place, task->key, tag, put->came);
    if (put->whole.length > 0 && task->change->consumed)
        task->change->consumed(task->change, put->whole.length);
    if (folder_may_have(task->place, task->key))
        task_clear(task, task->key, on_cleared);
    else
        task_put_done(task);
}

static void put_object(struct task *);

/* The body of a PUT without parts. */
static struct view
body_of(const struct put *put)
{
    return put->whole.length > 0 ? put->whole : (struct view){ put->buffer.at, put->buffer.length };
}

/* Store block hashes that do not fit into the metadata. */
static void
write_beside(const struct task *task, const char *tag)
{
    struct blocks *blocks = NULL;

    if (body_of(task->put).length <= S3_LABEL_MAX || task->place->is_sealed)
        return;
    blocks_add(&blocks, body_of(task->put));
    beside_write(task->place, task->key, tag, &blocks);
}

static void
on_other(struct task *task)
{
    const char *tag = task->is_missing ? NULL : http_header(&task->ask.http, "ETag");
    struct report report;

    tag_note(task->place, task->key, tag);
    if (tag && object_is_made(task, body_of(task->put), &task->ask)) {
        write_beside(task, tag);
        on_there(task, tag);
    } else if (!task->change->yields && ++task->put->tries < TRIES_MAX) {
        put_object(task);
    } else {
        task_end(task,
            report_set(&report, RETRY, CAUSE_CONFLICT, "%s: somebody else writes to %s",
                task->place->name, path_excerpt(task->change->path).text),
            &report);
    }
}

static void
on_object(struct task *task)
{
    const char *tag = http_header(&task->ask.http, "ETag");

    if (task->is_other) {
        task->may_miss = true;
        task_next(task);
        task_ask(task, HTTP_HEAD, task->key, on_other);
        return;
    }
    tag_note(task->place, task->key, tag);
    write_beside(task, tag);
    on_there(task, tag);
}

static void
put_object(struct task *task)
{
    struct ask *ask = task_next(task);

    ask->body = body_of(task->put);
    object_describe(task, 0, ask);
    tag_demand(task->place, task->key, ask);
    task->may_differ = true;
    task_ask(task, HTTP_PUT, task->key, on_object);
}

static void
complete(struct task *task)
{
    multipart_complete(&task->put->upload);
}

static void
enter(struct task *task)
{
    void (*const step)(struct task *) =
        task->put->upload.state == UPLOAD_NONE ? put_object : complete;

    if (task->change->is_aside)
        step(task);
    else
        task_enter(task, task->key, step);
}

static void
commit(struct task *task)
{
    task->put->is_committing = true;
    task_claim(task, enter);
}

/* ---- multipart upload ----------------------------------------------------------------------- */

static void advance(struct task *);

static void
on_told(struct multipart *upload, enum outcome outcome, const struct report *report)
{
    struct put *put = (struct put *) upload;

    if (outcome != DONE) {
        task_end(put->task, outcome, report);
    } else if (upload->state == UPLOAD_COMPLETE) {
        on_there(put->task, upload->tag);
    } else {
        advance(put->task);
    }
}

static void
on_describe(struct multipart *upload, struct ask *ask)
{
    const struct put *put = (struct put *) upload;

    object_describe(put->task, put->part_bytes, ask);
}

static bool
on_compare(const struct multipart *upload, const struct ask *head, bool has_tag)
{
    return object_in_parts_is_made(((const struct put *) upload)->task, head, has_tag);
}

/* 0: unknown. */
static uint64_t
size_of(const struct change *change)
{
    return change->size == SIZE_UNKNOWN ? change->expected : change->size;
}

static void
begin_upload(struct task *task)
{
    const struct change *change = task->change;
    struct put *put = task->put;
    char version[S3_VERSION_BYTES], hash[S3_HASH_TEXT_BYTES];

    object_hash(change, hash);
    /* Without a time from the caller, the file cannot be told apart from another version. */
    snprintf(version, sizeof version, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %o %s",
        change->mtime_ns ? change->mtime_ns : clock_wall_ns(), change->size, put->part_bytes,
        change->mode, hash);
    put->upload.told = on_told;
    put->upload.describe = on_describe;
    put->upload.is_made = on_compare;
    put->upload.is_sealed = seal_is((struct view){ put->buffer.at, put->buffer.length });
    put->upload.may_be_made = change->mtime_ns < task->place->opened_ns;
    multipart_begin(task->place, &put->upload, task->key, version);
}

/* Send the buffer as a part. False if the upload cannot accept a part now. */
static bool
send_part(struct task *task)
{
    struct put *put = task->put;

    if (put->upload.state == UPLOAD_NONE)
        begin_upload(task);
    if (!multipart_takes(&put->upload))
        return false;
    multipart_add(&put->upload, &put->buffer);
    return true;
}

/* Allocate the buffer once, for the whole file or for one part. */
static void
make_room(struct put *put)
{
    const uint64_t size = size_of(put->task->change);
    const size_t room = (size_t) (size > 0 && size < put->part_bytes ? size : put->part_bytes);

    put->buffer = (struct bytes){ put->upload.spare.at, 0, put->upload.spare.room };
    put->upload.spare = (struct bytes){ NULL, 0, 0 };
    if (put->buffer.at)
        return;
    if (size > 0 || put->upload.state != UPLOAD_NONE)
        put->buffer = (struct bytes){ memory_large(room), 0, room };
    else /* the file may be small */
        bytes_more(&put->buffer, room);
}

/*
 * May this upload hold another part in memory? All uploads share UPLOADS_BYTES, but every upload
 * may hold one part. Bytes that do not fit are not consumed, so the client waits.
 */
static bool
may_have_more(const struct task *task)
{
    uint64_t bytes = 0;
    const struct task *other;

    if (task->put->upload.sending == 0)
        return true;
    DL_FOREACH(task->place->tasks, other)
    {
        if (other->put && other->put->upload.state != UPLOAD_NONE)
            bytes += other->put->part_bytes;
    }
    return (task->put->upload.sending + 1) * bytes <= UPLOADS_BYTES;
}

/* Copy as many given bytes as fit into the buffer. Returns the number of bytes copied. */
static size_t
gather(struct task *task)
{
    struct put *put = task->put;
    size_t done = 0, taken = 0;

    while (done < put->given_count) {
        struct given *given = &put->given[done];
        const size_t room = (size_t) put->part_bytes - put->buffer.length;
        const size_t part = given->length < room ? given->length : room;

        if (room == 0 && !send_part(task))
            break;
        if (room == 0)
            continue;
        if (put->buffer.length == 0 && !may_have_more(task))
            break;
        if (!put->buffer.at)
            make_room(put);
        bytes_add(&put->buffer, (struct view){ given->at, part });
        if (put->hash)
            XXH3_128bits_update(put->hash, given->at, part);
        given->at += part;
        given->length -= part;
        taken += part;
        done += given->length == 0;
    }
    put->given_count -= done;
    memmove(put->given, put->given + done, put->given_count * sizeof *put->given);
    return taken;
}

/* The file was replaced while being read, or the announced hash is wrong. */
static bool
is_misnamed(const struct put *put)
{
    return put->hash && !content_hash_is(put->hash, put->task->change->hash);
}

static void
refuse_misnamed(struct task *task)
{
    struct report report;

    multipart_drop(&task->put->upload);
    task_end(task,
        report_set(&report, RETRY, CAUSE_CONFLICT, "%s: what came of %s has another hash",
            task->place->name, path_excerpt(task->change->path).text),
        &report);
}

/* Finish the PUT once all bytes are in the buffer or being sent. */
static void
conclude(struct task *task)
{
    struct put *put = task->put;

    if (put->is_committing || !put->is_over || put->given_count > 0)
        return;
    if (put->upload.state == UPLOAD_NONE) {
        commit(task);
        return;
    }
    if (put->buffer.length > 0 && !send_part(task))
        return;
    if (put->upload.sending > 0)
        return;
    if (is_misnamed(put))
        refuse_misnamed(task);
    else
        commit(task);
}

static void
advance(struct task *task)
{
    struct change *change = task->change;
    struct put *put = task->put;
    size_t taken;

    if (put->is_working)
        return; /* the outer call continues */
    put->is_working = true;
    taken = gather(task);
    if (taken > 0 && change->consumed)
        change->consumed(change, taken); /* may call finish */
    put->is_working = false;
    conclude(task);
}

/* ---- receiving content ---------------------------------------------------------------------- */

static uint64_t
part_bytes_of(const struct task *task)
{
    return s3_part_bytes(task->place->bucket, size_of(task->change));
}

static void
refuse(struct task *task, enum cause cause, const char *have, const char *limit)
{
    struct report report;

    task_end(task,
        report_set(&report, REFUSED, cause, "%s: more bytes %s for %s than %s", task->place->name,
            have, path_excerpt(task->change->path).text, limit),
        &report);
}

void
object_begin(struct task *task)
{
    struct put *put = memory_new(sizeof *put);

    task->put = put;
    put->task = task;
    if (size_of(task->change) > object_max) {
        refuse(task, CAUSE_TOO_LARGE, "are announced", "an object in S3 can have");
        return;
    }
    put->part_bytes = part_bytes_of(task);
    if (task->change->hash && task->change->size > put->part_bytes)
        put->hash = content_hash_new();
    if (task->change->size > 0)
        return;
    put->is_over = true;
    conclude(task);
}

void
object_write(struct task *task, const void *bytes, size_t length)
{
    struct change *change = task->change;
    struct put *put = task->put;

    if (length > change->size - put->came) {
        refuse(task, CAUSE_INVALID_ARGUMENT, "came", "were announced");
        return;
    }
    if (length > S3_PARTS_MAX * put->part_bytes - put->came) { /* the size was not announced */
        multipart_drop(&put->upload);
        refuse(task, CAUSE_TOO_LARGE, "came", "10000 parts have room for: part_bytes is too small");
        return;
    }
    put->came += length;
    put->is_over = put->came == change->size;
    if (put->is_over && put->came == length && length <= put->part_bytes) {
        put->whole = (struct view){ bytes, length };
        conclude(task);
        return;
    }
    put->given = memory_resize(put->given, (put->given_count + 1) * sizeof *put->given);
    put->given[put->given_count++] = (struct given){ bytes, length };
    advance(task);
}

void
object_finish(struct task *task)
{
    task->put->is_over = true;
    if (!task->put->is_working)
        conclude(task);
}

void
object_cancel(struct task *task)
{
    if (task->put)
        multipart_drop(&task->put->upload);
    task_free(task);
}

void
object_free(struct task *task)
{
    struct put *put = task->put;

    if (!put)
        return;
    multipart_end(&put->upload);
    bytes_free(&put->buffer);
    XXH3_freeState(put->hash);
    free(put->given);
    free(put);
    task->put = NULL;
}

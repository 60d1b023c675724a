/*
 * Gathers the content of a PUT, in the thread that uses the handle. So no pool thread waits for a
 * client.
 *
 *     up to part_bytes:   all bytes received ──▶ task_commit
 *     more:               a job begins the upload ──▶ a job for each part ──▶ task_commit
 */
#include "backends/request.h"
#include "backends/s3/s3_upload.h"
#include "base/content_hash.h"
#include "base/crypto/cipher.h"

#include <utlist.h>

enum { PARTS_SENT = 4 /* at once */, UPLOADS_BYTES = 256 << 20 };

static const uint64_t object_max = S3_PARTS_MAX * (UINT64_C(5) << 30); /* bytes; limit of S3 */

struct part {
    struct job job; /* must be first */
    struct part *prev, *next;
    struct task *task;
    struct bytes bytes;
    unsigned number;
};

struct put {
    struct multipart upload;
    uint64_t came;
    struct view *given; /* bytes from the caller that are not yet reported as consumed */
    size_t given_count;
    bool is_over; /* no more bytes will arrive */
    bool is_committing, is_working;
    struct content_hash *hash; /* of the received bytes, if a hash was announced; else NULL */
    struct view whole;         /* the caller's bytes, if one write() had the whole file */
    struct bytes buffer;       /* bytes not sent yet */
    struct bytes spare;        /* buffer of a sent part; allocating costs more than filling */
    struct part *parts;        /* being sent */
    unsigned sending;
};

/* 0: unknown. */
static uint64_t
size_of(const struct change *change)
{
    return change->size == SIZE_UNKNOWN ? change->expected : change->size;
}

static void
fail(struct task *task, enum outcome outcome, enum cause cause, const char *before,
    const char *after)
{
    struct report report;

    report_set(&report, outcome, cause, "%s: %s %s %s", task->job.place->name, before,
        path_excerpt(task->change->path).text, after);
    gather_abort(task);
    task_end(task, outcome, &report);
}

/* ---- jobs ----------------------------------------------------------------------------------- */

static void advance(struct task *);

static enum outcome
begin_upload(struct job *job)
{
    return multipart_begin(job, ((struct task *) job)->upload);
}

static void
on_upload_begun(struct job *job)
{
    if (job->outcome == DONE)
        advance((struct task *) job);
    else
        task_end((struct task *) job, job->outcome, &job->report);
}

static enum outcome
upload_part(struct job *job)
{
    const struct part *part = (struct part *) job;

    return multipart_send(job, part->task->upload, part->number,
        (struct view){ part->bytes.at, part->bytes.length });
}

static void
part_free(struct put *put, struct part *part)
{
    job_cancel(&part->job);
    DL_DELETE(put->parts, part);
    put->sending--;
    bytes_free(&put->spare);
    put->spare = part->bytes;
    free(part);
}

static void
on_part_uploaded(struct job *job)
{
    struct part *part = (struct part *) job;
    struct task *task = part->task;

    if (job->outcome != DONE) {
        task_end(task, job->outcome, &job->report);
        return;
    }
    part_free(task->put, part);
    advance(task);
}

/* Send the buffer as a part. False if the upload cannot accept a part now. */
static bool
send_part(struct task *task)
{
    struct put *put = task->put;
    const struct view bytes = { put->buffer.at, put->buffer.length };
    struct part *part;

    if (!task->upload) {
        task->upload = &put->upload;
        put->upload.is_encrypted = cipher_is_encrypted(bytes);
        job_start(task->job.place, &task->job, begin_upload, on_upload_begun);
    }
    if (task->job.state != JOB_IDLE || put->sending == PARTS_SENT)
        return false;
    part = memory_new(sizeof *part);
    part->task = task;
    part->number = multipart_add(task->upload, bytes);
    part->bytes = put->buffer;
    put->buffer = (struct bytes){ NULL, 0, 0 };
    DL_APPEND(put->parts, part);
    put->sending++;
    job_start(task->job.place, &part->job, upload_part, on_part_uploaded);
    return true;
}

/* ---- gathering ------------------------------------------------------------------------------ */

/* Allocate the buffer once, for the whole file or for one part. */
static void
make_room(struct task *task)
{
    struct put *put = task->put;
    const uint64_t size = size_of(task->change), part_bytes = put->upload.part_bytes;
    const size_t room = (size_t) (size > 0 && size < part_bytes ? size : part_bytes);

    put->buffer = (struct bytes){ put->spare.at, 0, put->spare.room };
    put->spare = (struct bytes){ NULL, 0, 0 };
    if (put->buffer.at)
        return;
    if (size > 0 || task->upload)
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

    if (task->put->sending == 0)
        return true;
    for (const struct task *other = task->job.place->tasks; other; other = other->next)
        bytes += other->upload ? other->upload->part_bytes : 0;
    return (task->put->sending + 1) * bytes <= UPLOADS_BYTES;
}

/* No job uses the buffer or the hash, so the jobs may have the lock meanwhile. */
static void
copy_in(struct task *task, struct view bytes)
{
    struct put *put = task->put;

    pool_unlock(task->job.place);
    if (!put->buffer.at)
        make_room(task);
    bytes_add(&put->buffer, bytes);
    if (put->hash)
        content_hash_add(put->hash, bytes.at, bytes.length);
    pool_lock(task->job.place);
}

/* Copy as many given bytes as fit into the buffer. Returns the number of bytes copied. */
static size_t
gather(struct task *task)
{
    struct put *put = task->put;
    size_t done = 0, taken = 0;

    while (done < put->given_count) {
        struct view *given = &put->given[done];
        const size_t room = (size_t) put->upload.part_bytes - put->buffer.length;
        const size_t length = given->length < room ? given->length : room;

        if (room == 0 && !send_part(task))
            break;
        if (room == 0)
            continue;
        if (put->buffer.length == 0 && !may_have_more(task))
            break;
        copy_in(task, (struct view){ given->at, length });
        *given = (struct view){ given->at + length, given->length - length };
        taken += length;
        done += given->length == 0;
    }
    put->given_count -= done;
    memmove(put->given, put->given + done, put->given_count * sizeof *put->given);
    return taken;
}

/* Commit the PUT once all bytes are in the buffer, or all parts are uploaded. */
static void
conclude(struct task *task)
{
    struct put *put = task->put;

    if (put->is_committing || !put->is_over || put->given_count > 0)
        return;
    if (task->upload && put->buffer.length > 0)
        send_part(task);
    if (task->upload && (put->buffer.length > 0 || put->sending > 0))
        return;
    /* The file was replaced while being read, or the announced hash is wrong. */
    if (task->upload && put->hash && !content_hash_is(put->hash, task->change->hash)) {
        fail(task, RETRY, CAUSE_CONFLICT, "what came of", "has another hash");
        return;
    }
    put->is_committing = true;
    task->body =
        put->whole.length > 0 ? put->whole : (struct view){ put->buffer.at, put->buffer.length };
    task_commit(task);
}

static void
advance(struct task *task)
{
    struct put *put = task->put;

    if (put->is_working)
        return; /* the outer call continues */
    put->is_working = true;
    task_consumed(task, gather(task)); /* may call finish */
    put->is_working = false;
    conclude(task);
}

/* ---- receiving content ---------------------------------------------------------------------- */

void
gather_begin(struct task *task)
{
    const struct change *change = task->change;
    struct put *put = memory_new(sizeof *put);

    task->put = put;
    put->upload.task = task;
    if (size_of(change) > object_max) {
        fail(task, REFUSED, CAUSE_TOO_LARGE, "more bytes are announced for",
            "than an object in S3 can have");
        return;
    }
    put->upload.part_bytes = s3_part_bytes(task->job.place->bucket, size_of(change));
    if (change->hash && change->size > put->upload.part_bytes)
        put->hash = content_hash_new();
    if (change->size == 0)
        gather_finish(task);
}

void
gather_write(struct task *task, const void *bytes, size_t length)
{
    const struct change *change = task->change;
    struct put *put = task->put;

    if (length > change->size - put->came) {
        fail(task, REFUSED, CAUSE_INVALID_ARGUMENT, "more bytes came for", "than were announced");
        return;
    }
    if (length > S3_PARTS_MAX * put->upload.part_bytes - put->came) { /* size not announced */
        fail(task, REFUSED, CAUSE_TOO_LARGE, "more bytes came for",
            "than 10000 parts have room for: part_bytes is too small");
        return;
    }
    if (length == 0)
        return;
    put->came += length;
    put->is_over = put->came == change->size;
    if (put->is_over && put->came == length && length <= put->upload.part_bytes) {
        put->whole = (struct view){ bytes, length };
        conclude(task);
        return;
    }
    put->given = memory_resize(put->given, (put->given_count + 1) * sizeof *put->given);
    put->given[put->given_count++] = (struct view){ bytes, length };
    advance(task);
}

void
gather_finish(struct task *task)
{
    task->put->is_over = true;
    if (!task->put->is_working)
        conclude(task);
}

size_t
gather_borrowed(const struct task *task)
{
    return task->put->whole.length;
}

static void
stop_jobs(struct task *task)
{
    job_cancel(&task->job);
    while (task->put->parts)
        part_free(task->put, task->put->parts);
}

void
gather_abort(struct task *task)
{
    if (!task->upload)
        return;
    stop_jobs(task);
    multipart_abort(task->upload);
}

void
gather_free(struct task *task)
{
    struct put *put = task->put;

    if (!put)
        return;
    stop_jobs(task);
    multipart_release(&put->upload);
    bytes_free(&put->buffer);
    bytes_free(&put->spare);
    content_hash_free(&put->hash);
    free(put->given);
    free(put);
    task->put = NULL;
    task->upload = NULL;
}

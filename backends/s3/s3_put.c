/*
 * s3_put - gathers the content of a PUT.
 *
 *     up to part_bytes:   all bytes ──▶ task_commit
 *     more:               begin the upload ──▶ a job for each part ──▶ task_commit
 */
#include "backends/request.h"
#include "backends/s3/s3_upload.h"
#include "base/crypto/cipher.h"

enum { PARTS_SENT = 4 /* at once */, UPLOADS_BYTES = 128 << 20 };

static const uint64_t object_max = S3_PARTS_MAX * (UINT64_C(5) << 30); /* bytes; limit of S3 */

struct draft {
    struct task task;
    struct multipart multipart;
    struct bytes buffer;  /* bytes not sent yet */
    struct bytes spare;   /* buffer of a sent part; allocating costs more than filling */
    struct fibers parts;  /* being sent */
    enum outcome outcome; /* of the requests; the task's job has the report */
};

/* Return the announced or estimated size; 0: unknown. */
static uint64_t
size_of(const struct change *change)
{
    return change->size == SIZE_UNKNOWN ? change->expected : change->size;
}

static enum outcome
outcome_of(const struct draft *draft, struct report *report)
{
    if (draft->outcome != DONE)
        *report = draft->task.job.report;
    return draft->outcome;
}

/* ---- parts ---------------------------------------------------------------------------------- */

/* Send one part. The job begins at once, and takes the buffer. */
static enum outcome
part_job(struct fiber *fiber, void *owner, void *unused, struct report *report)
{
    struct draft *draft = owner;
    const struct bytes part = draft->buffer;
    const unsigned number = multipart_add(&draft->multipart, bytes_view(&part));
    struct job job = { 0 };
    enum outcome outcome;

    (void) unused;
    draft->buffer = (struct bytes){ NULL, 0, 0 };
    job_init(&job, draft->task.job.place, fiber);
    outcome =
        job_fini(&job, multipart_send(&job, &draft->multipart, number, bytes_view(&part)), report);
    if (outcome != DONE && draft->outcome == DONE) {
        draft->outcome = outcome;
        draft->task.job.report = *report;
    }
    bytes_free(&draft->spare);
    draft->spare = part;
    job_wake(&draft->task.job);
    return outcome;
}

/* Wait until at most so many parts are being sent. False: the upload has failed. */
static bool
await_parts(struct draft *draft, size_t most)
{
    while (draft->outcome == DONE && draft->parts.running_count > most)
        if (job_wait(&draft->task.job, NO_DEADLINE) != DONE)
            draft->outcome = RETRY;
    return draft->outcome == DONE;
}

static void
send_part(struct draft *draft)
{
    if (!draft->task.upload) {
        draft->task.upload = &draft->multipart;
        draft->multipart.is_encrypted = cipher_is_encrypted(bytes_view(&draft->buffer));
        draft->outcome = multipart_begin(&draft->task.job, &draft->multipart);
    }
    if (await_parts(draft, PARTS_SENT - 1))
        fiber_start(&draft->parts, part_job, NULL, NULL);
}

/*
 * The parts in memory for one upload. All uploads share UPLOADS_BYTES, but each may hold one part.
 */
static size_t
share_of_memory(const struct backend *self)
{
    uint64_t bytes = 0;

    for (const struct task *task = self->tasks; task; task = task->next)
        bytes += task->upload ? task->upload->part_bytes : 0;
    return bytes > 0 && bytes < UPLOADS_BYTES ? (size_t) (UPLOADS_BYTES / bytes) : 1;
}

/* Allocate the buffer once, for the whole file or for one part. */
static void
allocate_buffer(struct draft *draft)
{
    const uint64_t size = size_of(draft->task.change), part_bytes = draft->multipart.part_bytes;
    const size_t capacity = (size_t) (size > 0 && size < part_bytes ? size : part_bytes);

    draft->buffer = (struct bytes){ draft->spare.at, 0, draft->spare.capacity };
    draft->spare = (struct bytes){ NULL, 0, 0 };
    if (draft->buffer.at)
        return;
    if (size > 0 || draft->task.upload)
        draft->buffer = (struct bytes){ memory_large(capacity), 0, capacity };
    else /* the file may be small */
        bytes_more(&draft->buffer, capacity);
}

/* ---- the calls ------------------------------------------------------------------------------ */

enum outcome
s3_begin(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct draft *draft;

    if (size_of(change) > object_max)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%s: more bytes are announced for %s than an object in S3 can have", self->name,
            path_excerpt(change->path).text);
    draft = memory_new(sizeof *draft);
    if (task_init(&draft->task, self, upload->place.fiber, change, report) != DONE) {
        free(draft);
        return REFUSED;
    }
    draft->parts = (struct fibers){ .owner = draft, .limit = PARTS_SENT };
    draft->multipart.task = &draft->task;
    draft->multipart.part_bytes = s3_part_bytes(self->bucket, size_of(change));
    upload->draft = draft;
    return DONE;
}

enum outcome
s3_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    struct draft *draft = upload->draft;

    if (bytes.length > S3_PARTS_MAX * draft->multipart.part_bytes - upload->written)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%s: more bytes came for %s than 10000 parts can hold: part_bytes is too small",
            self->name, path_excerpt(upload->change.path).text);
    while (bytes.length > 0 && draft->outcome == DONE) {
        const size_t capacity = (size_t) draft->multipart.part_bytes - draft->buffer.length;
        const size_t length = bytes.length < capacity ? bytes.length : capacity;

        if (capacity == 0) {
            send_part(draft);
            await_parts(draft, share_of_memory(self) - 1);
            continue;
        }
        if (!draft->buffer.at)
            allocate_buffer(draft);
        bytes_add(&draft->buffer, (struct view){ bytes.at, length });
        bytes = view_after(bytes, length);
    }
    return outcome_of(draft, report);
}

enum outcome
s3_finish(struct backend *self, struct upload *upload, struct report *report)
{
    struct draft *draft = upload->draft;

    (void) self;
    if (draft->task.upload)
        send_part(draft);
    draft->task.body = bytes_view(&draft->buffer);
    if (await_parts(draft, 0))
        draft->outcome = task_commit(&draft->task);
    return outcome_of(draft, report);
}

/*
 * Free the draft, and abort an upload that the caller has abandoned. After a failed request or a
 * stop, the next attempt resumes the upload, if it can know the file by its name and its time.
 */
void
s3_drop(struct backend *self, struct draft *draft)
{
    const struct change *change = draft->task.change;
    const bool is_stage = self->is_primary && path_is_internal(view_of(change->path));
    const bool may_resume = draft->outcome != DONE && change->mtime_ns != 0 && !is_stage;
    const bool is_abandoned =
        !may_resume && !draft->task.is_stored && !job_is_cancelled(&draft->task.job);

    fibers_cancel(&draft->parts);
    if (is_abandoned)
        multipart_abort(&draft->multipart);
    multipart_release(&draft->multipart);
    task_fini(&draft->task);
    bytes_free(&draft->buffer);
    bytes_free(&draft->spare);
    free(draft);
}

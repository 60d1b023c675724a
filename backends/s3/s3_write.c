/*
 * Creates the object of a PUT, which appears complete or not at all:
 *
 *     parent directory ──▶ PUT, or complete the upload ──▶ delete a directory at the path
 *
 * A PUT does not wait if the key is uncertain (s3_doubt.c). Instead, the PUT checks the object
 * again afterwards, and must be repeated if the object differs.
 */
#include "backends/request.h"
#include "backends/s3/s3_upload.h"

#include <stdlib.h>

enum { TRIES_MAX = 8 };

static void
describe(void *arg)
{
    struct task *task = arg;

    object_describe(task, 0, &task->job.ask);
}

static enum outcome
send_object(struct task *task)
{
    struct backend *self = task->job.place;
    struct ask *ask = ask_next(&task->job);

    ask->body = task->body;
    job_compute(&task->job, task->body.length, describe, task);
    tag_demand(self, task->key, ask);
    return ask_send(&task->job, HTTP_PUT, task->key);
}

/* Send a small object. After DONE, the job's last response has the ETag of the object. */
static enum outcome
put_object(struct task *task)
{
    struct job *job = &task->job;

    for (unsigned tries = 0; tries < (task->change->is_conditional ? 1 : TRIES_MAX); tries++) {
        enum outcome outcome = send_object(task);
        bool exists;

        if (outcome == DONE)
            tag_note(job->place, task->key, ask_tag(&job->ask));
        if (!tag_was_other(job->place, &job->ask, outcome, &job->report))
            return outcome;
        outcome = ask_find(job, HTTP_HEAD, task->key, &exists);
        if (outcome != DONE)
            return outcome;
        tag_note(job->place, task->key, ask_tag(&job->ask));
        if (ask_tag(&job->ask) && object_is_made(task, task->body, &job->ask))
            return DONE;
    }
    return report_set(&job->report, RETRY, CAUSE_CONFLICT, "%s: somebody else writes to %s",
        job->place->name, path_excerpt(task->change->path).text);
}

/* Store block hashes that do not fit into the metadata. */
static void
write_beside(const struct task *task, const char *tag)
{
    struct blocks *blocks = NULL;

    if (task->body.length <= S3_LABEL_MAX || task->job.place->is_encrypted)
        return;
    blocks_add(&blocks, task->body);
    beside_write(task->job.place, task->key, tag, &blocks);
}

/*
 * When no older request can arrive any more, check that the object still exists. An older PUT of
 * the same bytes has the same ETag, so the metadata counts, too. The parent directory may have lost
 * the marker, and would then disappear with the last object.
 */
static enum outcome
outlast_doubt(struct task *task, uint64_t version)
{
    struct job *job = &task->job;
    const uint64_t until_ms = doubt_of(job->place, task->key);
    enum outcome outcome;
    uint64_t found;
    bool exists;

    if (until_ms == 0)
        return DONE;
    outcome = job_sleep(job, until_ms);
    if (outcome == DONE)
        outcome = ask_find(job, HTTP_HEAD, task->key, &exists);
    if (outcome != DONE)
        return outcome;
    tag_note(job->place, task->key, ask_tag(&job->ask));
    folder_forget_above(job->place, task->key);
    found = version_of(ask_tag(&job->ask)); /* rclone has no ETag if its cloud has no MD5 */
    if (exists && (found == version || found == 0) &&
        object_has_mode_and_time(task->change, &job->ask))
        return DONE;
    return report_set(&job->report, RETRY, CAUSE_CONFLICT,
        "%s: an older change of %s came behind a newer one", job->place->name,
        path_excerpt(task->change->path).text);
}

/*
 * Create the parent, unless the caller knows that it exists. A directory that only the caller knows
 * begins to exist in the bucket with this object.
 */
static enum outcome
prepare_parent(struct task *task)
{
    char *parent;

    if (!task->change->is_path_ready)
        return folder_make_parent(&task->job, task->key);
    parent = view_dup(key_parent(task->key));
    if (!folder_is_known(task->job.place, parent))
        folder_doubt(task->job.place, parent, false);
    free(parent);
    return DONE;
}

enum outcome
object_write(struct task *task)
{
    struct job *job = &task->job;
    struct multipart *upload = task->upload;
    enum outcome outcome = prepare_parent(task);
    const char *tag;
    uint64_t version;

    if (outcome == DONE)
        outcome = upload ? multipart_complete(job, upload) : put_object(task);
    if (outcome != DONE)
        return outcome;
    task->is_stored = true;
    tag = upload ? upload->tag : ask_tag(&job->ask);
    version = version_of(tag);
    write_beside(task, tag);
    recent_note(job->place, task->key, tag, upload ? upload->size : task->body.length);
    if (!task->change->is_path_ready && folder_may_have(job->place, task->key)) {
        outcome = sweep_clear(job, task->key);
        if (outcome != DONE)
            return outcome;
        folder_forget(job->place, task->key);
    }
    return outlast_doubt(task, version);
}

/*
 * s3_write - creates the object of a PUT, which appears complete or not at all:
 *
 *     parent directory ──▶ PUT, or complete the upload ──▶ delete a directory at the path
 *
 * A PUT does not wait if the key is uncertain (s3_uncertain.c). Instead, the PUT checks the object
 * again afterwards, and must be repeated if the object differs.
 */
#include "backends/place/marker.h"
#include "backends/request.h"
#include "backends/s3/s3_upload.h"

#include <stdlib.h>

enum { TRIES_MAX = 8 };

static void
describe(void *arg)
{
    struct task *task = arg;

    object_describe(task, 0, &task->job.request);
}

static enum outcome
send_object(struct task *task)
{
    struct backend *self = task->job.place;
    struct s3_request *request = s3_next_request(&task->job);

    request->body = task->body;
    request->http.pace = strcmp(task->change->path, PLACE_MARKER) != 0 ? self->pace : NULL;
    job_compute(&task->job, task->body.length, describe, task);
    tag_add_condition(self, task->key, request);
    return s3_send(&task->job, HTTP_PUT, task->key);
}

/* Accept the object of an earlier attempt. The job's last response describes that object. */
static enum outcome
adopt_object(struct task *task)
{
    char md5[S3_MD5_BYTES];

    s3_md5(task->body, md5);
    task->is_verified = version_of(md5) == version_of(s3_response_etag(&task->job.request));
    return DONE;
}

/* Send a small object. After DONE, the job's last response has the ETag of the object. */
static enum outcome
put_object(struct task *task)
{
    struct job *job = &task->job;

    for (unsigned tries = 0; tries < (task->change->is_conditional ? 1 : TRIES_MAX); tries++) {
        enum outcome outcome = send_object(task);
        bool exists;

        task->is_verified = outcome == DONE && s3_body_is_verified(&job->request);
        if (outcome == DONE)
            tag_remember(job->place, task->key, s3_response_etag(&job->request));
        if (!tag_condition_failed(job->place, &job->request, outcome, &job->report))
            return outcome;
        outcome = s3_send_find(job, HTTP_HEAD, task->key, &exists);
        if (outcome != DONE)
            return outcome;
        tag_remember(job->place, task->key, s3_response_etag(&job->request));
        if (s3_response_etag(&job->request) && object_matches(task, task->body, &job->request))
            return adopt_object(task);
        if (exists && task->change->only_creates)
            return task_refuse_existing(task);
    }
    return report_set(&job->report, RETRY, CAUSE_CONFLICT, "%s: somebody else writes to %s",
        job->place->name, path_excerpt(task->change->path).text);
}

/* Store block hashes that do not fit into the metadata. */
static void
write_sidecar(const struct task *task, const char *tag)
{
    struct blocks *blocks = NULL;

    if (task->body.length <= S3_LABEL_MAX || task->job.place->is_encrypted)
        return;
    blocks_add(&blocks, task->body);
    sidecar_write(task->job.place, task->key, tag, &blocks);
}

/*
 * When no older request can arrive any more, check that the object still exists. An older PUT of
 * the same bytes has the same ETag, so the metadata counts, too. The parent directory may have lost
 * the marker, and would then disappear with the last object.
 */
static enum outcome
check_after_late_requests(struct task *task, uint64_t version)
{
    struct job *job = &task->job;
    const uint64_t until_ms = uncertain_until_ms(job->place, task->key);
    enum outcome outcome;
    uint64_t found;
    bool exists;

    if (until_ms == 0)
        return DONE;
    outcome = job_sleep(job, until_ms);
    if (outcome == DONE)
        outcome = s3_send_find(job, HTTP_HEAD, task->key, &exists);
    if (outcome != DONE)
        return outcome;
    tag_remember(job->place, task->key, s3_response_etag(&job->request));
    dircache_forget_above(job->place, task->key);
    found = version_of(
        s3_response_etag(&job->request)); /* rclone has no ETag if its cloud has no MD5 */
    if (exists && (found == version || found == 0) &&
        object_has_mode_and_time(task->change, &job->request))
        return DONE;
    return report_set(&job->report, RETRY, CAUSE_CONFLICT,
        "%s: an older change of %s arrived after a newer one", job->place->name,
        path_excerpt(task->change->path).text);
}

/* Choose the ETag for the condition. A wrong guess would send all bytes twice. */
static enum outcome
expect_tag(struct task *task)
{
    struct job *job = &task->job;
    enum outcome outcome;
    bool exists;

    if (task->change->only_creates)
        tag_remember(job->place, task->key, NULL);
    if (!task->change->replaces_file || job->place->is_unconditional ||
        !fallback_allows(job->place, IF_SAME) || tag_may_exist(job->place, task->key))
        return DONE;
    outcome = s3_send_find(job, HTTP_HEAD, task->key, &exists);
    if (outcome == DONE)
        tag_remember(job->place, task->key, s3_response_etag(&job->request));
    return outcome;
}

enum outcome
object_write(struct task *task)
{
    struct job *job = &task->job;
    struct multipart *upload = task->upload;
    enum outcome outcome = task_prepare_parent(task, task->key);
    const char *tag;
    uint64_t version;

    if (outcome == DONE)
        outcome = expect_tag(task);
    if (outcome == DONE)
        outcome = upload ? multipart_complete(job, upload) : put_object(task);
    if (outcome != DONE)
        return outcome;
    task->is_stored = true;
    tag = upload ? upload->tag : s3_response_etag(&job->request);
    version = version_of(tag);
    if (task_reports_etag(task))
        *task->change->etag =
            (upload ? multipart_is_verified(upload) : task->is_verified) ? version : 0;
    if (task->change->version_id)
        *task->change->version_id = upload ? upload->version_id : object_version_id(&job->request);
    write_sidecar(task, tag);
    recent_remember(job->place, task->key, tag, upload ? upload->size : task->body.length);
    if (task_may_meet_directory(task, task->key)) {
        outcome = sweep_clear(job, task->key);
        if (outcome != DONE)
            return outcome;
        dircache_forget(job->place, task->key);
    }
    return check_after_late_requests(task, version);
}

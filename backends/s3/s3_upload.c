/*
 * Multipart uploads. After a failure or a crash, an upload resumes from the existing parts.
 *
 *     read the record ──▶ matches: list the parts ──▶ send the missing parts ──▶ complete
 *          │                         └──▶ the upload is gone: check whether it was completed
 *          └──▶ different or missing: create ──▶ write a record ──▶ send the parts
 *
 * S3 does not report for which version of a file an upload was begun. So a separate object, the
 * record, has the version. The record .knarr-uploads/HASH OF THE KEY has the upload id and the data
 * needed to resume: the file's time and size, the part size, and the key.
 *
 * The record is deleted when the object exists. A process that is killed afterwards repeats the PUT
 * without a record. So a file older than this handle may already exist, if the object was uploaded
 * shortly before the handle was opened. An encrypted file is always sent again.
 */
#include "backends/s3/s3_upload.h"

#include "backends/s3/directory/s3_listed.h"
#include "base/bucket/xml.h"
#include "base/clock.h"
#include "base/mtime.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

enum { TRIES_MAX = 8, VERSION_BYTES = 160 };

/* ---- parts ---------------------------------------------------------------------------------- */

void
parts_set(struct parts *parts, unsigned number, const char *tag)
{
    if (number > parts->count) {
        parts->tags = memory_resize(parts->tags, number * sizeof *parts->tags);
        memset(parts->tags + parts->count, 0, (number - parts->count) * sizeof *parts->tags);
        parts->count = number;
    }
    snprintf(parts->tags[number - 1], S3_TAG_BYTES, "%s", tag);
}

bool
parts_match_tag(const struct parts *parts, unsigned count, const char *tag)
{
    char whole[S3_TAG_BYTES];

    return count > 0 && s3_whole_tag(parts->tags, count, whole) &&
        version_of(tag) == version_of(whole);
}

struct parts_page {
    struct parts *parts;
    unsigned long number;
    char tag[S3_TAG_BYTES];
    bool is_list, has_more;
};

static void
on_part_element(void *context, const char *path, char *text)
{
    struct parts_page *page = context;

    if (strcmp(path, "ListPartsResult/Part/PartNumber") == 0)
        page->number = strtoul(text, NULL, 10);
    else if (strcmp(path, "ListPartsResult/Part/ETag") == 0)
        snprintf(page->tag, sizeof page->tag, "%s", text);
    else if (strcmp(path, "ListPartsResult/Part/LastModified") == 0 &&
        listed_time(text) > page->parts->newest_ns)
        page->parts->newest_ns = listed_time(text);
    else if (strcmp(path, "ListPartsResult/Part") == 0 && page->number - 1 < S3_PARTS_MAX)
        parts_set(page->parts, (unsigned) page->number, page->tag);
    else if (strcmp(path, "ListPartsResult/IsTruncated") == 0)
        page->has_more = strcmp(text, "true") == 0;
    else if (strcmp(path, "ListPartsResult") == 0)
        page->is_list = true;
}

/* List all parts. A response has at most a thousand parts. Each further page must add a part. */
enum outcome
parts_list(struct job *job, const char *key, const char *id, struct parts *parts)
{
    struct parts_page page;
    unsigned before;

    do {
        char last[16];
        enum outcome outcome;

        before = parts->count;
        snprintf(last, sizeof last, "%u", before);
        outcome = s3_send_query(job, HTTP_GET, key,
            query_of("part-number-marker", before > 0 ? last : NULL, "uploadId", id,
                (char *) NULL));
        if (outcome != DONE)
            return outcome;
        page = (struct parts_page){ .parts = parts };
        if (!xml_read(s3_response_body(&job->request), on_part_element, &page) || !page.is_list)
            parts->is_uncertain = true;
    } while (page.has_more && parts->count > before);
    return DONE;
}

/* ---- single requests ------------------------------------------------------------------------ */

/* The text of the element that confirms the success of a request. */
struct confirmation {
    const char *path;
    char *text;
    size_t capacity;
};

static void
on_success_element(void *context, const char *path, char *text)
{
    const struct confirmation *confirmation = context;

    if (fnmatch(confirmation->path, path, FNM_PATHNAME) == 0)
        snprintf(confirmation->text, confirmation->capacity, "%s", text);
}

static void
read_success_element(const struct s3_request *request, char *text, size_t capacity)
{
    *text = '\0';
    xml_read(s3_response_body(request), on_success_element,
        &(struct confirmation){ request->success_element, text, capacity });
}

void
upload_tag(const struct s3_request *request, char tag[S3_TAG_BYTES])
{
    read_success_element(request, tag, S3_TAG_BYTES);
}

enum outcome
upload_create(struct job *job, const char *key, char id[UPLOAD_ID_BYTES])
{
    enum outcome outcome;

    job->request.query = query_of("uploads", "", (char *) NULL);
    job->request.success_element = "InitiateMultipartUpload*/UploadId"; /* rclone omits "Result" */
    outcome = s3_send(job, HTTP_POST, key);
    if (outcome == DONE)
        read_success_element(&job->request, id, UPLOAD_ID_BYTES);
    return outcome;
}

enum outcome
upload_join(struct job *job, const char *key, const char *id, const struct parts *parts,
    unsigned count, uint64_t size)
{
    struct bytes body = { NULL, 0, 0 };
    char part[S3_TAG_BYTES + 80];
    enum outcome outcome;

    bytes_add(&body, view_of("<CompleteMultipartUpload>"));
    for (unsigned i = 0; i < count; i++) {
        snprintf(part, sizeof part, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>",
            i + 1, parts->tags[i]);
        bytes_add(&body, view_of(part));
    }
    bytes_add(&body, view_of("</CompleteMultipartUpload>"));
    job->request.body = (struct view){ body.at, body.length };
    job->request.query = query_of("uploadId", id, (char *) NULL);
    job->request.success_element = "CompleteMultipartUploadResult/ETag";
    s3_allow_work_bytes(&job->request, size);
    outcome = s3_send(job, HTTP_POST, key);
    bytes_free(&body);
    return outcome;
}

/* ---- records -------------------------------------------------------------------------------- */

char *
record_key(const struct backend *self, const char *key, const char *what)
{
    const char *prefix = self->bucket->prefix;
    char hash[SIGV4_HEX_BYTES];

    sigv4_hash(view_of(key), hash);
    return memory_print("%s%s" UPLOAD_RECORDS "/%.32s%s", prefix, *prefix ? "/" : "", hash, what);
}

enum outcome
upload_record_write(struct job *job, const char *record, const char *version, const char *id,
    const char *key)
{
    char *text = memory_print("%s\n%s\n%s\n", version, id, key);
    const enum outcome outcome = s3_send_put(job, record, view_of(text));

    free(text);
    return outcome;
}

/* Parse the record's lines: the version, the upload, the key. */
char *
upload_record_parse(struct view record, char **key)
{
    struct bytes text = { NULL, 0, 0 };
    char *id, *end, *name;

    bytes_add(&text, record);
    *bytes_more(&text, 1) = '\0';
    id = strchr(text.at, '\n');
    end = id ? strchr(id + 1, '\n') : NULL;
    name = end ? end + 1 : NULL;
    if (!name || !strchr(name, '\n')) {
        bytes_free(&text);
        return NULL;
    }
    *key = memory_copy(name, strcspn(name, "\n"));
    id = memory_copy(id + 1, (size_t) (end - id - 1));
    bytes_free(&text);
    return id;
}

/* ---- beginning ------------------------------------------------------------------------------ */

/*
 * Print the first line of the record. Without a time from the caller, the file cannot be told apart
 * from another version. An upload keeps the attributes of its creation, and a new root key changes
 * only these.
 */
static void
print_version(const struct multipart *upload, char version[VERSION_BYTES])
{
    const struct change *change = upload->task->change;
    char hash[S3_HASH_TEXT_BYTES], label[18] = "";

    object_hash(change, hash);
    if (change->attributes.length > 0)
        snprintf(label, sizeof label, "/%" PRIx64,
            XXH3_64bits(change->attributes.at, change->attributes.length));
    snprintf(version, VERSION_BYTES, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %o%s %s",
        change->mtime_ns ? change->mtime_ns : clock_wall_ns(), change->size, upload->part_bytes,
        change->mode, label, hash);
}

/*
 * Return true if the record is for this version. The version ends with a hash, which a repeated PUT
 * may lack. The parts are compared anyway.
 */
static bool
is_of_version(struct view record, const char *version)
{
    const size_t length = strlen(version);

    return record.length > length && memcmp(record.at, version, length) == 0 &&
        (record.at[length] == '\n' || version[length - 1] == ' ');
}

/* Take the upload id from a record for this version. An upload for another version is garbage. */
static enum outcome
find_upload(struct job *job, struct multipart *upload, const char *version)
{
    bool has_record;
    const enum outcome outcome = s3_send_find(job, HTTP_GET, upload->record_key, &has_record);
    char *key = NULL,
         *id = has_record ? upload_record_parse(s3_response_body(&job->request), &key) : NULL;

    if (id && is_of_version(s3_response_body(&job->request), version))
        snprintf(upload->id, sizeof upload->id, "%s", id);
    else if (id)
        cleanup_upload(job->place, upload->task->key, id);
    free(key);
    free(id);
    return outcome;
}

/* HEAD of the object. Afterwards `tag` is the object's ETag, or "". */
static enum outcome
head_object(struct job *job, struct multipart *upload)
{
    bool exists;
    const enum outcome outcome = s3_send_find(job, HTTP_HEAD, upload->task->key, &exists);
    const char *tag = s3_response_etag(&job->request);

    if (outcome != DONE)
        return outcome;
    tag_remember(job->place, upload->task->key, tag);
    snprintf(upload->tag, sizeof upload->tag, "%s", tag ? tag : "");
    upload->version_id = object_version_id(&job->request);
    return DONE;
}

/* Find out if an earlier process completed the upload. The metadata shows no change of root key. */
static enum outcome
check_earlier_upload(struct job *job, struct multipart *upload, bool has_record)
{
    const enum outcome outcome = head_object(job, upload);
    const bool has_object = outcome == DONE && *upload->tag;
    const bool may_be_ours = has_object && (has_record || object_is_of_last_run(&job->request));

    upload->exists = may_be_ours && !upload->is_encrypted &&
        multipart_object_matches(upload->task, &job->request, false);
    if (has_object && !upload->exists && upload->task->change->only_creates)
        return task_refuse_existing(upload->task);
    return outcome;
}

/* Return true if the upload is gone, or the service will not list its parts. We then start again. */
static bool
ends_resumption(enum cause cause)
{
    return cause == CAUSE_CONFLICT || cause == CAUSE_NOT_FOUND || cause == CAUSE_UNSUPPORTED ||
        cause == CAUSE_INVALID_ARGUMENT || cause == CAUSE_PERMISSION_DENIED;
}

/* Create the upload and its record. Without the record, no later attempt could find the upload. */
static enum outcome
create(struct job *job, struct multipart *upload, const char *version)
{
    const struct task *task = upload->task;
    enum outcome outcome;

    upload->mtime_ns = object_describe(task, upload->part_bytes, s3_next_request(job));
    outcome = upload_create(job, task->key, upload->id);
    if (outcome == DONE)
        outcome = upload_record_write(job, upload->record_key, version, upload->id, task->key);
    if (outcome != DONE && !job_is_cancelled(job))
        multipart_abort(upload);
    return outcome;
}

enum outcome
multipart_begin(struct job *job, struct multipart *upload)
{
    const struct task *task = upload->task;
    char version[VERSION_BYTES];
    enum outcome outcome;
    bool has_record;

    upload->mtime_ns = task->change->mtime_ns;
    print_version(upload, version);
    upload->record_key = record_key(job->place, task->key, "");
    outcome = find_upload(job, upload, version);
    has_record = *upload->id;
    if (has_record) {
        outcome = parts_list(job, task->key, upload->id, &upload->parts);
        if (outcome == DONE || !ends_resumption(job->report.cause))
            return outcome;
        *upload->id = '\0';
        upload->parts.count = 0;
        outcome = DONE;
    }
    if (outcome == DONE &&
        (has_record || task->change->only_creates ||
            mtime_is_before(task->change->mtime_ns, job->place->opened_ns)))
        outcome = check_earlier_upload(job, upload, has_record);
    return outcome != DONE || upload->exists ? outcome : create(job, upload, version);
}

/* ---- sending -------------------------------------------------------------------------------- */

unsigned
multipart_add(struct multipart *upload, struct view bytes)
{
    upload->size += bytes.length;
    if (!upload->task->job.place->is_encrypted)
        blocks_add(&upload->blocks, bytes);
    return ++upload->part_count;
}

struct digest {
    struct view bytes;
    char tag[S3_MD5_BYTES];
};

static void
digest_part(void *arg)
{
    struct digest *digest = arg;

    s3_md5(digest->bytes, digest->tag);
}

/* Return true if the service has this part. Its ETag is its MD5, unless the service encrypts. */
static bool
has_part(struct job *job, const struct parts *parts, unsigned number, struct view bytes)
{
    struct digest digest = { .bytes = bytes };

    if (number > parts->count || !*parts->tags[number - 1])
        return false;
    job_compute(job, bytes.length, digest_part, &digest);
    return version_of(digest.tag) == version_of(parts->tags[number - 1]);
}

enum outcome
multipart_send(struct job *job, struct multipart *upload, unsigned number, struct view bytes)
{
    struct s3_request *request = s3_next_request(job);
    enum outcome outcome;
    char text[16];

    if (upload->exists)
        return DONE;
    if (has_part(job, &upload->parts, number, bytes)) {
        upload->verified_count++;
        return DONE;
    }
    snprintf(text, sizeof text, "%u", number);
    request->query = query_of("partNumber", text, "uploadId", upload->id, (char *) NULL);
    request->body = bytes;
    request->http.pace = job->place->pace;
    s3_request_unsigned_body(request);
    outcome = s3_send(job, HTTP_PUT, upload->task->key);
    if (outcome != DONE)
        return outcome;
    parts_set(&upload->parts, number, s3_response_etag(request));
    upload->verified_count += s3_body_is_verified(request);
    return DONE;
}

/* ---- ending --------------------------------------------------------------------------------- */

/* Compare an object with what we have sent, because the caller may have known no size or no time. */
static bool
has_size_and_time(const struct multipart *upload, const struct s3_request *head)
{
    struct entry entry;

    object_entry(head, &entry);
    return entry.size == upload->size && entry.mtime_ns == upload->mtime_ns;
}

/*
 * Find out if the upload is complete. The response to an earlier completion may have been lost. If
 * the upload is gone, the file's metadata must decide. If the upload still exists, the object may
 * be another encryption of the same file, so the ETag must match, too.
 */
static enum outcome
check_completion(struct job *job, struct multipart *upload, bool has_upload)
{
    const enum outcome outcome = head_object(job, upload);
    char whole[S3_TAG_BYTES];
    const bool is_known = s3_whole_tag(upload->parts.tags, upload->part_count, whole),
               is_same = is_known && version_of(upload->tag) == version_of(whole);
    const bool has_object = outcome == DONE && *upload->tag;
    const bool has_other_parts = has_upload && is_known && !is_same;
    const bool is_ours = is_same || (has_object && has_size_and_time(upload, &job->request));

    upload->exists = has_object && !has_other_parts &&
        multipart_object_matches(upload->task, &job->request, is_ours);
    return outcome;
}

static enum outcome
join(struct job *job, struct multipart *upload)
{
    const char *key = upload->task->key;
    bool is_gone = false;

    upload->may_be_complete = true;
    for (unsigned tries = 0; tries < TRIES_MAX && !is_gone; tries++) {
        enum outcome outcome;
        int status;

        tag_add_condition(job->place, key, s3_next_request(job));
        outcome =
            upload_join(job, key, upload->id, &upload->parts, upload->part_count, upload->size);
        if (outcome == DONE) {
            upload->version_id = object_version_id(&job->request);
            upload_tag(&job->request, upload->tag);
            if (!*upload->tag) /* Ceph sends an empty ETag element */
                s3_whole_tag(upload->parts.tags, upload->part_count, upload->tag);
            return DONE;
        }
        status = job->request.http.status;
        if (status != 404 && status / 100 != 2 &&
            !tag_condition_failed(job->place, &job->request, outcome, &job->report))
            return outcome;
        is_gone = status == 404 && job->report.cause == CAUSE_CONFLICT;
        outcome = check_completion(job, upload, status != 404);
        if (outcome != DONE || upload->exists)
            return outcome;
        if (*upload->tag && upload->task->change->only_creates)
            return task_refuse_existing(upload->task);
    }
    return report_set(&job->report, RETRY, CAUSE_CONFLICT,
        "%s: somebody else writes to %.200s, or ended its upload", job->place->name, key);
}

enum outcome
multipart_complete(struct job *job, struct multipart *upload)
{
    const enum outcome outcome = upload->exists ? DONE : join(job, upload);

    if (outcome != DONE)
        return outcome;
    tag_remember(job->place, upload->task->key, upload->tag);
    if (!upload->exists) /* else the object may differ: the same file, encrypted again */
        sidecar_write(job->place, upload->task->key, upload->tag, &upload->blocks);
    s3_delete_in_background(job->place, upload->record_key, NULL);
    return DONE;
}

bool
multipart_is_verified(const struct multipart *upload)
{
    return upload->verified_count == upload->part_count &&
        (!upload->exists || parts_match_tag(&upload->parts, upload->part_count, upload->tag));
}

/* Abort the upload, unless it may be complete: Swift would delete the object's bytes. */
void
multipart_abort(struct multipart *upload)
{
    struct backend *self = upload->task->job.place;

    if (!*upload->id || upload->may_be_complete)
        return;
    s3_delete_in_background(self, upload->task->key,
        query_of("uploadId", upload->id, (char *) NULL));
    s3_delete_in_background(self, upload->record_key, NULL);
    *upload->id = '\0';
}

void
multipart_release(struct multipart *upload)
{
    blocks_free(&upload->blocks);
    free(upload->parts.tags);
    free(upload->record_key);
}

/*
 * s3_copy - server-side copy of one object; a multipart copy if the object is too large for one
 * request.
 *
 * A copy inherits the source's metadata (the label), unless a change sets new metadata. A multipart
 * copy does not inherit metadata, so the source's label is fetched first.
 */
#include "backends/s3/s3_upload.h"
#include "base/names/percent.h"

#include <inttypes.h>
#include <stdio.h>

#define MODE "x-amz-meta-mode"
#define TIME "x-amz-meta-mtime"
#define COPY_TAG "CopyObjectResult/ETag"
#define PART_BYTES "x-amz-meta-knarr-part-bytes"

enum { NUMBER_BYTES = 24 };

/* A copy in progress. */
struct copying {
    struct job *job;
    const struct copy *copy;
    const struct s3_request
        *source; /* HEAD response with the metadata for the copy; NULL: inherit */
    /* These values replace the source's values, unless "". */
    char mode[NUMBER_BYTES], time[OBJECT_TIME_BYTES], part_bytes[NUMBER_BYTES];
    bool is_tag_confirmed; /* a HEAD confirmed the ETag; the service need not compare */
    bool lacks_part_copy;  /* the service may have refused the first part for that reason */
};

/* ---- metadata ------------------------------------------------------------------------------- */

static const char *const label_names[] = { "content-type", MODE, TIME, "x-amz-meta-knarr-seq",
    "x-amz-meta-sha256", "x-amz-meta-knarr-sha256", PART_BYTES, S3_BLOCKS_LABEL, NULL };

/* The value for the copy, or NULL. */
static const char *
label_of(const struct copying *self, const char *name)
{
    if (*self->mode && strcmp(name, MODE) == 0)
        return self->mode;
    if (*self->time && strcmp(name, TIME) == 0)
        return self->time;
    if (*self->part_bytes && strcmp(name, PART_BYTES) == 0)
        return self->part_bytes;
    return http_header(&self->source->http, name);
}

static void
add_attributes(const struct copying *self, struct s3_request *request)
{
    const struct change *change = self->copy->change;
    struct attributes attributes = { .length = 0 };

    if (change &&
        (change->sets_attributes || (change->kind == LINK && change->attributes.length > 0)))
        attributes_fill(&attributes, change->attributes);
    else
        object_attributes(self->source, &attributes);
    object_add_attributes(request->place, request, self->copy->to, attributes_view(&attributes));
}

static void
add_labels(const struct copying *self, struct s3_request *request)
{
    if (self->source)
        add_attributes(self, request);
    for (const char *const *name = label_names; self->source && *name; name++)
        if (label_of(self, *name))
            s3_request_header(request, *name, "%s", label_of(self, *name));
    object_add_storage_class(request->place, request, self->copy->to);
}

/* Return true if the object is the wanted copy. An attribute may have replaced the content-type. */
static bool
matches_copy(const struct copying *self, const struct s3_request *head)
{
    struct entry entry;

    object_entry(head, &entry);
    for (const char *const *name = label_names + 1; *name; name++) {
        const char *wanted = label_of(self, *name), *value = http_header(&head->http, *name);

        if (wanted && (!value || strcmp(value, wanted) != 0))
            return false;
    }
    return entry.size == self->copy->size;
}

/* ---- one request ---------------------------------------------------------------------------- */

static enum outcome
head_source(const struct copying *self)
{
    return s3_send_query(self->job, HTTP_HEAD, self->copy->from,
        version_query(self->job->place, self->copy->version_id));
}

static void
add_source(const struct copying *self, struct s3_request *request)
{
    struct bytes source = { NULL, 0, 0 };

    bytes_add(&source, view_of("/"));
    percent_encode(&source, view_of(request->place->bucket->name), "");
    bytes_add(&source, view_of("/"));
    percent_encode(&source, view_of(self->copy->from), "/");
    if (self->copy->version_id) {
        bytes_add(&source, view_of("?versionId="));
        percent_encode(&source, view_of(self->copy->version_id), "");
    }
    s3_request_header(request, "x-amz-copy-source", "%.*s", (int) source.length, source.at);
    if (version_of(self->copy->tag) && !self->is_tag_confirmed)
        s3_request_condition(request, IF_SAME_SOURCE, self->copy->tag);
    bytes_free(&source);
}

static void
prepare_whole(const struct copying *self, struct s3_request *request)
{
    const bool is_in_place =
        !self->copy->version_id && strcmp(self->copy->from, self->copy->to) == 0;

    /* rclone reports no ETag if only the metadata changes. */
    request->success_element = is_in_place ? "CopyObjectResult" : COPY_TAG;
    s3_allow_work_bytes(request, self->copy->size);
    if (self->source || self->copy->change)
        s3_request_header(request, "x-amz-metadata-directive", "REPLACE");
    if (self->source || !self->copy->change)
        add_labels(self, request);
    else
        object_describe_copy(self->copy->change, self->copy->to, request);
}

static void
prepare_part(const struct copying *self, struct s3_request *request, const char *id,
    unsigned number)
{
    const uint64_t part_bytes = request->place->bucket->copy_bytes, end = number * part_bytes;
    char text[NUMBER_BYTES];

    snprintf(text, sizeof text, "%u", number);
    request->query = query_of("partNumber", text, "uploadId", id, (char *) NULL);
    request->success_element = "CopyPartResult/ETag";
    s3_allow_work_bytes(request, part_bytes);
    s3_request_header(request, "x-amz-copy-source-range", "bytes=%" PRIu64 "-%" PRIu64,
        end - part_bytes, (end < self->copy->size ? end : self->copy->size) - 1);
}

/* Copy a part of the upload `id`, or without `id` the whole object. */
static enum outcome
send_once(const struct copying *self, const char *id, unsigned number)
{
    struct s3_request *request = s3_next_request(self->job);

    add_source(self, request);
    if (id)
        prepare_part(self, request, id, number);
    else
        prepare_whole(self, request);
    return s3_send(self->job, HTTP_PUT, self->copy->to);
}

/*
 * Send a copy request. After a 412, check whether the source was really replaced. For a multipart
 * object, Swift compares with a different ETag than the reported ETag.
 */
static enum outcome
send_copy(struct copying *self, const char *id, unsigned number)
{
    struct job *job = self->job;
    enum outcome outcome = send_once(self, id, number);

    if (outcome == DONE || job->request.http.status != 412 || !self->copy->tag ||
        self->is_tag_confirmed)
        return outcome;
    outcome = head_source(self);
    if (outcome != DONE)
        return outcome;
    if (version_of(s3_response_etag(&job->request)) != version_of(self->copy->tag))
        return report_set(&job->report, RETRY, CAUSE_BUSY, "%s: %s was replaced meanwhile",
            job->place->name, self->copy->from);
    self->is_tag_confirmed = true;
    return send_once(self, id, number);
}

/* Return true if the ETags of source and copy should be equal, and differ: the source may be damaged. */
static bool
has_other_md5(const struct copying *self, const char *tag)
{
    const char *source = self->copy->tag;
    const bool are_md5 = source && !strchr(source, '-') && !strchr(tag, '-') &&
        !object_is_encrypted(&self->job->request);

    return are_md5 && version_of(tag) != version_of(source);
}

/* Record the copy that the last response confirms. Ceph reports no ETag for a multipart copy. */
static void
remember_copy(const struct copying *self)
{
    struct backend *place = self->job->place;
    const struct copy *copy = self->copy;
    const uint64_t part_bytes = place->bucket->part_bytes;
    char tag[S3_TAG_BYTES];

    upload_tag(&self->job->request, tag);
    recent_remember(place, copy->to, tag, copy->size);
    if (copy->etag && *tag)
        *copy->etag = has_other_md5(self, tag) ? 0 : version_of(tag);
    if (copy->tag && *tag && !place->is_encrypted &&
        copy->size > (part_bytes < S3_LABEL_MAX ? part_bytes : S3_LABEL_MAX))
        sidecar_copy(self->job, copy, tag);
}

/* ---- multipart copy ------------------------------------------------------------------------- */

/*
 * Complete a multipart copy. The completion may succeed without a confirmation: an earlier response
 * was lost, or the response is invalid. For a key of about a thousand bytes, Ceph's response is not
 * valid XML.
 */
static enum outcome
complete(const struct copying *self, const char *id, const struct parts *parts)
{
    struct job *job = self->job;
    const struct s3_request *request = s3_next_request(job);
    enum outcome outcome =
        upload_join(job, self->copy->to, id, parts, parts->count, self->copy->size);
    char tag[S3_TAG_BYTES];

    if (self->copy->etag && s3_whole_tag(parts->tags, parts->count, tag))
        *self->copy->etag = version_of(tag);
    if (outcome == DONE)
        remember_copy(self);
    if (outcome != RETRY || (request->http.status != 404 && request->http.status / 100 != 2))
        return outcome;
    outcome = s3_send_query(job, HTTP_HEAD, self->copy->to, NULL);
    if (outcome != DONE)
        return outcome;
    if (!matches_copy(self, request))
        return report_set(&job->report, RETRY, CAUSE_CONFLICT, "%s: the upload of %s is gone",
            job->place->name, self->copy->to);
    if (self->copy->etag)
        *self->copy->etag = version_of(s3_response_etag(request));
    return DONE;
}

/* Return true if a service without UploadPartCopy might answer so. It may take it for an upload. */
static bool
may_be_unknown(const struct s3_request *request)
{
    const int status = request->http.status;

    return status == 200 || status == 400 || status == 405 || status == 501;
}

/* Copy all parts. The record lets s3_cleanup.c abort the upload if the upload is abandoned. */
static enum outcome
fill_upload(struct copying *self, const char *id)
{
    struct job *job = self->job;
    const struct copy *copy = self->copy;
    char *record = record_key(job->place, copy->to, "-copy"), tag[S3_TAG_BYTES];
    struct parts parts = {};
    enum outcome outcome = upload_record_write(job, record, "copy", id, copy->to);

    while (outcome == DONE && parts.count * job->place->bucket->copy_bytes < copy->size) {
        outcome = send_copy(self, id, parts.count + 1);
        if (outcome != DONE) {
            self->lacks_part_copy = parts.count == 0 && may_be_unknown(&job->request);
            break;
        }
        upload_tag(&job->request, tag);
        parts_set(&parts, parts.count + 1, tag);
    }
    if (outcome == DONE) /* no abort from now on: on Swift, an abort could destroy the object */
        outcome = complete(self, id, &parts);
    else
        s3_delete_in_background(job->place, copy->to, query_of("uploadId", id, (char *) NULL));
    s3_delete_in_background(job->place, record, NULL);
    free(parts.tags);
    free(record);
    return outcome;
}

static enum outcome
copy_parts(struct copying *self)
{
    struct job *job = self->job;
    enum outcome outcome = self->source ? DONE : head_source(self);
    struct s3_request head = s3_take_response(job);
    struct copying labelled = *self;
    char id[UPLOAD_ID_BYTES];

    labelled.source = self->source ? self->source : &head;
    snprintf(labelled.part_bytes, NUMBER_BYTES, "%" PRIu64, job->place->bucket->copy_bytes);
    if (outcome == DONE) {
        add_labels(&labelled, s3_next_request(job));
        outcome = upload_create(job, self->copy->to, id);
    }
    if (outcome == DONE)
        outcome = fill_upload(&labelled, id);
    self->lacks_part_copy = labelled.lacks_part_copy;
    s3_request_fini(&head);
    return outcome;
}

static enum outcome
copy_whole(struct copying *self)
{
    const enum outcome outcome = send_copy(self, NULL, 0);

    self->job->request.success_element = COPY_TAG; /* for upload_tag() */
    if (outcome == DONE)
        remember_copy(self);
    return outcome;
}

/*
 * Google cannot copy a part, but copies an object of any size at once. If that fails too, the first
 * failure says whether another attempt can help.
 */
static enum outcome
copy_large(struct copying *self)
{
    const enum outcome outcome = copy_parts(self);
    const struct report first = self->job->report;

    if (!self->lacks_part_copy)
        return outcome;
    const enum outcome of_whole = copy_whole(self);

    if (of_whole != REFUSED)
        return of_whole;
    self->job->report = first;
    return outcome;
}

enum outcome
object_copy(struct job *job, const struct copy *copy)
{
    const struct change *change = copy->change;
    struct copying self = { .job = job, .copy = copy, .source = copy->source };

    if (copy->etag) /* unless the service reports another ETag */
        *copy->etag = version_of(copy->tag);
    if (change && (change->kind == CHMOD || change->sets_attributes))
        snprintf(self.mode, sizeof self.mode, "%u", 0100000 | change->mode);
    if (change && change->sets_attributes)
        object_print_time(self.time, change->mtime_ns);
    return copy->size > job->place->bucket->copy_bytes ? copy_large(&self) : copy_whole(&self);
}

/*
 * Server-side copy of one object; a multipart copy if the object is too large for one request.
 *
 * A copy inherits the source's metadata (the label), unless a change sets new metadata. A multipart
 * copy does not inherit metadata, so the source's label is fetched first.
 */
#include "backends/s3/directory/s3_past.h"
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
    const struct ask *source; /* HEAD response with the metadata for the copy; NULL: inherit */
    /* These values replace the source's values, unless "". */
    char mode[NUMBER_BYTES], time[OBJECT_TIME_BYTES], part_bytes[NUMBER_BYTES];
    bool is_looked_at; /* a HEAD confirmed the ETag; the service need not compare */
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
add_attributes(const struct copying *self, struct ask *ask)
{
    const struct change *change = self->copy->change;
    struct attributes attributes = { .length = 0 };

    if (change && (change->kind == LINK ? change->attributes.length > 0 : change->sets_attributes))
        attributes_fill(&attributes, change->attributes);
    else
        object_attributes(self->source, &attributes);
    object_add_attributes(ask->place, ask, self->copy->to, attributes_view(&attributes));
}

static void
add_labels(const struct copying *self, struct ask *ask)
{
    if (self->source)
        add_attributes(self, ask);
    if (self->copy->change)
        past_add_label(ask, self->copy->change);
    for (const char *const *name = label_names; self->source && *name; name++)
        if (label_of(self, *name))
            ask_header(ask, *name, "%s", label_of(self, *name));
    ask_header_own(ask->place, ask);
}

/* Return true if the object is the wanted copy. An attribute may have replaced the content-type. */
static bool
is_made(const struct copying *self, const struct ask *head)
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

static void
add_source(const struct copying *self, struct ask *ask)
{
    struct bytes source = { NULL, 0, 0 };

    bytes_add(&source, view_of("/"));
    percent_encode(&source, view_of(ask->place->bucket->name), "");
    bytes_add(&source, view_of("/"));
    percent_encode(&source, view_of(self->copy->from), "/");
    ask_header(ask, "x-amz-copy-source", "%.*s", (int) source.length, source.at);
    if (version_of(self->copy->tag) && !self->is_looked_at)
        ask_header(ask, "x-amz-copy-source-if-match", "%s", self->copy->tag);
    bytes_free(&source);
}

static void
prepare_whole(const struct copying *self, struct ask *ask)
{
    const bool is_in_place = strcmp(self->copy->from, self->copy->to) == 0;

    /* rclone reports no ETag if only the metadata changes. */
    ask->proof = is_in_place ? "CopyObjectResult" : COPY_TAG;
    ask_patiently(ask, self->copy->size);
    if (self->source)
        ask_header(ask, "x-amz-metadata-directive", "REPLACE");
    add_labels(self, ask);
}

static void
prepare_part(const struct copying *self, struct ask *ask, const char *id, unsigned number)
{
    const uint64_t part_bytes = ask->place->bucket->copy_bytes, end = number * part_bytes;
    char text[NUMBER_BYTES];

    snprintf(text, sizeof text, "%u", number);
    ask->query = query_of("partNumber", text, "uploadId", id, (char *) NULL);
    ask->proof = "CopyPartResult/ETag";
    ask_patiently(ask, part_bytes);
    ask_header(ask, "x-amz-copy-source-range", "bytes=%" PRIu64 "-%" PRIu64, end - part_bytes,
        (end < self->copy->size ? end : self->copy->size) - 1);
}

/* Copy a part of the upload `id`, or without `id` the whole object. */
static enum outcome
send_once(const struct copying *self, const char *id, unsigned number)
{
    struct ask *ask = ask_next(self->job);

    add_source(self, ask);
    if (id)
        prepare_part(self, ask, id, number);
    else
        prepare_whole(self, ask);
    return ask_send(self->job, HTTP_PUT, self->copy->to);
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

    if (outcome == DONE || job->ask.http.status != 412 || !self->copy->tag || self->is_looked_at)
        return outcome;
    outcome = ask_plain(job, HTTP_HEAD, self->copy->from, NULL);
    if (outcome != DONE)
        return outcome;
    if (version_of(ask_tag(&job->ask)) != version_of(self->copy->tag))
        return report_set(&job->report, RETRY, CAUSE_BUSY, "%s: %s was replaced meanwhile",
            job->place->name, self->copy->from);
    self->is_looked_at = true;
    return send_once(self, id, number);
}

/* Record the copy that the last response confirms. Ceph reports no ETag for a multipart copy. */
static void
record(const struct copying *self)
{
    struct backend *place = self->job->place;
    const struct copy *copy = self->copy;
    const uint64_t part_bytes = place->bucket->part_bytes;
    char tag[S3_TAG_BYTES];

    upload_tag(&self->job->ask, tag);
    recent_note(place, copy->to, tag, copy->size);
    if (copy->tag && *tag && !place->is_encrypted &&
        copy->size > (part_bytes < S3_LABEL_MAX ? part_bytes : S3_LABEL_MAX))
        beside_copy(self->job, copy, tag);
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
    const struct ask *ask = ask_next(job);
    enum outcome outcome =
        upload_join(job, self->copy->to, id, parts, parts->count, self->copy->size);

    if (outcome == DONE)
        record(self);
    if (outcome != RETRY || (ask->http.status != 404 && ask->http.status / 100 != 2))
        return outcome;
    outcome = ask_plain(job, HTTP_HEAD, self->copy->to, NULL);
    if (outcome != DONE || is_made(self, ask))
        return outcome;
    return report_set(&job->report, RETRY, CAUSE_CONFLICT, "%s: the upload of %s is gone",
        job->place->name, self->copy->to);
}

/* Copy all parts. The record lets s3_tidy.c abort the upload if the upload is abandoned. */
static enum outcome
fill_upload(struct copying *self, const char *id)
{
    struct job *job = self->job;
    const struct copy *copy = self->copy;
    char *note = note_key(job->place, copy->to, "-copy"), tag[S3_TAG_BYTES];
    struct parts parts = { NULL };
    enum outcome outcome = note_write(job, note, "copy", id, copy->to);

    while (outcome == DONE && parts.count * job->place->bucket->copy_bytes < copy->size) {
        outcome = send_copy(self, id, parts.count + 1);
        if (outcome != DONE)
            break;
        upload_tag(&job->ask, tag);
        parts_set(&parts, parts.count + 1, tag);
    }
    if (outcome == DONE) /* no abort from now on: on Swift, an abort could destroy the object */
        outcome = complete(self, id, &parts);
    else
        delete_aside(job->place, copy->to, query_of("uploadId", id, (char *) NULL));
    delete_aside(job->place, note, NULL);
    free(parts.tags);
    free(note);
    return outcome;
}

static enum outcome
copy_parts(struct copying *self)
{
    struct job *job = self->job;
    enum outcome outcome = self->source ? DONE : ask_plain(job, HTTP_HEAD, self->copy->from, NULL);
    struct ask head = ask_take(job);
    struct copying labelled = *self;
    char id[UPLOAD_ID_BYTES];

    labelled.source = self->source ? self->source : &head;
    snprintf(labelled.part_bytes, NUMBER_BYTES, "%" PRIu64, job->place->bucket->copy_bytes);
    if (outcome == DONE) {
        add_labels(&labelled, ask_next(job));
        outcome = upload_create(job, self->copy->to, id);
    }
    if (outcome == DONE)
        outcome = fill_upload(&labelled, id);
    ask_fini(&head);
    return outcome;
}

enum outcome
object_copy(struct job *job, const struct copy *copy)
{
    const struct change *change = copy->change;
    struct copying self = { .job = job, .copy = copy, .source = copy->source };
    enum outcome outcome;

    if (change && change->kind == CHMOD)
        snprintf(self.mode, sizeof self.mode, "%u", 0100000 | change->mode);
    if (change && change->kind == CHMOD && change->sets_attributes)
        object_print_time(self.time, change->mtime_ns);
    if (copy->size > job->place->bucket->copy_bytes)
        return copy_parts(&self);
    outcome = send_copy(&self, NULL, 0);
    job->ask.proof = COPY_TAG; /* for upload_tag() */
    if (outcome == DONE)
        record(&self);
    return outcome;
}

/*
 * Server-side copy of one object; a multipart copy if the object is too large for one request.
 *
 * A copy inherits the source's metadata (the label), unless the caller sets a label. A multipart
 * copy does not inherit metadata, so the source's label is fetched first.
 */
#include "backends/s3/s3_internal.h"

#include "base/bucket/xml.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>

static void copy_next(struct copy *);
static void copy_whole(struct copy *);

/* ---- metadata ------------------------------------------------------------------------------- */

static const char *const label_names[LABELS] = {
    [LABEL_TYPE] = "content-type",
    [LABEL_MODE] = "x-amz-meta-mode",
    [LABEL_TIME] = "x-amz-meta-mtime",
    [LABEL_SEQ] = "x-amz-meta-knarr-seq",
    [LABEL_SHA256] = "x-amz-meta-sha256",
    [LABEL_XXH3] = "x-amz-meta-knarr-xxh3",
    [LABEL_PART_BYTES] = "x-amz-meta-knarr-part-bytes",
    [LABEL_BLOCKS] = S3_BLOCKS_LABEL,
};

void
copy_label(struct copy *copy, const struct ask *source)
{
    for (unsigned i = 0; i < LABELS; i++) {
        const char *value = http_header(&source->http, label_names[i]);

        copy->label[i] = value ? memory_copy(value, strlen(value)) : NULL;
    }
    copy->attributes = memory_new(sizeof *copy->attributes);
    object_attributes(source, copy->attributes);
    copy->has_label = true;
}

void
copy_relabel(struct copy *copy, enum label which, char *take_value)
{
    free(copy->label[which]);
    copy->label[which] = take_value;
}

static void
add_label(const struct copy *copy, struct ask *ask)
{
    object_add_attributes(copy->place, ask, copy->to, attributes_view(copy->attributes));
    for (unsigned i = 0; i < LABELS; i++)
        if (copy->label[i])
            ask_header(ask, label_names[i], "%s", copy->label[i]);
}

/* ---- single request ------------------------------------------------------------------------- */

static void
add_source(const struct copy *copy, struct ask *ask)
{
    const struct backend *self = copy->place;
    struct bytes source = { NULL, 0, 0 };

    bytes_add(&source, view_of("/"));
    key_encode(&source, view_of(self->bucket->name), true);
    bytes_add(&source, view_of("/"));
    key_encode(&source, view_of(copy->from), false);
    ask_header(ask, "x-amz-copy-source", "%.*s", (int) source.length, source.at);
    if (copy->tag && !copy->is_looked_at)
        ask_header(ask, "x-amz-copy-source-if-match", "%s", copy->tag);
    bytes_free(&source);
}

static void
on_looked_again(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;
    char *tag = tag_copy(http_header(&ask->http, "ETag"));
    const bool is_same = outcome == DONE && tag && strcmp(tag, copy->tag) == 0;
    struct report replaced;

    free(tag);
    if (outcome != DONE) {
        copy->ended(copy, outcome, report);
        return;
    }
    if (!is_same) {
        outcome = report_set(&replaced, RETRY, CAUSE_BUSY, "%s: %s was replaced meanwhile",
            copy->place->name, copy->from);
        copy->ended(copy, outcome, &replaced);
        return;
    }
    copy->is_looked_at = true;
    ask_end(ask);
    if (copy->upload)
        copy_next(copy);
    else
        copy_whole(copy);
}

/*
 * After a 412, check whether the source was really replaced. For a multipart object, Swift compares
 * with a different ETag than the reported ETag.
 */
static void
end(struct copy *copy, enum outcome outcome, const struct report *report)
{
    if (outcome == DONE || copy->ask.http.status != 412 || !copy->tag || copy->is_looked_at) {
        copy->ended(copy, outcome, report);
        return;
    }
    ask_end(&copy->ask);
    copy->ask.method = HTTP_HEAD;
    copy->ask.key = memory_copy(copy->from, strlen(copy->from));
    copy->ask.heard = on_looked_again;
    ask_begin(copy->place, &copy->ask);
}

static void
on_element(void *context, const char *path, char *text)
{
    struct upload_answer *found = context;

    if (strcmp(path, "InitiateMultipartUploadResult/UploadId") == 0)
        snprintf(found->upload, sizeof found->upload, "%s", text);
    else if (strcmp(path, "CopyPartResult/ETag") == 0 ||
        strcmp(path, "CopyObjectResult/ETag") == 0 ||
        strcmp(path, "CompleteMultipartUploadResult/ETag") == 0)
        snprintf(found->etag, sizeof found->etag, "%s", text);
}

void
upload_read(const struct ask *ask, struct upload_answer *found)
{
    *found = (struct upload_answer){ "", "" };
    xml_read(ask_answer(ask), on_element, found);
}

/* For a key of about a thousand bytes, Ceph's response is not valid XML. */
bool
upload_may_be_there(const struct ask *ask, enum outcome outcome)
{
    return outcome == RETRY && (ask->http.status == 404 || ask->http.status / 100 == 2);
}

/* Ceph does not report the ETag of a multipart copy. */
static void
copy_hashes(const struct copy *copy)
{
    const uint64_t part_bytes = copy->place->bucket->part_bytes;

    if (copy->tag && *copy->made && !copy->place->is_sealed &&
        copy->size > (part_bytes < S3_LABEL_MAX ? part_bytes : S3_LABEL_MAX))
        beside_copy(copy, copy->made);
}

static void
on_copied(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;
    struct upload_answer found;

    if (outcome == DONE) {
        upload_read(ask, &found);
        snprintf(copy->made, sizeof copy->made, "%.*s", S3_TAG_BYTES - 1, found.etag);
        copy_hashes(copy);
        recent_note(copy->place, copy->to, copy->made, copy->size);
    }
    end(copy, outcome, report);
}

static void
copy_whole(struct copy *copy)
{
    copy->ask.method = HTTP_PUT;
    copy->ask.key = memory_copy(copy->to, strlen(copy->to));
    copy->ask.proof = "CopyObjectResult/ETag";
    copy->ask.heard = on_copied;
    ask_patiently(copy->place, &copy->ask, copy->size);
    add_source(copy, &copy->ask);
    if (copy->has_label) {
        ask_header(&copy->ask, "x-amz-metadata-directive", "REPLACE");
        add_label(copy, &copy->ask);
    }
    ask_header_own(copy->place, &copy->ask);
    ask_begin(copy->place, &copy->ask);
}

/* ---- multipart copy ------------------------------------------------------------------------- */

static void
on_part(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;
    struct upload_answer found;
    char part[256];

    if (outcome != DONE) {
        end(copy, outcome, report);
        return;
    }
    upload_read(ask, &found);
    snprintf(part, sizeof part, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>",
        ++copy->part_count, found.etag);
    bytes_add(&copy->parts, view_of(part));
    copy->copied += copy->part_bytes;
    copy_next(copy);
}

static bool
is_made(const struct copy *copy, const struct ask *head)
{
    struct entry entry;

    object_entry(head, &entry);
    for (unsigned i = 0; i < LABELS; i++) {
        const char *value = http_header(&head->http, label_names[i]);

        if (i != LABEL_TYPE && copy->label[i] && (!value || strcmp(value, copy->label[i]) != 0))
            return false;
    }
    return entry.size == copy->size;
}

static void
on_target(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;
    struct report gone;

    if (outcome == DONE && !is_made(copy, ask)) {
        outcome = report_set(&gone, RETRY, CAUSE_CONFLICT, "%s: the upload of %s is gone",
            copy->place->name, copy->to);
        report = &gone;
    }
    copy->ended(copy, outcome, report);
}

static void
on_completed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;

    if (!upload_may_be_there(ask, outcome)) {
        on_copied(ask, outcome, report);
        return;
    }
    ask_end(ask);
    ask->method = HTTP_HEAD;
    ask->key = memory_copy(copy->to, strlen(copy->to));
    ask->heard = on_target;
    ask_begin(copy->place, ask);
}

static void
complete(struct copy *copy)
{
    bytes_add(&copy->parts, view_of("</CompleteMultipartUpload>"));
    copy->is_complete = true; /* possibly; on Swift an abort would then destroy the object */
    copy->ask.method = HTTP_POST;
    copy->ask.query = query_of("uploadId", copy->upload, (char *) NULL);
    copy->ask.body = (struct view){ copy->parts.at, copy->parts.length };
    copy->ask.proof = "CompleteMultipartUploadResult/ETag";
    ask_patiently(copy->place, &copy->ask, copy->size);
    copy->ask.heard = on_completed;
}

static void
copy_next(struct copy *copy)
{
    const uint64_t end = copy->copied + copy->part_bytes;
    char number[16];

    ask_end(&copy->ask);
    copy->ask.key = memory_copy(copy->to, strlen(copy->to));
    if (copy->copied >= copy->size) {
        complete(copy);
    } else {
        snprintf(number, sizeof number, "%u", copy->part_count + 1);
        copy->ask.method = HTTP_PUT;
        copy->ask.query = query_of("partNumber", number, "uploadId", copy->upload, (char *) NULL);
        add_source(copy, &copy->ask);
        ask_header(&copy->ask, "x-amz-copy-source-range", "bytes=%" PRIu64 "-%" PRIu64,
            copy->copied, (end < copy->size ? end : copy->size) - 1);
        copy->ask.proof = "CopyPartResult/ETag";
        ask_patiently(copy->place, &copy->ask, copy->part_bytes);
        copy->ask.heard = on_part;
    }
    ask_begin(copy->place, &copy->ask);
}

static void
on_noted(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;

    if (outcome == DONE)
        copy_next(copy);
    else
        copy->ended(copy, outcome, report);
}

/* The note lets s3_tidy.c abort the upload if the upload is abandoned. */
static void
write_note(struct copy *copy)
{
    copy->note_key = note_key(copy->place, copy->to, "-copy");
    copy->note = memory_print("copy\n%s\n%s\n", copy->upload, copy->to);
    ask_end(&copy->ask);
    copy->ask.method = HTTP_PUT;
    copy->ask.key = memory_copy(copy->note_key, strlen(copy->note_key));
    copy->ask.body = view_of(copy->note);
    copy->ask.heard = on_noted;
    ask_begin(copy->place, &copy->ask);
}

static void
on_upload(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;
    struct upload_answer found;

    if (outcome != DONE) {
        copy->ended(copy, outcome, report);
        return;
    }
    upload_read(ask, &found);
    copy->upload = memory_copy(found.upload, strlen(found.upload));
    bytes_add(&copy->parts, view_of("<CompleteMultipartUpload>"));
    write_note(copy);
}

static void
copy_parts(struct copy *copy)
{
    copy_relabel(copy, LABEL_PART_BYTES, memory_print("%" PRIu64, copy->part_bytes));
    add_label(copy, &copy->ask);
    ask_header_own(copy->place, &copy->ask);
    copy->ask.method = HTTP_POST;
    copy->ask.key = memory_copy(copy->to, strlen(copy->to));
    copy->ask.query = query_of("uploads", "", (char *) NULL);
    copy->ask.proof = "InitiateMultipartUploadResult/UploadId";
    copy->ask.heard = on_upload;
    ask_begin(copy->place, &copy->ask);
}

static void
on_source(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct copy *copy = (struct copy *) ask;

    if (outcome != DONE) {
        copy->ended(copy, outcome, report);
        return;
    }
    copy_label(copy, ask);
    ask_end(ask);
    copy_parts(copy);
}

/* ---- beginning and end ---------------------------------------------------------------------- */

void
copy_begin(struct backend *self, struct copy *copy)
{
    copy->place = self;
    copy->part_bytes = self->bucket->copy_bytes;
    if (copy->size <= copy->part_bytes) {
        copy_whole(copy);
    } else if (copy->has_label) {
        copy_parts(copy);
    } else {
        copy->ask.method = HTTP_HEAD;
        copy->ask.key = memory_copy(copy->from, strlen(copy->from));
        copy->ask.heard = on_source;
        ask_begin(self, &copy->ask);
    }
}

void
copy_end(struct copy *copy)
{
    ask_end(&copy->ask);
    if (copy->upload && !copy->is_complete)
        ask_aside(copy->place, HTTP_DELETE, copy->to,
            query_of("uploadId", copy->upload, (char *) NULL));
    if (copy->note_key)
        ask_aside(copy->place, HTTP_DELETE, copy->note_key, NULL);
    for (unsigned i = 0; i < LABELS; i++)
        copy_relabel(copy, i, NULL);
    free(copy->attributes);
    copy->attributes = NULL;
    free(copy->from);
    free(copy->to);
    free(copy->tag);
    free(copy->upload);
    free(copy->note_key);
    free(copy->note);
    bytes_free(&copy->parts);
    copy->from = copy->to = copy->tag = copy->upload = copy->note_key = copy->note = NULL;
}

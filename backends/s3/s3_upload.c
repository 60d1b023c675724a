/*
 * Multipart uploads. After a failure or a crash, an upload resumes from the existing parts.
 *
 *     read the note ──▶ matches: list the parts ──▶ TAKING, several parts at once ──▶ complete
 *          │                         └──▶ the upload is gone: check whether it was completed
 *          └──▶ different or missing: create ──▶ write a note ──▶ TAKING
 *
 * S3 does not report for which version of a file an upload was begun. So a separate object, the
 * note, records the version. The note .knarr-uploads/HASH OF THE KEY has the upload id and the data
 * needed to resume: the file's time and size, the part size, and the key.
 *
 * The note is deleted when the object exists. A process that is killed afterwards repeats the PUT
 * without a note. So a file older than this handle may already exist, if the object was uploaded
 * shortly before the handle was opened. An encrypted file is always sent again.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/s3_stale.h"
#include "base/bucket/xml.h"

#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

enum { PARTS_SENT = 4 /* at once */, TRIES_MAX = 8 };

struct part {
    struct ask ask; /* must be first */
    struct part *prev, *next;
    struct multipart *upload;
    struct bytes bytes;
    unsigned number;
};

static void
part_free(struct part *part)
{
    DL_DELETE(part->upload->parts, part);
    ask_end(&part->ask);
    bytes_free(&part->upload->spare);
    part->upload->spare = part->bytes;
    free(part);
}

void
multipart_end(struct multipart *upload)
{
    while (upload->parts)
        part_free(upload->parts);
    ask_end(&upload->ask);
    bytes_free(&upload->spare);
    bytes_free(&upload->completion);
    blocks_free(&upload->blocks);
    free(upload->tags);
    free(upload->key);
    free(upload->note_key);
    free(upload->note);
    free(upload->id);
    memset(upload, 0, sizeof *upload);
}

/* Never abort an upload that may be complete: Swift would delete the object's bytes. */
void
multipart_drop(struct multipart *upload)
{
    if (!upload->id || upload->completion.length > 0)
        return;
    ask_aside(upload->place, HTTP_DELETE, upload->key,
        query_of("uploadId", upload->id, (char *) NULL));
    ask_aside(upload->place, HTTP_DELETE, upload->note_key, NULL);
}

static void
tell(struct multipart *upload, enum outcome outcome, const struct report *report)
{
    const struct report told = *report;

    upload->told(upload, outcome, &told);
}

/* ---- parts ---------------------------------------------------------------------------------- */

static void
set_tag(struct multipart *upload, unsigned number, const char *tag)
{
    if (number > upload->tag_count) {
        upload->tags = memory_resize(upload->tags, number * sizeof *upload->tags);
        memset(upload->tags + upload->tag_count, 0,
            (number - upload->tag_count) * sizeof *upload->tags);
        upload->tag_count = number;
    }
    snprintf(upload->tags[number - 1], S3_TAG_BYTES, "%s", tag);
}

static void
on_part(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct part *part = (struct part *) ask;
    struct multipart *upload = part->upload;
    const struct report told = *report;

    if (outcome == DONE)
        set_tag(upload, part->number, http_header(&ask->http, "ETag"));
    upload->sending--;
    part_free(part);
    tell(upload, outcome, &told);
}

/* The ETag of a part is the part's MD5, unless the service encrypts. */
static bool
is_there(const struct multipart *upload, unsigned number, struct view bytes)
{
    char tag[S3_MD5_BYTES];

    if (number > upload->tag_count || !*upload->tags[number - 1])
        return false;
    s3_md5(bytes, tag);
    return version_of(tag) == version_of(upload->tags[number - 1]);
}

bool
multipart_takes(const struct multipart *upload)
{
    return upload->state == UPLOAD_TAKING && upload->sending < PARTS_SENT;
}

void
multipart_add(struct multipart *upload, struct bytes *take)
{
    const struct view bytes = { take->at, take->length };
    struct part *part;
    char number[16];

    upload->size += bytes.length;
    if (!upload->place->is_sealed)
        blocks_add(&upload->blocks, bytes);
    if (upload->is_there || is_there(upload, ++upload->part_count, bytes)) {
        take->length = 0;
        return;
    }
    part = memory_new(sizeof *part);
    part->upload = upload;
    part->number = upload->part_count;
    part->bytes = *take;
    *take = (struct bytes){ upload->spare.at, 0, upload->spare.room };
    upload->spare = (struct bytes){ NULL, 0, 0 };
    DL_APPEND(upload->parts, part);
    upload->sending++;
    snprintf(number, sizeof number, "%u", part->number);
    part->ask.method = HTTP_PUT;
    part->ask.key = memory_copy(upload->key, strlen(upload->key));
    part->ask.query = query_of("partNumber", number, "uploadId", upload->id, (char *) NULL);
    part->ask.body = bytes;
    part->ask.heard = on_part;
    ask_begin(upload->place, &part->ask);
}

/* ---- completing ----------------------------------------------------------------------------- */

struct found {
    struct multipart *upload;
    char number[16], tag[S3_TAG_BYTES], *id;
    bool has_more;
};

static void
on_element(void *context, const char *path, char *text)
{
    struct found *found = context;

    if (strcmp(path, "InitiateMultipartUploadResult/UploadId") == 0)
        found->id = memory_copy(text, strlen(text));
    else if (strcmp(path, "CompleteMultipartUploadResult/ETag") == 0)
        snprintf(found->tag, sizeof found->tag, "%s", text);
    else if (strcmp(path, "ListPartsResult/Part/PartNumber") == 0)
        snprintf(found->number, sizeof found->number, "%s", text);
    else if (strcmp(path, "ListPartsResult/Part/ETag") == 0)
        snprintf(found->tag, sizeof found->tag, "%s", text);
    else if (strcmp(path, "ListPartsResult/Part") == 0 &&
        strtoul(found->number, NULL, 10) - 1 < S3_PARTS_MAX)
        set_tag(found->upload, (unsigned) strtoul(found->number, NULL, 10), found->tag);
    else if (strcmp(path, "ListPartsResult/IsTruncated") == 0)
        found->has_more = strcmp(text, "true") == 0;
}

static void
conclude(struct multipart *upload, const char *tag)
{
    const struct report none = { CAUSE_NONE, "" };

    tag_note(upload->place, upload->key, tag);
    snprintf(upload->tag, sizeof upload->tag, "%s", tag);
    upload->state = UPLOAD_COMPLETE;
    if (!upload->is_there) /* else the object may differ: the same file, encrypted again */
        beside_write(upload->place, upload->key, tag, &upload->blocks);
    ask_aside(upload->place, HTTP_DELETE, upload->note_key, NULL);
    tell(upload, DONE, &none);
}

static void look(struct multipart *);

static void
on_completed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct multipart *upload = (struct multipart *) ask;
    struct found found = { .upload = upload };

    if (outcome == DONE) {
        xml_read(ask_answer(ask), on_element, &found);
        if (!*found.tag) /* Ceph sends an empty ETag element */
            s3_whole_tag(upload->tags, upload->part_count, found.tag);
        conclude(upload, found.tag);
    } else if (ask->http.status == 404 || ask->http.status / 100 == 2 ||
        tag_was_other(upload->place, ask, outcome, report)) {
        upload->is_refused = ask->http.status != 404;
        upload->is_gone = !upload->is_refused && report->cause == CAUSE_CONFLICT;
        look(upload);
    } else {
        tell(upload, outcome, report);
    }
}

static void
ask_next(struct multipart *upload, enum http_method method, char *take_query,
    void (*heard)(struct ask *, enum outcome, const struct report *))
{
    upload->ask.method = method;
    upload->ask.key = memory_copy(upload->key, strlen(upload->key));
    upload->ask.query = take_query;
    upload->ask.heard = heard;
    ask_begin(upload->place, &upload->ask);
}

static void
send_completion(struct multipart *upload)
{
    ask_end(&upload->ask);
    upload->ask.body = (struct view){ upload->completion.at, upload->completion.length };
    upload->ask.proof = "CompleteMultipartUploadResult/ETag";
    ask_patiently(upload->place, &upload->ask, upload->size);
    tag_demand(upload->place, upload->key, &upload->ask);
    ask_next(upload, HTTP_POST, query_of("uploadId", upload->id, (char *) NULL), on_completed);
}

void
multipart_complete(struct multipart *upload)
{
    char part[S3_TAG_BYTES + 80];

    if (upload->is_there) {
        conclude(upload, upload->tags[0]);
        return;
    }
    bytes_add(&upload->completion, view_of("<CompleteMultipartUpload>"));
    for (unsigned i = 0; i < upload->part_count; i++) {
        snprintf(part, sizeof part, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>",
            i + 1, upload->tags[i]);
        bytes_add(&upload->completion, view_of(part));
    }
    bytes_add(&upload->completion, view_of("</CompleteMultipartUpload>"));
    send_completion(upload);
}

/* ---- beginning ------------------------------------------------------------------------------ */

static void
take(struct multipart *upload)
{
    const struct report none = { CAUSE_NONE, "" };

    upload->state = UPLOAD_TAKING;
    tell(upload, DONE, &none);
}

static void
on_noted(struct ask *ask, enum outcome outcome, const struct report *report)
{
    if (outcome == DONE)
        take((struct multipart *) ask);
    else
        tell((struct multipart *) ask, outcome, report);
}

static void
write_note(struct multipart *upload)
{
    free(upload->note);
    upload->note = memory_print("%s\n%s\n%s\n", upload->version_text, upload->id, upload->key);
    ask_end(&upload->ask);
    upload->ask.method = HTTP_PUT;
    upload->ask.key = memory_copy(upload->note_key, strlen(upload->note_key));
    upload->ask.body = view_of(upload->note);
    upload->ask.heard = on_noted;
    ask_begin(upload->place, &upload->ask);
}

static void
on_created(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct multipart *upload = (struct multipart *) ask;
    struct found found = { .upload = upload };

    if (outcome != DONE) {
        tell(upload, outcome, report);
        return;
    }
    xml_read(ask_answer(ask), on_element, &found);
    upload->id = found.id;
    write_note(upload);
}

static void
create(struct multipart *upload)
{
    ask_end(&upload->ask);
    upload->describe(upload, &upload->ask);
    upload->ask.proof = "InitiateMultipartUploadResult/UploadId";
    ask_next(upload, HTTP_POST, query_of("uploads", "", (char *) NULL), on_created);
}

/* ---- checking for an earlier completion ----------------------------------------------------- */

static void
go_on(struct multipart *upload)
{
    struct report report;

    if (upload->state == UPLOAD_PREPARING && upload->is_there)
        take(upload);
    else if (upload->state == UPLOAD_PREPARING)
        create(upload);
    else if (upload->is_there)
        conclude(upload, upload->tags[0]);
    else if (!upload->is_gone && ++upload->tries < TRIES_MAX)
        send_completion(upload);
    else
        tell(upload,
            report_set(&report, RETRY, CAUSE_CONFLICT,
                "%s: somebody else writes to %.200s, or ended its upload", upload->place->name,
                upload->key),
            &report);
}

/*
 * If the upload is gone, the file's metadata must decide. If the upload still exists, the object
 * may be another encryption of the same file, so the ETag must match, too.
 */
static bool
was_made(const struct multipart *upload, const struct ask *ask)
{
    char tag[S3_TAG_BYTES];
    const bool is_known = s3_whole_tag(upload->tags, upload->part_count, tag),
               is_same = is_known && version_of(http_header(&ask->http, "ETag")) == version_of(tag);

    if (upload->is_sealed && upload->state == UPLOAD_PREPARING)
        return false; /* another root key would give the same metadata */
    if (upload->may_be_made && upload->state == UPLOAD_PREPARING && !object_is_of_last_life(ask))
        return false;
    if (upload->is_refused && is_known && !is_same)
        return false;
    return upload->is_made(upload, ask, is_same);
}

static void
on_looked(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct multipart *upload = (struct multipart *) ask;
    const char *tag = outcome == DONE ? http_header(&ask->http, "ETag") : NULL;

    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND) {
        tell(upload, outcome, report);
        return;
    }
    tag_note(upload->place, upload->key, tag);
    upload->is_there = tag && was_made(upload, ask);
    if (upload->is_there)
        set_tag(upload, 1, tag);
    go_on(upload);
}

/* The response to the completion may have been lost, so check whether the object exists. */
static void
look(struct multipart *upload)
{
    ask_end(&upload->ask);
    ask_next(upload, HTTP_HEAD, NULL, on_looked);
}

static void list_parts(struct multipart *);

static void
on_parts_listed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct multipart *upload = (struct multipart *) ask;
    const unsigned before = upload->tag_count;
    struct found found = { .upload = upload };

    if (outcome == DONE) {
        xml_read(ask_answer(ask), on_element, &found);
        if (found.has_more && upload->tag_count > before)
            list_parts(upload);
        else
            take(upload);
    } else if (report->cause == CAUSE_CONFLICT || report->cause == CAUSE_NOT_FOUND) {
        free(upload->id);
        upload->id = NULL;
        look(upload);
    } else {
        tell(upload, outcome, report);
    }
}

/* List the parts after the known parts. A response has at most a thousand parts. */
static void
list_parts(struct multipart *upload)
{
    char last[16];

    snprintf(last, sizeof last, "%u", upload->tag_count);
    ask_end(&upload->ask);
    ask_next(upload, HTTP_GET,
        query_of("part-number-marker", upload->tag_count > 0 ? last : NULL, "uploadId", upload->id,
            (char *) NULL),
        on_parts_listed);
}

/* The version ends with a hash, which a repeated PUT may lack. The parts are compared anyway. */
static bool
is_of_version(const struct multipart *upload, struct view note)
{
    const size_t length = strlen(upload->version_text);

    return note.length > length && memcmp(note.at, upload->version_text, length) == 0 &&
        (note.at[length] == '\n' || upload->version_text[length - 1] == ' ');
}

static void
on_note_read(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct multipart *upload = (struct multipart *) ask;
    char *key = NULL, *id = outcome == DONE ? note_read(ask_answer(ask), &key) : NULL;
    const bool is_ours = id && is_of_version(upload, ask_answer(ask));

    free(key);
    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND) {
        tell(upload, outcome, report);
        return;
    }
    if (id && !is_ours) /* the note is for another version */
        stale_add(upload->place,
            &(struct stale_upload){ .key = upload->key, .id = id, .is_given_up = true });
    if (!id || !is_ours) {
        free(id);
        if (upload->may_be_made)
            look(upload);
        else
            create(upload);
        return;
    }
    upload->id = id;
    upload->may_be_made = false; /* the note still exists */
    list_parts(upload);
}

char *
note_key(const struct backend *self, const char *key, const char *what)
{
    const char *prefix = self->bucket->prefix;
    char hash[S3_HASH_BYTES];

    s3_hash(view_of(key), hash);
    return memory_print("%s%s" NOTES "/%.32s%s", prefix, *prefix ? "/" : "", hash, what);
}

void
multipart_begin(struct backend *self, struct multipart *upload, const char *key,
    const char *version)
{
    upload->place = self;
    upload->state = UPLOAD_PREPARING;
    upload->key = memory_copy(key, strlen(key));
    upload->note_key = note_key(self, key, "");
    snprintf(upload->version_text, sizeof upload->version_text, "%s", version);
    upload->ask.method = HTTP_GET;
    upload->ask.key = memory_copy(upload->note_key, strlen(upload->note_key));
    upload->ask.heard = on_note_read;
    ask_begin(self, &upload->ask);
}

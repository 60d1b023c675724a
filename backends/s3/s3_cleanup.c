/*
 * s3_cleanup - cleans up abandoned multipart uploads, because most services charge for the parts
 * until the upload ends. A writer's handle starts a cleanup with the first change, and then with a
 * change every few hours. The cleanup first handles uploads whose record (s3_upload.c) is older
 * than a day, and then uploads that a crash left without a record.
 *
 *     LIST the records ──▶ GET an old record ──▶ end the upload
 *             │         └──▶ block hashes (s3_sidecar.c): HEAD the object ──▶ delete if obsolete
 *             └──▶ LIST the uploads ──▶ end the old uploads
 *
 * An upload is ended only after two checks:
 *
 *     LIST the parts ──▶ a part is less than a day old: the upload is in use
 *             └──▶ HEAD the object ──▶ made of these parts: on Swift an abort would destroy it
 *                          └──▶ abort the upload, delete the record
 *
 * Both lists are read page by page. Block hashes are checked only once a week, because most belong
 * to existing objects.
 */
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_upload.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>

#define UPLOADS "ListMultipartUploadsResult/"

static const uint64_t hour_ns = UINT64_C(3600) * 1000000000;

enum {
    OLD_HOURS = 24,
    AGAIN_HOURS = 6,
    WEEK = 7 * 24 / AGAIN_HOURS,
    START_BYTES = 2048, /* start of a record or sidecar, enough to include the key */
    PAGES_MAX = 1000    /* a list may be endless */
};

/* ---- the two lists -------------------------------------------------------------------------- */

enum outcome
upload_records_each(struct job *job, void (*found)(struct job *, const struct listed *))
{
    const char *root = job->place->bucket->prefix;
    char *prefix = memory_print("%s%s" UPLOAD_RECORDS "/", root, *root ? "/" : "");
    struct listed_page page = { 0 };
    enum outcome outcome;
    unsigned pages = 0;

    do {
        outcome = listed_next(job, &(struct list_query){ .prefix = prefix }, &page);
        for (size_t i = 0; i < page.count; i++)
            found(job, &page.at[i]);
    } while (page.has_more && ++pages < PAGES_MAX);
    listed_free(&page);
    free(prefix);
    return outcome;
}

struct uploads_page {
    struct job *job;
    void (*found)(struct job *, const struct unfinished *);
    struct unfinished upload, next; /* being parsed; where the next page begins */
    bool has_more;
};

static void
on_element(void *context, const char *path, char *text)
{
    struct uploads_page *page = context;

    if (strcmp(path, UPLOADS "IsTruncated") == 0)
        page->has_more = strcmp(text, "true") == 0;
    else if (strcmp(path, UPLOADS "NextKeyMarker") == 0)
        snprintf(page->next.key, sizeof page->next.key, "%s", text);
    else if (strcmp(path, UPLOADS "NextUploadIdMarker") == 0)
        snprintf(page->next.id, sizeof page->next.id, "%s", text);
    else if (strcmp(path, UPLOADS "Upload/Key") == 0)
        snprintf(page->upload.key, sizeof page->upload.key, "%s", text);
    else if (strcmp(path, UPLOADS "Upload/UploadId") == 0)
        snprintf(page->upload.id, sizeof page->upload.id, "%s", text);
    else if (strcmp(path, UPLOADS "Upload/Initiated") == 0)
        page->upload.begun_ns = listed_time(text);
    else if (strcmp(path, UPLOADS "Upload") == 0)
        page->found(page->job, &page->upload);
}

enum outcome
uploads_each(struct job *job, void (*found)(struct job *, const struct unfinished *))
{
    char *prefix = key_below(job->place->bucket->prefix);
    struct uploads_page page = { .job = job, .found = found };
    enum outcome outcome;
    unsigned pages = 0;

    do {
        struct s3_request response;

        outcome = s3_send_query(job, HTTP_GET, NULL,
            query_of("key-marker", page.has_more ? page.next.key : NULL, "prefix", prefix,
                "upload-id-marker", page.has_more ? page.next.id : NULL, "uploads", "",
                (char *) NULL));
        response = s3_take_response(job);
        page.has_more = false;
        page.next.key[0] = page.upload.key[0] = '\0';
        if (outcome == DONE)
            xml_read(s3_response_body(&response), on_element, &page);
        if (!*page.next.key)
            page.next = page.upload; /* the last one, if the service names no other */
        s3_request_fini(&response);
    } while (page.has_more && *page.next.key && ++pages < PAGES_MAX);
    free(prefix);
    return outcome;
}

/* ---- one upload ----------------------------------------------------------------------------- */

static int64_t
service_time_s(const struct backend *self)
{
    return (int64_t) (clock_wall_ns() / 1000000000) + self->skew_s;
}

static bool
is_old(uint64_t time_ns, int64_t now_s)
{
    return time_ns > 0 && (int64_t) (time_ns / 1000000000) + OLD_HOURS * 3600 <= now_s;
}

bool
upload_is_abandoned(const struct parts *parts, bool is_given_up, int64_t now_s)
{
    const bool has_recent_part = parts->newest_ns > 0 && !is_old(parts->newest_ns, now_s);

    return !parts->is_uncertain && (is_given_up || !has_recent_part);
}

/*
 * Abort the upload, unless the upload is complete or may be in use. `is_given_up`: the upload is
 * abandoned, whatever the age. Returns true if the upload needs no record any more.
 */
static bool
end_upload(struct job *job, const char *key, const char *id, bool is_given_up)
{
    struct parts parts = {};
    const bool is_listed = parts_list(job, key, id, &parts) == DONE;
    const bool is_unused =
        is_listed && upload_is_abandoned(&parts, is_given_up, service_time_s(job->place));
    bool is_over = !is_listed && job->request.http.status == 404, exists;

    if (is_unused && s3_send_find(job, HTTP_HEAD, key, &exists) == DONE) {
        if (!parts_match_tag(&parts, parts.count, s3_response_etag(&job->request)))
            s3_send_query(job, HTTP_DELETE, key, query_of("uploadId", id, (char *) NULL));
        is_over = true;
    }
    free(parts.tags);
    return is_over;
}

struct given_up {
    struct job job; /* must be first */
    struct unfinished upload;
};

static enum outcome
end_given_up(struct job *job)
{
    const struct unfinished *upload = &((struct given_up *) job)->upload;

    end_upload(job, upload->key, upload->id, true);
    return DONE;
}

static void
given_up_free(struct job *job)
{
    free(job);
}

void
cleanup_upload(struct backend *self, const char *key, const char *id)
{
    struct given_up *given_up = memory_new(sizeof *given_up);

    snprintf(given_up->upload.key, sizeof given_up->upload.key, "%s", key);
    snprintf(given_up->upload.id, sizeof given_up->upload.id, "%s", id);
    job_start(self, &given_up->job, end_given_up, given_up_free);
}

/* ---- the cleanup ---------------------------------------------------------------------------- */

static bool
ends_with(const char *key, const char *what)
{
    const size_t length = strlen(key), end = strlen(what);

    return length > end && strcmp(key + length - end, what) == 0;
}

/*
 * Return true if this cleanup checks the record. Names of sidecars begin with random digits,
 * which spread the checks over the week.
 */
static bool
is_due(const struct backend *self, const struct listed *record)
{
    const uint64_t turn = self->cleaned_ns / (AGAIN_HOURS * hour_ns);
    const char *name = strrchr(record->key, '/') + 1;

    return is_old(record->mtime_ns, service_time_s(self)) &&
        (!ends_with(name, SIDECAR_SUFFIX) ||
            (turn + (uint64_t) name[0] * 16 + (uint64_t) name[1]) % WEEK == 0);
}

/*
 * Return true if the record may be deleted, and end its upload first. A sidecar has the form of a
 * record, with the object's ETag instead of the upload id.
 */
static bool
is_obsolete(struct job *job, const char *record)
{
    char *key = NULL, *id = NULL;
    bool may_delete = false, exists;

    s3_request_header(s3_next_request(job), "range", "bytes=0-%d", START_BYTES - 1);
    if (s3_send(job, HTTP_GET, record) == DONE)
        id = upload_record_parse(s3_response_body(&job->request), &key);
    if (id && ends_with(record, SIDECAR_SUFFIX))
        may_delete = s3_send_find(job, HTTP_HEAD, key, &exists) == DONE &&
            (!exists || version_of(s3_response_etag(&job->request)) != version_of(id));
    else if (id)
        may_delete = end_upload(job, key, id, false);
    free(key);
    free(id);
    return may_delete;
}

static void
on_record(struct job *job, const struct listed *record)
{
    if (is_due(job->place, record) && is_obsolete(job, record->key))
        s3_send_delete(job, record->key);
}

static void
on_upload(struct job *job, const struct unfinished *upload)
{
    if (is_old(upload->begun_ns, service_time_s(job->place)))
        end_upload(job, upload->key, upload->id, false);
}

static enum outcome
cleanup(struct job *job)
{
    const enum outcome outcome = upload_records_each(job, on_record);

    return outcome == DONE ? uploads_each(job, on_upload) : outcome;
}

void
cleanup_if_due(struct backend *self)
{
    const uint64_t now_ns = clock_wall_ns();

    if (self->cleanup.is_running || now_ns < self->cleaned_ns + AGAIN_HOURS * hour_ns)
        return;
    self->cleaned_ns = now_ns;
    job_start(self, &self->cleanup, cleanup, NULL);
}

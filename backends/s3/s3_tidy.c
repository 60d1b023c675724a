/*
 * Cleans up abandoned multipart uploads, because most services charge for the parts until the
 * upload ends. A writer's handle starts a cleanup with the first change, and then with a change
 * every few hours. The cleanup first handles uploads whose record (s3_upload.c) is older than a
 * day, and then uploads that a crash left without a record.
 *
 *     LIST the records ──▶ GET an old record ──▶ end the upload
 *             │         └──▶ block hashes (s3_beside.c): HEAD the object ──▶ delete if obsolete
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
notes_each(struct job *job, void (*found)(struct job *, const struct listed *))
{
    const char *root = job->place->bucket->prefix;
    char *prefix = memory_print("%s%s" NOTES "/", root, *root ? "/" : "");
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
        struct ask response;

        outcome = ask_plain(job, HTTP_GET, NULL,
            query_of("key-marker", page.has_more ? page.next.key : NULL, "prefix", prefix,
                "upload-id-marker", page.has_more ? page.next.id : NULL, "uploads", "",
                (char *) NULL));
        response = ask_take(job);
        page.has_more = false;
        if (outcome == DONE)
            xml_read(ask_answer(&response), on_element, &page);
        ask_fini(&response);
    } while (page.has_more && *page.next.key && ++pages < PAGES_MAX);
    free(prefix);
    return outcome;
}

/* ---- one upload ----------------------------------------------------------------------------- */

static bool
is_old(const struct backend *self, uint64_t time_ns)
{
    const int64_t now_s = (int64_t) (clock_wall_ns() / 1000000000) + self->skew_s;

    return time_ns > 0 && (int64_t) (time_ns / 1000000000) + OLD_HOURS * 3600 <= now_s;
}

/*
 * Abort the upload, unless the upload is complete or may be in use. `is_given_up`: the upload is
 * abandoned, whatever the age. Returns true if the upload needs no record any more.
 */
static bool
end_upload(struct job *job, const char *key, const char *id, bool is_given_up)
{
    struct parts parts = { NULL };
    const bool is_listed = parts_list(job, key, id, &parts) == DONE;
    const bool is_unused = is_listed && !parts.is_uncertain &&
        (is_given_up || parts.newest_ns == 0 || is_old(job->place, parts.newest_ns));
    bool is_over = !is_listed && job->ask.http.status == 404, exists;

    if (is_unused && ask_find(job, HTTP_HEAD, key, &exists) == DONE) {
        if (!parts_make(&parts, parts.count, ask_tag(&job->ask)))
            ask_plain(job, HTTP_DELETE, key, query_of("uploadId", id, (char *) NULL));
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
tidy_upload(struct backend *self, const char *key, const char *id)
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
is_due(const struct backend *self, const struct listed *note)
{
    const uint64_t turn = self->tidied_ns / (AGAIN_HOURS * hour_ns);
    const char *name = strrchr(note->key, '/') + 1;

    return is_old(self, note->mtime_ns) &&
        (!ends_with(name, BESIDE) ||
            (turn + (uint64_t) name[0] * 16 + (uint64_t) name[1]) % WEEK == 0);
}

/*
 * Return true if the record may be deleted, and end its upload first. A sidecar has the form of a
 * record, with the object's ETag instead of the upload id.
 */
static bool
is_obsolete(struct job *job, const char *note)
{
    char *key = NULL, *id = NULL;
    bool is_so = false, exists;

    ask_header(ask_next(job), "range", "bytes=0-%d", START_BYTES - 1);
    if (ask_send(job, HTTP_GET, note) == DONE)
        id = note_read(ask_answer(&job->ask), &key);
    if (id && ends_with(note, BESIDE))
        is_so = ask_find(job, HTTP_HEAD, key, &exists) == DONE &&
            (!exists || version_of(ask_tag(&job->ask)) != version_of(id));
    else if (id)
        is_so = end_upload(job, key, id, false);
    free(key);
    free(id);
    return is_so;
}

static void
on_note(struct job *job, const struct listed *note)
{
    if (is_due(job->place, note) && is_obsolete(job, note->key))
        ask_delete(job, note->key);
}

static void
on_upload(struct job *job, const struct unfinished *upload)
{
    if (is_old(job->place, upload->begun_ns))
        end_upload(job, upload->key, upload->id, false);
}

static enum outcome
tidy(struct job *job)
{
    const enum outcome outcome = notes_each(job, on_note);

    return outcome == DONE ? uploads_each(job, on_upload) : outcome;
}

void
tidy_now_and_then(struct backend *self)
{
    const uint64_t now_ns = clock_wall_ns();

    if (self->tidy.is_running || now_ns < self->tidied_ns + AGAIN_HOURS * hour_ns)
        return;
    self->tidied_ns = now_ns;
    job_start(self, &self->tidy, tidy, NULL);
}

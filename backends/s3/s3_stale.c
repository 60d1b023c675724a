/*
 * Aborts abandoned multipart uploads. Candidates are old uploads (found by s3_tidy.c) and uploads
 * for another version of a file.
 *
 *     LIST the parts ──▶ a part is less than a day old: the upload is in use
 *             └──▶ HEAD the object ──▶ made of these parts: on Swift an abort would destroy it
 *                          └──▶ abort the upload, delete the note
 *
 * Uploads are checked one at a time, because no caller waits for the result.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_stale.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>
#include <utlist.h>

enum { OLD_HOURS = 24 };

struct stale {
    struct ask ask; /* must be first */
    struct stale *prev, *next;
    char *key, *id, *note_key; /* or NULL */
    bool is_given_up;
    char (*tags)[S3_TAG_BYTES]; /* ETags of the parts */
    unsigned part_count;
    char last[16];      /* number of the last listed part */
    uint64_t newest_ns; /* upload time of the newest part */
    bool is_list, has_more;
};

static void
stale_free(struct backend *self, struct stale *stale)
{
    DL_DELETE(self->stales, stale);
    ask_end(&stale->ask);
    free(stale->key);
    free(stale->id);
    free(stale->note_key);
    free(stale->tags);
    free(stale);
}

void
stales_free(struct backend *self)
{
    while (self->stales)
        stale_free(self, self->stales);
}

bool
stale_is_old(const struct backend *self, uint64_t time_ns)
{
    const int64_t now_s = (int64_t) (clock_wall_ns() / 1000000000) + self->skew_s;

    return time_ns > 0 && (int64_t) (time_ns / 1000000000) + OLD_HOURS * 3600 <= now_s;
}

/* ---- checking an upload --------------------------------------------------------------------- */

static void list_parts(struct stale *);

static void
go_on(struct backend *self)
{
    if (self->stales)
        list_parts(self->stales);
}

static void
end(struct stale *stale, bool keeps_note)
{
    struct backend *self = stale->ask.place;

    if (!keeps_note && stale->note_key)
        ask_aside(self, HTTP_DELETE, stale->note_key, NULL);
    stale_free(self, stale);
    go_on(self);
}

static void
ask_next(struct stale *stale, enum http_method method, char *take_query,
    void (*heard)(struct ask *, enum outcome, const struct report *))
{
    struct backend *self = stale->ask.place;

    ask_end(&stale->ask);
    stale->ask.method = method;
    stale->ask.key = memory_copy(stale->key, strlen(stale->key));
    stale->ask.query = take_query;
    stale->ask.heard = heard;
    ask_begin(self, &stale->ask);
}

static void
on_object(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct stale *stale = (struct stale *) ask;
    const char *there = outcome == DONE ? http_header(&ask->http, "ETag") : NULL;
    char tag[S3_TAG_BYTES];
    const bool is_complete = stale->part_count > 0 &&
        s3_whole_tag(stale->tags, stale->part_count, tag) && version_of(there) == version_of(tag);
    const bool is_known = outcome == DONE || report->cause == CAUSE_NOT_FOUND;

    if (is_known && !is_complete)
        ask_aside(ask->place, HTTP_DELETE, stale->key,
            query_of("uploadId", stale->id, (char *) NULL));
    end(stale, !is_known);
}

static void
on_element(void *context, const char *path, char *text)
{
    struct stale *stale = context;
    uint64_t time_ns;

    if (strcmp(path, "ListPartsResult/Part/PartNumber") == 0) {
        snprintf(stale->last, sizeof stale->last, "%s", text);
    } else if (strcmp(path, "ListPartsResult/Part/LastModified") == 0) {
        time_ns = listed_time(text);
        stale->newest_ns = time_ns > stale->newest_ns ? time_ns : stale->newest_ns;
    } else if (strcmp(path, "ListPartsResult/Part/ETag") == 0) {
        stale->tags = memory_resize(stale->tags, (stale->part_count + 1) * sizeof *stale->tags);
        snprintf(stale->tags[stale->part_count++], S3_TAG_BYTES, "%s", text);
    } else if (strcmp(path, "ListPartsResult/IsTruncated") == 0) {
        stale->has_more = strcmp(text, "true") == 0;
    } else if (strcmp(path, "ListPartsResult") == 0) {
        stale->is_list = true;
    }
}

static void
on_parts(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct stale *stale = (struct stale *) ask;
    const unsigned before = stale->part_count;

    (void) report;
    stale->is_list = stale->has_more = false;
    if (outcome == DONE)
        stale->is_list = xml_read(ask_answer(ask), on_element, stale) && stale->is_list;
    if (outcome != DONE)
        end(stale, ask->http.status != 404);
    else if (!stale->is_list) /* the upload may be in use, with a new part */
        end(stale, true);
    else if (stale->has_more && stale->part_count > before && stale->part_count < S3_PARTS_MAX)
        list_parts(stale);
    else if (!stale->is_given_up && stale->newest_ns > 0 &&
        !stale_is_old(ask->place, stale->newest_ns))
        end(stale, true);
    else
        ask_next(stale, HTTP_HEAD, NULL, on_object);
}

static void
list_parts(struct stale *stale)
{
    ask_next(stale, HTTP_GET,
        query_of("part-number-marker", *stale->last ? stale->last : NULL, "uploadId", stale->id,
            (char *) NULL),
        on_parts);
}

void
stale_add(struct backend *self, const struct stale_upload *upload)
{
    const bool is_first = !self->stales;
    struct stale *stale;

    DL_FOREACH(self->stales, stale)
    {
        if (strcmp(stale->id, upload->id) == 0)
            return;
    }
    stale = memory_new(sizeof *stale);
    stale->ask.place = self;
    stale->key = memory_copy(upload->key, strlen(upload->key));
    stale->id = memory_copy(upload->id, strlen(upload->id));
    stale->note_key =
        upload->note_key ? memory_copy(upload->note_key, strlen(upload->note_key)) : NULL;
    stale->is_given_up = upload->is_given_up;
    DL_APPEND(self->stales, stale);
    if (is_first)
        go_on(self);
}

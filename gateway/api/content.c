/*
 * /api/v1/content: files as text in JSON, and as bytes.
 */

#include "gateway/api/content.h"
#include "base/disk.h"
#include "base/memory.h"
#include "gateway/api/api.h"
#include "gateway/api/decode.h"
#include "gateway/api/summary.h"
#include "gateway/api/system.h"
#include "gateway/api/tags.h"
#include "gateway/files/download.h"
#include "gateway/http/quick.h"
#include "gateway/request/answer.h"
#include "gateway/server/cache.h"
#include "gateway/server/direct.h"
#include "gateway/server/wait.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- reading ----------------------------------------------------------------------------- */

enum {
    TEXT_COPIES = 4,             /* as read, as decoded, as a value of JSON, and as sent */
    QUICK_TEXT_BYTES = 64 << 10, /* that an HTTP thread turns into JSON */
};

struct reading {
    struct request *request;
    struct bytes *text;
    uint64_t size;
    bool has_failed; /* the error is answered */
};

static bool
take_text(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct reading *self = context;

    self->size = size;
    if (size > READ_BYTES_MAX)
        return false;
    if (size > self->text->capacity) {
        self->has_failed =
            !request_hold(self->request, TEXT_COPIES * ((size_t) size - self->text->capacity));
        if (self->has_failed)
            return false;
        bytes_more(self->text, (size_t) size - self->text->length);
    }
    bytes_add(self->text, (struct view){ bytes, length });
    return true;
}

struct view
content_take_lines(struct view *text, int64_t count)
{
    const struct view whole = *text;

    for (; count > 0 && text->length > 0; count--) {
        const char *end = memchr(text->at, '\n', text->length);

        *text = view_after(*text, end ? (size_t) (end + 1 - text->at) : text->length);
    }
    return (struct view){ whole.at, whole.length - text->length };
}

/*
 * Return lines [offset, offset + limit).  A negative bound counts from the end.  Limit -1: no
 * limit.
 */
static struct view
lines_of(struct view text, int64_t offset, int64_t limit)
{
    int64_t count = 0, end;

    if (limit == -1 || __builtin_add_overflow(offset, limit, &end))
        end = INT64_MAX;
    for (struct view rest = text; (offset < 0 || end < 0) && rest.length > 0; count++)
        content_take_lines(&rest, 1);
    text = content_take_lines(&text, end < 0 ? end + count : end);
    content_take_lines(&text, offset < 0 ? offset + count : offset);
    return text;
}

bool
content_load(struct request *request, const char *uri, struct bytes *text)
{
    struct reading reading = { .request = request, .text = text };
    struct knarr_result result;

    text->length = 0;
    if (knarr_get(request->knarr, uri, 0, UINT64_MAX, take_text, &reading, NULL, &result) ==
        KNARR_DONE)
        return true;
    if (reading.size > READ_BYTES_MAX)
        answer_error(request, CAUSE_TOO_LARGE, json_pack("{s:o}", "resource", text_json(uri)),
            "%s has %" PRIu64 " bytes, and text is read up to %d MiB: get it by "
            "/api/v1/content/download (ov get)",
            uri, reading.size, READ_BYTES_MAX >> 20);
    else if (!reading.has_failed)
        answer_failure(request, &result, uri);
    knarr_result_clear(&result);
    return false;
}

/* Load a small file in the HTTP thread.  False: there is no answer yet. */
static bool
load_quickly(struct request *request, const char *uri, struct bytes *text)
{
    struct opened_file file;

    if (!cache_open_or_peek(request, uri, PEEK_CONTENT, &file))
        return false;
    const size_t size = (size_t) file.stat.st_size;

    if (file.content) {
        bytes_add(text, (struct view){ file.content, size });
        return true;
    }
    const bool is_read = file.stat.st_size <= QUICK_TEXT_BYTES &&
        direct_read(request, file.fd, bytes_more(text, size + 1), size, 0) == (ssize_t) size;

    text->length = is_read ? size : 0;
    disk->close(file.fd);
    return is_read;
}

void
content_read(struct request *request)
{
    int64_t offset = 0, limit = -1;
    struct bytes text = { NULL, 0, 0 };
    const char *uri;

    if (request_text(request, "uri", &uri) && request_number(request, "offset", &offset) &&
        request_number(request, "limit", &limit) &&
        (request->knarr ? content_load : load_quickly)(request, uri, &text))
        answer_result(request,
            decode_text(lines_of(text.at ? bytes_view(&text) : view_of(""), offset, limit)));
    bytes_free(&text);
}

void
content_download(struct request *request)
{
    const char *uri, *slash;
    char *canonical, *name;

    if (!request_text(request, "uri", &uri))
        return;
    canonical = request_canonical(request, uri);
    slash = strrchr(canonical, '/');
    name = uri_unescape(view_of(slash ? slash + 1 : ""));
    answer_attachment(request, name);
    free(name);
    if (request->text)
        answer_header(request, "Cache-Control", "%s", request->text);
    answer_file(request, uri, NULL);
    free(canonical);
}

/* ---- OpenViking's summaries -------------------------------------------------------------- */

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    *(bool *) context = entry->is_directory;
    return true;
}

/* Answer with a summary.  A file gets the summary of its directory. */
static void
answer_summary(struct request *request, const char *file, const char *what)
{
    struct knarr_result result;
    bool is_directory = false;
    const char *given;
    char *uri;

    if (!request_text(request, "uri", &given))
        return;
    if (knarr_stat(request->knarr, given, on_entry, &is_directory, &result) != KNARR_DONE) {
        answer_failure(request, &result, given);
        return;
    }
    knarr_result_clear(&result);
    uri = request_canonical(request, given);
    if (!is_directory)
        *strrchr(uri, '/') = '\0';
    answer_result(request, summary_read(request, uri, file, what));
    free(uri);
}

void
content_abstract(struct request *request)
{
    answer_summary(request, ".abstract.md", "abstract");
}

void
content_overview(struct request *request)
{
    answer_summary(request, ".overview.md", "overview");
}

/* ---- writing ----------------------------------------------------------------------------- */

#define WRITE_MEMBERS \
    "uri content mode wait timeout tags tag_mode acl telemetry processing_mode edit_source"

static const struct {
    const char *name;
    enum knarr_write_mode how;
} modes[] = { { "replace", KNARR_REPLACE }, { "append", KNARR_APPEND },
    { "create", KNARR_CREATE } };

static bool
read_mode(struct request *request, enum knarr_write_mode *how)
{
    const char *mode = "replace";

    if (!request_option(request, "mode", &mode))
        return false;
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++)
        if (strcmp(modes[i].name, mode) == 0) {
            *how = modes[i].how;
            return true;
        }
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "unsupported write mode: %s", mode);
    return false;
}

/* Return the directory of the file. */
static json_t *
parent_of(const char *uri)
{
    const char *slash = strrchr(uri, '/');

    return text_json_of((struct view){ uri, slash ? (size_t) (slash - uri) : 0 });
}

static void
answer_written(struct request *request, const char *uri, size_t length, uint64_t seq,
    const struct wait_options *wait)
{
    const char *mode = "replace";
    json_t *result;

    request_option(request, "mode", &mode);
    result = json_pack("{s:o, s:o, s:s, s:s, s:I, s:b, s:s, s:s}", "uri", text_json(uri),
        "root_uri", parent_of(uri), "context_type", "resource", "mode", mode, "written_bytes",
        (json_int_t) length, "content_updated", 1, "semantic_status", "skipped", "vector_status",
        "skipped");
    json_object_set_new(result, "queue_status", wait->waits ? system_queues(0) : json_null());
    if (!wait->waits)
        json_object_set_new(result, "task_id", system_task_id(seq));
    answer_result(request, result);
}

static size_t
content_length(const struct request *request)
{
    return json_string_length(json_object_get(request->json, "content"));
}

static void
end_write(struct request *request, const char *uri, struct knarr_result *result)
{
    struct wait_options wait;

    if (result->outcome != KNARR_DONE) {
        answer_failure(request, result, uri);
        return;
    }
    knarr_result_clear(result);
    if (wait_options_read(request, &wait) &&
        (!wait.waits || wait_for_backups(request, &wait, result->seq, uri)))
        answer_written(request, uri, content_length(request), result->seq, &wait);
}

/*
 * End a quick write that has tried to create the file.  An existing file may have tags to keep.
 * Without an answer, a job writes that file.
 */
static void
end_tentative_create(struct request *request, const char *uri, struct knarr_result *result)
{
    if (strcmp(result->cause, cause_name(CAUSE_ALREADY_EXISTS)) == 0)
        knarr_result_clear(result);
    else
        end_write(request, uri, result);
}

void
content_write(struct request *request)
{
    struct knarr_write_options options = { 0 };
    struct knarr_result result;
    struct wait_options wait;
    const char *uri, *content;

    if (!request_has_only(request, WRITE_MEMBERS) || !request_has_no_acl(request, request->json) ||
        !request_text(request, "uri", &uri) || !request_text(request, "content", &content) ||
        !read_mode(request, &options.how) || !tags_are_valid(request, request->json) ||
        !wait_options_read(request, &wait))
        return;
    if (request->knarr) {
        tags_write(request, request->json, uri, (struct view){ content, content_length(request) },
            options, &result);
        end_write(request, uri, &result);
    } else if (!wait.waits && !tags_are_wanted(request)) {
        const bool tries_create =
            options.how != KNARR_CREATE && !direct_lacks_attributes(request, uri);

        options.how = tries_create ? KNARR_CREATE : options.how;
        quick_write(request, uri, (struct view){ content, content_length(request) }, &options,
            tries_create ? end_tentative_create : end_write);
    }
}

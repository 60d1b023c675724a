/*
 * /api/v1/content: files as text in JSON, and as bytes.
 */

#include "base/memory.h"
#include "gateway/answer.h"
#include "gateway/api/decode.h"
#include "gateway/api/summary.h"
#include "gateway/api/system.h"
#include "gateway/patience.h"
#include "gateway/quick.h"
#include "gateway/routes.h"
#include "gateway/text.h"

#include <inttypes.h>
#include <stdio.h>

enum { READ_BYTES_MAX = 16 << 20 };

/* ---- reading ----------------------------------------------------------------------------- */

struct reading {
    struct bytes text;
    uint64_t size;
};

static bool
take_text(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct reading *self = context;

    self->size = size;
    if (size > READ_BYTES_MAX)
        return false;
    bytes_add(&self->text, (struct view){ bytes, length });
    return true;
}

/* Lines [offset, offset + limit), with their ends; a negative limit means no limit. */
static struct view
lines_of(struct view text, int64_t offset, int64_t limit)
{
    const char *at = text.at, *end = text.at + text.length, *first;

    for (; offset > 0 && at < end; offset--) {
        const char *next = memchr(at, '\n', (size_t) (end - at));

        at = next ? next + 1 : end;
    }
    first = at;
    for (; limit > 0 && at < end; limit--) {
        const char *next = memchr(at, '\n', (size_t) (end - at));

        at = next ? next + 1 : end;
    }
    return (struct view){ first, (size_t) ((limit < 0 ? end : at) - first) };
}

void
content_read(struct request *request)
{
    int64_t offset = 0, limit = -1;
    struct reading reading = { { NULL, 0, 0 }, 0 };
    struct knarr_result result;
    const char *uri;

    if (!request_text(request, "uri", &uri) || !request_number(request, "offset", &offset) ||
        !request_number(request, "limit", &limit))
        return;
    if (knarr_get(request->knarr, uri, 0, UINT64_MAX, take_text, &reading, NULL, &result) ==
        KNARR_DONE) {
        const struct view text = { reading.text.at ? reading.text.at : "", reading.text.length };

        answer_result(request, decode_text(lines_of(text, offset, limit)));
    } else if (reading.size > READ_BYTES_MAX) {
        answer_error(request, CAUSE_TOO_LARGE, json_pack("{s:o}", "resource", text_json(uri)),
            "%s has %" PRIu64 " bytes, and text is read up to %d MiB: get it by "
            "/api/v1/content/download (ov get)",
            uri, reading.size, READ_BYTES_MAX >> 20);
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    bytes_free(&reading.text);
}

void
content_download(struct request *request)
{
    const char *uri, *slash;
    char *canonical;

    if (!request_text(request, "uri", &uri))
        return;
    canonical = request_canonical(request, uri);
    slash = strrchr(canonical, '/');
    answer_attachment(request, slash ? slash + 1 : "");
    answer_file(request, uri, NULL);
    free(canonical);
}

/* ---- OpenViking's summaries -------------------------------------------------------------- */

static bool
note_kind(void *context, const struct knarr_entry *entry)
{
    *(bool *) context = entry->is_directory;
    return true;
}

/* A file gets the summary of its directory. */
static void
answer_summary(struct request *request, const char *file, const char *what)
{
    struct knarr_result result;
    bool is_directory = false;
    const char *given;
    char *uri;

    if (!request_text(request, "uri", &given))
        return;
    if (knarr_stat(request->knarr, given, note_kind, &is_directory, &result) != KNARR_DONE) {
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
    enum knarr_how how;
} modes[] = { { "replace", KNARR_REPLACE }, { "append", KNARR_APPEND },
    { "create", KNARR_CREATE } };

static bool
read_mode(struct request *request, enum knarr_how *how)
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

/* The directory of the file. */
static json_t *
parent_of(const char *uri)
{
    const char *slash = strrchr(uri, '/');

    return text_json_of((struct view){ uri, slash ? (size_t) (slash - uri) : 0 });
}

static void
answer_written(struct request *request, const char *uri, size_t length,
    const struct patience *patience)
{
    const char *mode = "replace";
    json_t *result;

    request_option(request, "mode", &mode);
    result = json_pack("{s:o, s:o, s:s, s:s, s:I, s:b, s:s, s:s}", "uri", text_json(uri),
        "root_uri", parent_of(uri), "context_type", "resource", "mode", mode, "written_bytes",
        (json_int_t) length, "content_updated", 1, "semantic_status", "skipped", "vector_status",
        "skipped");
    if (patience->waits)
        json_object_set_new(result, "queue_status", system_queues(0));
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
    struct patience patience;

    if (result->outcome != KNARR_DONE) {
        answer_failure(request, result, uri);
        return;
    }
    knarr_result_clear(result);
    if (patience_read(request, &patience) &&
        (!patience.waits || patience_wait(request, &patience, result->seq, uri)))
        answer_written(request, uri, content_length(request), &patience);
}

void
content_write(struct request *request)
{
    struct knarr_wish wish = { .acks = KNARR_ACKS_CONFIGURED };
    struct knarr_result result;
    struct patience patience;
    const char *uri, *content;

    if (!request_has_only(request, WRITE_MEMBERS) || !request_has_no_acl(request, request->json) ||
        !request_text(request, "uri", &uri) || !request_text(request, "content", &content) ||
        !read_mode(request, &wish.how) || !request_has_no_tags(request, request->json) ||
        !patience_read(request, &patience))
        return;
    if (request->knarr) {
        knarr_write(request->knarr, uri, content, content_length(request), &wish, &result);
        end_write(request, uri, &result);
    } else if (!patience.waits) {
        quick_write(request, uri, (struct view){ content, content_length(request) }, &wish,
            end_write);
    }
}

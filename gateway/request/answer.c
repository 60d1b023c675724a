#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/percent.h"
#include "gateway/request/exchange.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

enum { USUAL_HEADER_BYTES = 512 };

static const char type_json[] = "application/json";

void
answer_init(struct answer *self)
{
    *self = (struct answer){ .fd = -1 };
}

/* Drop the content, but not the headers. */
static void
drop_content(struct answer *self)
{
    bytes_free(&self->bytes);
    if (self->fd >= 0)
        close(self->fd);
    if (self->streamer)
        self->free_streamer(self->streamer);
    self->fd = -1;
    self->streamer = NULL;
    self->text = (struct view){ "", 0 };
}

void
answer_fini(struct answer *self)
{
    drop_content(self);
    bytes_free(&self->headers);
}

static struct answer *
begin(struct request *request, int status, const char *type)
{
    struct answer *answer = &request->exchange->answer;

    drop_content(answer);
    answer->status = status;
    answer->type = type;
    return answer;
}

/* ---- successes -------------------------------------------------------------------------- */

void
answer_bytes(struct request *request, int status, const char *type, struct bytes *take_bytes)
{
    struct answer *answer = begin(request, status, type);

    answer->bytes = *take_bytes;
    *take_bytes = (struct bytes){ NULL, 0, 0 };
}

void
answer_static(struct request *request, int status, const char *type, struct view text)
{
    begin(request, status, type)->text = text;
}

void
answer_empty(struct request *request, int status)
{
    begin(request, status, NULL);
}

void
answer_forget(struct request *request)
{
    begin(request, 0, NULL);
    request->exchange->answer.headers.length = 0;
}

static int
add_bytes(const char *text, size_t length, void *bytes)
{
    bytes_add(bytes, (struct view){ text, length });
    return 0;
}

void
answer_json(struct request *request, int status, json_t *take_json)
{
    struct bytes text = { NULL, 0, 0 };

    json_dump_callback(take_json, add_bytes, &text, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(take_json);
    answer_bytes(request, status, type_json, &text);
}

/*
 * Wrap a result or an error in OpenViking's envelope.  OpenViking's clients expect the null
 * members, too.
 */
static json_t *
envelope_of(const char *status, json_t *take_result, json_t *take_error)
{
    return json_pack("{s:s, s:o, s:o, s:n, s:n}", "status", status, "result", take_result, "error",
        take_error, "telemetry", "profile");
}

void
answer_result(struct request *request, json_t *take_result)
{
    answer_json(request, MHD_HTTP_OK, envelope_of("ok", take_result, json_null()));
}

void
answer_page(struct request *request, json_t *take_list, bool has_more)
{
    json_t *envelope = envelope_of("ok", take_list, json_null());

    json_object_set_new(envelope, "has_more", json_boolean(has_more));
    answer_json(request, MHD_HTTP_OK, envelope);
}

void
answer_header(struct request *request, const char *name, const char *format, ...)
{
    struct bytes *headers = &request->exchange->answer.headers;
    char value[4096];
    va_list args;

    va_start(args, format);
    vsnprintf(value, sizeof value, format, args);
    va_end(args);
    if (!headers->at)
        bytes_more(headers, USUAL_HEADER_BYTES);
    bytes_add(headers, (struct view){ name, strlen(name) + 1 });
    bytes_add(headers, (struct view){ value, strlen(value) + 1 });
}

void
answer_headers(struct request *request, struct view headers)
{
    bytes_add(&request->exchange->answer.headers, headers);
}

/* Add Content-Disposition (RFC 6266 and 8187).  Escape every byte that could end the header. */
void
answer_attachment(struct request *request, const char *name)
{
    struct bytes encoded = { NULL, 0, 0 };

    percent_encode(&encoded, (struct view){ name, strnlen(name, NAME_BYTES_MAX) }, "");
    answer_header(request, "Content-Disposition", "attachment; filename*=UTF-8''%s",
        bytes_text(&encoded));
    bytes_free(&encoded);
}

/* ---- errors ------------------------------------------------------------------------------ */

static void
answer_failed(struct request *request, int status, const char *code, json_t *take_details,
    const char *message)
{
    json_t *error = json_pack("{s:s, s:o, s:o}", "code", code, "message", text_json(message),
        "details", take_details ? take_details : json_null());

    request->exchange->answer.headers.length = 0; /* they belong to the dropped answer */
    answer_json(request, status, envelope_of("error", json_null(), error));
}

static void
answer_caused(struct request *request, enum cause cause, json_t *take_details, const char *message)
{
    const struct protocol *protocol = request->exchange->protocol;

    if (!protocol->fail) {
        answer_failed(request, cause_status(cause), cause_code(cause), take_details, message);
        return;
    }
    json_decref(take_details);
    protocol->fail(request, cause, message);
}

void
answer_error(struct request *request, enum cause cause, json_t *take_details, const char *format,
    ...)
{
    char message[REPORT_TEXT_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    answer_caused(request, cause, take_details, remedy_plain(message));
}

void
answer_error_code(struct request *request, int status, const char *code, json_t *take_details,
    const char *format, ...)
{
    char message[REPORT_TEXT_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    answer_failed(request, status, code, take_details, remedy_plain(message));
}

void
answer_unauthenticated(struct request *request, const char *why)
{
    answer_error_code(request, 401, "UNAUTHENTICATED", NULL, "%s", why);
    request->exchange->is_challenged = target_is_webdav(request->path);
    if (request->exchange->is_challenged)
        answer_header(request, "WWW-Authenticate", "Basic realm=\"knarr\", charset=\"UTF-8\"");
}

char *
answer_message(const struct knarr_result *result)
{
    char *message = memory_print("%s", result->reason);

    for (size_t i = 0; i < result->copy_count; i++) {
        const struct knarr_copy *copy = &result->copies[i];
        char *longer = memory_print("%s%s %s: %s%s%s", message, i ? "," : ";", copy->backup,
            copy->state, *copy->reason ? ", " : "", copy->reason);

        free(message);
        message = longer;
    }
    return message;
}

static json_t *
copies_of(const struct knarr_result *result)
{
    json_t *copies = json_array();

    for (size_t i = 0; i < result->copy_count; i++)
        json_array_append_new(copies,
            json_pack("{s:o, s:s, s:s, s:o}", "backup", text_json(result->copies[i].backup),
                "state", result->copies[i].state, "cause", result->copies[i].cause, "reason",
                text_json(result->copies[i].reason)));
    return copies;
}

static void
answer_cause(struct request *request, enum cause cause, struct knarr_result *result,
    const char *uri)
{
    char *message = answer_message(result);
    json_t *details = json_pack("{s:o, s:s, s:o, s:o}", "resource", text_json(uri), "type", "file",
        "uri", text_json(uri), "reason", text_json(result->reason));

    if (result->copy_count > 0)
        json_object_set_new(details, "copies", copies_of(result));
    answer_caused(request, cause, details, message);
    free(message);
    knarr_result_clear(result);
}

void
answer_failure(struct request *request, struct knarr_result *result, const char *uri)
{
    enum cause cause = CAUSE_INTERNAL;

    cause_find(result->cause, &cause);
    if (cause == CAUSE_NOT_A_DIRECTORY && !request->gateway->s3 &&
        view_begins(view_of(request->path), "/api/"))
        cause = CAUSE_INVALID_ARGUMENT; /* as in OpenViking */
    answer_cause(request, cause, result, uri);
}

void
answer_outcome(struct request *request, struct knarr_result *result, const char *uri,
    json_t *take_json)
{
    if (result->outcome == KNARR_DONE)
        answer_result(request, json_incref(take_json));
    else
        answer_failure(request, result, uri);
    knarr_result_clear(result);
    json_decref(take_json);
}

void
answer_late(struct request *request, struct knarr_result *result, const char *uri,
    uint64_t waited_ms)
{
    char reason[sizeof result->reason];

    snprintf(reason, sizeof reason,
        "not all backups have %.300s after %.1f s; it is safe on the primary, and will be copied",
        uri, (double) waited_ms / 1000);
    memcpy(result->reason, reason, sizeof reason);
    answer_cause(request, CAUSE_TIMEOUT, result, uri);
}

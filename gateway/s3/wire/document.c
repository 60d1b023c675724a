#include "gateway/s3/wire/document.h"

#include "base/health/remedy.h"
#include "base/mtime.h"
#include "base/names/utf8.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

void
document_begin(struct bytes *into, const char *root)
{
    bytes_add_text(into, "<");
    bytes_add_text(into, root);
    bytes_add_text(into, " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
}

void
document_open(struct bytes *into, const char *name)
{
    bytes_add_text(into, "<");
    bytes_add_text(into, name);
    bytes_add_text(into, ">");
}

void
document_close(struct bytes *into, const char *name)
{
    bytes_add_text(into, "</");
    bytes_add_text(into, name);
    bytes_add_text(into, ">");
}

/*
 * Add a text with escapes.  XML 1.0 has no control characters, but S3 writes them as numbers, and
 * clients expect that.
 */
static void
add_escaped(struct bytes *into, const char *text)
{
    while (*text) {
        const size_t length = utf8_length(text);
        const char *entity = *text == '&' ? "&amp;"
            : *text == '<'                ? "&lt;"
            : *text == '>'                ? "&gt;"
            : length == 0                 ? "?"
                                          : NULL;
        char number[8];

        if (!entity && (unsigned char) *text < ' ') {
            snprintf(number, sizeof number, "&#x%X;", (unsigned char) *text);
            entity = number;
        }
        bytes_add(into, entity ? view_of(entity) : (struct view){ text, length });
        text += length ? length : 1;
    }
}

void
document_text(struct bytes *into, const char *name, const char *text)
{
    document_open(into, name);
    add_escaped(into, text);
    document_close(into, name);
}

void
document_number(struct bytes *into, const char *name, uint64_t number)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, number);
    document_text(into, name, text);
}

void
document_flag(struct bytes *into, const char *name, bool flag)
{
    document_text(into, name, flag ? "true" : "false");
}

/* Add a time in whole seconds, because clients compare the time with the header Last-Modified. */
void
document_time(struct bytes *into, const char *name, uint64_t time_ns)
{
    const time_t seconds = mtime_seconds(time_ns);
    struct tm parts;
    char text[40];

    gmtime_r(&seconds, &parts);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S.000Z", &parts);
    document_text(into, name, text);
}

void
document_etag(struct bytes *into, const char *etag)
{
    bytes_add_text(into, "<ETag>&quot;");
    add_escaped(into, etag);
    bytes_add_text(into, "&quot;</ETag>");
}

void
document_owner(struct bytes *into, const char *name, const char *account)
{
    document_open(into, name);
    document_text(into, "ID", account);
    document_text(into, "DisplayName", account);
    document_close(into, name);
}

/* ---- errors ------------------------------------------------------------------------------ */

static const struct {
    const char *code;
    int status;
} errors[] = {
#define ERROR(NAME, code, status) [S3_##NAME] = { #code, status },
#include "gateway/s3/wire/errors.def"
};

bool
refuse(struct refusal *self, enum s3_error error, const char *format, ...)
{
    va_list args;

    self->error = error;
    self->details.length = 0;
    va_start(args, format);
    vsnprintf(self->message, sizeof self->message, format, args);
    remedy_plain(self->message);
    va_end(args);
    return false;
}

const char *
s3_error_code(enum s3_error error)
{
    return errors[error].code;
}

int
s3_error_status(enum s3_error error)
{
    return errors[error].status;
}

enum s3_error
s3_error_of(enum cause cause)
{
    switch (cause) {
    case CAUSE_INVALID_PATH:
    case CAUSE_INVALID_ARGUMENT: return S3_INVALID_ARGUMENT;
    case CAUSE_INVALID_OPERATION: return S3_INVALID_REQUEST;
    case CAUSE_PERMISSION_DENIED: return S3_ACCESS_DENIED;
    case CAUSE_ALREADY_EXISTS:
    case CAUSE_NOT_A_DIRECTORY:
    case CAUSE_IS_A_DIRECTORY:
    case CAUSE_DIRECTORY_NOT_EMPTY: return S3_NAME_TAKEN;
    case CAUSE_ARCHIVED: return S3_INVALID_OBJECT_STATE;
    case CAUSE_TOO_LARGE: return S3_ENTITY_TOO_LARGE;
    case CAUSE_NO_SPACE: return S3_NO_SPACE;
    case CAUSE_NOT_FOUND: /* a file went away during the request */
    case CAUSE_CONFLICT:
    case CAUSE_BUSY: return S3_SLOW_DOWN;
    case CAUSE_UNSUPPORTED: return S3_NOT_IMPLEMENTED;
    case CAUSE_INTERNAL: return S3_INTERNAL;
    default: return S3_UNAVAILABLE;
    }
}

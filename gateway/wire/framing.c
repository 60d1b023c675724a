/*
 * framing - finds the end of a request.  The gateway and a proxy in front of it must agree.
 * Otherwise a part of one request can become the next request of another client.  So ambiguous
 * requests are refused (RFC 9112, sections 2.2, 5 and 6).
 *
 * Before version 1.0, libmicrohttpd hides some defects: the library appends a folded line to the
 * name of the header, and cuts a line at a NUL.  But the library parses in place, so the addresses
 * show the defects.  In a valid head, each name begins two bytes after the end of the previous
 * value, and only an empty line follows the last value:
 *
 *     GET / HTTP/1.1..Host: a..Accept: b....
 *     ▲ method        ▲ name   ▲ name       ▲ method + size of the head
 *
 * The library also accepts a single LF after the size of a chunk, even inside an extension.  The
 * defect shows only if the line arrives together with content.  So the connection ends after every
 * request with chunks, and no part of such a body can become a request.
 */

#include "gateway/wire/framing.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { LINE_END_BYTES = 2 };

struct framing {
    uintptr_t next_line;
    bool has_gap;
    unsigned lengths, encodings, hosts;
    const char *problem;
};

/* Return true for a valid name of a header: letters, digits and some signs, but no space. */
static bool
is_token(const char *name, size_t length)
{
    for (size_t i = 0; i < length; i++)
        if (!isalnum((unsigned char) name[i]) && (!name[i] || !strchr("-!#$%&'*+.^_`|~", name[i])))
            return false;
    return length > 0;
}

static bool
is_number(const char *text)
{
    return *text && strspn(text, "0123456789") == strlen(text);
}

static bool
is_name(const char *name, size_t length, const char *wanted)
{
    return length == strlen(wanted) && strncasecmp(name, wanted, length) == 0;
}

static enum MHD_Result
check_header(void *context, enum MHD_ValueKind kind, const char *name, size_t name_length,
    const char *value, size_t value_length)
{
    struct framing *self = context;

    (void) kind;
    self->has_gap = self->has_gap || (uintptr_t) name != self->next_line;
    self->next_line = (uintptr_t) value + value_length + LINE_END_BYTES;
    if (!is_token(name, name_length))
        self->problem = "the name of a header has a character that is not allowed there";
    else if (value_length > 0 &&
        (memchr(value, '\0', value_length) || memchr(value, '\r', value_length)))
        self->problem = "a header has a NUL or a CR";
    else if (is_name(name, name_length, "Content-Length")) {
        self->lengths++;
        if (!value || !is_number(value))
            self->problem = "Content-Length is not a number";
    } else if (is_name(name, name_length, "Transfer-Encoding")) {
        self->encodings++;
        if (!value || strcasecmp(value, "chunked") != 0)
            self->problem = "the only Transfer-Encoding here is chunked";
    } else if (is_name(name, name_length, "Host")) {
        self->hosts++;
    }
    return self->problem ? MHD_NO : MHD_YES;
}

static bool
hides_bytes(const struct framing *self, struct MHD_Connection *connection, const char *method)
{
    const union MHD_ConnectionInfo *head =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);

    if (MHD_get_version()[0] != '0') /* later versions follow the RFC, and have another layout */
        return false;
    return self->has_gap || !head ||
        self->next_line + LINE_END_BYTES != (uintptr_t) method + head->header_size;
}

const char *
framing_problem(struct MHD_Connection *connection, const char *method, const char *version)
{
    struct framing self = { .next_line = (uintptr_t) version + strlen(version) + LINE_END_BYTES };

    MHD_get_connection_values_n(connection, MHD_HEADER_KIND, check_header, &self);
    if (self.problem)
        return self.problem;
    if (hides_bytes(&self, connection, method))
        return "a header is folded, has a NUL, or does not end with CR and LF";
    if (self.encodings && strcmp(version, MHD_HTTP_VERSION_1_0) == 0)
        return "HTTP/1.0 has no Transfer-Encoding";
    if (self.lengths > 1 || self.encodings > 1)
        return "the length of the body is there twice";
    if (self.lengths && self.encodings)
        return "Content-Length and Transfer-Encoding exclude each other";
    return self.hosts > 1 ? "there are two headers Host" : NULL;
}

bool
framing_is_chunked(struct MHD_Connection *connection)
{
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Transfer-Encoding");
}

/*
 * Check the two bytes before the piece.  A piece follows the line with its chunk's size, or begins
 * the library's buffer.  That buffer follows the head, whose last two bytes have become NULs.
 */
const char *
framing_chunk_problem(struct MHD_Connection *connection, const char *piece)
{
    if (MHD_get_version()[0] != '0' || !framing_is_chunked(connection))
        return NULL;
    return piece[-1] == '\n' && piece[-2] != '\r'
        ? "the line before a chunk does not end with CR and LF"
        : NULL;
}

bool
framing_has_body(struct MHD_Connection *connection)
{
    const char *length = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Content-Length");

    return (length && strspn(length, "0") != strlen(length)) || framing_is_chunked(connection);
}

uint64_t
framing_length(struct MHD_Connection *connection)
{
    const char *length = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Content-Length");

    return length ? strtoull(length, NULL, 10) : 0;
}

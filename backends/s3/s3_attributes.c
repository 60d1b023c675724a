/*
 * s3_attributes - the attributes of a file as headers of its object.
 *
 *     attribute                 its own header    in the private text
 *     content-type: text/html   yes               content-type: text/html
 *     x-amz-meta-colour: red    yes               x-amz-meta-colour
 *     x-amz-meta-mtime: 12      no: knarr's name  x-amz-meta-mtime: 12
 *     etag: 5d41                no                etag: 5d41
 *
 * The headers serve S3 clients that read the bucket without knarr. The private text restores the
 * attributes exactly, in their order. The text is in base64, in pieces, because Swift allows only
 * 256 bytes in a header. Encrypted attributes have only the private text.
 */
#include "backends/s3/s3_internal.h"

#include "base/crypto/cipher.h"
#include "base/log.h"
#include "base/names/base64.h"

#include <stdio.h>
#include <strings.h>

#define METADATA "x-amz-meta-"
#define PRIVATE METADATA "knarr-attributes-%u"

enum {
    VALUE_MAX = 256,
    PIECE_BYTES = VALUE_MAX / 4 * 3,
    HEADER_NAME_BYTES = 128,
    HEADERS_MAX = 64, /* Swift allows 90 */
    SMALL_BYTES =
        1650, /* Amazon allows 2048 bytes of metadata; knarr's other headers need the rest */
};

/* ---- writing -------------------------------------------------------------------------------- */

static bool
is_one_of(const char *name, const char *const *names)
{
    while (*names && strcmp(*names, name) != 0)
        names++;
    return *names;
}

static bool
is_metadata(const char *name)
{
    return strncmp(name, METADATA, strlen(METADATA)) == 0;
}

static bool
is_public_name(const struct backend *self, const char *name)
{
    static const char *const standard[] = { "cache-control", "content-disposition",
        "content-encoding", "content-language", "content-type", "expires", NULL };
    static const char *const own[] = { "", "mode", "mtime", "sha256", NULL };
    const char *rest = name + strlen(METADATA);

    for (char *const *header = self->bucket->headers; header && *header; header += 2)
        if (strcasecmp(*header, name) == 0)
            return false;
    if (!is_metadata(name))
        return is_one_of(name, standard);
    return !is_one_of(rest, own) && strncmp(rest, "knarr", 5) != 0 &&
        !rest[strspn(rest, "abcdefghijklmnopqrstuvwxyz0123456789-")];
}

/*
 * Return true if a header preserves the value. Signatures and services change runs of blanks, bytes
 * outside ASCII, and RFC 2047 words.
 */
static bool
is_public_value(struct view value)
{
    if (value.length == 0 || value.length > VALUE_MAX)
        return false;
    if (value.at[0] == ' ' || value.at[value.length - 1] == ' ')
        return false;
    if (memmem(value.at, value.length, "  ", 2) || memmem(value.at, value.length, "=?", 2))
        return false;
    for (size_t i = 0; i < value.length; i++)
        if (value.at[i] < ' ' || value.at[i] > '~')
            return false;
    return true;
}

/*
 * Add a header with a copy of its name. The request owns only values, so the name is stored after
 * the value. False: the name is taken.
 */
static bool
add_header(struct s3_request *request, const char *name, struct view value)
{
    const size_t before = request->header_count;

    s3_request_header(request, name, "%.*s%c%s", VIEW(value), '\0', name);
    for (size_t i = 0; i < request->header_count; i++)
        if (request->headers[i].name == name)
            request->headers[i].name = request->headers[i].value + value.length + 1;
    return request->header_count > before;
}

static void
add_private(struct s3_request *request, struct view text)
{
    char name[HEADER_NAME_BYTES], piece[VALUE_MAX + 1];

    for (size_t at = 0; at < text.length; at += PIECE_BYTES) {
        const size_t length = text.length - at < PIECE_BYTES ? text.length - at : PIECE_BYTES;

        base64_encode(piece, text.at + at, length);
        snprintf(name, sizeof name, PRIVATE, (unsigned) (at / PIECE_BYTES + 1));
        add_header(request, name, view_of(piece));
    }
}

static void
add_all(const struct backend *self, struct s3_request *request, struct view attributes,
    bool has_metadata)
{
    char *text = view_dup(attributes), name[HEADER_NAME_BYTES];
    struct bytes private = { NULL, 0, 0 };
    struct view found, value;

    for (const char *at = text; attributes_next(&at, &found, &value);) {
        const bool fits = snprintf(name, sizeof name, "%.*s", VIEW(found)) < HEADER_NAME_BYTES;
        const bool is_public = fits && request->header_count < HEADERS_MAX &&
            is_public_name(self, name) && is_public_value(value);

        if (is_metadata(name) && !has_metadata)
            continue;
        bytes_add(&private, found);
        if (is_public && add_header(request, name, value) && is_metadata(name))
            bytes_add(&private, view_of("\n"));
        else
            bytes_add(&private, (struct view){ value.at - 2, value.length + 3 });
    }
    add_private(request,
        cipher_is_encrypted(attributes) ? attributes : (struct view){ private.at, private.length });
    bytes_free(&private);
    free(text);
}

static bool
is_small(const struct backend *self, struct view attributes, bool has_metadata)
{
    struct s3_request trial = { .header_count = 0 };
    size_t bytes = 0;

    add_all(self, &trial, attributes, has_metadata);
    for (size_t i = 0; i < trial.header_count; i++) {
        const struct s3_header *header = &trial.headers[i];

        if (is_metadata(header->name))
            bytes += strlen(header->name) - strlen(METADATA) + strlen(header->value);
        free(header->value);
    }
    free(trial.headers);
    return bytes <= SMALL_BYTES;
}

/* Add the attributes that fit. A backup must get the content even if the service limits them. */
void
object_add_attributes(const struct backend *self, struct s3_request *request, const char *key,
    struct view attributes)
{
    if (attributes.length == 0)
        return;
    if (self->is_primary || !self->bucket->limits_metadata || is_small(self, attributes, true)) {
        add_all(self, request, attributes, true);
        return;
    }
    LOG(WARN, "attributes_too_large", "backup=%s key=%s", self->name, log_quote(key));
    if (is_small(self, attributes, false))
        add_all(self, request, attributes, false);
}

/* ---- reading -------------------------------------------------------------------------------- */

static void
read_private(const struct s3_request *response, struct bytes *text)
{
    char name[HEADER_NAME_BYTES];
    uint8_t piece[PIECE_BYTES];

    for (unsigned number = 1; text->length < ATTRIBUTES_STORED_BYTES; number++) {
        const char *value;
        ssize_t length;

        snprintf(name, sizeof name, PRIVATE, number);
        value = http_header(&response->http, name);
        if (!value || strlen(value) > VALUE_MAX)
            return;
        length = base64_decode(piece, view_of(value));
        if (length <= 0)
            return;
        bytes_add(text, (struct view){ (const char *) piece, (size_t) length });
    }
}

/* Rebuild the attributes from the private text. A line without a value stands for a header. */
static void
expand(const struct s3_request *response, struct view private, struct bytes *text)
{
    char *lines = view_dup(private), *rest = NULL;

    for (char *line = strtok_r(lines, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        const char *value = strchr(line, ':') ? "" : http_header(&response->http, line);

        if (!value)
            continue;
        bytes_add(text, view_of(line));
        bytes_add(text, view_of(strchr(line, ':') ? "" : ": "));
        if (*value)
            bytes_add(text, view_of(value));
        bytes_add(text, view_of("\n"));
    }
    free(lines);
}

void
object_attributes(const struct s3_request *response, struct attributes *into)
{
    struct bytes private = { NULL, 0, 0 }, text = { NULL, 0, 0 };
    struct view found;

    if (!into)
        return;
    read_private(response, &private);
    found = (struct view){ private.at, private.length };
    if (!cipher_is_encrypted(found)) {
        expand(response, found, &text);
        found = (struct view){ text.at, text.length };
    }
    attributes_fill(into, found);
    bytes_free(&private);
    bytes_free(&text);
}

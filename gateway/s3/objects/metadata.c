#include "gateway/s3/objects/metadata.h"

#include "base/attributes.h"
#include "base/names/type.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/objects/tags.h"

#include <stdio.h>
#include <strings.h>

#define USER_PREFIX "x-amz-meta-"

enum {
    USER_BYTES_MAX = 2048,
    HEADERS_BYTES_MAX = KNARR_ATTRIBUTES_BYTES - 512,
};

static const struct {
    const char *name, *shown, *parameter;
} standard[] = {
    { "content-type", NULL, "response-content-type" },
    { "cache-control", "Cache-Control", "response-cache-control" },
    { "content-disposition", "Content-Disposition", "response-content-disposition" },
    { "content-encoding", "Content-Encoding", "response-content-encoding" },
    { "content-language", "Content-Language", "response-content-language" },
    { "expires", "Expires", "response-expires" },
};
enum { STANDARD_COUNT = sizeof standard / sizeof *standard };

static bool
is_header(struct view name)
{
    for (size_t i = 0; i < STANDARD_COUNT; i++)
        if (view_is(name, standard[i].name))
            return true;
    return view_begins(name, USER_PREFIX);
}

static bool
is_from_client(struct view name)
{
    return is_header(name) || view_is(name, TAGS_ATTRIBUTE) || view_is(name, ACL_ATTRIBUTE);
}

/* Add an attribute, unless the line does not fit. */
static void
add_line(char *attributes, struct view name, struct view value)
{
    const size_t used = strlen(attributes);

    if (used + name.length + strlen(": \n") + value.length <= KNARR_ATTRIBUTES_BYTES)
        sprintf(attributes + used, "%.*s: %.*s\n", VIEW(name), VIEW(value));
}

void
metadata_add(char *attributes, const char *name, struct view value)
{
    add_line(attributes, view_of(name), value);
}

static bool
refuse_size(struct call *call)
{
    return refuse(&call->refusal, S3_METADATA_TOO_LARGE,
        "The names and values of x-amz-meta- may have %d bytes together, and all stored headers "
        "and tags %d bytes.",
        USER_BYTES_MAX, HEADERS_BYTES_MAX);
}

bool
metadata_set(struct call *call, char *attributes, const char *name, struct view value)
{
    const struct view old = attributes_get(attributes, name);
    char headers[KNARR_ATTRIBUTES_BYTES + 1];

    if (old.at)
        memmove(attributes + (old.at - attributes) - strlen(": ") - strlen(name),
            old.at + old.length + 1, strlen(old.at + old.length));
    if (value.length == 0)
        return true;
    metadata_add(attributes, name, value);
    *headers = '\0';
    metadata_copy_headers(headers, attributes);
    return (attributes_get(headers, name).at && strlen(headers) <= HEADERS_BYTES_MAX) ||
        refuse_size(call);
}

bool
metadata_add_tags(struct call *call, char *attributes)
{
    char *tags = tags_of_headers(call);

    if (tags)
        metadata_set(call, attributes, TAGS_ATTRIBUTE, view_of(tags));
    free(tags);
    return !call->refusal.error;
}

bool
acl_is_public(const struct call *call)
{
    const char *acl = call_header(call, "x-amz-acl");

    return acl && strcasecmp(acl, PUBLIC_ACL) == 0;
}

bool
metadata_add_acl(struct call *call, char *attributes)
{
    return metadata_set(call, attributes, ACL_ATTRIBUTE,
               view_of(acl_is_public(call) ? PUBLIC_ACL : "")) &&
        (!acl_is_public(call) || settings_claim_name(call));
}

/* Add the encodings except "aws-chunked", which describes the request and not the object. */
static void
add_encodings(struct bytes *into, const char *list)
{
    for (list += strspn(list, ", "); *list; list += strspn(list, ", ")) {
        const struct view item = { list, strcspn(list, ", ") };

        if (!view_is(item, "aws-chunked")) {
            bytes_add_text(into, into->length > 0 ? ", " : "");
            bytes_add(into, item);
        }
        list += item.length;
    }
}

/* Join the values of all headers with the name of `header`, from this header on. */
static void
join_values(struct bytes *into, const struct head *head, struct parameter header)
{
    const char *name = header.name;

    do {
        if (strcmp(header.name, name) != 0)
            continue;
        if (strcmp(name, "content-encoding") == 0 && strstr(header.value, "aws-chunked")) {
            add_encodings(into, header.value);
        } else {
            bytes_add_text(into, into->length > 0 ? "," : "");
            bytes_add_text(into, header.value);
        }
    } while (head_next(head, &header));
}

bool
metadata_add_headers(struct call *call, char *attributes)
{
    struct parameter header = { NULL, NULL };
    struct bytes value = { NULL, 0, 0 };
    size_t user_bytes = 0, all_bytes = 0;

    while (all_bytes <= HEADERS_BYTES_MAX && head_next(&call->head, &header)) {
        const struct view name = view_of(header.name);
        const bool is_users = view_begins(name, USER_PREFIX);

        if (!is_header(name) || attributes_get(attributes, header.name).at)
            continue;
        value.length = 0;
        join_values(&value, &call->head, header);
        if (is_users || value.length > 0)
            add_line(attributes, name, bytes_view(&value));
        user_bytes += is_users ? name.length - strlen(USER_PREFIX) + value.length : 0;
        all_bytes += name.length + strlen(": \n") + value.length;
    }
    bytes_free(&value);
    if (!attributes_get(attributes, "content-type").at)
        metadata_add(attributes, "content-type", view_of("binary/octet-stream"));
    if (user_bytes > USER_BYTES_MAX || all_bytes > HEADERS_BYTES_MAX)
        return refuse_size(call);
    return metadata_add_tags(call, attributes) && metadata_add_acl(call, attributes);
}

static void
copy_lines(char *attributes, const char *from, bool are_headers)
{
    struct view name, value;

    while (attributes_next(&from, &name, &value))
        if (is_from_client(name) == are_headers)
            add_line(attributes, name, value);
}

void
metadata_copy_headers(char *attributes, const char *from)
{
    copy_lines(attributes, from, true);
}

void
metadata_copy_sums(char *attributes, const char *from)
{
    copy_lines(attributes, from, false);
}

void
metadata_add_sums(char *attributes, const struct checksum *md5, const struct checksum *sum)
{
    char text[CHECKSUM_TEXT_BYTES];

    checksum_hex(md5, text);
    metadata_add(attributes, "etag", view_of(text));
    if (!sum->kind)
        return;
    checksum_base64(sum, text);
    metadata_add(attributes, sum->kind->header, view_of(text));
}

const struct checksum_kind *
metadata_checksum(const char *attributes, struct view *value)
{
    for (const struct checksum_kind *kind = checksum_kinds; kind->name; kind++) {
        *value = attributes_get(attributes, kind->header);
        if (value->at)
            return kind;
    }
    return NULL;
}

/* ---- replies ---------------------------------------------------------------------------------- */

static void
set_type(struct call *call, struct view type)
{
    call->reply.type = view_dup(type.length > 0 ? type : view_of(name_type(call->key)));
    replace_controls(call->reply.type);
}

void
metadata_reply(struct call *call, const char *attributes)
{
    struct view name, value, values[STANDARD_COUNT] = { { NULL, 0 } };

    while (attributes_next(&attributes, &name, &value)) {
        for (size_t i = 0; i < STANDARD_COUNT; i++)
            if (view_is(name, standard[i].name))
                values[i] = value;
        if (view_is(name, TAGS_ATTRIBUTE) && !call_is_guest(call))
            tags_reply_count(call, value);
        if (view_begins(name, USER_PREFIX)) {
            char *text = view_dup(name);

            reply_header(call, text, value);
            free(text);
        }
    }
    for (size_t i = 0; i < STANDARD_COUNT; i++) {
        const char *wanted = call_query(call, standard[i].parameter);

        value = *wanted ? view_of(wanted) : values[i];
        if (!standard[i].shown)
            set_type(call, value);
        else if (value.length > 0)
            reply_header(call, standard[i].shown, value);
    }
}

const char *
metadata_checksum_type(struct view value)
{
    return memchr(value.at, '-', value.length) ? "COMPOSITE" : "FULL_OBJECT";
}

void
metadata_reply_checksum(struct call *call, const char *attributes)
{
    struct view value;
    const struct checksum_kind *kind = metadata_checksum(attributes, &value);

    if (!kind)
        return;
    reply_header(call, kind->header, value);
    reply_header(call, "x-amz-checksum-type", view_of(metadata_checksum_type(value)));
}

void
metadata_document_checksum(struct bytes *into, const char *attributes, bool with_type)
{
    struct view value;
    const struct checksum_kind *kind = metadata_checksum(attributes, &value);
    char *text;

    if (!kind)
        return;
    text = view_dup(value);
    document_text(into, kind->element, text);
    if (with_type)
        document_text(into, "ChecksumType", metadata_checksum_type(value));
    free(text);
}

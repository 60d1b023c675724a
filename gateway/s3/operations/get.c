/*
 * get - GetObject and HeadObject.
 *
 * An open file of a local primary has its content and its attributes, whatever happens to its name.
 * For other files, the server reads only the described version.
 */

#include "base/attributes.h"
#include "base/disk.h"
#include "base/mtime.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/s3/wire/rules.h"
#include "gateway/server/cache.h"
#include "gateway/server/direct.h"
#include "gateway/wire/range.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <stdio.h>

enum { AT_ONCE_BYTES = 256 << 10, ATTEMPTS = 16 };

static bool
is_get(const struct call *call)
{
    return strcmp(call->head.method, "GET") == 0;
}

/*
 * Open the primary's file, and set either *content or the fd of the reply.  False: only the server
 * can answer.
 */
static bool
open_direct(struct call *call, struct object *self, const char **content)
{
    struct refusal impossible = {};
    char *uri = object_uri(&call->bucket, view_of(call->key), false, &impossible);
    const bool is_file = uri && uri[strlen(uri) - 1] != '/';
    struct opened_file file;

    *self = (struct object){ .exists = true, .uri = uri };
    if (is_file && cache_open_or_peek(call->request, uri, PEEK_CONTENT_AND_ATTRIBUTES, &file)) {
        call->reply.fd = file.fd;
        *content = file.content;
        self->attributes =
            file.content ? view_dup(view_of(file.attributes)) : direct_attributes(file.fd);
    }
    if (!self->attributes) {
        if (call->reply.fd >= 0)
            disk->close(call->reply.fd);
        call->reply.fd = -1;
        object_fini(self);
        return false;
    }
    object_from_entry(self,
        &(struct knarr_entry){ .size = (uint64_t) file.stat.st_size,
            .mtime_ns = mtime_of(&file.stat.st_mtim),
            .attributes = self->attributes });
    return true;
}

static bool
read_consistency(struct call *call, struct reader *part)
{
    const char *consistency = call_header(call, "x-knarr-consistency");
    const char *min_seq = call_header(call, "x-knarr-min-seq");

    if (min_seq && !text_to_number(min_seq, &part->min_seq))
        return refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "x-knarr-min-seq must be the x-knarr-seq of a change.");
    if (!consistency || strcmp(consistency, "fresh") == 0)
        part->consistency = KNARR_FRESH;
    else if (strcmp(consistency, "any") == 0)
        part->consistency = KNARR_ANY;
    else if (strcmp(consistency, "primary") == 0)
        part->consistency = KNARR_PRIMARY;
    else
        return refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "x-knarr-consistency must be 'fresh', 'any' or 'primary'.");
    return true;
}

static bool
choose_part(struct call *call, const struct object *object, enum range *range)
{
    struct reader *part = &call->reply.part;
    uint64_t number, count;

    if (call_header(call, "range"))
        return refuse(&call->refusal, S3_INVALID_REQUEST, "Use either Range or partNumber.");
    if (!part_number(call, &number))
        return false;
    count = parts_find(object->attributes, number, &part->offset, &part->length);
    /* Another client, or a backup, may have forged the attribute. */
    if (number > (count ? count : 1) || part->offset > object->size ||
        part->length > object->size - part->offset)
        return refuse(&call->refusal, S3_INVALID_PART, "The object has no part %" PRIu64 ".",
            number);
    if (count > 0)
        reply_number(call, "x-amz-mp-parts-count", count);
    *range = part->length > 0 ? RANGE_PART : RANGE_WHOLE;
    return true;
}

static bool
choose_range(struct call *call, const struct object *object)
{
    const char *if_range = call_header(call, "if-range"), *header = call_header(call, "range");
    struct reader *part = &call->reply.part;
    enum range range =
        range_parse(if_range && !etag_matches(if_range, object->etag) ? NULL : header, object->size,
            &part->offset, &part->length);
    char text[80];

    if (head_query(&call->head, "partNumber") && !choose_part(call, object, &range))
        return false;
    if (range == RANGE_WHOLE)
        return true;
    if (range == RANGE_OUTSIDE)
        snprintf(text, sizeof text, "bytes */%" PRIu64, object->size);
    else
        snprintf(text, sizeof text, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, part->offset,
            part->offset + part->length - 1, object->size);
    reply_header(call, "Content-Range", view_of(text));
    call->reply.status = 206;
    return range == RANGE_PART ||
        refuse(&call->refusal, S3_INVALID_RANGE,
            "The range is outside of the object, which has %" PRIu64 " bytes.", object->size);
}

/* Check that the call may read the object, before an answer tells anything about the object. */
static bool
may_read(struct call *call, const struct object *object)
{
    return call->access != &call->anyone || call->rights & MAY_READ ||
        view_is(attributes_get(object->attributes, ACL_ATTRIBUTE), PUBLIC_ACL) ||
        call_refuse_anonymous(call);
}

/* Set the status and the headers. */
static bool
describe(struct call *call, const struct object *object)
{
    const char *mode = call_header(call, "x-amz-checksum-mode");

    if (!may_read(call, object) || !object_begin_reply(call, object))
        return false;
    if (call->reply.status == 304)
        return true;
    if (!choose_range(call, object))
        return false;
    reply_header(call, "Accept-Ranges", view_of("bytes"));
    metadata_reply(call, object->attributes);
    if (call->reply.status == 200 && mode && strcmp(mode, "ENABLED") == 0)
        metadata_reply_checksum(call, object->attributes);
    return true;
}

/*
 * Read a small part completely.  Of a large part, only a byte is read, to learn the source.  False
 * without a refusal: the object was replaced.
 */
static bool
read_first(struct call *call, const struct object *object)
{
    struct reply *reply = &call->reply;
    struct reader reader = reply->part;
    const size_t length = reader.length <= AT_ONCE_BYTES ? (size_t) reader.length : 1;

    reader.knarr = call->knarr;
    reader.uri = object->uri;
    if (reader_more(&reader, bytes_more(&reply->body, length), length) < 0) {
        if (!result_is(&reader.result, CAUSE_CONFLICT) &&
            !result_is(&reader.result, CAUSE_NOT_FOUND) &&
            !result_is(&reader.result, CAUSE_IS_A_DIRECTORY))
            return call_succeeded(call, &reader.result);
        knarr_result_clear(&reader.result);
        return false;
    }
    if (!call_is_guest(call))
        reply_header(call, "x-knarr-source", view_of(reader.source));
    reply->body.length = length;
    return true;
}

/* Make one attempt at the reply.  False without a refusal: try again. */
static bool
try_get(struct call *call, struct object *object)
{
    struct reply *reply = &call->reply;
    const bool has_consistency =
        call_header(call, "x-knarr-consistency") || call_header(call, "x-knarr-min-seq");
    const char *content = NULL;

    reply_clear(reply);
    if (!read_consistency(call, &reply->part))
        return false;
    if ((has_consistency || !open_direct(call, object, &content)) &&
        (!call->knarr || !object_require(call, &call->bucket, call->key, object)))
        return false;
    if (!describe(call, object))
        return false;
    reply->part.version = object->version;
    reply->part.size = object->size;
    if (reply->status == 304 || reply->part.length == 0)
        return true;
    if (content)
        bytes_add(&reply->body,
            (struct view){ content + reply->part.offset, (size_t) reply->part.length });
    if (content || reply->fd >= 0)
        reply_header(call, "x-knarr-source", view_of(call->service->gateway->conf->primary.name));
    else if (is_get(call) && !read_first(call, object))
        return false;
    if (reply->body.length < reply->part.length) {
        reply->uri = object->uri;
        object->uri = NULL;
    }
    return true;
}

bool
get_object(struct call *call)
{
    for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
        struct object object = { .exists = false };
        const bool is_done = try_get(call, &object);

        object_fini(&object);
        if (is_done || call->refusal.error || !call->knarr)
            return is_done;
    }
    return refuse(&call->refusal, S3_SLOW_DOWN, "The object changes faster than it can be read.");
}

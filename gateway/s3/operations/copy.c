/*
 * copy - CopyObject and UploadPartCopy.
 */

#include "base/attributes.h"
#include "base/clock.h"
#include "base/names/percent.h"
#include "gateway/s3/objects/copier.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/wire/range.h"

#include <inttypes.h>

struct original {
    struct bucket_root bucket;
    char *key;
    struct object object;
};

static void
original_fini(struct original *self)
{
    bucket_root_fini(&self->bucket);
    free(self->key);
    object_fini(&self->object);
}

/*
 * Parse x-amz-copy-source: "BUCKET/KEY" or "/BUCKET/KEY", perhaps with "?versionId=null".
 * OpenViking does not encode.
 */
static bool
parse_original(struct call *call, struct original *self)
{
    const char *header = call_header(call, "x-amz-copy-source");
    const char *version = strstr(header, "?versionId=");
    const char *name = header + (*header == '/');
    char *text = memory_copy(name, version ? (size_t) (version - name) : strlen(name));
    const char *slash = percent_decode(text) ? strchr(text, '/') : NULL;
    bool is_right = slash && slash[1] && (!version || strcmp(version, "?versionId=null") == 0);

    if (is_right) {
        self->key = view_dup(view_of(slash + 1));
        is_right =
            bucket_root_init(call, &self->bucket, (struct view){ text, (size_t) (slash - text) });
    } else {
        refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "x-amz-copy-source must be BUCKET/KEY, percent-encoded, and without a version.");
    }
    free(text);
    return is_right;
}

static bool
find_original(struct call *call, struct original *self)
{
    if (!parse_original(call, self) ||
        !object_require(call, &self->bucket, self->key, &self->object))
        return false;
    return object_read_status(call, "x-amz-copy-source-if-", &self->object) == 200 ||
        refuse(&call->refusal, S3_PRECONDITION_FAILED,
            "A condition x-amz-copy-source-if- does not hold.");
}

static void
reply_result(struct call *call, const char *element, const struct object_source *source)
{
    struct bytes *document = &call->reply.body;
    char *etag = view_dup(attributes_get(source->attributes, "etag"));

    document_begin(document, element);
    document_time(document, "LastModified", clock_wall_ns());
    document_etag(document, etag);
    metadata_document_checksum(document, source->attributes, false);
    document_close(document, element);
    free(etag);
}

/* ---- objects ---------------------------------------------------------------------------------- */

static bool
add_headers(struct call *call, const struct original *original, char *attributes, bool *replaces)
{
    const char *directive = call_header(call, "x-amz-metadata-directive");

    *replaces = directive && strcmp(directive, "REPLACE") == 0;
    if (*replaces)
        return metadata_add_headers(call, attributes);
    metadata_copy_headers(attributes, original->object.attributes);
    return !directive || strcmp(directive, "COPY") == 0 ||
        refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "x-amz-metadata-directive must be COPY or REPLACE.");
}

/* Add the tags and the ACL.  A copy has the ACL of the request, never the ACL of the original. */
static bool
add_tags_and_acl(struct call *call, const struct original *original, char *attributes)
{
    const char *directive = call_header(call, "x-amz-tagging-directive");
    const struct view old = attributes_get(original->object.attributes, TAGS_ATTRIBUTE);

    return (directive && strcasecmp(directive, "REPLACE") == 0
                   ? metadata_add_tags(call, attributes)
                   : metadata_set(call, attributes, TAGS_ATTRIBUTE, old)) &&
        metadata_add_acl(call, attributes);
}

/*
 * Replace only the attributes. rclone and s3fs set times in this way, so the content must stay
 * where it is.
 */
static bool
copy_onto_itself(struct call *call, const struct object *object, char *attributes)
{
    struct knarr_write_options options = call->options;
    struct knarr_result result;

    if (!object_may_change(call, object))
        return false;
    metadata_copy_sums(attributes, object->attributes);
    if (!attributes_get(attributes, "etag").at)
        metadata_add(attributes, "etag", view_of(object->etag));
    if (object->is_directory)
        return true;
    options.version = object->version;
    knarr_set_attributes(call->knarr, object->uri, attributes, &options, &result);
    return call_changed(call, &result);
}

static bool
copy_content(struct call *call, const struct original *original, struct object_source *source)
{
    const struct object *object = &original->object;
    const char *algorithm = call_header(call, "x-amz-checksum-algorithm");
    struct view sum;
    struct copier copier = { object, .length = object->size,
        .sum_kind =
            algorithm ? checksum_find(algorithm) : metadata_checksum(object->attributes, &sum),
        .etag = strchr(object->etag, '-') ? NULL : object->etag };
    const bool is_done = copier_begin(&copier, call, source) && object_store(call, source);

    copier_end(&copier);
    return is_done;
}

static bool
copy_original(struct call *call, const struct original *original, struct object_source *source)
{
    bool replaces;

    if (!add_headers(call, original, source->attributes, &replaces) ||
        !add_tags_and_acl(call, original, source->attributes))
        return false;
    if (strcmp(original->bucket.name, call->bucket.name) != 0 ||
        strcmp(original->key, call->key) != 0)
        return copy_content(call, original, source);
    if (!replaces)
        return refuse(&call->refusal, S3_INVALID_REQUEST,
            "A copy onto itself needs x-amz-metadata-directive: REPLACE.");
    return copy_onto_itself(call, &original->object, source->attributes);
}

bool
copy_object(struct call *call)
{
    struct original original = { .key = NULL };
    struct object_source source = { .size = 0 };
    const bool is_done = find_original(call, &original) && copy_original(call, &original, &source);

    if (is_done)
        reply_result(call, "CopyObjectResult", &source);
    original_fini(&original);
    return is_done;
}

/* ---- parts ------------------------------------------------------------------------------------ */

/*
 * Read x-amz-copy-source-range.  Unlike Range, this header must name both ends, and both must be
 * inside the object.
 */
static bool
choose_range(struct call *call, const struct object *object, struct copier *copier)
{
    const char *header = call_header(call, "x-amz-copy-source-range");
    const char *dash = header ? strchr(header, '-') : NULL;

    *copier = (struct copier){ object, .length = object->size };
    if (!header)
        return true;
    if (range_parse(header, UINT64_MAX, &copier->offset, &copier->length) != RANGE_PART ||
        dash[-1] == '=' || !dash[1])
        return refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "x-amz-copy-source-range must be bytes=FIRST-LAST.");
    return copier->offset + copier->length <= object->size ||
        refuse(&call->refusal, S3_INVALID_RANGE,
            "The range is outside of the source, which has %" PRIu64 " bytes.", object->size);
}

bool
copy_part(struct call *call)
{
    struct original original = { .key = NULL };
    struct multipart upload = { .uri = NULL };
    struct object_source source = { .size = 0 };
    struct copier copier = { .call = NULL };
    bool is_done = multipart_find(call, &upload) && find_original(call, &original) &&
        choose_range(call, &original.object, &copier);

    copier.sum_kind = upload.sum_kind;
    part_note_start(call, &source);
    is_done = is_done && copier_begin(&copier, call, &source) && part_store(call, &upload, &source);
    if (is_done)
        reply_result(call, "CopyPartResult", &source);
    copier_end(&copier);
    multipart_fini(&upload);
    original_fini(&original);
    return is_done;
}

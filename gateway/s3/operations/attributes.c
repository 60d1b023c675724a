/*
 * attributes - GetObjectAttributes, which tells the ETag, the checksum, the parts and the size of
 * an object.  We keep the size of each part, but not its checksum.
 */

#include "base/cleanup.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/wire/text.h"

#include <sys/param.h>

#define WANTED_HEADER "x-amz-object-attributes"

enum { PAGE_PARTS_MAX = 1000 };

enum attribute { ETAG, CHECKSUM, OBJECT_PARTS, STORAGE_CLASS, OBJECT_SIZE, ATTRIBUTE_COUNT };

static const char *const names[ATTRIBUTE_COUNT] = { "ETag", "Checksum", "ObjectParts",
    "StorageClass", "ObjectSize" };

struct question {
    bool wants[ATTRIBUTE_COUNT];
    uint64_t marker, max_parts;
};

/* ---- the request ------------------------------------------------------------------------------ */

/* Read a list of names.  False: it is empty, or has an unknown name. */
static bool
read_names(struct question *self, const char *list)
{
    do {
        const struct view name = { list, strcspn(list, ", ") };
        size_t found = 0;

        while (found < ATTRIBUTE_COUNT && !view_is(name, names[found]))
            found++;
        if (found == ATTRIBUTE_COUNT)
            return false;
        self->wants[found] = true;
        list += name.length + strspn(list + name.length, ", ");
    } while (*list);
    return true;
}

static bool
read_number(struct call *call, const char *header, uint64_t max, uint64_t *number)
{
    const char *text = call_header(call, header);

    if (text && !text_to_number(text, number))
        return refuse(&call->refusal, S3_INVALID_ARGUMENT, "%s must be a whole number, 0 or more.",
            header);
    *number = MIN(*number, max);
    return true;
}

/* Some SDKs send one header with a list, and others a header for each name. */
static bool
read_question(struct question *self, struct call *call)
{
    struct parameter header = {};
    bool is_right = call_header(call, WANTED_HEADER) != nullptr;

    while (is_right && head_next(&call->head, &header))
        is_right = strcmp(header.name, WANTED_HEADER) != 0 || read_names(self, header.value);
    if (!is_right)
        return refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "The header " WANTED_HEADER " must list some of ETag, Checksum, ObjectParts, "
            "StorageClass and ObjectSize.");
    return read_number(call, "x-amz-max-parts", PAGE_PARTS_MAX, &self->max_parts) &&
        read_number(call, "x-amz-part-number-marker", PARTS_MAX, &self->marker);
}

/* ---- the answer ------------------------------------------------------------------------------- */

/* As at Amazon, the value lacks the number of parts that it has in a header. */
static void
add_checksum(struct bytes *document, const struct object *object)
{
    struct view value;
    const struct checksum_kind *kind = metadata_checksum(object->attributes, &value);

    if (!kind)
        return;
    AUTO_FREE char *text = view_dup(value);

    text[strcspn(text, "-")] = '\0';
    document_open(document, "Checksum");
    document_text(document, kind->element, text);
    document_text(document, "ChecksumType", metadata_checksum_type(value));
    document_close(document, "Checksum");
}

static void
add_page_of_parts(struct bytes *document, const struct object *object,
    const struct question *question)
{
    uint64_t offset = 0, size = 0;
    const uint64_t count = parts_find(object->attributes, 0, &offset, &size);
    const uint64_t last = MIN(count, question->marker + question->max_parts);

    if (count == 0)
        return;
    document_number(document, "PartNumberMarker", question->marker);
    document_number(document, "NextPartNumberMarker", last);
    document_number(document, "MaxParts", question->max_parts);
    document_flag(document, "IsTruncated", last < count);
    for (uint64_t number = question->marker + 1; number <= last; number++) {
        parts_find(object->attributes, number, &offset, &size);
        document_open(document, "Part");
        document_number(document, "PartNumber", number);
        document_number(document, "Size", size);
        document_close(document, "Part");
    }
}

/* The ETag has the number of parts, even if their sizes were too many to store. */
static void
add_parts(struct bytes *document, const struct object *object, const struct question *question)
{
    const char *dash = strrchr(object->etag, '-');
    uint64_t count = 0;

    if (!dash || !text_to_number(dash + 1, &count) || count == 0)
        return;
    document_open(document, "ObjectParts");
    document_number(document, "PartsCount", count);
    add_page_of_parts(document, object, question);
    document_close(document, "ObjectParts");
}

static void
add_attributes(struct bytes *document, const struct object *object, const struct question *question)
{
    document_begin(document, "GetObjectAttributesResponse");
    if (question->wants[ETAG])
        document_text(document, "ETag", object->etag); /* without quotes, as at Amazon */
    if (question->wants[CHECKSUM])
        add_checksum(document, object);
    if (question->wants[OBJECT_PARTS])
        add_parts(document, object, question);
    if (question->wants[STORAGE_CLASS])
        document_text(document, "StorageClass", "STANDARD");
    if (question->wants[OBJECT_SIZE])
        document_number(document, "ObjectSize", object->size);
    document_close(document, "GetObjectAttributesResponse");
}

bool
get_object_attributes(struct call *call)
{
    [[gnu::cleanup(object_fini)]] struct object object = {};
    struct question question = { .max_parts = PAGE_PARTS_MAX };

    if (!read_question(&question, call) ||
        !object_require(call, &call->bucket, call->key, &object) ||
        !object_begin_reply(call, &object))
        return false;
    if (call->reply.status == 200)
        add_attributes(&call->reply.body, &object, &question);
    return true;
}

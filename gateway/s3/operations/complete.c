/*
 * complete - CompleteMultipartUpload: the listed parts become one file, with one change in the
 * journal.  The server assembles the content (actors/journal/changes/assemblies.h).
 */

#include "base/attributes.h"
#include "client/put.h"
#include "gateway/request/request.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/operations/uploads.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>

#define PART_ELEMENT "CompleteMultipartUpload/Part"

enum { SIZES_BYTES_MAX = 200, MD5_BYTES = 16 };

struct part { /* as the client lists it */
    uint64_t number;
    char etag[ETAG_BYTES];
    char sum[CHECKSUM_TEXT_BYTES];

    uint64_t size; /* of the stored part */
    uint8_t stored_sum[CHECKSUM_BYTES_MAX];
};

struct completion {
    struct call *call;
    struct multipart upload;
    struct part *parts; /* one more than `count`, for the part that is being read */
    size_t count;
    bool is_malformed, has_unknown_sum;
    struct put_part *stored;
    size_t found; /* number of stored parts */
    struct object_source source;
};

/* ---- the client's list ------------------------------------------------------------------------ */

static void
on_element(void *context, const char *path, char *text)
{
    struct completion *self = context;
    struct part *part = &self->parts[self->count];

    if (strcmp(path, PART_ELEMENT "/PartNumber") == 0) {
        self->is_malformed |= !text_to_number(text, &part->number);
    } else if (strcmp(path, PART_ELEMENT "/ETag") == 0) {
        text += *text == '"';
        snprintf(part->etag, sizeof part->etag, "%.*s", (int) strcspn(text, "\""), text);
    } else if (view_begins(view_of(path), PART_ELEMENT "/Checksum")) {
        self->has_unknown_sum |=
            !checksum_is_known(path + strlen(PART_ELEMENT "/Checksum"), &self->call->refusal);
        snprintf(part->sum, sizeof part->sum, "%s", text);
    } else if (strcmp(path, PART_ELEMENT) == 0) {
        self->is_malformed |= self->count == PARTS_MAX;
        self->count += self->count < PARTS_MAX;
        self->parts = memory_resize(self->parts, (self->count + 1) * sizeof *self->parts);
        self->parts[self->count] = (struct part){ .number = 0 };
    }
}

static bool
read_list(struct completion *self)
{
    struct refusal *refusal = &self->call->refusal;

    self->parts = memory_new(sizeof *self->parts);
    if (!call_read_xml(self->call, on_element, self) || self->has_unknown_sum)
        return false;
    if (self->is_malformed || self->count == 0)
        return refuse(refusal, S3_MALFORMED_XML,
            "The list must have 1 to %d elements Part, each with PartNumber and ETag.", PARTS_MAX);
    for (size_t i = 1; i < self->count; i++)
        if (self->parts[i].number <= self->parts[i - 1].number)
            return refuse(refusal, S3_INVALID_PART_ORDER, "The numbers of the parts must ascend.");
    return true;
}

/* ---- the stored parts ------------------------------------------------------------------------- */

static bool
is_listed_part(const struct completion *self, struct part *part, const struct knarr_entry *entry)
{
    const struct checksum_kind *kind = self->upload.sum_kind;
    const struct view sum = attributes_get(entry->attributes, kind ? kind->header : "");

    if (!view_is(attributes_get(entry->attributes, "etag"), part->etag))
        return false;
    return !kind ||
        (checksum_parse(kind, sum, part->stored_sum) && (!*part->sum || view_is(sum, part->sum)));
}

/*
 * Match a stored part with the client's list.  The stored parts and the listed parts have the same
 * order.
 */
static bool
on_stored(void *context, const struct knarr_entry *entry)
{
    struct completion *self = context;
    struct part *part = &self->parts[self->found];
    uint64_t number;

    if (!text_to_number(entry->name, &number) || number < part->number)
        return true;
    if (number > part->number || !is_listed_part(self, part, entry))
        return false;
    part->size = entry->size;
    self->stored[self->found++] = (struct put_part){ number, entry->version };
    return self->found < self->count;
}

static bool
find_parts(struct completion *self)
{
    struct call *call = self->call;
    struct knarr_result result;

    self->stored = memory_new(self->count * sizeof *self->stored);
    knarr_list_names(call->knarr, self->upload.uri, "", 0, on_stored, self, &result);
    if (!call_succeeded(call, &result))
        return false;
    if (self->found < self->count)
        return refuse(&call->refusal, S3_INVALID_PART,
            "Part %" PRIu64 " was not uploaded, or has another ETag or checksum.",
            self->parts[self->found].number);
    for (size_t i = 0; i + 1 < self->count; i++)
        if (self->parts[i].size < PART_BYTES_MIN)
            return refuse(&call->refusal, S3_ENTITY_TOO_SMALL,
                "Part %" PRIu64 " has %" PRIu64 " bytes. Only the last part may be below 5 MiB.",
                self->parts[i].number, self->parts[i].size);
    return true;
}

/* ---- the attributes of the object ------------------------------------------------------------- */

/* Compute the ETag: the MD5 of the MD5s of the parts, and their number. */
static void
make_etag(const struct completion *self, char etag[CHECKSUM_TEXT_BYTES])
{
    struct checksum all = { .kind = NULL };

    checksum_begin(&all, &checksum_md5);
    for (size_t i = 0; i < self->count; i++) {
        uint8_t md5[MD5_BYTES] = { 0 };

        OPENSSL_hexstr2buf_ex(md5, sizeof md5, NULL, self->parts[i].etag, '\0');
        checksum_add(&all, (struct view){ (char *) md5, sizeof md5 });
    }
    checksum_end(&all);
    checksum_hex(&all, etag);
    checksum_fini(&all);
    sprintf(etag + 2 * MD5_BYTES, "-%zu", self->count);
}

/*
 * Compute, store and check the object's checksum.  The client may leave out the number of parts at
 * the end of its value.
 */
static bool
add_checksum(struct completion *self)
{
    const struct checksum_kind *kind = self->upload.sum_kind;
    const char *given = call_header(self->call, kind->header);
    struct checksum all = { .kind = NULL };
    char text[CHECKSUM_TEXT_BYTES];
    bool is_right;

    checksum_begin(&all, kind);
    for (size_t i = 0; i < self->count; i++)
        if (self->upload.is_composite)
            checksum_add(&all, (struct view){ (char *) self->parts[i].stored_sum, kind->bytes });
        else
            checksum_add_value(&all, self->parts[i].stored_sum, self->parts[i].size);
    checksum_end(&all);
    checksum_base64(&all, text);
    checksum_fini(&all);
    is_right = !given || strcmp(given, text) == 0;
    if (self->upload.is_composite)
        sprintf(text + strlen(text), "-%zu", self->count);
    metadata_add(self->source.attributes, kind->header, view_of(text));
    return is_right || strcmp(given, text) == 0 ||
        refuse(&self->call->refusal, S3_BAD_DIGEST, "The parts have the checksum %s, not %s.", text,
            kind->header);
}

/*
 * Store the sizes of the parts.  Many different sizes do not fit.  The object then counts as one
 * part.
 */
static void
add_sizes(struct completion *self)
{
    struct bytes sizes = { NULL, 0, 0 };
    size_t first = 0;

    for (size_t i = 1; i <= self->count; i++) {
        if (i < self->count && self->parts[i].size == self->parts[first].size)
            continue;
        sizes.length += (size_t) sprintf(bytes_more(&sizes, 48), "%s%zu*%" PRIu64, first ? " " : "",
            i - first, self->parts[first].size);
        first = i;
    }
    if (sizes.length <= SIZES_BYTES_MAX)
        metadata_add(self->source.attributes, "parts", bytes_view(&sizes));
    bytes_free(&sizes);
}

/* ---- the operation ---------------------------------------------------------------------------- */

/* Check the headers about the whole object, except for the checksum of the upload's own kind. */
static bool
meets_headers(const struct completion *self)
{
    const char *given = call_header(self->call, "x-amz-mp-object-size");
    struct refusal *refusal = &self->call->refusal;
    uint64_t size = 0, expected;

    for (const struct checksum_kind *kind = checksum_kinds; kind->name; kind++)
        if (kind != self->upload.sum_kind && call_header(self->call, kind->header))
            return refuse(refusal, S3_INVALID_REQUEST,
                "%s cannot be checked: the upload did not begin with this algorithm.",
                kind->header);
    for (size_t i = 0; i < self->count; i++)
        size += self->parts[i].size;
    return !given || (text_to_number(given, &expected) && expected == size) ||
        refuse(refusal, S3_INVALID_REQUEST,
            "The parts have %" PRIu64 " bytes, not the number in x-amz-mp-object-size.", size);
}

static bool
put_on_server(struct object_source *source, const char *uri,
    const struct knarr_write_options *options, struct knarr_result *result)
{
    const struct completion *self = source->context;

    put_assemble(self->call->knarr, uri, self->upload.uri, self->stored, self->count, options,
        result);
    if (result->seq == 0 && result_is(result, CAUSE_INVALID_OPERATION))
        refuse(&self->call->refusal, S3_INVALID_PART, "%s. Upload that part again.",
            result->reason);
    return true;
}

static bool
assemble(struct completion *self, const char *etag)
{
    struct call *call = self->call;
    char *attributes = self->source.attributes;
    struct knarr_result result;
    bool is_done;

    metadata_copy_headers(attributes, self->upload.attributes);
    metadata_add(attributes, "etag", view_of(etag));
    metadata_add(attributes, "upload", view_of(call_query(call, "uploadId")));
    add_sizes(self);
    self->source.put_on_server = put_on_server;
    self->source.context = self;
    for (size_t i = 0; i < self->count; i++)
        self->source.size += self->parts[i].size;
    is_done = (!self->upload.sum_kind || add_checksum(self)) && object_store(call, &self->source);
    if (is_done) { /* after a failure here, the parts go with the old uploads */
        multipart_remove(call->knarr, self->upload.uri, &result);
        knarr_result_clear(&result);
    }
    return is_done;
}

/*
 * Return true if another request with the same list has made the object, and has removed the parts.
 * Otherwise the refusal stays.
 */
static bool
was_completed(struct completion *self, const char *etag)
{
    struct call *call = self->call;
    struct object object = { .exists = false };
    const bool lacks_parts =
        call->refusal.error == S3_NO_SUCH_UPLOAD || call->refusal.error == S3_INVALID_PART;
    const bool is_same = lacks_parts && object_find(call, &call->bucket, call->key, &object) &&
        object.exists &&
        view_is(attributes_get(object.attributes, "upload"), call_query(call, "uploadId")) &&
        strcmp(object.etag, etag) == 0;

    if (is_same) {
        call->refusal.error = S3_NO_ERROR;
        strcpy(self->source.attributes, object.attributes);
    }
    object_fini(&object);
    return is_same;
}

static bool
complete(struct completion *self)
{
    struct call *call = self->call;
    struct bytes *document = &call->reply.body;
    char etag[CHECKSUM_TEXT_BYTES];
    bool is_done;

    if (!read_list(self))
        return false;
    make_etag(self, etag);
    is_done = multipart_find(call, &self->upload) && find_parts(self) && meets_headers(self) &&
        assemble(self, etag);
    if (!is_done && !was_completed(self, etag))
        return false;
    document_begin(document, "CompleteMultipartUploadResult");
    document_text(document, "Location", call->request->path);
    document_text(document, "Bucket", call->bucket.name);
    document_text(document, "Key", call->key);
    document_etag(document, etag);
    metadata_document_checksum(document, self->source.attributes, true);
    document_close(document, "CompleteMultipartUploadResult");
    return true;
}

bool
complete_upload(struct call *call)
{
    struct completion self = { .call = call };
    const bool is_done = complete(&self);

    free(self.stored);
    free(self.parts);
    multipart_fini(&self.upload);
    return is_done;
}

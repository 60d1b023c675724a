#include "gateway/s3/operations/uploads.h"

#include "base/attributes.h"
#include "base/clock.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "gateway/s3/objects/listing.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/operations/operations.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#define UPLOADS URI_S3 UPLOADS_BUCKET
#define RECORD "upload"

enum { ID_DIGITS = 32, TIME_DIGITS = 16, EXPIRY_DAYS = 7, LISTED_MAX = 1000 };

static bool
is_id(const char *id)
{
    return strlen(id) == ID_DIGITS && strspn(id, "0123456789abcdef") == ID_DIGITS;
}

static uint64_t
time_of_id(const char *id)
{
    char digits[TIME_DIGITS + 1] = "";

    memcpy(digits, id, TIME_DIGITS);
    return strtoull(digits, NULL, 16);
}

/* Return the ID in the name of an upload's directory, or NULL.  `bucket` NULL: any bucket. */
static const char *
id_in(const char *name, const char *bucket)
{
    const char *separator = strchr(name, '_');

    if (!separator || !is_id(separator + 1))
        return NULL;
    return !bucket || view_is((struct view){ name, (size_t) (separator - name) }, bucket)
        ? separator + 1
        : NULL;
}

static bool
add_content(void *bytes, const void *content, size_t length, uint64_t size)
{
    (void) size;
    bytes_add(bytes, (struct view){ content, length });
    return true;
}

char *
multipart_read_key(struct call *call, const char *directory)
{
    char *uri = memory_print("%s/" RECORD, directory);
    struct bytes key = { NULL, 0, 0 };
    struct knarr_result result;

    knarr_get(call->knarr, uri, 0, OBJECT_KEY_BYTES_MAX, add_content, &key,
        &(struct knarr_read_options){ .consistency = KNARR_PRIMARY }, &result);
    free(uri);
    if (result_is(&result, CAUSE_NOT_FOUND))
        knarr_result_clear(&result);
    else if (call_succeeded(call, &result))
        return bytes_text(&key);
    bytes_free(&key);
    return NULL;
}

static bool
refuse_missing(struct call *call)
{
    return !call->refusal.error && bucket_exists(call, &call->bucket) &&
        refuse(&call->refusal, S3_NO_SUCH_UPLOAD,
            "The upload does not exist. It was completed or aborted, or it has expired.");
}

bool
multipart_find(struct call *call, struct multipart *self)
{
    const char *id = call_query(call, "uploadId");
    struct object record = { .exists = false };
    char *key, *algorithm;

    *self = (struct multipart){ .uri = NULL };
    if (!is_id(id))
        return refuse_missing(call);
    self->uri = memory_print(UPLOADS "/%s_%s", call->bucket.name, id);
    key = multipart_read_key(call, self->uri);
    if (key && strcmp(key, call->key) == 0)
        object_lookup(call, memory_print("%s/" RECORD, self->uri), &record);
    free(key);
    free(record.uri);
    self->attributes = record.attributes;
    if (!record.exists)
        return refuse_missing(call);
    if (call->access->is_add_only &&
        !view_is(attributes_get(self->attributes, "adder"), call->access->access_key))
        return call_refuse_add_only(call); /* the upload of another key */
    algorithm = view_dup(attributes_get(self->attributes, "algorithm"));
    self->sum_kind = checksum_find(algorithm);
    self->is_composite = view_is(attributes_get(self->attributes, "type"), "COMPOSITE");
    free(algorithm);
    return true;
}

void
multipart_fini(struct multipart *self)
{
    free(self->uri);
    free(self->attributes);
}

void
multipart_remove(struct knarr *knarr, const char *uri, struct knarr_result *result)
{
    knarr_remove(knarr, uri, true, &without_waiting, result);
}

/* ---- the start and the abort ------------------------------------------------------------------ */

static bool
choose_checksum(struct call *call, char *attributes)
{
    const char *algorithm = call_header(call, "x-amz-checksum-algorithm");
    const char *type = call_header(call, "x-amz-checksum-type");
    const struct checksum_kind *kind = algorithm ? checksum_find(algorithm) : NULL;

    if (!kind) /* dispatch.c has refused an unknown one */
        return true;
    if (!type)
        type = strcmp(kind->name, "CRC64NVME") == 0 ? "FULL_OBJECT" : "COMPOSITE";
    if (strcmp(type, "COMPOSITE") != 0 && (strcmp(type, "FULL_OBJECT") != 0 || kind->digest))
        return refuse(&call->refusal, S3_INVALID_REQUEST,
            "The type of a checksum must be COMPOSITE, or FULL_OBJECT for a CRC.");
    metadata_add(attributes, "algorithm", view_of(kind->name));
    metadata_add(attributes, "type", view_of(type));
    reply_header(call, "x-amz-checksum-algorithm", view_of(kind->name));
    reply_header(call, "x-amz-checksum-type", view_of(type));
    return true;
}

bool
create_upload(struct call *call)
{
    char attributes[KNARR_ATTRIBUTES_BYTES + 1] = "", id[ID_DIGITS + 1], *uri;
    struct bytes *document = &call->reply.body;
    struct knarr_result result;
    uint64_t number = 0;

    if (!object_key_fits(call) || !metadata_add_headers(call, attributes) ||
        !choose_checksum(call, attributes) || !bucket_exists(call, &call->bucket))
        return false;
    if (call->access->is_add_only)
        metadata_add(attributes, "adder", view_of(call->access->access_key));
    if (getrandom(&number, sizeof number, 0) != sizeof number)
        number = clock_ns();
    snprintf(id, sizeof id, "%016" PRIx64 "%016" PRIx64, call->began_ns, number);
    uri = memory_print(UPLOADS "/%s_%s/" RECORD, call->bucket.name, id);
    knarr_write(call->knarr, uri, call->key, strlen(call->key),
        &(struct knarr_write_options){ .how = KNARR_CREATE,
            .acks = KNARR_ACKS_NONE,
            .attributes = attributes },
        &result);
    free(uri);
    document_begin(document, "InitiateMultipartUploadResult");
    document_text(document, "Bucket", call->bucket.name);
    document_text(document, "Key", call->key);
    document_text(document, "UploadId", id);
    document_close(document, "InitiateMultipartUploadResult");
    return call_succeeded(call, &result);
}

bool
abort_upload(struct call *call)
{
    struct knarr_result result;
    struct multipart upload;
    const bool is_found = multipart_find(call, &upload);

    if (is_found)
        multipart_remove(call->knarr, upload.uri, &result);
    multipart_fini(&upload);
    call->reply.status = 204;
    return is_found && call_succeeded(call, &result);
}

/* ---- parts ------------------------------------------------------------------------------------ */

bool
part_number(struct call *call, uint64_t *number)
{
    return (text_to_number(call_query(call, "partNumber"), number) && *number >= 1 &&
               *number <= PARTS_MAX) ||
        refuse(&call->refusal, S3_INVALID_ARGUMENT, "partNumber must be between 1 and %d.",
            PARTS_MAX);
}

/*
 * Store a part, unless a later request has stored the part.  A client repeats a slow request.  The
 * old request must not replace the part afterwards.
 */
static bool
store_unless_newer(struct call *call, char *take_uri, struct object_source *source)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct object old;
    struct key_lock held;

    key_lock(call->service, &held, memory_print("%s %s", call->access->account, take_uri));
    if (object_lookup(call, take_uri, &old)) {
        if (view_compare(attributes_get(old.attributes, "began"),
                attributes_get(source->attributes, "began")) <= 0)
            source_put(call, source, old.uri, without_waiting, &result);
        else if (!attributes_get(source->attributes, "etag").at)
            refuse(&call->refusal, S3_NAME_TAKEN, "A later request has replaced this part.");
    }
    key_unlock(call->service, &held);
    object_fini(&old);
    if (!call->refusal.error && !result_is(&result, CAUSE_NOT_FOUND))
        return call_succeeded(call, &result);
    knarr_result_clear(&result);
    return refuse_missing(call);
}

/*
 * Store a part, then check that its upload still exists.  A small part that arrives after the end of its
 * upload creates the directory again.
 */
bool
part_store(struct call *call, const struct multipart *upload, struct object_source *source)
{
    struct knarr_result result;
    uint64_t number;
    char *key;

    if (!part_number(call, &number) ||
        !store_unless_newer(call, part_path(upload->uri, number), source))
        return false;
    key = multipart_read_key(call, upload->uri);
    if (key || call->refusal.error) {
        free(key);
        return !call->refusal.error;
    }
    multipart_remove(call->knarr, upload->uri, &result);
    knarr_result_clear(&result);
    return refuse_missing(call);
}

void
part_note_start(const struct call *call, struct object_source *source)
{
    char began[TIME_DIGITS + 1];

    snprintf(began, sizeof began, "%016" PRIx64, call->began_ns);
    metadata_add(source->attributes, "began", view_of(began));
}

bool
part_destination(struct call *call, struct destination *to)
{
    struct multipart upload = { .uri = NULL };
    uint64_t number;
    const bool is_found = part_number(call, &number) && multipart_find(call, &upload);

    *to = (struct destination){ is_found ? part_path(upload.uri, number) : NULL, without_waiting };
    multipart_fini(&upload);
    return is_found;
}

bool
upload_part(struct call *call)
{
    const struct checksum_kind *sent = call->payload.sum.kind;
    struct multipart upload;
    struct object_source source;
    bool is_done = multipart_find(call, &upload);

    if (is_done && upload.sum_kind && sent != upload.sum_kind)
        is_done = refuse(&call->refusal, S3_INVALID_REQUEST, "Every part of this upload needs %s.",
            upload.sum_kind->header);
    source_of_body(&source, call);
    part_note_start(call, &source);
    is_done = is_done && part_store(call, &upload, &source);
    if (is_done)
        source_reply(call, &source);
    multipart_fini(&upload);
    return is_done;
}

uint64_t
parts_find(const char *attributes, uint64_t number, uint64_t *offset, uint64_t *length)
{
    char *sizes = view_dup(attributes_get(attributes, "parts"));
    uint64_t parts = 0, before = 0, count, bytes;
    int used;

    for (const char *at = sizes;
         sscanf(at, "%" SCNu64 "*%" SCNu64 "%n", &count, &bytes, &used) == 2; at += used) {
        if (number > parts && number <= parts + count) {
            *offset = before + (number - parts - 1) * bytes;
            *length = bytes;
        }
        parts += count;
        before += count * bytes;
    }
    free(sizes);
    return parts;
}

/* ---- ListParts -------------------------------------------------------------------------------- */

struct part_page {
    struct bytes elements;
    uint64_t remaining, last;
    bool is_truncated;
};

static bool
on_part(void *context, const struct knarr_entry *entry)
{
    struct part_page *page = context;
    struct object part = { .exists = true };
    uint64_t number;

    if (!text_to_number(entry->name, &number))
        return true;
    page->is_truncated = page->remaining == 0;
    if (page->is_truncated)
        return false;
    page->remaining--;
    page->last = number;
    object_from_entry(&part, entry);
    document_open(&page->elements, "Part");
    document_number(&page->elements, "PartNumber", number);
    document_time(&page->elements, "LastModified", part.mtime_ns);
    document_etag(&page->elements, part.etag);
    document_number(&page->elements, "Size", part.size);
    metadata_document_checksum(&page->elements, entry->attributes, false);
    document_close(&page->elements, "Part");
    return true;
}

static void
add_owners(struct bytes *document, const struct call *call)
{
    document_owner(document, "Initiator", call->access->account);
    document_owner(document, "Owner", call->access->account);
    document_text(document, "StorageClass", "STANDARD");
}

static bool
list_parts_of(struct call *call, const struct multipart *upload, uint64_t marker, uint64_t max)
{
    struct part_page page = { .remaining = max, .last = marker };
    struct bytes *document = &call->reply.body;
    struct knarr_result result;
    char after[24];

    snprintf(after, sizeof after, "%05" PRIu64, marker);
    knarr_list_names(call->knarr, upload->uri, after, max + 1, on_part, &page, &result);
    document_begin(document, "ListPartsResult");
    document_text(document, "Bucket", call->bucket.name);
    document_text(document, "Key", call->key);
    document_text(document, "UploadId", call_query(call, "uploadId"));
    add_owners(document, call);
    document_number(document, "PartNumberMarker", marker);
    document_number(document, "NextPartNumberMarker", page.last);
    document_number(document, "MaxParts", max);
    document_flag(document, "IsTruncated", page.is_truncated);
    bytes_add(document, bytes_view(&page.elements));
    document_close(document, "ListPartsResult");
    bytes_free(&page.elements);
    return call_succeeded(call, &result);
}

bool
list_parts(struct call *call)
{
    struct multipart upload = { .uri = NULL };
    uint64_t max = LISTED_MAX, marker = 0;
    const bool is_done = call_number(call, "max-parts", LISTED_MAX, &max) &&
        call_number(call, "part-number-marker", PARTS_MAX, &marker) &&
        multipart_find(call, &upload) && list_parts_of(call, &upload, marker, max);

    multipart_fini(&upload);
    return is_done;
}

/* ---- ListMultipartUploads --------------------------------------------------------------------- */

struct open_upload {
    char *key;
    char id[ID_DIGITS + 1];
};

struct open_uploads {
    struct call *call;
    struct open_upload *at;
    size_t count;
};

/* Collect an upload.  The names of a bucket's uploads follow each other. */
static bool
on_upload(void *context, const struct knarr_entry *entry)
{
    struct open_uploads *all = context;
    const char *id = id_in(entry->name, all->call->bucket.name);
    struct open_upload upload = { .key = NULL };

    if (!id)
        return false;
    strcpy(upload.id, id);
    upload.key = multipart_read_key(all->call, entry->uri);
    if (upload.key) {
        all->at = memory_resize(all->at, (all->count + 1) * sizeof *all->at);
        all->at[all->count++] = upload;
    }
    return !all->call->refusal.error;
}

static int
by_key_and_time(const void *left, const void *right)
{
    const struct open_upload *a = left, *b = right;
    const int order = strcmp(a->key, b->key);

    return order != 0 ? order : strcmp(a->id, b->id);
}

static bool
find_open_uploads(struct call *call, struct open_uploads *all)
{
    char *first = memory_print("%s_", call->bucket.name);
    struct knarr_result result;

    knarr_list_names(call->knarr, UPLOADS, first, 0, on_upload, all, &result);
    free(first);
    if (result_is(&result, CAUSE_NOT_FOUND))
        result.outcome = KNARR_DONE;
    if (all->count > 1)
        qsort(all->at, all->count, sizeof *all->at, by_key_and_time);
    return call_succeeded(call, &result) && !call->refusal.error;
}

/* Add the uploads after the markers.  Return the ID of the last upload on the page. */
static const char *
fill_page(struct listing *page, const struct open_uploads *all)
{
    const char *key_marker = call_query(all->call, "key-marker");
    const char *id_marker = call_query(all->call, "upload-id-marker"), *last_id = "";

    for (size_t i = 0; i < all->count && !page->is_truncated; i++) {
        const struct open_upload *upload = &all->at[i];
        const bool is_past_marker = strcmp(upload->key, key_marker) != 0 ||
            (*id_marker && strcmp(upload->id, id_marker) > 0);

        if (!is_past_marker || !listing_takes(page, upload->key))
            continue;
        document_open(&page->keys, "Upload");
        listing_add_key(page, &page->keys, "Key", upload->key);
        document_text(&page->keys, "UploadId", upload->id);
        add_owners(&page->keys, all->call);
        document_time(&page->keys, "Initiated", time_of_id(upload->id));
        document_close(&page->keys, "Upload");
        last_id = upload->id;
    }
    return page->last_is_common ? "" : last_id;
}

bool
list_uploads(struct call *call)
{
    struct open_uploads all = { .call = call };
    struct bytes *document = &call->reply.body;
    struct listing page;
    const bool is_done = listing_init(&page, call, "max-uploads", call_query(call, "key-marker")) &&
        bucket_exists(call, &call->bucket) && find_open_uploads(call, &all);

    if (is_done) {
        page.repeats_keys = true;
        document_begin(document, "ListMultipartUploadsResult");
        document_text(document, "Bucket", call->bucket.name);
        listing_add_key(&page, document, "KeyMarker", call_query(call, "key-marker"));
        document_text(document, "UploadIdMarker", call_query(call, "upload-id-marker"));
        document_text(document, "NextUploadIdMarker", fill_page(&page, &all));
        listing_add_key(&page, document, "NextKeyMarker", bytes_text(&page.last));
        listing_add_page(&page, document, "MaxUploads");
        document_close(document, "ListMultipartUploadsResult");
    }
    listing_fini(&page);
    for (size_t i = 0; i < all.count; i++)
        free(all.at[i].key);
    free(all.at);
    return is_done;
}

/* ---- forgotten uploads ------------------------------------------------------------------------ */

struct sweep {
    struct call *call;
    const char *bucket;
    upload_judge *is_over; /* NULL: all are */
    void *context;
};

static bool
on_swept(void *context, const struct knarr_entry *entry)
{
    static constexpr uint64_t EXPIRY_NS = UINT64_C(1'000'000'000) * 3600 * 24 * EXPIRY_DAYS;
    const struct sweep *self = context;
    const char *id = id_in(entry->name, self->bucket);
    const uint64_t now_ns = clock_wall_ns();
    struct knarr_result result;

    if (!id)
        return true;
    const struct unfinished_upload upload = { .uri = entry->uri,
        .bucket = { entry->name, (size_t) (id - 1 - entry->name) },
        .stored_position = entry->stored_position,
        .is_old = now_ns > EXPIRY_NS && time_of_id(id) < now_ns - EXPIRY_NS };

    if (!self->is_over || self->is_over(self->context, &upload)) {
        multipart_remove(self->call->knarr, entry->uri, &result);
        knarr_result_clear(&result);
    }
    return true;
}

void
uploads_remove(struct call *call, const char *bucket, upload_judge *is_over, void *context)
{
    struct sweep self = { call, bucket, is_over, context };
    struct knarr_result result;

    knarr_list_names(call->knarr, UPLOADS, "", 0, on_swept, &self, &result);
    knarr_result_clear(&result);
}

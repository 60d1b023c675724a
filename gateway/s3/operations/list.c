/*
 * list - ListObjects, ListObjectsV2 and ListObjectVersions.
 */

#include "base/names/percent.h"
#include "gateway/s3/objects/listing.h"
#include "gateway/s3/operations/operations.h"

static bool
is_version_2(const struct call *call)
{
    return strcmp(call_query(call, "list-type"), "2") == 0;
}

static void
add_object(struct listing *self, const char *key, const struct object *object)
{
    const struct call *call = self->call;
    const bool is_version = call->operation->resource;

    document_open(&self->keys, is_version ? "Version" : "Contents");
    listing_add_key(self, &self->keys, "Key", key);
    if (is_version) {
        document_text(&self->keys, "VersionId", "null");
        document_flag(&self->keys, "IsLatest", true);
    }
    document_time(&self->keys, "LastModified", object->mtime_ns);
    document_etag(&self->keys, object->etag);
    document_number(&self->keys, "Size", object->size);
    if (!is_version_2(call) || strcmp(call_query(call, "fetch-owner"), "true") == 0)
        document_owner(&self->keys, "Owner", call->access->account);
    document_text(&self->keys, "StorageClass", "STANDARD");
    document_close(&self->keys, is_version ? "Version" : "Contents");
}

static void
echo_key(const struct listing *self, const char *element, const char *parameter)
{
    const char *value = head_query(&self->call->head, parameter);

    if (value)
        listing_add_key(self, &self->call->reply.body, element, value);
}

/* Add the elements of ListObjectsV2.  The token is the last key, percent-encoded. */
static void
add_version_2(const struct listing *self, struct bytes *document)
{
    const char *token = head_query(&self->call->head, "continuation-token");

    document_number(document, "KeyCount", self->count);
    echo_key(self, "StartAfter", "start-after");
    if (token)
        document_text(document, "ContinuationToken", token);
    if (!self->is_truncated)
        return;
    document_open(document, "NextContinuationToken");
    percent_encode(document, bytes_view(&self->last), "");
    document_close(document, "NextContinuationToken");
}

static bool
list_after(struct call *call, const char *marker)
{
    struct bytes *document = &call->reply.body;
    struct listing page;
    const bool is_done =
        listing_init(&page, call, "max-keys", marker) && listing_walk(&page, add_object);

    document_begin(document, "ListBucketResult");
    document_text(document, "Name", call->bucket.name);
    if (is_version_2(call)) {
        add_version_2(&page, document);
    } else {
        listing_add_key(&page, document, "Marker", marker);
        if (page.is_truncated)
            listing_add_key(&page, document, "NextMarker", page.last.at);
    }
    listing_add_page(&page, document, "MaxKeys");
    document_close(document, "ListBucketResult");
    listing_fini(&page);
    return is_done;
}

bool
list_objects(struct call *call)
{
    char *token = view_dup(view_of(call_query(call, "continuation-token")));
    bool is_done;

    if (!is_version_2(call))
        is_done = list_after(call, call_query(call, "marker"));
    else if (percent_decode(token))
        is_done = list_after(call, *token ? token : call_query(call, "start-after"));
    else
        is_done = refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "continuation-token is not the NextContinuationToken of a listing.");
    free(token);
    return is_done;
}

/*
 * List the objects as versions.  Tools that empty a bucket use this listing.  Every object has one
 * version, "null".
 */
bool
list_object_versions(struct call *call)
{
    const char *marker = call_query(call, "key-marker");
    struct bytes *document = &call->reply.body;
    struct listing page;
    const bool is_done =
        listing_init(&page, call, "max-keys", marker) && listing_walk(&page, add_object);

    document_begin(document, "ListVersionsResult");
    document_text(document, "Name", call->bucket.name);
    listing_add_key(&page, document, "KeyMarker", marker);
    document_text(document, "VersionIdMarker", call_query(call, "version-id-marker"));
    if (page.is_truncated) {
        listing_add_key(&page, document, "NextKeyMarker", page.last.at);
        document_text(document, "NextVersionIdMarker", "null");
    }
    listing_add_page(&page, document, "MaxKeys");
    document_close(document, "ListVersionsResult");
    listing_fini(&page);
    return is_done;
}

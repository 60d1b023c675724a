/*
 * buckets - the operations on buckets, and the features that have only one state.
 */

#include "base/names/object.h"
#include "base/names/uri.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/operations/uploads.h"

enum { BUCKETS_MAX = 10000 }; /* on a page */

/* ---- ListBuckets ------------------------------------------------------------------------------ */

struct listed_bucket {
    char *name;
    uint64_t time_ns;
};

struct bucket_list {
    struct call *call;
    struct listed_bucket *at;
    size_t count;
};

static void
add_bucket(struct bucket_list *all, const char *name, uint64_t time_ns)
{
    const struct call *call = all->call;

    if (!conf_s3_key_allows(call->access, name) ||
        !view_begins(view_of(name), call_query(call, "prefix")) ||
        strcmp(name, call_query(call, "continuation-token")) <= 0)
        return;
    all->at = memory_resize(all->at, (all->count + 1) * sizeof *all->at);
    all->at[all->count++] = (struct listed_bucket){ view_dup(view_of(name)), time_ns };
}

/*
 * Add a bucket.  A directory has no time of creation, so the list shows the time of the last
 * change.
 */
static bool
on_bucket(void *context, const struct knarr_entry *entry)
{
    struct bucket_list *all = context;

    if (entry->is_directory && !bucket_name_flaw(view_of(entry->name)) &&
        !conf_s3_mapping(&all->call->service->gateway->conf->s3, entry->name))
        add_bucket(all, entry->name, entry->mtime_ns);
    return true;
}

static int
by_name(const void *a, const void *b)
{
    return strcmp(((const struct listed_bucket *) a)->name,
        ((const struct listed_bucket *) b)->name);
}

static void
add_buckets(struct bytes *document, const struct bucket_list *all, uint64_t max)
{
    document_begin(document, "ListAllMyBucketsResult");
    document_owner(document, "Owner", all->call->access->account);
    document_open(document, "Buckets");
    for (size_t i = 0; i < all->count && i < max; i++) {
        document_open(document, "Bucket");
        document_text(document, "Name", all->at[i].name);
        document_time(document, "CreationDate", all->at[i].time_ns);
        document_close(document, "Bucket");
    }
    document_close(document, "Buckets");
    if (max > 0 && all->count > max)
        document_text(document, "ContinuationToken", all->at[max - 1].name);
    document_close(document, "ListAllMyBucketsResult");
}

bool
list_buckets(struct call *call)
{
    const struct conf *conf = call->service->gateway->conf;
    struct bucket_list all = { .call = call };
    struct knarr_result result;
    uint64_t max = BUCKETS_MAX;

    if (!call_number(call, "max-buckets", BUCKETS_MAX, &max))
        return false;
    for (size_t i = 0; i < conf->s3.bucket_count; i++)
        add_bucket(&all, conf->s3.buckets[i].name, conf->read_ns);
    knarr_list_names(call->knarr, URI_S3, "", 0, on_bucket, &all, &result);
    if (all.count > 1)
        qsort(all.at, all.count, sizeof *all.at, by_name);
    add_buckets(&call->reply.body, &all, max);
    for (size_t i = 0; i < all.count; i++)
        free(all.at[i].name);
    free(all.at);
    return call_succeeded(call, &result);
}

/* ---- a bucket --------------------------------------------------------------------------------- */

static bool
acl_of_created_bucket(struct call *call, bool is_new)
{
    if (is_new || !call_header(call, "x-amz-acl"))
        return !acl_is_public(call) || settings_change(call, "acl", PUBLIC_ACL);
    return settings_load_own(call) &&
        (acl_is_public(call) == (*settings_get(call, "acl") != '\0') ||
            refuse(&call->refusal, S3_BUCKET_OWNED,
                "The bucket exists with another ACL. Use PutBucketAcl."));
}

/*
 * Create the bucket, or accept an existing bucket.  The body may name a region, which has no
 * effect. rclone creates its bucket before every copy.
 */
bool
create_bucket(struct call *call)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    char *path = memory_print("/%s", call->bucket.name);
    const bool is_new = !bucket_exists(call, &call->bucket);

    reply_header(call, "Location", view_of(path));
    free(path);
    if (is_new && call->refusal.error != S3_NO_SUCH_BUCKET)
        return false;
    call->refusal.error = S3_NO_ERROR;
    if (acl_is_public(call) && call->access->is_add_only)
        return call_refuse_add_only(call);
    if (is_new && !settings_change(call, NULL, NULL)) /* of a bucket that `knarr rm` has removed */
        return false;
    if (!call->bucket.is_mapped)
        knarr_mkdir(call->knarr, call->bucket.uri, &call->options, &result);
    if (result_is(&result, CAUSE_ALREADY_EXISTS))
        result.outcome = KNARR_DONE;
    return call_changed(call, &result) && acl_of_created_bucket(call, is_new);
}

bool
head_bucket(struct call *call)
{
    reply_header(call, "x-amz-bucket-region", view_of("us-east-1"));
    return bucket_exists(call, &call->bucket);
}

static bool
on_first(void *context, const struct knarr_entry *entry)
{
    *(char **) context = entry->is_directory ? view_dup(view_of(entry->uri)) : NULL;
    return false;
}

/*
 * Remove the bucket and the directories in it, from the bottom.  The server removes only empty
 * directories, so an object that arrives meanwhile stays.
 */
static bool
remove_directories(struct call *call)
{
    char *uri = view_dup(view_of(call->bucket.uri));
    struct knarr_result result = { .outcome = KNARR_DONE };

    while (result.outcome == KNARR_DONE && strlen(uri) >= strlen(call->bucket.uri)) {
        char *below = NULL;

        knarr_result_clear(&result);
        knarr_list_names(call->knarr, uri, "", 1, on_first, &below, &result);
        if (below) {
            free(uri);
            uri = below;
            continue;
        }
        knarr_result_clear(&result);
        knarr_remove_empty(call->knarr, uri, &call->options, &result);
        *strrchr(uri, '/') = '\0';
    }
    free(uri);
    if (!result_is(&result, CAUSE_DIRECTORY_NOT_EMPTY))
        return call_changed(call, &result);
    refuse(&call->refusal, S3_BUCKET_NOT_EMPTY, "The bucket is not empty. %s", result.reason);
    knarr_result_clear(&result);
    return false;
}

bool
delete_bucket(struct call *call)
{
    call->reply.status = 204;
    if (call->bucket.is_mapped)
        return refuse(&call->refusal, S3_ACCESS_DENIED,
            "The bucket stands for %s. Remove it from s3_api.buckets in ov.conf.",
            call->bucket.uri);
    if (!bucket_exists(call, &call->bucket) || !remove_directories(call))
        return false;
    uploads_remove(call, call->bucket.name, nullptr, nullptr);
    return settings_change(call, NULL, NULL);
}

/* ---- features with one state ------------------------------------------------------------------ */

static bool
reply_constant(struct call *call, const char *root, const char *content)
{
    document_begin(&call->reply.body, root);
    bytes_add_text(&call->reply.body, content);
    document_close(&call->reply.body, root);
    return bucket_exists(call, &call->bucket);
}

bool
get_bucket_location(struct call *call)
{
    return reply_constant(call, "LocationConstraint", ""); /* means us-east-1 */
}

bool
get_constant(struct call *call)
{
    static const char *const rows[][3] = {
        { "versioning", "VersioningConfiguration", "" },
        { "accelerate", "AccelerateConfiguration", "" },
        { "logging", "BucketLoggingStatus", "" },
        { "notification", "NotificationConfiguration", "" },
        { "requestPayment", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>" },
    };
    size_t i = 0;

    while (strcmp(rows[i][0], call->operation->resource) != 0)
        i++;
    return reply_constant(call, rows[i][1], rows[i][2]);
}

/* Reply whether the bucket is public.  Every policy that knarr accepts is public. */
bool
get_policy_status(struct call *call)
{
    return settings_load_own(call) &&
        reply_constant(call, "PolicyStatus",
            *settings_get(call, "policy") || *settings_get(call, "acl")
                ? "<IsPublic>true</IsPublic>"
                : "<IsPublic>false</IsPublic>");
}

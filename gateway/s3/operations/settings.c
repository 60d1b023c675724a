/*
 * settings - the operations that get, put and delete a setting of a bucket.
 */

#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/wire/rules.h"

static bool
is_about(const struct call *call, const char *name)
{
    return strcmp(call->operation->resource, name) == 0;
}

bool
get_setting(struct call *call)
{
    static const struct {
        const char *name;
        enum s3_error error;
    } lacks[] = { { "policy", S3_NO_POLICY }, { "cors", S3_NO_CORS },
        { "encryption", S3_NO_ENCRYPTION }, { "lifecycle", S3_NO_LIFECYCLE },
        { "object-lock", S3_NO_LOCK }, { "ownershipControls", S3_NO_OWNERSHIP },
        { "publicAccessBlock", S3_NO_BLOCK }, { "replication", S3_NO_REPLICATION },
        { "tagging", S3_NO_TAGS }, { "website", S3_NO_WEBSITE } };

    if (!settings_load_own(call))
        return false;
    bytes_add_text(&call->reply.body, settings_get(call, call->operation->resource));
    call->reply.type = memory_print("application/%s", is_about(call, "policy") ? "json" : "xml");
    for (size_t i = 0; call->reply.body.length == 0 && i < sizeof lacks / sizeof *lacks; i++)
        if (is_about(call, lacks[i].name))
            return refuse(&call->refusal, lacks[i].error, "The bucket has no such setting.");
    return true;
}

bool
put_setting(struct call *call)
{
    char text[SETTING_BYTES_MAX + 1] = "";
    struct policy policy = { .bucket = view_of(call->bucket.name), .key = "" };

    upload_read(call->body, 0, text, SETTING_BYTES_MAX);
    if (strlen(text) != upload_size(call->body))
        return refuse(&call->refusal, S3_INVALID_REQUEST,
            "A setting is a text of at most %d bytes.", SETTING_BYTES_MAX);
    call->reply.status = is_about(call, "policy") ? 204 : 200;
    return bucket_exists(call, &call->bucket) &&
        (is_about(call, "policy") ? policy_read(&policy, text, &call->refusal)
                                  : cors_read(text, NULL, NULL, &call->refusal)) &&
        settings_change(call, call->operation->resource, text);
}

bool
delete_setting(struct call *call)
{
    call->reply.status = 204;
    return bucket_exists(call, &call->bucket) &&
        settings_change(call, call->operation->resource, NULL);
}

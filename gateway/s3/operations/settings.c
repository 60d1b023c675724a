/*
 * settings - the operations that get, put and delete a setting of a bucket.
 */

#include "gateway/s3/objects/settings.h"
#include "base/cleanup.h"
#include "gateway/s3/objects/bucket_id.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/wire/lifecycle.h"
#include "gateway/s3/wire/rules.h"

#include <sys/eventfd.h>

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
        { "encryption", S3_NO_ENCRYPTION }, { "object-lock", S3_NO_LOCK },
        { "ownershipControls", S3_NO_OWNERSHIP }, { "publicAccessBlock", S3_NO_BLOCK },
        { "replication", S3_NO_REPLICATION }, { "tagging", S3_NO_TAGS },
        { "website", S3_NO_WEBSITE } };

    if (!settings_load_own(call))
        return false;
    bytes_add_text(&call->reply.body, settings_get(call, call->operation->resource));
    call->reply.type = memory_print("application/%s", is_about(call, "policy") ? "json" : "xml");
    for (size_t i = 0; call->reply.body.length == 0 && i < sizeof lacks / sizeof *lacks; i++)
        if (is_about(call, lacks[i].name))
            return refuse(&call->refusal, lacks[i].error, "The bucket has no such setting.");
    return true;
}

/* Read the body into a buffer of zeros. */
static bool
read_text(struct call *call, char text[static SETTING_BYTES_MAX + 1])
{
    upload_read(call->body, 0, text, SETTING_BYTES_MAX);
    return strlen(text) == upload_size(call->body) ||
        refuse(&call->refusal, S3_INVALID_REQUEST, "A setting is a text of at most %d bytes.",
            SETTING_BYTES_MAX);
}

bool
put_setting(struct call *call)
{
    char text[SETTING_BYTES_MAX + 1] = "";
    struct policy policy = { .bucket = view_of(call->bucket.name), .key = "" };

    if (!read_text(call, text))
        return false;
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

/* ---- lifecycle rules ------------------------------------------------------------------------- */

/* knarr has no transitions, but Terraform waits until it reads back what it has sent. */
static constexpr char TRANSITION_HEADER[] = "x-amz-transition-default-minimum-object-size";
static constexpr char TRANSITION_DEFAULT[] = "all_storage_classes_128K";

bool
get_lifecycle(struct call *call)
{
    if (!settings_load_own(call))
        return false;
    const char *text = lifecycle_in_force(call);

    if (!text || !*text)
        return text && refuse(&call->refusal, S3_NO_LIFECYCLE, "The bucket has no such setting.");
    bytes_add_text(&call->reply.body, text);
    call->reply.type = memory_print("application/xml");
    reply_header(call, TRANSITION_HEADER, view_of(settings_get(call, "transition")));
    return true;
}

bool
put_lifecycle(struct call *call)
{
    const char *given = call_header(call, TRANSITION_HEADER);
    const char *transition = given && *given ? given : TRANSITION_DEFAULT;
    [[gnu::cleanup(lifecycle_fini)]] struct lifecycle rules = {};
    char text[SETTING_BYTES_MAX + 1] = "";

    if (call->bucket.is_mapped)
        return refuse(&call->refusal, S3_NOT_IMPLEMENTED,
            "The bucket stands for %s, whose files do not expire. Use a bucket that is not in "
            "s3_api.buckets.",
            call->bucket.uri);
    if (!read_text(call, text) || !bucket_exists(call, &call->bucket) ||
        !lifecycle_read(&rules, text, &call->refusal))
        return false;
    AUTO_FREE char *id = bucket_id_assign(call);

    if (!id)
        return false;
    json_auto_t *more = json_pack("{s:s, s:s}", "bucket_id", id, "transition", transition);

    reply_header(call, TRANSITION_HEADER, view_of(transition));
    const bool is_done = settings_change_with(call, "lifecycle", text, more);

    eventfd_write(call->service->new_rules, 1); /* a missed quorum has stored them, too */
    return is_done;
}

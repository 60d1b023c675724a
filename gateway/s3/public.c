#include "gateway/s3/public.h"

#include "gateway/request/exchange.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/wire/rules.h"
#include "gateway/wire/framing.h"

/*
 * Return true for a read without options or a body.  With response-content-type, a foreign link
 * could turn a picture into a page.
 */
static bool
is_simple_read(const struct call *call)
{
    for (size_t i = 0; i < call->head.target->count; i++)
        if (view_begins(view_of(call->head.target->parameters[i].name), "response-"))
            return false;
    return !call_header(call, "x-knarr-min-seq") && !call_header(call, "x-knarr-consistency") &&
        !framing_has_body(call->request->exchange->connection);
}

static bool
is_allowed(const struct call *call)
{
    bool (*const run)(struct call *) = call->refusal.error ? NULL : call->operation->run;

    if (run == get_bucket_location)
        return call->rights & MAY_LOCATE;
    if (run == list_objects || run == head_bucket)
        return call->rights & MAY_LIST;
    return run == get_object; /* which checks the object's ACL */
}

bool
public_admit(struct call *call, struct view bucket)
{
    static char all[] = "*", *all_buckets[] = { all, NULL };
    struct policy policy = { .bucket = bucket,
        .key = *call->key ? call->key : call_query(call, "prefix") };

    if (*settings_get(call, "policy"))
        policy_read(&policy, settings_get(call, "policy"), &(struct refusal){});
    call->rights = policy.rights | (*settings_get(call, "acl") ? MAY_LIST : 0);
    call->anyone = (struct conf_s3_key){ .account = view_dup(view_of(settings_get(call, "owner"))),
        .buckets = all_buckets,
        .is_read_only = true };
    call->access = &call->anyone;
    call->signature.payload = EMPTY_HASH;
    if (!is_allowed(call) || !is_simple_read(call) ||
        !bucket_root_init(call, &call->bucket, bucket) ||
        strcmp(settings_get(call, "uri"), call->bucket.uri) != 0)
        return call_refuse_anonymous(call);
    return true;
}

bool
public_may_show(const struct call *call, const char *key)
{
    return call->access != &call->anyone ||
        (call->rights & MAY_LIST && view_begins(view_of(key), call_query(call, "prefix")));
}

/*
 * public - clients without a key, and the two ACLs.  As at Amazon, "public-read" opens the listing
 * of a bucket, or the content of an object.  The ACL of an object is an attribute of its file.
 */

#include "base/attributes.h"
#include "gateway/request/exchange.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/wire/rules.h"
#include "gateway/wire/framing.h"

#include <strings.h>

#define PUBLIC "public-read"
#define ALL_USERS "http://acs.amazonaws.com/groups/global/AllUsers"
#define GRANT "AccessControlPolicy/AccessControlList/Grant"
#define GRANTEE "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type="

/*
 * Refuse a call without a key.  All reasons have the same text, so that the client learns no names.
 */
static bool
refuse_anonymous(struct call *call)
{
    return refuse(&call->refusal, S3_ACCESS_DENIED,
        "The request has no signature, and is not a plain read of public data. Use an access key.");
}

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
    return run == get_object; /* public_may_read() decides later */
}

bool
public_admit(struct call *call, struct view bucket)
{
    static char all[] = "*", *all_buckets[] = { all, NULL };
    struct policy policy = { .bucket = bucket, .key = call->key };

    if (*settings_get(call, "policy"))
        policy_read(&policy, settings_get(call, "policy"), &(struct refusal){ S3_NO_ERROR });
    call->rights = policy.rights | (*settings_get(call, "acl") ? MAY_LIST : 0);
    call->anyone = (struct conf_s3_key){ .account = view_dup(view_of(settings_get(call, "owner"))),
        .buckets = all_buckets,
        .is_read_only = true };
    call->access = &call->anyone;
    call->signature.payload = EMPTY_HASH;
    if (!is_allowed(call) || !is_simple_read(call) ||
        !bucket_root_init(call, &call->bucket, bucket) ||
        strcmp(settings_get(call, "uri"), call->bucket.uri) != 0)
        return refuse_anonymous(call);
    return true;
}

bool
public_may_read(struct call *call, const struct object *object)
{
    return call->access != &call->anyone || call->rights & MAY_READ ||
        view_is(attributes_get(object->attributes, ACL_ATTRIBUTE), PUBLIC) ||
        refuse_anonymous(call);
}

enum s3_error
public_hide(struct call *call)
{
    const int status = s3_error_status(call->refusal.error);

    if (call->access == &call->anyone && status == 404 && !(call->rights & (MAY_READ | MAY_LIST)))
        refuse_anonymous(call);
    return call->refusal.error;
}

/* ---- ACLs ------------------------------------------------------------------------------------- */

bool
acl_is_public(const struct call *call)
{
    const char *acl = call_header(call, "x-amz-acl");

    return acl && strcasecmp(acl, PUBLIC) == 0;
}

/*
 * Record the account as the owner of the bucket's name.  Only then can a client without a key find
 * a public object.
 */
static bool
claim_bucket_name(struct call *call)
{
    return settings_load_own(call) &&
        (*settings_get(call, "owner") || settings_change(call, "owner", call->access->account));
}

bool
acl_add(struct call *call, char *attributes)
{
    return metadata_set(call, attributes, ACL_ATTRIBUTE,
               view_of(acl_is_public(call) ? PUBLIC : "")) &&
        (!acl_is_public(call) || claim_bucket_name(call));
}

bool
acl_of_created_bucket(struct call *call, bool is_new)
{
    if (is_new || !call_header(call, "x-amz-acl"))
        return !acl_is_public(call) || settings_change(call, "acl", PUBLIC);
    return settings_load_own(call) &&
        (acl_is_public(call) == (*settings_get(call, "acl") != '\0') ||
            refuse(&call->refusal, S3_BUCKET_OWNED,
                "The bucket exists with another ACL. Use PutBucketAcl."));
}

bool
get_acl(struct call *call)
{
    struct bytes *document = &call->reply.body;
    struct object object = { .exists = false };
    const bool exists = *call->key ? object_require(call, &call->bucket, call->key, &object)
                                   : settings_load_own(call);

    document_begin(document, "AccessControlPolicy");
    document_owner(document, "Owner", call->access->account);
    document_open(document, "AccessControlList");
    if (view_is(*call->key ? attributes_get(object.attributes, ACL_ATTRIBUTE)
                           : view_of(settings_get(call, "acl")),
            PUBLIC))
        bytes_add_text(document,
            GRANTEE "\"Group\"><URI>" ALL_USERS
                    "</URI></Grantee><Permission>READ</Permission></Grant>");
    bytes_add_text(document, GRANTEE "\"CanonicalUser\">");
    document_text(document, "ID", call->access->account);
    document_text(document, "DisplayName", call->access->account);
    bytes_add_text(document,
        "</Grantee><Permission>FULL_CONTROL</Permission></Grant></AccessControlList>");
    document_close(document, "AccessControlPolicy");
    object_fini(&object);
    return exists;
}

enum { OWNER = 1, ANYONE = 2, CONTROLS = 4, READS = 8, OTHER = 16 };

struct grants {
    const char *account;
    int parts; /* of the grant that is being read */
    int all;
};

static void
on_grant(void *context, const char *path, char *text)
{
    struct grants *self = context;

    if (strcmp(path, GRANT "/Grantee/ID") == 0)
        self->parts |= strcmp(text, self->account) == 0 ? OWNER : OTHER;
    if (strcmp(path, GRANT "/Grantee/URI") == 0)
        self->parts |= strcmp(text, ALL_USERS) == 0 ? ANYONE : OTHER;
    if (strcmp(path, GRANT "/Permission") == 0)
        self->parts |= strcmp(text, "READ") == 0 ? READS
            : strcmp(text, "FULL_CONTROL") == 0  ? CONTROLS
                                                 : OTHER;
    if (strcmp(path, GRANT) != 0)
        return;
    self->all |= self->parts == (OWNER | CONTROLS) ? OWNER
        : self->parts == (ANYONE | READS)          ? ANYONE
                                                   : OTHER;
    self->parts = 0;
}

/* Set the ACL of a bucket or an object. dispatch.c has checked the value of x-amz-acl. */
bool
put_acl(struct call *call)
{
    struct grants grants = { call->access->account, 0,
        !call_header(call, "x-amz-acl") ? 0
            : acl_is_public(call)       ? OWNER | ANYONE
                                        : OWNER };

    grants.all |= grants.all && upload_size(call->body) > 0 ? OTHER : 0;
    if (!bucket_exists(call, &call->bucket) ||
        (!grants.all && !call_read_xml(call, on_grant, &grants)))
        return false;
    if ((grants.all & ~ANYONE) != OWNER)
        return refuse(&call->refusal, S3_ACL_NOT_SUPPORTED,
            "The only ACLs are 'private' and '" PUBLIC "', either as a header or as grants.");
    if (!*call->key)
        return settings_change(call, "acl", grants.all & ANYONE ? PUBLIC : NULL);
    return (!(grants.all & ANYONE) || claim_bucket_name(call)) &&
        object_set_attribute(call, ACL_ATTRIBUTE, view_of(grants.all & ANYONE ? PUBLIC : ""));
}

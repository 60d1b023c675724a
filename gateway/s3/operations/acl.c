/*
 * acl - the two ACLs.  As at Amazon, "public-read" opens the listing of a bucket, or the content of
 * an object.  The ACL of an object is an attribute of its file.
 */

#include "base/attributes.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/operations.h"

#define ALL_USERS "http://acs.amazonaws.com/groups/global/AllUsers"
#define GRANT "AccessControlPolicy/AccessControlList/Grant"
#define GRANTEE "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type="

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
            PUBLIC_ACL))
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
            "The only ACLs are 'private' and '" PUBLIC_ACL "', either as a header or as grants.");
    if (!*call->key)
        return settings_change(call, "acl", grants.all & ANYONE ? PUBLIC_ACL : NULL);
    return (!(grants.all & ANYONE) || settings_claim_name(call)) &&
        object_set_attribute(call, ACL_ATTRIBUTE, view_of(grants.all & ANYONE ? PUBLIC_ACL : ""));
}

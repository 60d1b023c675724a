#include "gateway/s3/dispatch.h"

#include "gateway/s3/operations/operations.h"
#include "gateway/wire/text.h"

#include <strings.h>

const struct operation operations[] = {
#define OPERATION(names, method, level, resource, function, flags) \
    { names, method, level, resource, function, flags },
#include "gateway/s3/operations/operations.def"
};

const char *const operation_names[] = {
#define OPERATION(names, ...) names,
#include "gateway/s3/operations/operations.def"
};

/* The sub-resources of S3 that can be read, and have no row. */
static const char unsupported_resources[] =
    "abac analytics annotation intelligent-tiering inventory legal-hold "
    "metadataConfiguration metadataTable metrics retention session torrent";

static const char read_parameters[] =
    "bucket-region continuation-token delimiter encoding-type fetch-owner key-marker list-type "
    "marker max-* part-number-marker partNumber prefix start-after upload-id-marker "
    "version-id-marker";

/* For every operation. Some SDKs copy the standard headers into a link. */
static const char common_parameters[] =
    "AWSAccessKeyId Expires Signature versionId response-* cache-control content-disposition "
    "content-encoding content-language content-length content-md5 content-type";

#define AMZ "x-amz-"

/* Without the prefix AMZ. knarr obeys these headers, or the headers do not affect stored data. */
static const char known_headers[] =
    "content-sha256 date algorithm credential expires security-token signature signedheaders "
    "checksum-* decoded-content-length mp-object-size sdk-* trailer "
    "meta-* metadata-directive object-annotation-directive tagging "
    "copy-source copy-source-if-* copy-source-range if-match-last-modified-time if-match-size "
    "api-version bypass-governance-retention cf-id confirm-remove-self-bucket-access "
    "expected-bucket-owner mfa request-payer source-expected-bucket-owner te user-agent";

/* At other services, these headers make a PUT a partial write, a copy, or another method. */
static const char foreign_headers[] =
    "content-range range x-http-method* x-method-override x-copy-from x-cos-copy-source "
    "x-goog-copy-source x-ms-copy-source x-obs-copy-source x-oss-copy-source";

/* Storing an object without a requested feature would be a lie. */
static const struct {
    const char *prefix;
    const char *harmless[4]; /* values */
    enum s3_error error;
} features[] = {
    { "x-amz-acl", { "private", "public-read", "bucket-owner-full-control" },
        S3_ACL_NOT_SUPPORTED },
    { "x-amz-grant-", { NULL }, S3_ACL_NOT_SUPPORTED },
    { "x-amz-storage-class", { "STANDARD", "REDUCED_REDUNDANCY" }, S3_INVALID_STORAGE_CLASS },
    { "x-amz-server-side-encryption", { NULL }, S3_NOT_IMPLEMENTED },
    { "x-amz-copy-source-server-side-encryption", { NULL }, S3_NOT_IMPLEMENTED },
    { "x-amz-object-lock-", { NULL }, S3_NOT_IMPLEMENTED },
    { "x-amz-bucket-object-lock-enabled", { "false" }, S3_NOT_IMPLEMENTED },
    { "x-amz-tagging-directive", { "COPY", "REPLACE" }, S3_INVALID_ARGUMENT },
    { "x-amz-object-ownership", { "ObjectWriter", "BucketOwnerPreferred" }, S3_NOT_IMPLEMENTED },
    { "x-amz-bucket-namespace", { "global" }, S3_NOT_IMPLEMENTED },
    { "x-amz-website-redirect-location", { NULL }, S3_NOT_IMPLEMENTED },
    { "x-amz-if-match-initiated-time", { NULL }, S3_NOT_IMPLEMENTED },
    { "x-amz-transition-default-minimum-object-size",
        { "all_storage_classes_128K", "varies_by_storage_class" }, S3_INVALID_ARGUMENT },
};

static bool
has_prefix(const char *name, const char *prefix)
{
    return strncasecmp(name, prefix, strlen(prefix)) == 0;
}

/* Like is_among(), but ignores case. A word that ends with a star is a prefix. */
static bool
is_listed(const char *name, const char *words)
{
    for (const char *word = words; *word; word += strspn(word, " ")) {
        const size_t length = strcspn(word, " *");
        const bool is_prefix = word[length] == '*';

        if (strncasecmp(name, word, length) == 0 && (is_prefix || !name[length]))
            return true;
        word += length + is_prefix;
    }
    return false;
}

/* ---- parameters ------------------------------------------------------------------------------ */

/*
 * Return true if every operation may have the parameter.  S3 leaves the prefix "x-" to its users,
 * for access logs. check_header() decides about AMZ.
 */
static bool
is_common(const char *parameter)
{
    return has_prefix(parameter, "x-") || is_listed(parameter, common_parameters);
}

/* Return true if the parameter may select an operation, known or not. */
static bool
is_resource(const struct head *head, const struct parameter *parameter)
{
    const char *name = parameter->name;

    if (is_common(name))
        return false;
    if (!is_among(head->method, "GET HEAD"))
        return strcmp(name, "partNumber") != 0;
    for (size_t i = 0; i < OPERATIONS; i++)
        if (operations[i].resource && strcmp(operations[i].resource, name) == 0)
            return true;
    if (is_among(name, unsupported_resources))
        return true;
    /* An SDK signs in a header, and gives a sub-resource no value. */
    return head_header(head, "authorization") && !*parameter->value &&
        !is_listed(name, read_parameters);
}

/* Return the request's first sub-resource, except `known`; or NULL. */
static const char *
find_resource(const struct head *head, const char *known)
{
    for (size_t i = 0; i < head->target->count; i++) {
        const struct parameter *parameter = &head->target->parameters[i];

        if (is_resource(head, parameter) && !(known && strcmp(parameter->name, known) == 0))
            return parameter->name;
    }
    return NULL;
}

static bool
refuse_unknown(struct call *call, const char *kind, const char *name)
{
    return refuse(&call->refusal, S3_NOT_IMPLEMENTED,
        "knarr has no such operation with the %s '%.80s'. Nothing was changed.", kind, name);
}

static bool
check_parameters(struct call *call)
{
    const struct operation *operation = call->operation;
    const char *second = find_resource(&call->head, operation->resource);
    const char *id = head_query(&call->head, "x-id"), *version = call_query(call, "versionId");
    const bool is_part = operation->run == upload_part || operation->run == copy_part;

    if (second)
        return refuse_unknown(call, "parameter", second);
    if (id && !is_among(id, operation->names))
        return refuse_unknown(call, "x-id", id);
    /* In a link of version 2, "partNumber=1%26uploadId=X" has the signature of a part's link. */
    if (operation->flags & WRITES && !is_part && head_query(&call->head, "partNumber"))
        return refuse(&call->refusal, S3_INVALID_ARGUMENT,
            "partNumber needs a PUT with an uploadId.");
    if (*version && strcmp(version, "null") != 0)
        return refuse(&call->refusal, S3_INVALID_ARGUMENT, "Objects have only the version 'null'.");
    return true;
}

/* ---- the headers of a change ----------------------------------------------------------------- */

static bool
is_known_header(const struct operation *operation, const char *name)
{
    if (!has_prefix(name, AMZ))
        return !(operation->flags & (HAS_CONTENT | COPIES) && is_listed(name, foreign_headers));
    if (has_prefix(name, AMZ "copy-source-range"))
        return operation->run == copy_part;
    if (has_prefix(name, AMZ "copy-source") && operation->flags & HAS_CONTENT)
        return false; /* the empty body of a copy would replace the object */
    return is_listed(name + strlen(AMZ), known_headers);
}

/* Return the algorithm or the header of the checksum that a header has or announces; or NULL. */
static const char *
named_checksum(const struct parameter *header)
{
    const char *name = header->name;

    if (is_listed(name, AMZ "checksum-algorithm " AMZ "sdk-checksum-algorithm"))
        return *header->value ? header->value : nullptr;
    if (is_listed(name, AMZ "trailer")) /* payload.c refuses a list */
        return strchr(header->value, ',') ? nullptr : header->value;
    if (is_listed(name, AMZ "checksum-mode " AMZ "checksum-type"))
        return nullptr;
    return has_prefix(name, CHECKSUM_HEADER) ? name : nullptr;
}

static bool
check_header(struct call *call, const struct parameter *header)
{
    const char *checksum = named_checksum(header);

    if (checksum && !checksum_is_known(checksum, &call->refusal))
        return false;
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        const char *const *harmless = features[i].harmless;

        if (!has_prefix(header->name, features[i].prefix))
            continue;
        while (*harmless && strcasecmp(*harmless, header->value) != 0)
            harmless++;
        if (*harmless || !*header->value)
            return true;
        return refuse(&call->refusal, features[i].error,
            "knarr does not support this value of the header %.80s. Leave the header out.",
            header->name);
    }
    return is_known_header(call->operation, header->name) ||
        refuse_unknown(call, "header", header->name);
}

/* Check the headers and the parameters: a link has its headers in the query. */
static bool
check_headers(struct call *call)
{
    const struct target *target = call->head.target;
    struct parameter header = { NULL, NULL };

    while (head_next(&call->head, &header))
        if (!check_header(call, &header))
            return false;
    for (size_t i = 0; i < target->count; i++)
        if (!check_header(call, &target->parameters[i]))
            return false;
    return true;
}

/* ---- the row --------------------------------------------------------------------------------- */

static enum level
level_of(const struct call *call, bool has_bucket)
{
    return *call->key ? OBJECT : has_bucket ? BUCKET : SERVICE;
}

const struct operation *
dispatch_find(const struct call *call, bool has_bucket)
{
    const struct head *head = &call->head;
    const enum level level = level_of(call, has_bucket);
    const char *resource = find_resource(head, NULL);

    for (const struct operation *row = operations; row < operations + OPERATIONS; row++) {
        if (row->level != level || strcmp(row->method, head->method) != 0)
            continue;
        if (row->flags & COPIES && !head_header(head, AMZ "copy-source"))
            continue;
        if (strcmp(row->resource ? row->resource : "", resource ? resource : "") == 0)
            return row;
    }
    return NULL;
}

bool
dispatch_is_form(const struct call *call)
{
    return strcmp(call->head.method, "POST") == 0 && !*call->key &&
        !find_resource(&call->head, NULL);
}

bool
dispatch(struct call *call, bool has_bucket)
{
    static const char *const levels[] = { "the service", "a bucket", "an object" };
    const char *resource = find_resource(&call->head, NULL), *method = call->head.method;

    call->operation = call->requested;
    if (!call->operation)
        return refuse(&call->refusal,
            resource || strcmp(method, "POST") == 0 ? S3_NOT_IMPLEMENTED : S3_METHOD_NOT_ALLOWED,
            "knarr has no operation %s%s%.80s for %s.", method, resource ? " ?" : "",
            resource ? resource : "", levels[level_of(call, has_bucket)]);
    return check_parameters(call) && (!(call->operation->flags & WRITES) || check_headers(call));
}

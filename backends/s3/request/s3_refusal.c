/*
 * s3_refusal - interprets error responses.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/bucket/xml.h"
#include "base/clock.h"
#include "base/names/utf8.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

enum { SKEW_MAX_S = 240 }; /* services allow 15 minutes */

/* The first matching row applies: by the service's error code, or else by the status. */
static const struct meaning {
    const char *code;
    int status;
    enum outcome outcome;
    enum cause cause;
    unsigned how;
} meanings[] = {
    { "NoSuchKey", 0, REFUSED, CAUSE_NOT_FOUND, 0 },
    { "NoSuchUpload", 0, RETRY, CAUSE_CONFLICT, 0 },
    { "NoSuchBucket", 0, RETRY, CAUSE_CONFIG, 0 },
    { "InvalidBucketName", 0, RETRY, CAUSE_CONFIG, 0 },
    { "SlowDown", 0, RETRY, CAUSE_BUSY, RETRIABLE | THROTTLED },
    { "ExpiredToken", 0, RETRY, CAUSE_PERMISSION_DENIED, EXPIRED },
    { "TokenRefreshRequired", 0, RETRY, CAUSE_PERMISSION_DENIED, EXPIRED },
    { "RequestTimeTooSkewed", 0, RETRY, CAUSE_CONFIG, SKEWED },
    { "AuthorizationHeaderMalformed", 0, RETRY, CAUSE_CONFIG, NAMES_REGION },
    { "PermanentRedirect", 0, RETRY, CAUSE_CONFIG, NAMES_REGION },
    { "TemporaryRedirect", 0, RETRY, CAUSE_CONFIG, RETRIABLE },
    { "QuotaExceeded", 0, RETRY, CAUSE_NO_SPACE, 0 },
    { "EntityTooLarge", 0, REFUSED, CAUSE_TOO_LARGE, 0 },
    { "KeyTooLongError", 0, REFUSED, CAUSE_INVALID_PATH, 0 },
    { "InvalidObjectName", 0, REFUSED, CAUSE_INVALID_PATH, 0 },
    { "XMinioInvalidObjectName", 0, REFUSED, CAUSE_INVALID_PATH, 0 },
    { "NotImplemented", 0, REFUSED, CAUSE_UNSUPPORTED, 0 },
    { "InvalidObjectState", 0, REFUSED, CAUSE_ARCHIVED, 0 },
    { "ObjectNotInActiveTierError", 0, REFUSED, CAUSE_ARCHIVED, 0 },
    { "BadDigest", 0, RETRY, CAUSE_DAMAGED, RETRIABLE },
    { "XAmzContentSHA256Mismatch", 0, RETRY, CAUSE_DAMAGED, RETRIABLE },
    { "RequestTimeout", 0, RETRY, CAUSE_TIMEOUT, RETRIABLE },
    { "OperationAborted", 0, RETRY, CAUSE_CONFLICT, RETRIABLE },
    { "ConditionalRequestConflict", 0, RETRY, CAUSE_CONFLICT, RETRIABLE },
    { NULL, 404, REFUSED, CAUSE_NOT_FOUND, 0 },
    { NULL, 409, RETRY, CAUSE_CONFLICT, RETRIABLE },
    { NULL, 412, REFUSED, CAUSE_CONFLICT, 0 },
    { NULL, 413, REFUSED, CAUSE_TOO_LARGE, 0 },
    { NULL, 416, REFUSED, CAUSE_INVALID_ARGUMENT, 0 },
    { NULL, 429, RETRY, CAUSE_BUSY, RETRIABLE | THROTTLED },
    { NULL, 503, RETRY, CAUSE_BUSY, RETRIABLE | THROTTLED },
    { NULL, 501, REFUSED, CAUSE_UNSUPPORTED, 0 },
    { NULL, 301, RETRY, CAUSE_CONFIG, NAMES_REGION },
    { NULL, 400, REFUSED, CAUSE_INVALID_ARGUMENT, NAMES_REGION },
    { NULL, 401, RETRY, CAUSE_PERMISSION_DENIED, 0 },
    { NULL, 403, RETRY, CAUSE_PERMISSION_DENIED, SKEWED | NAMES_REGION },
    { NULL, 0, RETRY, CAUSE_IO, RETRIABLE },
};

/* Garage says that a bucket has no lifecycle rules with a 404 that has no body. */
static bool
is_empty_answer_about_rules(const struct s3_request *request)
{
    return request->query && strcmp(request->query, "lifecycle=") == 0 &&
        s3_response_body(request).length == 0;
}

/*
 * Return the status for the table above. As a rule, a 404 without an error code comes from a proxy,
 * and not from the service. But the answer to a HEAD never has a code. A HEAD consists only of
 * credentials and an address, so a 400 for a HEAD means that one of these is wrong.
 */
static int
status_of(const struct s3_request *request, const char *code)
{
    const int status = request->http.status;

    if (*code)
        return status;
    if (request->method == HTTP_HEAD)
        return status == 400 ? 403 : status;
    return status == 404 && !is_empty_answer_about_rules(request) ? 502 : status;
}

static const struct meaning *
meaning_of(const struct s3_request *request, const char *code)
{
    const int status = status_of(request, code);
    const struct meaning *row = meanings;

    while (row->code ? strcmp(row->code, code) != 0 : row->status != 0 && row->status != status)
        row++;
    return row;
}

struct answer {
    struct refusal *refusal;
    const char *success_element;
    bool is_confirmed;
};

static void
on_element(void *context, const char *path, char *text)
{
    struct answer *answer = context;
    struct refusal *refusal = answer->refusal;

    utf8_make_printable(text);
    if (answer->success_element && fnmatch(answer->success_element, path, FNM_PATHNAME) == 0)
        answer->is_confirmed = true;
    else if (strcmp(path, "Error/Code") == 0)
        snprintf(refusal->code, sizeof refusal->code, "%s", text);
    else if (strcmp(path, "Error/Message") == 0)
        snprintf(refusal->message, sizeof refusal->message, "%s", text);
    else if (strcmp(path, "Error/Region") == 0)
        snprintf(refusal->region, sizeof refusal->region, "%s", text);
}

/*
 * Return true if the response describes no object. A proxy that responds instead of the service
 * sends neither an ETag nor a request id. The ETag alone is not enough: some services have no ETag
 * for a copied object.
 */
static bool
is_no_object(const struct s3_request *request)
{
    const bool reads_object = s3_request_is_read(request) && request->key && !request->query;

    return reads_object && !http_header(&request->http, "ETag") &&
        !http_header(&request->http, "x-amz-request-id");
}

bool
refusal_read(const struct s3_request *request, struct refusal *refusal)
{
    struct answer answer = { .refusal = refusal, .success_element = request->success_element };
    const bool is_success = request->http.status / 100 == 2;
    const char *region = http_header(&request->http, "x-amz-bucket-region");
    bool is_whole;

    memset(refusal, 0, sizeof *refusal);
    if (is_success && is_no_object(request)) {
        snprintf(refusal->message, sizeof refusal->message, "it does not say which object that is");
        refusal->how = meaning_of(request, "")->how;
        return true;
    }
    if (is_success && (request->http.into || request->method == HTTP_GET))
        return false;
    is_whole = xml_read(s3_response_body(request), on_element, &answer);
    if (region && !*refusal->region)
        snprintf(refusal->region, sizeof refusal->region, "%s", region);
    if (is_success && !*refusal->code) {
        if (request->success_element
                ? is_whole && answer.is_confirmed
                : request->method != HTTP_PUT || http_header(&request->http, "ETag"))
            return false;
        snprintf(refusal->message, sizeof refusal->message, "it does not say that this was done");
    }
    refusal->how = meaning_of(request, refusal->code)->how;
    return true;
}

bool
refusal_has_known_code(const struct s3_request *request)
{
    struct refusal refusal;

    return refusal_read(request, &refusal) && meaning_of(request, refusal.code)->code;
}

void
refusal_add_other(const struct s3_request *request, const struct s3_request *other,
    struct report *report)
{
    const size_t length = strlen(report->text);
    struct refusal first, second;

    refusal_read(request, &first);
    refusal_read(other, &second);
    if (*first.code && *second.code && strcmp(first.code, second.code) != 0)
        snprintf(report->text + length, sizeof report->text - length,
            "; with the bucket in the host name, it answers %d %s%s%s", other->http.status,
            second.code, *second.message ? ": " : "", second.message);
}

bool
refusal_sets_clock(struct backend *self, const struct s3_request *request)
{
    const char *date = http_header(&request->http, "Date");
    const int64_t there = date ? http_date(date) : -1;
    const int64_t here = (int64_t) (clock_wall_ns() / 1000000000) + self->skew_s;
    const int64_t skew = there - here;

    if (request->skew_s != self->skew_s)
        return true; /* another response has corrected the clock since the signing */
    if (there < 0 || (skew < SKEW_MAX_S && skew > -SKEW_MAX_S))
        return false;
    self->skew_s += skew;
    return true;
}

/* Name the archived object. For a copy, that object is the source. */
static enum outcome
report_archived(const struct backend *self, const struct s3_request *request, struct report *report)
{
    const char *key = request->key ? request->key : self->bucket->name;

    for (size_t i = 0; i < request->header_count; i++)
        if (strcmp(request->headers[i].name, "x-amz-copy-source") == 0)
            key = request->headers[i].value + strlen(self->bucket->name) + 2;
    return report_set(report, REFUSED, CAUSE_ARCHIVED,
        "%s: the object %.200s is archived. Retrieve the object with the service's RestoreObject, "
        "then try again",
        self->name, key);
}

enum outcome
refusal_report(const struct backend *self, const struct s3_request *request,
    const struct refusal *refusal, struct report *report)
{
    const struct meaning *meaning = meaning_of(request, refusal->code);

    /* The next attempt of a backup has fewer attributes: see s3_attributes.c. */
    if (strcmp(refusal->code, "MetadataTooLarge") == 0 && !self->is_primary) {
        self->bucket->limits_metadata = true;
        return report_set(report, RETRY, CAUSE_BUSY,
            "%s: %.80s has no space for the attributes of %.200s", self->name, self->bucket->server,
            request->key);
    }
    if (meaning->cause == CAUSE_ARCHIVED)
        return report_archived(self, request, report);
    if (request->http.status == 413)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%s: %.80s answers 413 to %zu bytes for %.80s: the service, or a proxy in front of it, "
            "must accept requests as large as part_bytes",
            self->name, self->bucket->server, request->body.length,
            request->key ? request->key : self->bucket->name);
    if ((meaning->how & NAMES_REGION) && *refusal->region &&
        strcmp(refusal->region, self->bucket->region) != 0)
        return report_set(report, RETRY, CAUSE_CONFIG,
            "%s: the bucket %s is in the region \"%s\", and the configuration says \"%s\"",
            self->name, self->bucket->name, refusal->region, self->bucket->region);
    return report_set(report, meaning->outcome, meaning->cause,
        "%s: %.80s answers %d%s%s to %s %s%s%.120s", self->name, self->bucket->server,
        request->http.status, *refusal->code ? " " : "", refusal->code,
        http_methods[request->method],
        path_excerpt(request->key ? request->key : self->bucket->name).text,
        *refusal->message ? ": " : "", refusal->message);
}

/* ---- permissions ----------------------------------------------------------------------------- */

/*
 * Names the permission that a refused request needs. The service only reports that access is
 * denied.
 *
 * Source: "Actions, resources, and condition keys for Amazon S3", Service Authorization Reference.
 */

/* The first matching row applies; `part` is a substring of the request's query. */
static const struct right {
    enum http_method method;
    const char *part, *name;
} rights[] = {
    { HTTP_GET, "uploadId=", "s3:ListMultipartUploadParts" },
    { HTTP_GET, "uploads=", "s3:ListBucketMultipartUploads" },
    { HTTP_GET, "list-type=", "s3:ListBucket" },
    { HTTP_GET, "versions=", "s3:ListBucketVersions" },
    { HTTP_GET, "versioning=", "s3:GetBucketVersioning" },
    { HTTP_GET, "lifecycle=", "s3:GetLifecycleConfiguration" },
    { HTTP_GET, "object-lock=", "s3:GetBucketObjectLockConfiguration" },
    { HTTP_GET, "versionId=", "s3:GetObjectVersion" },
    { HTTP_HEAD, "versionId=", "s3:GetObjectVersion" },
    { HTTP_GET, "", "s3:GetObject" },
    { HTTP_HEAD, "", "s3:GetObject" },
    { HTTP_DELETE, "uploadId=", "s3:AbortMultipartUpload" },
    { HTTP_DELETE, "", "s3:DeleteObject" },
    { HTTP_POST, "delete=", "s3:DeleteObject" },
    { HTTP_POST, "", "s3:PutObject" },
    { HTTP_PUT, "", "s3:PutObject" },
};

void
refusal_add_permission(const struct s3_request *request, struct report *report)
{
    const size_t length = strlen(report->text);
    const struct right *row = rights;
    struct refusal refusal;

    refusal_read(request, &refusal);
    if (*refusal.code && strcmp(refusal.code, "AccessDenied") != 0)
        return;
    while (
        row->method != request->method || !strstr(request->query ? request->query : "", row->part))
        row++;
    snprintf(report->text + length, sizeof report->text - length, "; the keys need the right %s",
        row->name);
}

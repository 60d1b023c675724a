/*
 * Names the permission that a refused request needs. The service only reports that access is
 * denied.
 *
 * Source: "Actions, resources, and condition keys for Amazon S3", Service Authorization Reference.
 */
#include "backends/s3/s3_internal.h"

#include <stdio.h>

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
right_tell(const struct ask *ask, const struct refusal *refusal, struct report *report)
{
    const size_t length = strlen(report->text);
    const struct right *row = rights;

    /* A refused HEAD has no error code. */
    if (ask->http.status != 403 || (*refusal->code && strcmp(refusal->code, "AccessDenied") != 0))
        return;
    while (row->method != ask->method || !strstr(ask->query ? ask->query : "", row->part))
        row++;
    snprintf(report->text + length, sizeof report->text - length, "; the keys need the right %s",
        row->name);
}

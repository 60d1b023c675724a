#include "tests/sim/bucket/service.h"

#include "backends/s3/request/s3_sign.h"
#include "base/bucket/xml.h"
#include "tests/sim/checks/leak.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <time.h>

enum { SKEW_MAX_S = 900 };

/* ---- conditions ------------------------------------------------------------------------------ */

/* Return true if the ETag matches, with or without quotes. */
static bool
is_tag(const char *wanted, const struct object *object)
{
    wanted += strspn(wanted, "\"");
    return strcspn(wanted, "\"") == strlen(object->tag) &&
        strncmp(wanted, object->tag, strlen(object->tag)) == 0;
}

bool
service_refuses(const struct service_request *request, struct answer *answer)
{
    const struct object *there = objects_find(request->place, request->key);
    const char *same = service_request_header(request, "if-match");
    const bool is_new = service_request_header(request, "if-none-match");

    if ((!same && !is_new) || world->settings.conditions == CONDITIONS_IGNORED)
        return false;
    if (world->settings.conditions == CONDITIONS_REFUSED)
        answer_refuse(answer, 501, "NotImplemented");
    else if (same && !there && request->method != HTTP_DELETE)
        answer_refuse(answer, 404, "NoSuchKey");
    else if (same ? !there || !is_tag(same, there) : there != NULL)
        answer_refuse(answer, 412, "PreconditionFailed");
    else
        return false;
    return true;
}

/* ---- one object ------------------------------------------------------------------------------ */

void
service_label(struct object *object, const struct service_request *request)
{
    for (char **header = request->headers; *header; header++) {
        char *name = memory_copy(*header, strcspn(*header, ":"));

        if (strncmp(name, "x-amz-meta-", 11) == 0 || strcmp(name, "content-type") == 0)
            object_label(object, name, service_request_header(request, name));
        free(name);
    }
}

struct view
service_copy(struct view content)
{
    char *kept = arena_new(content.length + 1);

    if (content.length > 0)
        memcpy(kept, content.at, content.length);
    return (struct view){ kept, content.length };
}

static void
fill(struct object *object, struct view content)
{
    char tag[S3_MD5_BYTES];

    s3_md5(content, tag);
    snprintf(object->tag, sizeof object->tag, "%s", tag);
    object->content = content;
    object->made_ns = sim_date_ns();
}

static void
put(const struct service_request *request, struct answer *answer)
{
    const struct view body = { request->body.at, request->body.length };
    struct object *object;

    if (service_refuses(request, answer))
        return;
    leak_check(request->place, request->key, body);
    object = objects_make(request->place, request->key);
    fill(object, service_copy(body));
    service_label(object, request);
    answer_field(answer, "ETag", "\"%s\"", object->tag);
}

/*
 * Find the source of a copy.  The source is like "/b1/copy/a".  Our keys have no characters that a
 * URL escapes.
 */
const struct object *
service_source(const struct service_request *request, struct answer *answer)
{
    const char *bucket = service_request_header(request, "x-amz-copy-source") + 1;
    const char *same = service_request_header(request, "x-amz-copy-source-if-match");
    const struct object *source = objects_find(request->place, strchr(bucket, '/') + 1);

    if (!source)
        answer_refuse(answer, 404, "NoSuchKey");
    else if (same && !is_tag(same, source))
        answer_refuse(answer, 412, "PreconditionFailed");
    else
        return source;
    return NULL;
}

static void
copy(const struct service_request *request, struct answer *answer)
{
    const struct object *source = service_source(request, answer);
    const bool relabels = service_request_header(request, "x-amz-metadata-directive");
    struct object *made;

    if (!source)
        return;
    if (!relabels && strcmp(source->key, request->key) == 0) {
        answer_refuse(answer, 400, "InvalidRequest");
        return;
    }
    made = objects_make(request->place, request->key);
    fill(made, source->content);
    if (relabels)
        service_label(made, request);
    for (size_t i = 0; i < source->label_count && !relabels; i++)
        object_label(made, source->labels[i].name, source->labels[i].value);
    answer_text(answer, "<CopyObjectResult><ETag>\"%s\"</ETag></CopyObjectResult>", made->tag);
}

bool
range_take(const char *range, struct view *content)
{
    const uint64_t size = content->length;
    uint64_t first, last;

    sscanf(range, "bytes=%" SCNu64 "-%" SCNu64, &first, &last);
    if (first >= size)
        return false;
    last = last < size ? last : size - 1;
    *content = (struct view){ content->at + first, (size_t) (last - first + 1) };
    return true;
}

/* Return the present object, or the version that the request names; or NULL. */
static const struct object *
object_of(const struct service_request *request)
{
    char *id = service_request_value(request, "versionId");
    const struct object *object = id ? objects_find_version(request->place, request->key, id)
                                     : objects_find(request->place, request->key);

    free(id);
    return object;
}

static void
get(const struct service_request *request, struct answer *answer)
{
    const struct object *object = object_of(request);
    const char *range = service_request_header(request, "range");
    char date[DATE_BYTES];
    struct view content;

    if (!object) {
        answer_refuse(answer, 404, "NoSuchKey");
        return;
    }
    content = object->content;
    if (range && !range_take(range, &content)) {
        answer_refuse(answer, 416, "InvalidRange");
        return;
    }
    if (range) {
        const size_t first = (size_t) (content.at - object->content.at);

        answer->status = 206;
        answer_field(answer, "Content-Range", "bytes %zu-%zu/%zu", first,
            first + content.length - 1, object->content.length);
    }
    date_print(object->made_ns, DATE_HEADER, date);
    answer_field(answer, "ETag", "\"%s\"", object->tag);
    answer_field(answer, "Last-Modified", "%s", date);
    answer_field(answer, "Content-Length", "%zu", content.length);
    for (size_t i = 0; i < object->label_count; i++)
        answer_field(answer, object->labels[i].name, "%s", object->labels[i].value);
    bytes_add(&answer->body, content);
}

static void
delete_one(const struct service_request *request, struct answer *answer)
{
    if (service_refuses(request, answer))
        return;
    objects_remove(request->place, request->key);
    answer->status = 204;
}

/* ---- the bucket ------------------------------------------------------------------------------ */

static void
on_deleted_key(void *context, const char *path, char *text)
{
    const struct service_request *request = context;

    if (strcmp(path, "Delete/Object/Key") == 0)
        objects_remove(request->place, text);
}

static void
delete_many(const struct service_request *request, struct answer *answer)
{
    xml_read((struct view){ request->body.at, request->body.length }, on_deleted_key,
        (void *) (uintptr_t) request);
    answer_text(answer, "<DeleteResult></DeleteResult>");
}

static void
answer_of_bucket(const struct service_request *request, struct answer *answer)
{
    if (service_request_has(request, "delete"))
        delete_many(request, answer);
    else if (service_request_has(request, "uploads"))
        service_list_uploads(request, answer);
    else if (service_request_has(request, "lifecycle"))
        answer_refuse(answer, 404, "NoSuchLifecycleConfiguration");
    else if (service_request_has(request, "versioning"))
        answer_text(answer, "<VersioningConfiguration>%s</VersioningConfiguration>",
            world->settings.has_versioning ? "<Status>Enabled</Status>" : "");
    else
        service_list(request, answer);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Return the age by the service's clock, which is always correct. */
static int64_t
age_s(const struct service_request *request, const char *signed_at)
{
    struct tm parts = { 0 };

    strptime(signed_at, "%Y%m%dT%H%M%SZ", &parts);
    return (int64_t) (request->came_ns / 1000000000) - timegm(&parts);
}

static const char *
refusal(const struct service_request *request)
{
    const int64_t age = age_s(request, service_request_header(request, "x-amz-date"));

    return age > SKEW_MAX_S || age < -SKEW_MAX_S ? "RequestTimeTooSkewed" : NULL;
}

void
service_answer(const struct service_request *request, struct answer *answer)
{
    static void (*const verbs[HTTP_METHODS])(const struct service_request *, struct answer *) = {
        [HTTP_GET] = get,
        [HTTP_HEAD] = get,
        [HTTP_PUT] = put,
        [HTTP_DELETE] = delete_one,
    };
    const char *code = refusal(request);
    char date[DATE_BYTES];

    date_print(sim_date_ns(), DATE_HEADER, date);
    answer_field(answer, "Date", "%s", date);
    answer->status = 200;
    if (code)
        answer_refuse(answer, 403, code);
    else if (!request->key)
        answer_of_bucket(request, answer);
    else if (service_request_has(request, "uploads") || service_request_has(request, "uploadId"))
        service_uploads(request, answer);
    else if (service_request_header(request, "x-amz-copy-source"))
        copy(request, answer);
    else
        verbs[request->method](request, answer);
    if (world->settings.has_versioning && request->key && answer->status < 300 &&
        object_of(request))
        answer_field(answer, "x-amz-version-id", "%" PRIu64, object_of(request)->version_id);
}

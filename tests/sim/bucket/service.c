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
service_refuses(const struct asked *asked, struct answer *answer)
{
    const struct object *there = objects_find(asked->place, asked->key);
    const char *same = asked_header(asked, "if-match");
    const bool is_new = asked_header(asked, "if-none-match");

    if ((!same && !is_new) || world->settings.conditions == CONDITIONS_IGNORED)
        return false;
    if (world->settings.conditions == CONDITIONS_REFUSED)
        answer_refuse(answer, 501, "NotImplemented");
    else if (same && !there && asked->method != HTTP_DELETE)
        answer_refuse(answer, 404, "NoSuchKey");
    else if (same ? !there || !is_tag(same, there) : there != NULL)
        answer_refuse(answer, 412, "PreconditionFailed");
    else
        return false;
    return true;
}

/* ---- one object ------------------------------------------------------------------------------ */

void
service_label(struct object *object, const struct asked *asked)
{
    for (char **header = asked->headers; *header; header++) {
        char *name = memory_copy(*header, strcspn(*header, ":"));

        if (strncmp(name, "x-amz-meta-", 11) == 0 || strcmp(name, "content-type") == 0)
            object_label(object, name, asked_header(asked, name));
        free(name);
    }
}

struct view
service_keep(struct view content)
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
put(const struct asked *asked, struct answer *answer)
{
    const struct view body = { asked->body.at, asked->body.length };
    struct object *object;

    if (service_refuses(asked, answer))
        return;
    leak_check(asked->place, asked->key, body);
    object = objects_make(asked->place, asked->key);
    fill(object, service_keep(body));
    service_label(object, asked);
    answer_field(answer, "ETag", "\"%s\"", object->tag);
}

/*
 * Find the source of a copy.  The source is like "/b1/copy/a".  Our keys have no characters that a
 * URL escapes.
 */
const struct object *
service_source(const struct asked *asked, struct answer *answer)
{
    const char *bucket = asked_header(asked, "x-amz-copy-source") + 1;
    const char *same = asked_header(asked, "x-amz-copy-source-if-match");
    const struct object *source = objects_find(asked->place, strchr(bucket, '/') + 1);

    if (!source)
        answer_refuse(answer, 404, "NoSuchKey");
    else if (same && !is_tag(same, source))
        answer_refuse(answer, 412, "PreconditionFailed");
    else
        return source;
    return NULL;
}

static void
copy(const struct asked *asked, struct answer *answer)
{
    const struct object *source = service_source(asked, answer);
    const bool relabels = asked_header(asked, "x-amz-metadata-directive");
    struct object *made;

    if (!source)
        return;
    if (!relabels && strcmp(source->key, asked->key) == 0) {
        answer_refuse(answer, 400, "InvalidRequest");
        return;
    }
    made = objects_make(asked->place, asked->key);
    fill(made, source->content);
    if (relabels)
        service_label(made, asked);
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

static void
get(const struct asked *asked, struct answer *answer)
{
    const struct object *object = objects_find(asked->place, asked->key);
    const char *range = asked_header(asked, "range");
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
delete_one(const struct asked *asked, struct answer *answer)
{
    if (service_refuses(asked, answer))
        return;
    objects_remove(asked->place, asked->key);
    answer->status = 204;
}

/* ---- the bucket ------------------------------------------------------------------------------ */

static void
on_doomed(void *context, const char *path, char *text)
{
    const struct asked *asked = context;

    if (strcmp(path, "Delete/Object/Key") == 0)
        objects_remove(asked->place, text);
}

static void
delete_many(const struct asked *asked, struct answer *answer)
{
    xml_read((struct view){ asked->body.at, asked->body.length }, on_doomed,
        (void *) (uintptr_t) asked);
    answer_text(answer, "<DeleteResult></DeleteResult>");
}

static void
answer_of_bucket(const struct asked *asked, struct answer *answer)
{
    if (asked_has(asked, "delete"))
        delete_many(asked, answer);
    else if (asked_has(asked, "uploads"))
        service_list_uploads(asked, answer);
    else
        service_list(asked, answer);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Return the age by the service's clock, which is always correct. */
static int64_t
age_s(const struct asked *asked, const char *signed_at)
{
    struct tm parts = { 0 };

    strptime(signed_at, "%Y%m%dT%H%M%SZ", &parts);
    return (int64_t) (asked->came_ns / 1000000000) - timegm(&parts);
}

static const char *
refusal(const struct asked *asked)
{
    const int64_t age = age_s(asked, asked_header(asked, "x-amz-date"));

    return age > SKEW_MAX_S || age < -SKEW_MAX_S ? "RequestTimeTooSkewed" : NULL;
}

void
service_answer(const struct asked *asked, struct answer *answer)
{
    static void (*const verbs[HTTP_METHODS])(const struct asked *, struct answer *) = {
        [HTTP_GET] = get,
        [HTTP_HEAD] = get,
        [HTTP_PUT] = put,
        [HTTP_DELETE] = delete_one,
    };
    const char *code = refusal(asked);
    char date[DATE_BYTES];

    date_print(sim_date_ns(), DATE_HEADER, date);
    answer_field(answer, "Date", "%s", date);
    answer->status = 200;
    if (code)
        answer_refuse(answer, 403, code);
    else if (!asked->key)
        answer_of_bucket(asked, answer);
    else if (asked_has(asked, "uploads") || asked_has(asked, "uploadId"))
        service_uploads(asked, answer);
    else if (asked_header(asked, "x-amz-copy-source"))
        copy(asked, answer);
    else
        verbs[asked->method](asked, answer);
}

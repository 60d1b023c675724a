/*
 * service_uploads - multipart uploads.
 *
 *     POST a?uploads ──▶ id    PUT a?partNumber=1&uploadId=id ...    POST a?uploadId=id ──▶ done
 */
#include "backends/s3/request/s3_sign.h"
#include "base/bucket/xml.h"
#include "tests/sim/bucket/service.h"
#include "tests/sim/checks/leak.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>
#include <utlist.h>

enum { MD5_BYTES = 16 };

struct part {
    struct part *prev, *next; /* sorted by number */
    unsigned number;
    struct view content;
    char tag[S3_MD5_BYTES];
};

struct upload {
    struct upload *prev, *next;
    const char *key, *id;
    struct object *labelled; /* the future object, without content */
    struct part *parts;
    uint64_t begun_ns;
};

static struct upload *
find(const struct service_request *request)
{
    char *id = service_request_value(request, "uploadId");
    struct upload *upload;

    DL_FOREACH(*objects_uploads(request->place), upload)
    {
        if (strcmp(upload->id, id) == 0 && strcmp(upload->key, request->key) == 0)
            break;
    }
    free(id);
    return upload;
}

static void
begin(const struct service_request *request, struct answer *answer)
{
    struct upload *upload = arena_new(sizeof *upload);
    char id[32];

    snprintf(id, sizeof id, "%016" PRIx64, random_next(&world->random));
    upload->id = arena_text(id);
    upload->key = arena_text(request->key);
    upload->labelled = arena_new(sizeof *upload->labelled);
    upload->begun_ns = sim_date_ns();
    service_label(upload->labelled, request);
    DL_APPEND(*objects_uploads(request->place), upload);
    answer_text(answer,
        "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>",
        id);
}

/* ---- parts ----------------------------------------------------------------------------------- */

static int
by_number(const struct part *a, const struct part *b)
{
    return a->number < b->number ? -1 : a->number > b->number;
}

static const struct part *
add_part(struct upload *upload, const struct service_request *request, struct view content)
{
    char *number = service_request_value(request, "partNumber");
    struct part *part = arena_new(sizeof *part), *before;

    part->number = (unsigned) strtoul(number, NULL, 10);
    part->content = content;
    s3_md5(content, part->tag);
    free(number);
    DL_SEARCH(upload->parts, before, part, by_number);
    if (before)
        DL_DELETE(upload->parts, before);
    DL_INSERT_INORDER(upload->parts, part, by_number);
    return part;
}

static void
put_part(struct upload *upload, const struct service_request *request, struct answer *answer)
{
    const struct view body = { request->body.at, request->body.length };

    leak_check(request->place, request->key, body);
    answer_field(answer, "ETag", "\"%s\"", add_part(upload, request, service_copy(body))->tag);
}

static void
copy_part(struct upload *upload, const struct service_request *request, struct answer *answer)
{
    const struct object *source = service_source(request, answer);
    struct view content;

    if (!source)
        return;
    content = source->content;
    if (!range_take(service_request_header(request, "x-amz-copy-source-range"), &content))
        answer_refuse(answer, 400, "InvalidRequest");
    else
        answer_text(answer, "<CopyPartResult><ETag>\"%s\"</ETag></CopyPartResult>",
            add_part(upload, request, content)->tag);
}

static void
list_parts(const struct upload *upload, const struct service_request *request,
    struct answer *answer)
{
    char *marker = service_request_value(request, "part-number-marker");
    const unsigned after = marker ? (unsigned) strtoul(marker, NULL, 10) : 0;
    uint64_t capacity = world->settings.page_keys;
    const struct part *part;

    free(marker);
    answer_text(answer, "<ListPartsResult>");
    DL_FOREACH(upload->parts, part)
    {
        if (part->number <= after)
            continue;
        if (capacity-- == 0)
            break;
        answer_text(answer,
            "<Part><PartNumber>%u</PartNumber><ETag>\"%s\"</ETag><Size>%zu</Size></Part>",
            part->number, part->tag, part->content.length);
    }
    answer_text(answer, "<IsTruncated>%s</IsTruncated></ListPartsResult>", part ? "true" : "false");
}

/* ---- completion ------------------------------------------------------------------------------ */

/* The object, assembled from the parts that the request names. */
struct whole {
    const struct upload *upload;
    unsigned number, count;
    struct bytes content, hashes;
    bool is_wrong;
};

static void
add_hash(struct bytes *hashes, const char *tag)
{
    for (int i = 0; i < MD5_BYTES; i++) {
        const char digits[3] = { tag[2 * i], tag[2 * i + 1] };
        const char byte = (char) strtoul(digits, NULL, 16);

        bytes_add(hashes, (struct view){ &byte, 1 });
    }
}

static void
on_part(void *context, const char *path, char *text)
{
    struct whole *whole = context;
    const struct part *part;

    if (strcmp(path, "CompleteMultipartUpload/Part/PartNumber") == 0)
        whole->number = (unsigned) strtoul(text, NULL, 10);
    if (strcmp(path, "CompleteMultipartUpload/Part/ETag") != 0)
        return;
    text += strspn(text, "\"");
    text[strcspn(text, "\"")] = '\0';
    DL_SEARCH_SCALAR(whole->upload->parts, part, number, whole->number);
    whole->is_wrong |= !part || strcmp(part->tag, text) != 0;
    if (whole->is_wrong)
        return;
    whole->count++;
    bytes_add(&whole->content, part->content);
    add_hash(&whole->hashes, part->tag);
}

static void
make(const struct service_request *request, const struct upload *upload, const struct whole *whole,
    struct answer *answer)
{
    struct object *object = objects_make(request->place, request->key);
    const struct object *labelled = upload->labelled;
    char tag[S3_MD5_BYTES];

    s3_md5((struct view){ whole->hashes.at, whole->hashes.length }, tag);
    snprintf(object->tag, sizeof object->tag, "%s-%u", tag, whole->count);
    object->content = service_copy((struct view){ whole->content.at, whole->content.length });
    object->made_ns = sim_date_ns();
    memcpy(object->labels, labelled->labels, sizeof object->labels);
    object->label_count = labelled->label_count;
    answer_text(answer,
        "<CompleteMultipartUploadResult><ETag>\"%s\"</ETag></CompleteMultipartUploadResult>",
        object->tag);
}

static void
complete(struct upload *upload, const struct service_request *request, struct answer *answer)
{
    struct whole whole = { .upload = upload };

    if (service_refuses(request, answer))
        return;
    xml_read((struct view){ request->body.at, request->body.length }, on_part, &whole);
    if (whole.is_wrong || whole.count == 0) {
        answer_refuse(answer, 400, "InvalidPart");
    } else {
        make(request, upload, &whole, answer);
        DL_DELETE(*objects_uploads(request->place), upload);
    }
    bytes_free(&whole.content);
    bytes_free(&whole.hashes);
}

void
service_uploads(const struct service_request *request, struct answer *answer)
{
    struct upload *upload = service_request_has(request, "uploads") ? NULL : find(request);

    if (service_request_has(request, "uploads")) {
        begin(request, answer);
    } else if (!upload) {
        answer_refuse(answer, 404, "NoSuchUpload");
    } else if (request->method == HTTP_GET) {
        list_parts(upload, request, answer);
    } else if (request->method == HTTP_POST) {
        complete(upload, request, answer);
    } else if (request->method == HTTP_DELETE) {
        DL_DELETE(*objects_uploads(request->place), upload);
        answer->status = 204;
    } else if (service_request_header(request, "x-amz-copy-source")) {
        copy_part(upload, request, answer);
    } else {
        put_part(upload, request, answer);
    }
}

/* List the unfinished uploads, in one page. */
void
service_list_uploads(const struct service_request *request, struct answer *answer)
{
    char *prefix = service_request_value(request, "prefix"), date[DATE_BYTES];
    const struct upload *upload;

    answer_text(answer, "<ListMultipartUploadsResult>");
    DL_FOREACH(*objects_uploads(request->place), upload)
    {
        if (prefix && strncmp(upload->key, prefix, strlen(prefix)) != 0)
            continue;
        date_print(upload->begun_ns, DATE_LISTED, date);
        answer_text(answer,
            "<Upload><Key>%s</Key><UploadId>%s</UploadId><Initiated>%s</Initiated></Upload>",
            upload->key, upload->id, date);
    }
    answer_text(answer, "<IsTruncated>false</IsTruncated></ListMultipartUploadsResult>");
    free(prefix);
}

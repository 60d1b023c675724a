#include "tests/backends/support/late.h"

#include "backends/s3/request/s3_sign.h"
#include "base/clock.h"
#include "base/memory.h"
#include "tests/backends/support/bucket.h"
#include "tests/backends/support/calls.h"
#include "tests/check.h"

#include <stdlib.h>
#include <strings.h>

enum { MAY_24_2013 = 1369353600 };

/* ---- the time ------------------------------------------------------------------------------ */

struct late late = { .now_ms = 1000 };

static uint64_t
now_ns(void)
{
    return late.now_ms * 1000000;
}

static const struct clock_source own_clock = { now_ns, now_ns };

/* The service's clock, independent of our clock. */
static int64_t
there_s(void)
{
    return MAY_24_2013 + (int64_t) (late.now_ms / 1000);
}

/* ---- the service --------------------------------------------------------------------------- */

static struct {
    uint64_t due_ms; /* 0: no pending request */
    char file;
} pending;

void
late_pass(uint64_t ms)
{
    late.now_ms += ms;
    if (pending.due_ms == 0 || pending.due_ms > late.now_ms)
        return;
    late.file = pending.file;
    pending.due_ms = 0;
}

/* Returns true if the response is lost; the change then happens later. */
static bool
change_file(char content)
{
    if (late.loses_next) {
        pending.due_ms = late.now_ms + (late.is_large ? COPY_MS : LATE_MS);
        pending.file = content;
        late.loses_next = false;
        return true;
    }
    late.file = content;
    return false;
}

static bool
is_of_file(const struct http_call *call)
{
    const char *name = strrchr(call->url, '/');

    return strcspn(name, "?") == 2 && name[1] == 'a';
}

static void
take_label(const struct http_call *call, const char *name, char value[32])
{
    const size_t length = strlen(name);

    for (const char *const *line = call->headers; *line; line++)
        if (strncasecmp(*line, name, length) == 0)
            snprintf(value, 32, "%s", *line + length + strlen(": "));
}

static unsigned
part_of(const struct http_call *call)
{
    return (unsigned) atoi(strstr(call->url, "partNumber=") + strlen("partNumber="));
}

/* Returns true if the response is lost. The response to the end of an upload is always lost. */
static bool
answer_upload(struct http_call *call)
{
    const char *xml = "<CopyPartResult><ETag>\"p\"</ETag></CopyPartResult>";
    bool is_lost = false;

    if (call->method == HTTP_DELETE) { /* like Swift */
        late.file = late.upload.is_complete ? 0 : late.file;
        late.upload.is_open = false;
    } else if (call->method == HTTP_POST && strstr(call->url, "uploads")) {
        take_label(call, "x-amz-meta-mode", late.upload.mode);
        take_label(call, "x-amz-meta-mtime", late.upload.mtime);
        take_label(call, "x-amz-meta-knarr-part-bytes", late.upload.part_bytes);
        late.upload.is_open = true;
        xml =
            "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>";
    } else if (!late.upload.is_open) {
        call->status = 404;
        xml = "<Error><Code>NoSuchUpload</Code></Error>";
    } else if (call->method == HTTP_POST && late.loses_next) {
        return change_file(late.file);
    } else if (call->method == HTTP_POST) {
        late.upload.is_open = false;
        late.upload.is_complete = true;
        late.upload.done_s = there_s();
        s3_whole_tag(late.upload.tags, late.upload.parts, late.upload.tag);
        is_lost = true;
        xml = "<CompleteMultipartUploadResult><ETag></ETag></CompleteMultipartUploadResult>";
    } else if (call->body.length > 0) {
        s3_md5(call->body, late.upload.tags[part_of(call) - 1]);
        late.upload.parts++;
    }
    bytes_add(&call->answer, view_of(xml));
    return is_lost;
}

/* Copy the file onto itself. */
static char
copy_file(struct http_call *call)
{
    bytes_add(&call->answer, view_of("<CopyObjectResult><ETag>\"1\"</ETag></CopyObjectResult>"));
    return late.file;
}

static void
list(struct http_call *call)
{
    const bool is_inside = strstr(call->url, "prefix=a%2F");
    char text[64] = "";

    bytes_add(&call->answer, view_of("<ListBucketResult>"));
    if (late.inside && is_inside)
        snprintf(text, sizeof text, "<Contents><Key>a/%s</Key></Contents>", late.inside);
    else if (late.inside && late.file)
        snprintf(text, sizeof text, "<Contents><Key>a</Key><ETag>%c</ETag></Contents>", late.file);
    bytes_add(&call->answer, view_of(text));
    if (late.inside && !is_inside)
        bytes_add(&call->answer, view_of("<CommonPrefixes><Prefix>a/</Prefix></CommonPrefixes>"));
    bytes_add(&call->answer, view_of("<IsTruncated>false</IsTruncated></ListBucketResult>"));
}

/* Returns true if the response is lost. */
static bool
remove_inside(void)
{
    if (late.now_ms < late.hidden_ms)
        return true;
    late.inside = NULL;
    return false;
}

/* Returns true if the response is lost. The test can then simulate the late execution. */
static bool
put_marker(void)
{
    const bool is_lost = late.loses_next;

    late.loses_next = false;
    late.inside = is_lost || late.inside ? late.inside : "";
    return is_lost;
}

static void
remove_batch(struct http_call *call)
{
    late.inside = NULL;
    bytes_add(&call->answer, view_of("<DeleteResult></DeleteResult>"));
}

/* No further object exists: no notes, and no object that marks a directory as moved. */
static void
refuse_missing(struct http_call *call)
{
    call->status = 404;
    bytes_add(&call->answer, view_of("<Error><Code>NoSuchKey</Code></Error>"));
}

static enum outcome
answer(struct http_call *call, struct report *report)
{
    bool is_lost = late.goes_down && !late.loses_next;

    call->status = 200;
    if (is_lost)
        ;
    else if (strstr(call->url, "uploadId=") ||
        (call->method == HTTP_POST && strstr(call->url, "uploads")))
        is_lost = answer_upload(call);
    else if (strstr(call->url, "?delete="))
        remove_batch(call);
    else if (call->method == HTTP_GET && !strchr(call->url, '?'))
        refuse_missing(call);
    else if (call->method == HTTP_GET)
        list(call);
    else if (call->method == HTTP_HEAD)
        call->status = is_of_file(call) && late.file ? 200 : 404;
    else if (call->method == HTTP_DELETE && strstr(call->url, "/a/."))
        is_lost = remove_inside();
    else if (call->method == HTTP_PUT && strstr(call->url, "/a/") && !strstr(call->url, "/a/x"))
        is_lost = put_marker();
    else if (is_of_file(call))
        is_lost = change_file(call->method != HTTP_PUT ? 0
                : call->body.length > 0                ? *call->body.at
                                                       : copy_file(call));
    if (!is_lost)
        return DONE;
    call->status = 0;
    return report_set(report, RETRY, CAUSE_NETWORK, "connection reset");
}

/* ---- backends/s3/request/http.h -------------------------------------------------------------- */

static const char *
header_of(const struct http_call *call, const char *name)
{
    static char tag[] = "\"?\"", date[] = "now", date_before[] = "then";

    if (strcasecmp(name, "Date") == 0)
        return date;
    if (!is_of_file(call) && call->method == HTTP_PUT && strcasecmp(name, "ETag") == 0)
        return "\"note\"";
    if (late.upload.parts > 0 && strcasecmp(name, "ETag") == 0 &&
        (late.upload.is_complete || strstr(call->url, "partNumber=")))
        return late.upload.is_complete ? late.upload.tag : late.upload.tags[part_of(call) - 1];
    if (late.upload.is_open && call->method == HTTP_PUT && strcasecmp(name, "ETag") == 0)
        return "\"note\"";
    if (!is_of_file(call) || !late.file)
        return NULL;
    if (strcasecmp(name, "Content-Length") == 0)
        return late.is_large ? "1073741824" : "2";
    if (late.upload.is_complete && strcasecmp(name, "x-amz-meta-mode") == 0)
        return late.upload.mode;
    if (late.upload.is_complete && strcasecmp(name, "x-amz-meta-mtime") == 0)
        return late.upload.mtime;
    if (late.upload.is_complete && strcasecmp(name, "Last-Modified") == 0)
        return date_before;
    if (late.upload.is_complete && strcasecmp(name, "x-amz-meta-knarr-part-bytes") == 0)
        return late.upload.part_bytes;
    if (strcasecmp(name, "ETag") != 0)
        return NULL;
    tag[1] = late.file;
    return tag;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    static const char *const names[] = { "Content-Length", "Date", "ETag", "Last-Modified",
        "x-amz-meta-knarr-part-bytes", "x-amz-meta-mode", "x-amz-meta-mtime", NULL };
    enum outcome outcome;

    http_call_reset(call);
    call->sent = 1;
    if (late.holds_parts && strstr(call->url, "partNumber="))
        return calls_hold(http, report);
    outcome = answer(call, report);
    for (const char *const *name = names; outcome == DONE && *name; name++)
        http_header_add(call, *name, header_of(call, *name));
    return outcome;
}

int64_t
http_date(const char *text)
{
    return strcmp(text, "then") == 0 ? late.upload.done_s : there_s();
}

/* ---- the handles ----------------------------------------------------------------------------- */

struct backend *
late_open(bool is_primary)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");
    const struct backend_args args = { .name = "store",
        .bucket = bucket,
        .is_primary = is_primary,
        .pool = calls_pool() };
    struct backend *store;
    struct report report;

    bucket->marker = MARKER_EMPTY;
    bucket->connections = 4;
    bucket->part_bytes = late.holds_parts ? PART_BYTES : 1;
    bucket->copy_bytes = late.is_copied_in_parts ? LARGE_BYTES / 2
        : late.is_large                          ? LARGE_BYTES
                                                 : 1;
    clock_source = &own_clock;
    late.kind = backend_kind_find("s3");
    check(late.kind->open(&store, &args, &report) == DONE);
    bucket_free(&bucket);
    return store;
}

void
late_start(struct errand *errand, struct backend *store, struct change change, const char *content)
{
    change.path = change.path ? change.path : "/a";
    change.mode = 0600;
    *errand = (struct errand){ .change = change,
        .content = { content, change.size < PART_BYTES ? change.size : PART_BYTES } };
    errand_start(errand, store);
}

enum outcome
late_try(struct backend *store, struct change change, const char *content)
{
    const uint64_t begun_ms = late.now_ms;
    struct errand errand;

    for (late_start(&errand, store, change, content); !errand.has_ended; late_turns(TURN_MS))
        check(late.now_ms < begun_ms + (late.is_large ? 2 * COPY_MS : LONG_MS));
    errand_stop(&errand);
    return errand.outcome;
}

void
late_do(struct backend *store, struct change change, const char *content)
{
    check(late_try(store, change, content) == DONE);
}

void
late_make(struct backend *store, char content)
{
    late_do(store, (struct change){ .kind = content ? PUT : REMOVE, .size = content != 0 },
        &content);
}

void
late_turns(uint64_t ms)
{
    for (const uint64_t end_ms = late.now_ms + ms; late.now_ms < end_ms; late_pass(TURN_MS))
        calls_turn();
}

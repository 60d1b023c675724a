/*
 * s3_fallback - what we try after a service has refused a request.
 *
 * Services differ in what they accept, and their error codes differ even more. So we do not guess
 * from the code. We ask again in another way, and compare the answers:
 *
 *     refused                        we try                     if that works
 *     ----------------------------   ------------------------   ---------------------------------
 *     every request so far           a LIST at BUCKET.HOST      all requests go to that host
 *     a request with a condition     the same without it        we soon stop sending the condition
 *     an unsigned body               the same with a signature  we sign all further bodies
 *     a HEAD, which gives no reason  a GET of the first byte    its headers are the answer
 *     one key                        a GET of another key       the credentials are not at fault
 *     one key, with 400              a LIST                     without an object, it is the name
 *     a read or a DELETE, with 403   a LIST                     it shows whether the object exists
 *     the creation of an object      the same for another key   the name is at fault
 *
 * We also repeat a read that the service has answered with an unpacked object.
 */
#include "backends/s3/s3_internal.h"

#include "backends/place/marker.h"
#include "backends/request.h"
#include "base/bucket/xml.h"

#include <arpa/inet.h>
#include <stdio.h>

#define OTHER_NAME "/" INTERNAL_PREFIX "-doctor-object"
#define WRONG_MD5 "AAAAAAAAAAAAAAAAAAAAAA=="

/* A single refusal may be an accident, and must not cost us the protection of conditions. */
enum { CONDITION_REFUSALS_MAX = 3 };

/* What a listing of one key says. Both texts are on the heap, or NULL. */
struct first_page {
    char *bucket, *key;
};

static void
on_listing_element(void *context, const char *path, char *text)
{
    struct first_page *page = context;

    if (strcmp(path, "ListBucketResult/Name") == 0 && !page->bucket)
        page->bucket = memory_print("%s", text);
    if (strcmp(path, "ListBucketResult/Contents/Key") == 0 && !page->key)
        page->key = memory_print("%s", text);
}

/* Return true if the service has sent a complete listing. */
static bool
list_first(struct job *job, const char *prefix, bool is_host_style, struct first_page *page)
{
    struct s3_request *request = s3_next_request(job);

    *page = (struct first_page){ NULL, NULL };
    request->query = query_of("list-type", "2", "max-keys", "1", "prefix", prefix, (char *) NULL);
    request->is_host_style = is_host_style;
    return s3_send_plain(job, HTTP_GET, NULL) == DONE &&
        xml_read(s3_response_body(request), on_listing_element, page) && page->bucket;
}

/* ---- the bucket in the host name ------------------------------------------------------------ */

static bool
has_host_name(const struct bucket *bucket)
{
    const char *host = bucket_host(bucket);
    char *name = memory_copy(host, strcspn(host, ":"));
    const bool is_name = *name != '[' && inet_pton(AF_INET, name, &(struct in_addr){ 0 }) != 1;

    free(name);
    return is_name;
}

char *
fallback_bucket_at_host(struct job *job)
{
    char *prefix = key_below(job->place->bucket->prefix);
    struct first_page page;

    list_first(job, prefix, true, &page);
    free(prefix);
    free(page.key);
    return page.bucket;
}

/*
 * Return true if BUCKET.HOST is the bucket. Only a listing proves that, because it names the bucket.
 * A service that ignores the host would take the first part of a key for the name of another bucket.
 */
static bool
answers_at_own_host(struct job *job)
{
    struct job probe = { 0 };
    char *name;
    bool answers;

    job_init(&probe, job->place, job->waiter.fiber);
    name = fallback_bucket_at_host(&probe);
    answers = name && strcmp(name, job->place->bucket->name) == 0;
    /* Wrong keys or a wrong region may hide behind the refusal of the address. */
    if (probe.request.http.status / 100 == 4)
        refusal_add_other(&job->request, &probe.request, &job->report);
    job_fini(&probe, DONE, NULL);
    free(name);
    return answers;
}

static enum outcome
try_host_style(struct job *job, enum outcome outcome)
{
    struct bucket *bucket = job->place->bucket;
    const struct s3_request *request = &job->request;
    const int status = request->http.status;
    const bool may_be_address = status == 301 || (status >= 400 && status <= 405);

    if (request->is_host_style || bucket->found_style == STYLE_PATH)
        return outcome;
    if (outcome == DONE || (is_missing(job, outcome) && request->method != HTTP_HEAD)) {
        bucket->found_style = STYLE_PATH;
        return outcome;
    }
    if (bucket->found_style == STYLE_UNKNOWN && may_be_address && has_host_name(bucket) &&
        answers_at_own_host(job))
        bucket->found_style = STYLE_HOST;
    return bucket->found_style == STYLE_HOST ? s3_repeat(job) : outcome;
}

/* ---- conditions ----------------------------------------------------------------------------- */

static const char *const condition_headers[CONDITIONS] = {
    [IF_ABSENT] = "if-none-match",
    [IF_SAME] = "if-match",
    [IF_SAME_DELETE] = "if-match",
    [IF_SAME_SOURCE] = "x-amz-copy-source-if-match",
};

bool
fallback_allows(const struct backend *self, enum s3_condition condition)
{
    return self->condition_refusals[condition] < CONDITION_REFUSALS_MAX;
}

void
s3_request_condition(struct s3_request *request, enum s3_condition condition, const char *value)
{
    if (!fallback_allows(request->place, condition))
        return;
    request->condition = condition;
    s3_request_header(request, condition_headers[condition], "%s", value);
}

static enum outcome
try_without_condition(struct job *job, enum outcome outcome)
{
    struct s3_request *request = &job->request;
    unsigned *refusals = &job->place->condition_refusals[request->condition];
    const enum cause cause = job->report.cause;

    if (outcome == DONE)
        *refusals = 0;
    if (outcome == DONE || (cause != CAUSE_UNSUPPORTED && cause != CAUSE_INVALID_ARGUMENT))
        return outcome;
    s3_request_drop_header(request, condition_headers[request->condition]);
    request->condition = NO_CONDITION;
    outcome = s3_repeat(job);
    *refusals += outcome == DONE;
    return outcome;
}

/* ---- unsigned bodies ------------------------------------------------------------------------ */

/*
 * TLS protects the body on its way, and the signature still covers its Content-MD5. That saves both
 * us and the service a pass of SHA-256.
 */
void
s3_request_unsigned_body(struct s3_request *request)
{
    const struct backend *self = request->place;

    if (self->refuses_unsigned || !view_begins(view_of(self->bucket->server), "https:"))
        return;
    strcpy(request->hash, SIGV4_UNSIGNED);
}

/*
 * Return true if the missing signature may explain a failure. A policy denies the request, and an
 * old service takes the word for a wrong hash. Either may hang up while we are still sending.
 */
static bool
may_want_signature(enum cause cause)
{
    return cause == CAUSE_PERMISSION_DENIED || cause == CAUSE_INVALID_ARGUMENT ||
        cause == CAUSE_UNSUPPORTED || cause == CAUSE_DAMAGED || cause == CAUSE_NETWORK ||
        cause == CAUSE_IO;
}

static void
sign_body(void *arg)
{
    struct s3_request *request = arg;

    sigv4_hash(request->body, request->hash);
}

/* If the first failure was an accident, we lose only some speed, until the handle closes. */
static enum outcome
try_signed(struct job *job, enum outcome outcome)
{
    if (outcome == DONE || job_is_cancelled(job) || !may_want_signature(job->report.cause))
        return outcome;
    job_compute(job, job->request.body.length, sign_body, &job->request);
    outcome = s3_repeat(job);
    job->place->refuses_unsigned |= outcome == DONE;
    return outcome;
}

/* ---- packed objects ------------------------------------------------------------------------- */

/*
 * Return true if the service may have unpacked an object that is labelled with a Content-Encoding.
 * It then ignores the range, and does not know the length. We cannot always accept an encoding,
 * because Cloudflare would pack the other objects.
 */
static bool
is_unpacked(const struct s3_request *request)
{
    const struct http_call *http = &request->http;
    const char *stored = http_header(http, "x-goog-stored-content-encoding");

    if (http->status != 200 || !request->key || !s3_request_is_read(request) ||
        (request->query && strstr(request->query, "uploadId=")) ||
        http_header(http, "Content-Encoding"))
        return false;
    return stored ? strcmp(stored, "identity") != 0 : !http_header(http, "Content-Length");
}

static enum outcome
try_packed(struct job *job, enum outcome outcome)
{
    if (!is_unpacked(&job->request) || job_is_cancelled(job))
        return outcome;
    job->request.accepts_encoding = true;
    return s3_repeat(job);
}

/* ---- one key -------------------------------------------------------------------------------- */

static void
take_first_byte(struct s3_request *request)
{
    request->http.into = &request->first_byte;
    request->http.capacity = 1;
    request->http.takes_start = true;
}

/*
 * Repeat a HEAD as a GET, which has the same headers and a reason. Some proxies break only the HEAD.
 * A bare 400 may still mean expired keys, so it stays a reason to try again later.
 */
static enum outcome
try_get(struct job *job)
{
    const struct report of_head = job->report;
    enum outcome outcome;

    job->request.method = HTTP_GET;
    take_first_byte(&job->request);
    outcome = s3_repeat(job);
    if (outcome == DONE || job->report.cause != CAUSE_INVALID_ARGUMENT)
        return outcome;
    job->report.cause = of_head.cause;
    return RETRY;
}

/* Return the status of a plain GET; 0 without a response. */
static int
status_of_get(struct job *job, const char *key)
{
    struct job probe = { 0 };
    int status;

    job_init(&probe, job->place, job->waiter.fiber);
    take_first_byte(s3_next_request(&probe));
    s3_send_plain(&probe, HTTP_GET, key);
    status = probe.request.http.status;
    job_fini(&probe, DONE, NULL);
    return status;
}

/* Return true if the service answers as usual for another key: the marker, which may not exist. */
static bool
serves_other_keys(struct job *job)
{
    char *marker = key_of(job->place, PLACE_MARKER, false, &(struct report){ 0 });
    const bool is_other = marker && strcmp(marker, job->request.key) != 0;
    const int status = is_other ? status_of_get(job, marker) : 0;

    free(marker);
    return status == 200 || status == 404;
}

static enum outcome
blame_name(struct job *job)
{
    const struct report why = job->report;

    return report_set(&job->report, REFUSED, CAUSE_INVALID_PATH,
        "%.450s; the service cannot store this name", why.text);
}

/*
 * Return true if a listing shows that the job's key has no object, or if the service refuses even the
 * listing with the status `of_bad_name`, unless that is 0.
 */
static bool
is_unlisted(struct job *job, int of_bad_name)
{
    const char *key = job->request.key;
    struct job probe = { 0 };
    struct first_page page;
    bool is_absent;

    job_init(&probe, job->place, job->waiter.fiber);
    is_absent = list_first(&probe, key, false, &page) &&
        (!page.key || (view_begins(view_of(page.key), key) && strcmp(page.key, key) != 0));
    is_absent |= of_bad_name != 0 && probe.request.http.status == of_bad_name;
    job_fini(&probe, DONE, NULL);
    free(page.bucket);
    free(page.key);
    return is_absent;
}

static bool
is_unknown_refusal(const struct s3_request *request)
{
    const int status = request->http.status;

    return request->key && (status == 400 || status == 414) && !refusal_has_known_code(request);
}

/*
 * Return true if the service can have no such key. Callers take that for "no such object", so the
 * key must fail a second time, after the marker has shown that our credentials work. And no listing
 * may show it: Amazon also answers 400 for an object whose KMS key is disabled.
 */
static bool
is_invalid_key(struct job *job)
{
    const int status = job->request.http.status;

    return serves_other_keys(job) && status_of_get(job, job->request.key) == status &&
        is_unlisted(job, status);
}

/* Return true if the job's key has no object. A denial alone may hide one. */
static bool
has_no_object(struct job *job)
{
    const struct s3_request *request = &job->request;
    const int status =
        s3_request_is_read(request) ? request->http.status : status_of_get(job, request->key);

    return status == 404 || (status == 403 && is_unlisted(job, 0));
}

/*
 * Return true if the service would take the same object under another name. We send a wrong digest,
 * so that nothing gets stored: a service only compares the digest once it has accepted the request.
 */
static bool
takes_other_name(struct job *job)
{
    const struct s3_request *refused = &job->request;
    char *key = key_of(job->place, OTHER_NAME, false, &(struct report){ 0 });
    struct job probe = { 0 };
    struct s3_request *request;
    struct refusal refusal;
    bool takes;

    if (!key)
        return false;
    job_init(&probe, job->place, job->waiter.fiber);
    request = s3_next_request(&probe);
    request->body = refused->body;
    request->is_expected_to_fail = true;
    s3_request_header(request, "content-md5", WRONG_MD5);
    for (const struct s3_header *header = refused->headers;
         header < refused->headers + refused->header_count; header++)
        s3_request_header(request, header->name, "%s", header->value);
    takes = s3_send_plain(&probe, HTTP_PUT, key) == DONE;
    if (takes) /* the service ignores digests */
        s3_send_delete(&probe, key);
    else if (request->http.status == 400 && refusal_read(request, &refusal))
        takes = strstr(refusal.code, "Digest");
    job_fini(&probe, DONE, NULL);
    free(key);
    return takes;
}

static bool
creates_object(const struct s3_request *request)
{
    /* The source of a copy may be at fault, and an upload follows anyway. */
    return s3_request_creates(request) && !s3_request_is_copy(request);
}

/* Return true if the service has refused a backup's file, and we cannot tell why from the answer. */
static bool
may_be_name(const struct job *job)
{
    const struct s3_request *request = &job->request;
    const enum cause cause = job->report.cause;
    const char *key = request->key;

    if (!key || job->place->is_primary || request->http.status / 100 != 4 ||
        refusal_has_known_code(request))
        return false;
    key += strlen(job->place->bucket->prefix);
    return !view_begins(view_of(key + (*key == '/')), INTERNAL_PREFIX "-") &&
        (cause == CAUSE_PERMISSION_DENIED || cause == CAUSE_INVALID_ARGUMENT || cause == CAUSE_IO);
}

/*
 * A firewall or a policy may refuse a name. Its file then fails alone, and delays no recovery
 * point. Once a client has renamed or removed the file, the backup must not wait for that name any
 * more.
 */
static enum outcome
check_name(struct job *job, enum outcome outcome)
{
    struct s3_request *request = &job->request;
    const int status = request->http.status;

    if (request->method != HTTP_PUT && !request->query && status == 403 && has_no_object(job))
        return report_set(&job->report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no object %s",
            job->place->name, path_excerpt(request->key).text);
    if (!creates_object(request) || !takes_other_name(job) || !has_no_object(job))
        return outcome;
    outcome = s3_repeat(job); /* the first refusal may have been an accident */
    return outcome != DONE && request->http.status == status ? blame_name(job) : outcome;
}

static void
explain_denial(struct job *job)
{
    const struct s3_request *request = &job->request;
    const size_t length = strlen(job->report.text);

    if (s3_request_is_read(request) && request->key && !request->query && serves_other_keys(job))
        snprintf(job->report.text + length, sizeof job->report.text - length,
            "; the same keys can read other objects, so look for a policy on s3:GetObject, a "
            "firewall or a download limit");
    else
        refusal_add_permission(request, &job->report);
}

/* ---- all fallbacks -------------------------------------------------------------------------- */

enum outcome
fallback_run(struct job *job, enum outcome outcome)
{
    const struct s3_request *request = &job->request;
    const int *status = &request->http.status; /* of the latest attempt */

    outcome = try_host_style(job, outcome);
    if (request->condition != NO_CONDITION)
        outcome = try_without_condition(job, outcome);
    if (strcmp(request->hash, SIGV4_UNSIGNED) == 0)
        outcome = try_signed(job, outcome);
    outcome = try_packed(job, outcome);
    if (outcome == DONE || job->report.cause == CAUSE_CONFIG)
        return outcome;
    if (request->method == HTTP_HEAD && (*status == 400 || *status == 403))
        outcome = try_packed(job, try_get(job));
    if (outcome != DONE && is_unknown_refusal(request) && is_invalid_key(job))
        return blame_name(job);
    if (outcome == REFUSED && is_unknown_refusal(request) && s3_request_is_read(request) &&
        !request->query) { /* we have sent no argument, so the fault is not the client's */
        job->report.cause = CAUSE_CONFIG;
        return outcome;
    }
    if (outcome != DONE && may_be_name(job))
        outcome = check_name(job, outcome);
    if (outcome == RETRY && *status == 403)
        explain_denial(job);
    return outcome;
}

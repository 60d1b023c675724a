#include "gateway/s3/wire/signature.h"

#include "base/names/base64.h"
#include "base/names/percent.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

enum { SKEW_SECONDS = 15 * 60, SCOPE_PARTS = 4, REGION_BYTES_MAX = 64, SHA1_BYTES = 20 };

/* ---- the form ---------------------------------------------------------------------------- */

/* Parse KEY/DATE/REGION/s3/aws4_request.  The key may have slashes. */
static const char *
parse_credential(struct signature *self, struct view rest)
{
    struct view parts[SCOPE_PARTS];

    for (size_t i = SCOPE_PARTS; i-- > 0;) {
        const char *slash = rest.length > 0 ? memrchr(rest.at, '/', rest.length) : NULL;

        if (!slash)
            return "the credential must be KEY/DATE/REGION/s3/aws4_request";
        parts[i] = view_after(rest, (size_t) (slash - rest.at) + 1);
        rest.length = (size_t) (slash - rest.at);
    }
    self->access_key = rest;
    self->region = parts[1];
    if (!view_is(parts[2], "s3") || !view_is(parts[3], "aws4_request"))
        return "the credential must end with /s3/aws4_request";
    if (self->region.length > REGION_BYTES_MAX)
        return "the region in the credential is too long";
    if (!view_equal(parts[0], (struct view){ self->time, SIGV4_DATE_BYTES }))
        return "the date in the credential is not the day of the request";
    return NULL;
}

/*
 * Parse the time of the request, with a cache.  The requests of one second usually have the same
 * text.
 */
static bool
parse_time(struct signature *self, const char *text)
{
    static _Thread_local struct {
        char text[SIGV4_TIME_BYTES];
        int64_t seconds;
    } last;
    int64_t time_s;

    if (!text || !*text)
        return false;
    if (strcmp(text, last.text) != 0) {
        if (!text_to_time(text, &time_s) || time_s < 0)
            return false;
        last.seconds = time_s;
        sigv4_time((uint64_t) time_s, last.text);
    }
    self->time_s = last.seconds;
    memcpy(self->time, last.text, sizeof self->time);
    return *self->time;
}

/*
 * Return the value of "Name=value" in a list with commas or spaces; .at is NULL without the name.
 */
static struct view
member_of(const char *list, const char *name)
{
    for (list += strspn(list, ", "); *list; list += strspn(list, ", ")) {
        const struct view member = { list, strcspn(list, ", ") };

        if (view_begins(member, name))
            return view_after(member, strlen(name));
        list += member.length;
    }
    return (struct view){ NULL, 0 };
}

static bool
parse_header(struct signature *self, const struct head *head, const char *header,
    struct refusal *refusal)
{
    const char *time = head_header(head, "x-amz-date"), *problem;

    if (view_begins(view_of(header), "AWS "))
        return refuse(refusal, S3_INVALID_REQUEST,
            "Signatures of version 2 are not supported. Use " SIGV4_ALGORITHM
            " (signature_version s3v4).");
    self->signed_headers = member_of(header, "SignedHeaders=");
    self->given = member_of(header, "Signature=");
    if (!view_begins(view_of(header), SIGV4_ALGORITHM " ") || !self->signed_headers.at ||
        !self->given.at)
        return refuse(refusal, S3_HEADER_MALFORMED,
            "The header Authorization must be " SIGV4_ALGORITHM
            " with Credential, SignedHeaders and Signature.");
    if (!parse_time(self, time ? time : head_header(head, "date")))
        return refuse(refusal, S3_ACCESS_DENIED, "A valid header x-amz-date or Date is required.");
    problem = parse_credential(self, member_of(header, "Credential="));
    if (problem)
        return refuse(refusal, S3_HEADER_MALFORMED, "In the header Authorization, %s.", problem);
    self->payload = head_header(head, "x-amz-content-sha256");
    return self->payload ||
        refuse(refusal, S3_INVALID_REQUEST, "The header x-amz-content-sha256 is required.");
}

static struct view
query_view(const struct head *head, const char *name)
{
    const char *value = head_query(head, name);

    return view_of(value ? value : "");
}

static bool
parse_link(struct signature *self, const struct head *head, struct refusal *refusal)
{
    const char *problem;
    uint64_t seconds;

    self->kind = IN_LINK;
    self->signed_headers = query_view(head, "X-Amz-SignedHeaders");
    self->given = query_view(head, "X-Amz-Signature");
    if (!view_is(query_view(head, "X-Amz-Algorithm"), SIGV4_ALGORITHM) || !*self->given.at ||
        !*self->signed_headers.at || !parse_time(self, head_query(head, "X-Amz-Date")))
        return refuse(refusal, S3_LINK_MALFORMED,
            "A link needs X-Amz-Algorithm=" SIGV4_ALGORITHM
            ", X-Amz-Credential, -Date, -Expires, -SignedHeaders and -Signature.");
    if (!text_to_number(query_view(head, "X-Amz-Expires").at, &seconds) || seconds == 0 ||
        seconds > SIGV4_LINK_SECONDS_MAX)
        return refuse(refusal, S3_LINK_MALFORMED,
            "X-Amz-Expires must be between 1 and %d seconds (7 days).", SIGV4_LINK_SECONDS_MAX);
    self->expires_s = self->time_s + (int64_t) seconds;
    problem = parse_credential(self, query_view(head, "X-Amz-Credential"));
    if (problem)
        return refuse(refusal, S3_LINK_MALFORMED, "In X-Amz-Credential, %s.", problem);
    self->payload = head_query(head, "X-Amz-Content-Sha256");
    if (!self->payload)
        self->payload = head_header(head, "x-amz-content-sha256");
    if (!self->payload)
        self->payload = SIGV4_UNSIGNED;
    return true;
}

static bool
parse_v2_link(struct signature *self, const struct head *head, struct refusal *refusal)
{
    uint64_t expires_s;

    self->kind = IN_V2_LINK;
    self->access_key = query_view(head, "AWSAccessKeyId");
    self->given = query_view(head, "Signature");
    self->payload = SIGV4_UNSIGNED;
    if (!*self->given.at || !text_to_number(query_view(head, "Expires").at, &expires_s))
        return refuse(refusal, S3_ACCESS_DENIED,
            "A link of version 2 needs AWSAccessKeyId, Expires and Signature.");
    self->expires_s = (int64_t) expires_s;
    return true;
}

bool
signature_parse_form(struct signature *self, const struct head *fields, int64_t expires_s,
    struct refusal *refusal)
{
    const char *credential = head_header(fields, "x-amz-credential");
    const char *key = credential ? credential : head_header(fields, "awsaccesskeyid");
    const char *given = head_header(fields, credential ? "x-amz-signature" : "signature"), *problem;

    *self = (struct signature){ .kind = credential ? IN_FORM : IN_V2_FORM,
        .payload = SIGV4_UNSIGNED,
        .expires_s = expires_s };
    if (!key || !given || (credential && !parse_time(self, head_header(fields, "x-amz-date"))))
        return refuse(refusal, S3_INVALID_ARGUMENT,
            "A form needs x-amz-credential, x-amz-date and x-amz-signature, or AWSAccessKeyId and "
            "signature.");
    self->access_key = view_of(key);
    self->given = view_of(given);
    problem = credential ? parse_credential(self, self->access_key) : NULL;
    return !problem || refuse(refusal, S3_INVALID_ARGUMENT, "In x-amz-credential, %s.", problem);
}

bool
signature_is_absent(const struct head *head)
{
    return !head_header(head, "authorization") && !head_query(head, "X-Amz-Algorithm") &&
        !head_query(head, "X-Amz-Signature") && !head_query(head, "AWSAccessKeyId");
}

bool
signature_parse(struct signature *self, const struct head *head, struct refusal *refusal)
{
    const char *header = head_header(head, "authorization");
    const bool is_link = head_query(head, "X-Amz-Algorithm") || head_query(head, "X-Amz-Signature");
    const bool is_v2_link = head_query(head, "AWSAccessKeyId");

    *self = (struct signature){ .kind = IN_HEADER };
    if (header && (is_link || is_v2_link))
        return refuse(refusal, S3_INVALID_ARGUMENT,
            "A request has either the header Authorization or a signature in the query.");
    if (header && *header)
        return parse_header(self, head, header, refusal);
    if (is_link)
        return parse_link(self, head, refusal);
    if (is_v2_link)
        return parse_v2_link(self, head, refusal);
    return refuse(refusal, S3_ACCESS_DENIED,
        "The request has no signature. Use an access key of s3_api.keys in ov.conf.");
}

/* ---- the canonical request ---------------------------------------------------------------- */

static int
by_name_and_value(const void *left, const void *right)
{
    const struct parameter *a = left, *b = right;
    const int order = strcmp(a->name, b->name);

    return order != 0 ? order : strcmp(a->value, b->value);
}

/* Add the canonical query, sorted by the encoded texts. */
static void
add_query(struct bytes *into, const struct target *target)
{
    struct parameter sorted[PARAMETERS_MAX];
    struct bytes encoded = { NULL, 0, 0 };
    const char *at;
    size_t count = 0;

    for (size_t i = 0; i < target->count; i++) {
        if (strcmp(target->parameters[i].name, "X-Amz-Signature") == 0)
            continue;
        percent_encode(&encoded, view_of(target->parameters[i].name), "");
        bytes_add(&encoded, (struct view){ "", 1 });
        percent_encode(&encoded, view_of(target->parameters[i].value), "");
        bytes_add(&encoded, (struct view){ "", 1 });
        count++;
    }
    at = encoded.at;
    for (size_t i = 0; i < count; i++) {
        sorted[i] = (struct parameter){ at, at + strlen(at) + 1 };
        at = sorted[i].value + strlen(sorted[i].value) + 1;
    }
    qsort(sorted, count, sizeof *sorted, by_name_and_value);
    for (size_t i = 0; i < count; i++) {
        bytes_add_text(into, i > 0 ? "&" : "");
        bytes_add_text(into, sorted[i].name);
        bytes_add_text(into, "=");
        bytes_add_text(into, sorted[i].value);
    }
    bytes_free(&encoded);
}

/* Add "name:value,value\n", with a single space for every run of blanks. */
static void
add_header(struct bytes *into, const struct head *head, struct view name)
{
    struct parameter header = { NULL, NULL };
    const char *separator = "";

    bytes_add(into, name);
    bytes_add_text(into, ":");
    while (head_next(head, &header)) {
        if (!view_is(name, header.name))
            continue;
        bytes_add_text(into, separator);
        separator = ",";
        for (const char *at = header.value; *at; at += strspn(at, " \t")) {
            const struct view word = { at, strcspn(at, " \t") };

            at += word.length;
            bytes_add(into, word);
            bytes_add_text(into, *at ? " " : "");
        }
    }
    bytes_add_text(into, "\n");
}

/* Take the next name from "a;b;c". */
static bool
next_name(struct view *rest, struct view *name)
{
    const char *end = rest->length > 0 ? memchr(rest->at, ';', rest->length) : NULL;

    *name = (struct view){ rest->at, end ? (size_t) (end - rest->at) : rest->length };
    *rest = view_after(*rest, name->length + (end ? 1 : 0));
    return end || name->length > 0;
}

/* What a header may have been before a proxy changed it. */
struct original {
    const char *name;
    struct view value;
};

static void
add_original(struct bytes *into, const struct original *original)
{
    bytes_add_text(into, original->name);
    bytes_add_text(into, ":");
    bytes_add(into, original->value);
    bytes_add_text(into, "\n");
}

/*
 * Add the canonical request, with the original unless that is NULL.  Return false if a name comes
 * twice: the canonical request could otherwise grow without a limit.
 */
static bool
add_canonical(struct bytes *into, const struct signature *self, const struct head *head,
    const struct original *original)
{
    struct view rest = self->signed_headers, name, previous = { "", 0 };

    bytes_add_text(into, head->method);
    bytes_add_text(into, "\n");
    percent_encode(into, view_of(head->target->path), "/");
    bytes_add_text(into, "\n");
    add_query(into, head->target);
    bytes_add_text(into, "\n");
    for (; next_name(&rest, &name); previous = name) {
        if (view_compare(previous, name) >= 0)
            return false;
        if (original && view_is(name, original->name))
            add_original(into, original);
        else
            add_header(into, head, name);
    }
    bytes_add_text(into, "\n");
    bytes_add(into, self->signed_headers);
    bytes_add_text(into, "\n");
    bytes_add_text(into, self->payload);
    return true;
}

static bool
is_signed(const struct signature *self, const char *wanted)
{
    struct view rest = self->signed_headers, name;

    while (next_name(&rest, &name))
        if (view_is(name, wanted))
            return true;
    return false;
}

/* Return the number of signed headers that the request lacks, and find the last one. */
static size_t
count_missing(const struct signature *self, const struct head *head, struct view *last)
{
    struct view rest = self->signed_headers, name;
    size_t count = 0;

    while (next_name(&rest, &name)) {
        char *text = view_dup(name);

        if (!head_header(head, text)) {
            *last = name;
            count++;
        }
        free(text);
    }
    return count;
}

/*
 * Return true if the header is signed as the hash of the payload, or as a parameter of the query.
 */
static bool
is_signed_elsewhere(const struct head *head, const struct parameter *header)
{
    const char *parameter = head_query(head, header->name);

    return strcmp(header->name, "x-amz-content-sha256") == 0 ||
        (parameter && strcmp(parameter, header->value) == 0);
}

/*
 * Check that the signature covers Host and all x-amz- headers.  Otherwise a proxy, or the owner of
 * a link, could add x-amz-copy-source.
 */
static bool
covers_headers(const struct signature *self, const struct head *head, struct refusal *refusal)
{
    struct parameter header = { NULL, NULL };

    if (!is_signed(self, "host"))
        return refuse(refusal, S3_ACCESS_DENIED, "The header Host must be signed.");
    while (head_next(head, &header))
        if (view_begins(view_of(header.name), "x-amz-") && !is_signed(self, header.name) &&
            !is_signed_elsewhere(head, &header))
            return refuse(refusal, S3_ACCESS_DENIED, "The header %.100s must be signed.",
                header.name);
    return true;
}

/* ---- verification ------------------------------------------------------------------------- */

static bool
is_equal(struct view given, const char *right)
{
    return given.length == strlen(right) && CRYPTO_memcmp(given.at, right, given.length) == 0;
}

/* Refuse a signature without knowing why it differs. */
static bool
refuse_mismatch(struct refusal *refusal, struct view signed_headers)
{
    return refuse(refusal, S3_SIGNATURE_MISMATCH,
        "The signature does not match. Either the secret key is wrong, or a proxy has changed the "
        "path or a signed header: %.*s",
        VIEW(signed_headers));
}

/*
 * Derive the signing key, with a cache.  The derivation costs more than the rest of a small read,
 * and a client repeats the same scope.
 */
static void
find_key(struct signature *self, const char *secret)
{
    static _Thread_local struct {
        char scope[256];
        uint8_t key[SIGV4_KEY_BYTES];
    } last;
    char scope[sizeof last.scope] = "";
    const size_t length = strlen(secret);

    if (SIGV4_DATE_BYTES + REGION_BYTES_MAX + length >= sizeof scope) {
        sigv4_key(secret, self->time, self->region, self->key);
        return;
    }
    memcpy(scope, self->time, SIGV4_DATE_BYTES);
    memcpy(scope + SIGV4_DATE_BYTES, self->region.at, self->region.length);
    memcpy(scope + SIGV4_DATE_BYTES + REGION_BYTES_MAX, secret, length);
    if (memcmp(scope, last.scope, sizeof scope) != 0) {
        sigv4_key(secret, self->time, self->region, last.key);
        memcpy(last.scope, scope, sizeof scope);
    }
    memcpy(self->key, last.key, sizeof self->key);
}

static bool
was_signed_with(const struct signature *self, const struct head *head,
    const struct original *original)
{
    struct bytes canonical = { NULL, 0, 0 }, string = { NULL, 0, 0 };
    char right[SIGV4_HEX_BYTES];

    if (original->value.length == 0 || !is_signed(self, original->name))
        return false;
    add_canonical(&canonical, self, head, original);
    sigv4_add_string(&string, self->time, self->region, bytes_view(&canonical));
    sigv4_sign(self->key, bytes_view(&string), right);
    bytes_free(&canonical);
    bytes_free(&string);
    return is_equal(self->given, right);
}

/*
 * Refuse a signature that differs, and name the cause if possible.  A signature does not tell what
 * was signed, so we try the usual values of the headers that proxies change.  A match proves the key.
 */
static void
explain_mismatch(struct signature *self, const struct head *head, struct refusal *refusal)
{
    const char *forwarded_host = head_header(head, "x-forwarded-host");
    const struct original originals[] = {
        { "accept-encoding", view_of("identity") },
        { "accept-encoding", view_of("gzip") },
        { "expect", view_of("100-continue") },
        { "host", head->public_host },
        { "host", view_of(forwarded_host ? forwarded_host : "") },
    };
    struct view missing = { "", 0 };
    const size_t missing_count = count_missing(self, head, &missing);

    for (size_t i = 0; missing_count <= 1 && i < sizeof originals / sizeof *originals; i++) {
        self->has_changed_header = was_signed_with(self, head, &originals[i]);
        if (self->has_changed_header) {
            refuse(refusal, S3_SIGNATURE_MISMATCH,
                "A proxy has changed the signed header %s, which the client sent as '%.*s'. Make "
                "the proxy pass it on unchanged.",
                originals[i].name, VIEW(originals[i].value));
            return;
        }
    }
    if (missing_count > 0)
        refuse(refusal, S3_SIGNATURE_MISMATCH,
            "The signed header %.*s has not arrived. The client must send it, and a proxy must "
            "pass it on.",
            VIEW(missing));
    else
        refuse_mismatch(refusal, self->signed_headers);
}

static bool
verify(struct signature *self, const struct head *head, const char *secret, struct refusal *refusal)
{
    struct bytes canonical = { NULL, 0, 0 }, string = { NULL, 0, 0 };
    bool is_right;

    bytes_more(&canonical, head->headers.length + 256);
    bytes_more(&string, 256);
    is_right = add_canonical(&canonical, self, head, NULL) ||
        refuse(refusal, self->kind == IN_LINK ? S3_LINK_MALFORMED : S3_HEADER_MALFORMED,
            "The signed headers must be sorted, and each name may come only once.");
    if (is_right) {
        sigv4_add_string(&string, self->time, self->region, bytes_view(&canonical));
        find_key(self, secret);
        sigv4_sign(self->key, bytes_view(&string), self->last);
        is_right = is_equal(self->given, self->last);
        if (!is_right) {
            explain_mismatch(self, head, refusal);
            document_text(&refusal->details, "StringToSign", bytes_text(&string));
            document_text(&refusal->details, "CanonicalRequest", bytes_text(&canonical));
        }
    }
    bytes_free(&canonical);
    bytes_free(&string);
    return is_right && covers_headers(self, head, refusal);
}

static bool
is_on_time(const struct signature *self, int64_t now_s, struct refusal *refusal)
{
    if (self->kind != IN_HEADER && now_s > self->expires_s)
        return refuse(refusal, S3_ACCESS_DENIED, "Request has expired");
    if (self->kind != IN_HEADER && self->expires_s > now_s + SIGV4_LINK_SECONDS_MAX + SKEW_SECONDS)
        return refuse(refusal, S3_ACCESS_DENIED, "A link must end within 7 days from now.");
    if (self->kind == IN_LINK && now_s < self->time_s - SKEW_SECONDS)
        return refuse(refusal, S3_ACCESS_DENIED, "The link is not valid yet. Check the clocks.");
    if (self->kind != IN_HEADER || llabs(now_s - self->time_s) <= SKEW_SECONDS)
        return true;
    refuse(refusal, S3_TIME_SKEWED,
        "The clocks of the client and of the server differ by more than 15 minutes.");
    document_text(&refusal->details, "RequestTime", self->time);
    document_time(&refusal->details, "ServerTime", (uint64_t) now_s * 1000000000);
    return false;
}

/* ---- links of version 2 ------------------------------------------------------------------- */

/* Add the x-amz- headers, sorted by name. */
static void
add_v2_headers(struct bytes *into, const struct head *head)
{
    for (const char *done = "x-amz-";;) {
        struct parameter header = { NULL, NULL };
        const char *next = NULL;

        while (head_next(head, &header))
            if (view_begins(view_of(header.name), "x-amz-") && strcmp(header.name, done) > 0 &&
                (!next || strcmp(header.name, next) < 0))
                next = header.name;
        if (!next)
            return;
        add_header(into, head, view_of(next));
        done = next;
    }
}

/*
 * Add the path and the signed parameters.  The list is sorted.  Every parameter that selects stored
 * data must be in the list.
 */
static void
add_v2_resource(struct bytes *into, const struct head *head)
{
    static const char *const signed_names[] = { "acl", "cors", "delete", "location", "partNumber",
        "policy", "response-cache-control", "response-content-disposition",
        "response-content-encoding", "response-content-language", "response-content-type",
        "response-expires", "tagging", "uploadId", "uploads", "versionId", "versioning",
        "versions" };
    const char *separator = "?";

    bytes_add_text(into, head->host_bucket.length > 0 ? "/" : "");
    bytes_add(into, head->host_bucket);
    bytes_add(into, head->target->sent_path);
    for (size_t i = 0; i < sizeof signed_names / sizeof *signed_names; i++) {
        const char *value = head_query(head, signed_names[i]);

        if (!value)
            continue;
        bytes_add_text(into, separator);
        bytes_add_text(into, signed_names[i]);
        bytes_add_text(into, *value ? "=" : "");
        bytes_add_text(into, value);
        separator = "&";
    }
}

static void
sign_v2(const char *secret, struct view text, char signature[SIGV4_HEX_BYTES])
{
    uint8_t mac[SHA1_BYTES];

    if (!HMAC(EVP_sha1(), secret, (int) strlen(secret), (const uint8_t *) text.at, text.length, mac,
            NULL))
        memory_exhausted();
    base64_encode(signature, mac, sizeof mac);
}

static bool
verify_v2(const struct signature *self, const struct head *head, const char *secret,
    struct refusal *refusal)
{
    const char *const lines[] = { head->method, head_header(head, "content-md5"),
        head_header(head, "content-type"), head_query(head, "Expires") };
    struct bytes string = { NULL, 0, 0 };
    char right[SIGV4_HEX_BYTES];
    bool is_right;

    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        bytes_add_text(&string, lines[i] ? lines[i] : "");
        bytes_add_text(&string, "\n");
    }
    add_v2_headers(&string, head);
    add_v2_resource(&string, head);
    sign_v2(secret, bytes_view(&string), right);
    is_right = is_equal(self->given, right) ||
        refuse_mismatch(refusal, view_of("content-md5;content-type;x-amz-*"));
    if (!is_right)
        document_text(&refusal->details, "StringToSign", bytes_text(&string));
    bytes_free(&string);
    return is_right;
}

static bool
verify_form(struct signature *self, struct view policy, const char *secret, struct refusal *refusal)
{
    if (self->kind == IN_FORM) {
        find_key(self, secret);
        sigv4_sign(self->key, policy, self->last);
    } else {
        sign_v2(secret, policy, self->last);
    }
    return is_equal(self->given, self->last) ||
        refuse(refusal, S3_SIGNATURE_MISMATCH, "The signature of the policy is wrong.");
}

bool
signature_verify(struct signature *self, const struct head *head, const char *secret, int64_t now_s,
    struct refusal *refusal)
{
    if (!is_on_time(self, now_s, refusal))
        return false;
    if (self->kind == IN_FORM || self->kind == IN_V2_FORM)
        return verify_form(self, view_of(head_header(head, "policy")), secret, refusal);
    return self->kind == IN_V2_LINK ? verify_v2(self, head, secret, refusal)
                                    : verify(self, head, secret, refusal);
}

bool
signature_continues(struct signature *self, bool is_trailer, const char hash[SIGV4_HEX_BYTES],
    const char *given, struct refusal *refusal)
{
    char *string = memory_print(SIGV4_ALGORITHM "-%s\n%s\n%.8s/%.*s/s3/aws4_request\n%s\n%s%s",
        is_trailer ? "TRAILER" : "PAYLOAD", self->time, self->time, VIEW(self->region), self->last,
        is_trailer ? "" : EMPTY_HASH "\n", hash);

    sigv4_sign(self->key, view_of(string), self->last);
    free(string);
    return is_equal(view_of(given), self->last) ||
        refuse(refusal, S3_SIGNATURE_MISMATCH, "The signature of %s is wrong.",
            is_trailer ? "the trailers" : "a chunk");
}

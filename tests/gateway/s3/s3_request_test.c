/*
 * Signatures, bodies and checksums.  data/signed_requests.json has requests that botocore has signed
 * or sent, and altered requests with their errors.  Bodies are in base64.
 */

#include "gateway/s3/wire/payload.h"

#include "tests/check.h"

#include <jansson.h>
#include <openssl/evp.h>

static const char secret[] = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";

static const char *
text_in(const json_t *row, const char *name)
{
    return json_string_value(json_object_get(row, name));
}

static struct bytes
decoded(const char *base64)
{
    const size_t length = strlen(base64);
    struct bytes bytes = { NULL, 0, 0 };
    const int got = EVP_DecodeBlock((uint8_t *) bytes_more(&bytes, length + 1),
        (const uint8_t *) base64, (int) length);

    check(got >= 0);
    bytes.length = (size_t) got - strlen(base64 + strcspn(base64, "="));
    return bytes;
}

static bool
take_in_pieces(struct payload *payload, struct view body, size_t piece, struct bytes *content,
    struct refusal *refusal)
{
    struct bytes buffer = { NULL, 0, 0 };
    bool is_right = true;

    for (size_t at = 0; is_right && at < body.length; at += piece) {
        buffer.length = 0;
        bytes_add(&buffer,
            (struct view){ body.at + at, piece < body.length - at ? piece : body.length - at });
        is_right = payload_take(payload, &buffer, refusal);
        bytes_add(content, bytes_view(&buffer));
    }
    bytes_free(&buffer);
    return is_right && payload_end(payload, refusal);
}

/* Verify a request. Return the code of the error, or "". */
static const char *
receive(const json_t *row, const char *with_secret, struct view body, size_t piece,
    struct bytes *content)
{
    struct refusal refusal = {};
    struct payload payload = { .size = 0 };
    struct signature signature;
    struct target target;
    struct head head;
    json_t *header;
    int64_t now_s;
    size_t i;

    check(!target_parse_literal(&target, text_in(row, "target")));
    check(text_to_time(text_in(row, "now"), &now_s));
    head_init(&head, text_in(row, "method"), &target);
    json_array_foreach(json_object_get(row, "headers"), i, header)
    {
        head_add(&head, json_string_value(json_array_get(header, 0)),
            json_string_value(json_array_get(header, 1)));
    }
    head_add_linked(&head);
    content->length = 0;
    if (signature_parse(&signature, &head, &refusal) &&
        (view_begins(signature.access_key, "AKI") ||
            refuse(&refusal, S3_UNKNOWN_ACCESS_KEY, "?")) &&
        signature_verify(&signature, &head, with_secret, now_s, &refusal) &&
        payload_init(&payload, &head, &signature, FOR_DOCUMENT, &refusal))
        take_in_pieces(&payload, body, piece, content, &refusal);
    payload_fini(&payload);
    head_fini(&head);
    target_fini(&target);
    bytes_free(&refusal.details);
    return refusal.error ? s3_error_code(refusal.error) : "";
}

static void
each_request(void (*try)(const json_t *row, struct bytes *body, struct view content))
{
    json_t *rows = json_load_file(TESTS_DIRECTORY "/gateway/data/signed_requests.json", 0, NULL);
    json_t *row;
    size_t i;

    check(json_array_size(rows) == 45);
    json_array_foreach(rows, i, row)
    {
        struct bytes body = decoded(text_in(row, "body"));
        struct bytes content = decoded(text_in(row, text_in(row, "content") ? "content" : "body"));

        try(row, &body, bytes_view(&content));
        bytes_free(&body);
        bytes_free(&content);
    }
    json_decref(rows);
}

static void
try_as_sent(const json_t *row, struct bytes *body, struct view content)
{
    struct bytes received = { NULL, 0, 0 };

    for (size_t piece = 1; piece < 1000; piece *= 7) {
        const char *error = receive(row, secret, bytes_view(body), piece, &received);

        if (strcmp(error, text_in(row, "error")) != 0)
            fprintf(stderr, "%s: '%s'\n", text_in(row, "name"), error);
        check(strcmp(error, text_in(row, "error")) == 0);
        check(*error || view_equal(bytes_view(&received), content));
    }
    if (!*text_in(row, "error"))
        check(strcmp(receive(row, "another secret", bytes_view(body), 9, &received),
                  "SignatureDoesNotMatch") == 0);
    bytes_free(&received);
}

static void
requests_of_real_clients_get_the_expected_result(void)
{
    each_request(try_as_sent);
}

/* A changed body is refused, unless the change is outside the content, as in the case of a name. */
static void
try_changed(const json_t *row, struct bytes *body, struct view content)
{
    struct bytes received = { NULL, 0, 0 };

    for (size_t i = 0; text_in(row, "content") && i < body->length; i++) {
        body->at[i] ^= 1;
        check(*receive(row, secret, bytes_view(body), 50, &received) ||
            view_equal(bytes_view(&received), content));
        body->at[i] ^= 1;
        if (i + strlen("\r\n\r\n") < body->length)
            check(*receive(row, secret, (struct view){ body->at, i }, 50, &received));
    }
    bytes_free(&received);
}

static void
changed_or_cut_chunks_never_give_other_content(void)
{
    each_request(try_changed);
}

/* Source: "Signature Calculations for the Authorization Header: Transferring Payload in Multiple
 * Chunks", Amazon S3 API Reference. */
static void
the_example_of_the_reference_is_accepted(void)
{
    static const char *const lines[] = {
        "10000;chunk-signature=ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648",
        "400;chunk-signature=0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497",
        "0;chunk-signature=b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9",
    };
    json_t *row = json_pack("{s:s, s:s, s:s, s:[[ss][ss][ss][ss][ss][ss][ss][ss]]}", "method",
        "PUT", "target", "/examplebucket/chunkObject.txt", "now", "20130524T000000Z", "headers",
        "Host", "s3.amazonaws.com", "x-amz-date", "20130524T000000Z", "x-amz-storage-class",
        "REDUCED_REDUNDANCY", "x-amz-content-sha256", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
        "Content-Encoding", "aws-chunked", "x-amz-decoded-content-length", "66560",
        "Content-Length", "66824", "Authorization",
        "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
        "SignedHeaders=content-encoding;content-length;host;x-amz-content-sha256;x-amz-date;"
        "x-amz-decoded-content-length;x-amz-storage-class,"
        "Signature=4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9");
    struct bytes body = { NULL, 0, 0 }, content = { NULL, 0, 0 };

    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        const size_t size = strtoul(lines[i], NULL, 16);

        bytes_add_text(&body, lines[i]);
        bytes_add_text(&body, "\r\n");
        memset(bytes_more(&body, size), 'a', size);
        body.length += size;
        bytes_add_text(&body, "\r\n");
    }
    check(!*receive(row, "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", bytes_view(&body), 4096,
        &content));
    check(content.length == 66560);
    bytes_free(&body);
    bytes_free(&content);
    json_decref(row);
}

static void
sum_of(struct checksum *sum, const struct checksum_kind *kind, const char *text)
{
    checksum_begin(sum, kind);
    checksum_add(sum, view_of(text));
    checksum_end(sum);
}

/* The values are the "check" values of the catalogue of CRC algorithms. */
static void
the_crc_of_the_whole_follows_from_the_crcs_of_its_parts(void)
{
    static const char *const rows[][2] = { { "CRC32", "cbf43926" }, { "crc32c", "e3069283" },
        { "x-amz-checksum-crc64nvme", "ae8b14860a799888" } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct checksum_kind *kind = checksum_find(rows[i][0]);
        struct checksum whole = {}, part = {};
        char text[CHECKSUM_TEXT_BYTES];

        sum_of(&whole, kind, "123456789");
        checksum_hex(&whole, text);
        check(strcmp(text, rows[i][1]) == 0);
        sum_of(&whole, kind, "12");
        sum_of(&part, kind, "3456789");
        checksum_add_value(&whole, part.value, 7);
        checksum_end(&whole);
        checksum_hex(&whole, text);
        check(strcmp(text, rows[i][1]) == 0);
    }
}

static const struct test tests[] = {
    { "requests of real clients get the expected result",
        requests_of_real_clients_get_the_expected_result },
    { "changed or cut chunks never give other content",
        changed_or_cut_chunks_never_give_other_content },
    { "the example of the reference is accepted", the_example_of_the_reference_is_accepted },
    { "the CRC of the whole follows from the CRCs of its parts",
        the_crc_of_the_whole_follows_from_the_crcs_of_its_parts },
};

TEST_MAIN(tests)

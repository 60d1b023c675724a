/* The examples that Amazon publishes in its S3 API Reference. */
#include "backends/s3/request/s3_sign.h"
#include "tests/check.h"

#include <stdlib.h>

#define NOTHING "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define CREDENTIAL \
    "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"

enum { MAY_24_2013 = 1369353600, HEADERS_MAX = 8 };

static void
signs(const char *method, const char *path, const char *query, struct s3_header *headers,
    const char *expected)
{
    struct s3_signing signing = { .method = method,
        .path = path,
        .query = query,
        .headers = headers,
        .region = "us-east-1",
        .access_key = "AKIAIOSFODNN7EXAMPLE",
        .secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
        .time_s = MAY_24_2013 };
    char *value;

    while (headers[signing.header_count].name)
        signing.header_count++;
    value = s3_authorization(&signing);
    check(strcmp(value, expected) == 0);
    free(value);
}

static void
a_get_is_signed_as_published(void)
{
    struct s3_header headers[HEADERS_MAX] = {
        { "host", "examplebucket.s3.amazonaws.com" },
        { "range", "bytes=0-9" },
        { "x-amz-content-sha256", NOTHING },
        { "x-amz-date", "20130524T000000Z" },
    };

    signs("GET", "/test.txt", "", headers,
        CREDENTIAL "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
                   "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

static void
a_put_is_signed_as_published(void)
{
    char hash[SIGV4_HEX_BYTES];
    struct s3_header headers[HEADERS_MAX] = {
        { "date", "Fri, 24 May 2013 00:00:00 GMT" },
        { "host", "examplebucket.s3.amazonaws.com" },
        { "x-amz-content-sha256", hash },
        { "x-amz-date", "20130524T000000Z" },
        { "x-amz-storage-class", "REDUCED_REDUNDANCY" },
    };

    sigv4_hash(view_of("Welcome to Amazon S3."), hash);
    check(strcmp(hash, "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072") == 0);
    signs("PUT", "/test%24file.text", "", headers,
        CREDENTIAL "SignedHeaders=date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class,"
                   "Signature=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
}

static void
queries_are_signed_as_published(void)
{
    struct s3_header headers[HEADERS_MAX] = {
        { "host", "examplebucket.s3.amazonaws.com" },
        { "x-amz-content-sha256", NOTHING },
        { "x-amz-date", "20130524T000000Z" },
    };

    signs("GET", "/", "lifecycle=", headers,
        CREDENTIAL "SignedHeaders=host;x-amz-content-sha256;x-amz-date,"
                   "Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543");
    signs("GET", "/", "max-keys=2&prefix=J", headers,
        CREDENTIAL "SignedHeaders=host;x-amz-content-sha256;x-amz-date,"
                   "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

static void
a_time_has_four_digits_for_the_year(void)
{
    char text[SIGV4_TIME_BYTES];

    sigv4_time(UINT64_C(253402300799), text);
    check(strcmp(text, "99991231T235959Z") == 0);
    sigv4_time(UINT64_C(253402300800), text);
    check(!*text);
    sigv4_time(UINT64_MAX / 2, text);
    check(!*text);
}

static const struct test tests[] = {
    { "a time has four digits for the year, or is none", a_time_has_four_digits_for_the_year },
    { "a GET is signed as published", a_get_is_signed_as_published },
    { "a PUT is signed as published", a_put_is_signed_as_published },
    { "queries are signed as published", queries_are_signed_as_published },
};

TEST_MAIN(tests)

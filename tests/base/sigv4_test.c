#include "base/bucket/sigv4.h"

#include "base/names/percent.h"
#include "tests/check.h"

#include <openssl/hmac.h>

/* botocore made the expected link. */
static void
a_link_is_that_of_botocore(void)
{
    struct bytes link = { NULL, 0, 0 };

    sigv4_add_link(&link,
        &(struct sigv4_link){ .access_key = "AKIDEXAMPLE",
            .secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY",
            .host = view_of("s3.example.com"),
            .object = view_of("/bucket/hello.txt"),
            .time_s = 1767323045,
            .seconds = 3600 });
    check(view_is(bytes_view(&link),
        "/bucket/hello.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256"
        "&X-Amz-Credential=AKIDEXAMPLE%2F20260102%2Fus-east-1%2Fs3%2Faws4_request"
        "&X-Amz-Date=20260102T030405Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host"
        "&X-Amz-Signature=70f8587efcedd0b36ba8f7fb2c2aa41fb34ee02b6f0c840abc088e3b78e01eed"));
    bytes_free(&link);
}

static void
only_unreserved_signs_stay(void)
{
    static const char text[] = "aZ09-._~/ +%@[`{\xc3\xa4"; /* and the NUL */
    struct bytes encoded = { NULL, 0, 0 };

    percent_encode(&encoded, (struct view){ text, sizeof text }, "/");
    percent_encode(&encoded, view_of(""), "");
    percent_encode(&encoded, view_of("/"), "");
    check(view_is(bytes_view(&encoded), "aZ09-._~/%20%2B%25%40%5B%60%7B%C3%A4%00%2F"));
    bytes_free(&encoded);
}

/* A key of more than one block is hashed first. */
static void
a_key_is_that_of_openssl_for_every_length_of_a_secret(void)
{
    static const char *const scope[] = { "20260102", "eu", "s3", "aws4_request" };
    char first[160] = "AWS4";

    for (size_t length = 4; length + 1 < sizeof first; length++) {
        uint8_t ours[SIGV4_KEY_BYTES], theirs[SIGV4_KEY_BYTES];

        first[length] = (char) ('a' + length % 26);
        sigv4_key(first + 4, "20260102T030405Z", view_of("eu"), ours);
        for (size_t i = 0; i < sizeof scope / sizeof *scope; i++)
            HMAC(EVP_sha256(), i ? theirs : (uint8_t *) first,
                (int) (i ? sizeof theirs : strlen(first)), (const uint8_t *) scope[i],
                strlen(scope[i]), theirs, NULL);
        check(memcmp(ours, theirs, sizeof ours) == 0);
    }
}

static const struct test tests[] = {
    { "a key is that of OpenSSL for every length of a secret",
        a_key_is_that_of_openssl_for_every_length_of_a_secret },
    { "a link is that of botocore", a_link_is_that_of_botocore },
    { "only unreserved signs stay", only_unreserved_signs_stay },
};

TEST_MAIN(tests)

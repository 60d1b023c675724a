#include "base/bucket/sigv4.h"

#include "tests/check.h"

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

    sigv4_add_encoded(&encoded, (struct view){ text, sizeof text }, "/");
    sigv4_add_encoded(&encoded, view_of(""), "");
    sigv4_add_encoded(&encoded, view_of("/"), "");
    check(view_is(bytes_view(&encoded), "aZ09-._~/%20%2B%25%40%5B%60%7B%C3%A4%00%2F"));
    bytes_free(&encoded);
}

static const struct test tests[] = {
    { "a link is that of botocore", a_link_is_that_of_botocore },
    { "only unreserved signs stay", only_unreserved_signs_stay },
};

TEST_MAIN(tests)

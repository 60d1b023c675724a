/*
 * An S3 request: the target on the first line, a header on each further line, an empty line, and
 * the body.  No input crashes, and the content is never longer than the body.  The body is decoded
 * even after a wrong signature, because the fuzzer cannot find the right one.
 */

#include "gateway/s3/wire/payload.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
try_request(const struct head *head, struct view body)
{
    struct refusal refusal = {};
    struct payload payload = { .size = 0 };
    struct bytes buffer = { NULL, 0, 0 };
    struct signature signature;

    bytes_add(&buffer, body);
    if (signature_parse(&signature, head, &refusal)) {
        signature_verify(&signature, head, "secret", signature.time_s, &refusal);
        if (payload_init(&payload, head, &signature, FOR_OBJECT, &refusal) &&
            payload_take(&payload, &buffer, &refusal) && payload_end(&payload, &refusal) &&
            (buffer.length != payload.size || buffer.length > body.length))
            abort();
    }
    payload_fini(&payload);
    bytes_free(&buffer);
    bytes_free(&refusal.details);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = memory_copy(data, size), *rest = text, *line;
    struct target target;
    struct head head;

    if (!target_parse_literal(&target, strsep(&rest, "\n"))) {
        head_init(&head, "PUT", &target);
        while ((line = strsep(&rest, "\n")) && *line) {
            const char *name = strsep(&line, ":");

            head_add(&head, name, line ? line : "");
        }
        head_add_linked(&head);
        try_request(&head, (struct view){ rest, rest ? size - (size_t) (rest - text) : 0 });
        head_fini(&head);
    }
    target_fini(&target);
    free(text);
    return 0;
}

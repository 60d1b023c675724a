/*
 * The input serves as a policy, as CORS rules, as tags, as a form with the boundary "B", and as the
 * policy of a form.  No input crashes or forges an attribute.  The file of a form does not depend on
 * the sizes of the pieces in which the body arrives.
 */

#include "base/attributes.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/wire/form.h"
#include "gateway/s3/wire/rules.h"

#include <openssl/evp.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
take_in_pieces(struct form *form, struct view rest)
{
    const char *end = memmem(rest.at, rest.length, "\r\n--B", 5);
    struct bytes file = { NULL, 0, 0 }, piece = { NULL, 0, 0 };

    for (size_t at = 0, step = 1 + rest.length % 9; at < rest.length; at += step) {
        piece.length = 0;
        bytes_add(&piece,
            (struct view){ rest.at + at, step < rest.length - at ? step : rest.length - at });
        form_take(form, &piece);
        bytes_add(&file, bytes_view(&piece));
    }
    if (form->has_ended != (end != NULL) ||
        (end && !view_equal(bytes_view(&file), (struct view){ rest.at, (size_t) (end - rest.at) })))
        abort();
    bytes_free(&file);
    bytes_free(&piece);
}

static void
try_form(struct view body)
{
    struct form *form = memory_new(sizeof *form);
    struct refusal refusal = {};
    struct bytes buffer = { NULL, 0, 0 };
    struct signature signature;
    struct head head;

    head_init(&head, "POST", NULL);
    head_add(&head, "Content-Type", "multipart/form-data; boundary=B");
    bytes_add(&buffer, body);
    if (form_read(form, &head, &buffer, &refusal)) {
        if (signature_parse_form(&signature, &head, form->expires_s, &refusal))
            signature_verify(&signature, &head, "secret", form->expires_s, &refusal);
        form_obeys(form, &head, "photos", &refusal);
        take_in_pieces(form, bytes_view(&buffer));
    }
    form_free(&form);
    head_fini(&head);
    bytes_free(&buffer);
}

static void
try_as_form_policy(const uint8_t *data, size_t size)
{
    char *base64 = memory_new(2 * size + 4), *body;

    EVP_EncodeBlock((uint8_t *) base64, data, (int) size);
    body = memory_print(
        "--B name=key\r\n\r\na\r\n--B name=policy\r\n\r\n%s\r\n--B name=file\r\n\r\n", base64);
    try_form(view_of(body));
    free(base64);
    free(body);
}

static void
try_rules_and_tags(const char *text)
{
    struct policy policy = { view_of("photos"), "open/a.jpg", 0 };
    char attributes[ATTRIBUTES_BYTES + 1] = "s3-tags: {}\netag: 1\n";
    struct form form = { .min = 0 };
    struct call call = { .form = &form };
    struct report report;

    head_init(&call.head, "GET", NULL);
    head_add(&call.head, "Origin", "https://app.example");
    head_add(&call.head, "Access-Control-Request-Headers", strlen(text) % 2 ? text : "range");
    head_add(&call.head, *text == '<' ? "tagging" : "x-amz-tagging", text);
    metadata_add_tags(&call, attributes);
    if (attributes_validate(view_of(attributes), &report) != DONE ||
        attributes_get(attributes, "s3-acl").at)
        abort();
    policy_read(&policy, text, &call.refusal);
    cors_read(text, &call.head, &call.cors, &call.refusal);
    bytes_free(&call.cors);
    head_fini(&call.head);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = memory_copy(data, size);

    try_form((struct view){ text, size });
    try_as_form_policy(data, size);
    try_rules_and_tags(text);
    free(text);
    return 0;
}

/*
 * POST /api/v1/content/batch-write: writes many files with one request, also binary files.
 *
 * All operations are checked before the first write.
 */

#include "base/memory.h"
#include "gateway/answer.h"
#include "gateway/api/system.h"
#include "gateway/patience.h"
#include "gateway/routes.h"
#include "gateway/server/presence.h"
#include "gateway/text.h"
#include "gateway/users/access.h"

#include <openssl/evp.h>

enum { OPERATIONS_MAX = 256, FILE_BYTES_MAX = 8 << 20, ALL_BYTES_MAX = 16 << 20 };

struct operation {
    const char *uri;
    enum knarr_how how;
    bool must_be_new, exists;
    char *decoded; /* NULL: the content came as text */
    const char *bytes;
    size_t length;
};

struct batch {
    struct operation *at;
    size_t count, bytes;
    json_t *created, *updated;
};

/* ---- checking ---------------------------------------------------------------------------- */

static bool
is_base64(const char *text, size_t length)
{
    const size_t padding =
        length >= 2 && text[length - 1] == '=' ? 1 + (text[length - 2] == '=') : 0;

    return length % 4 == 0 &&
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/") ==
        length - padding;
}

static bool
decode(struct operation *operation, const char *text, size_t length)
{
    if (length == 0) {
        operation->bytes = "";
        return true;
    }
    if (!is_base64(text, length))
        return false;
    operation->decoded = memory_new(length / 4 * 3 + 1);
    EVP_DecodeBlock((unsigned char *) operation->decoded, (const unsigned char *) text,
        (int) length);
    operation->bytes = operation->decoded;
    operation->length = length / 4 * 3 - (text[length - 1] == '=') - (text[length - 2] == '=');
    return true;
}

static const char *
read_content(struct operation *operation, const json_t *json)
{
    const json_t *text = json_object_get(json, "content");
    const json_t *encoded = json_object_get(json, "content_base64");

    if (json_is_string(text) == json_is_string(encoded))
        return "exactly one of content or content_base64 is required";
    if (json_is_string(encoded))
        return decode(operation, json_string_value(encoded), json_string_length(encoded))
            ? NULL
            : "content_base64 is not base64";
    operation->bytes = json_string_value(text);
    operation->length = json_string_length(text);
    return NULL;
}

static const char *
read_mode(struct operation *operation, const json_t *json)
{
    const char *mode = json_string_value(json_object_get(json, "mode"));

    operation->how = mode && strcmp(mode, "append") == 0 ? KNARR_APPEND : KNARR_REPLACE;
    operation->must_be_new = mode && strcmp(mode, "create") == 0;
    if (operation->must_be_new)
        operation->how = KNARR_CREATE;
    if (!mode || operation->how != KNARR_REPLACE || strcmp(mode, "replace") == 0 ||
        strcmp(mode, "upsert") == 0)
        return NULL;
    return "mode is none of replace, append, create and upsert";
}

static const char *
read_operation(struct operation *operation, const json_t *json)
{
    const char *problem;

    operation->uri = json_string_value(json_object_get(json, "uri"));
    if (!operation->uri)
        return "uri: Field required";
    if (strlen(operation->uri) != json_string_length(json_object_get(json, "uri")))
        return "uri: Input should have no NUL";
    problem = read_mode(operation, json);
    if (!problem)
        problem = read_content(operation, json);
    return problem ? problem : operation->length > FILE_BYTES_MAX ? "more than 8 MiB" : NULL;
}

/* False: the server would refuse the write, and the error is answered. */
static bool
look(struct request *request, struct operation *operation)
{
    struct knarr_result result;
    enum presence presence;
    struct report report;

    if (request_may_create(request, operation->uri, URI_FILE, &report) != DONE) {
        answer_error(request, report.cause, NULL, "%s", report.text);
        return false;
    }
    presence = presence_of(request->knarr, operation->uri, &result);
    operation->exists = presence == IS_FILE;
    if (presence == IS_UNKNOWN)
        answer_failure(request, &result, operation->uri);
    else if (presence != IS_ABSENT && operation->must_be_new)
        answer_error(request, CAUSE_ALREADY_EXISTS,
            json_pack("{s:o, s:s}", "resource", text_json(operation->uri), "type", "file"),
            "File already exists: %s", operation->uri);
    else if (presence == IS_DIRECTORY)
        answer_error(request, CAUSE_IS_A_DIRECTORY,
            json_pack("{s:o}", "resource", text_json(operation->uri)), "%s is a directory",
            operation->uri);
    else
        return true;
    return false;
}

static bool
is_below(struct request *request, const char *root, const char *uri)
{
    char *above = request_canonical(request, root), *below = request_canonical(request, uri);
    const size_t length = strlen(above);
    const bool is_so =
        strncmp(below, above, length) == 0 && (text_ends_with_slash(above) || below[length] == '/');

    free(above);
    free(below);
    return is_so;
}

static bool
read_batch(struct request *request, struct batch *batch, const char *root)
{
    const json_t *list = json_object_get(request->json, "operations");
    const char *problem = NULL;
    size_t i;
    json_t *json;

    if (!json_is_array(list) || json_array_size(list) > OPERATIONS_MAX) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "Invalid request parameters: body.operations: a list of at most %d is required",
            OPERATIONS_MAX);
        return false;
    }
    batch->at = memory_new((json_array_size(list) + 1) * sizeof *batch->at);
    json_array_foreach(list, i, json)
    {
        struct operation *operation = &batch->at[batch->count++];

        problem = read_operation(operation, json);
        batch->bytes += operation->length;
        if (!problem && batch->bytes > ALL_BYTES_MAX)
            problem = "more than 16 MiB in all";
        if (!problem && !is_below(request, root, operation->uri))
            problem = "uri is not below root_uri";
        if (problem)
            break;
    }
    if (problem)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "Invalid request parameters: body.operations.%zu: %s", i, problem);
    return !problem;
}

/* ---- writing ----------------------------------------------------------------------------- */

static bool
write_one(struct request *request, struct batch *batch, const struct operation *operation)
{
    const struct knarr_wish wish = { .acks = KNARR_ACKS_CONFIGURED, .how = operation->how };
    struct knarr_result result;

    if (knarr_write(request->knarr, operation->uri, operation->bytes, operation->length, &wish,
            &result) != KNARR_DONE) {
        answer_failure(request, &result, operation->uri);
        return false;
    }
    knarr_result_clear(&result);
    json_array_append_new(operation->exists ? batch->updated : batch->created,
        text_json(operation->uri));
    return true;
}

static bool
write_all(struct request *request, struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++)
        if (!access_allows(request, batch->at[i].uri) || !look(request, &batch->at[i]))
            return false;
    for (size_t i = 0; i < batch->count; i++)
        if (!write_one(request, batch, &batch->at[i]))
            return false;
    return true;
}

static void
batch_fini(struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++)
        free(batch->at[i].decoded);
    free(batch->at);
    json_decref(batch->created);
    json_decref(batch->updated);
}

void
content_batch_write(struct request *request)
{
    struct batch batch = { .created = json_array(), .updated = json_array() };
    struct patience patience;
    const char *root;

    if (!json_object_get(request->json, "wait"))
        json_object_set_new(request->json, "wait", json_true()); /* the default here */
    if (request_text(request, "root_uri", &root) && patience_read(request, &patience) &&
        read_batch(request, &batch, root) && write_all(request, &batch) &&
        (!patience.waits || patience_wait(request, &patience, 0, root)))
        answer_result(request,
            json_pack("{s:o, s:O, s:O, s:[], s:s, s:s, s:o}", "root_uri", text_json(root),
                "created", batch.created, "updated", batch.updated, "unchanged", "semantic_status",
                "skipped", "vector_status", "skipped", "queue_status", system_queues(0)));
    batch_fini(&batch);
}

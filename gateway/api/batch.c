/*
 * batch - POST /api/v1/content/batch-write: writes many files with one request, also binary files.
 *
 * All operations are checked before the first write.  An operation with `expected_sha256` writes
 * only over the version that had this hash, so a concurrent write makes a conflict, too.
 */

#include "client/batch.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/base64.h"
#include "client/change.h"
#include "gateway/api/api.h"
#include "gateway/api/system.h"
#include "gateway/api/tags.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"
#include "gateway/server/wait.h"
#include "gateway/users/access.h"
#include "gateway/wire/sha256.h"
#include "gateway/wire/text.h"

#include <openssl/evp.h>

enum { OPERATIONS_MAX = 256, FILE_BYTES_MAX = 8 << 20, ALL_BYTES_MAX = 16 << 20 };

#define BATCH_MEMBERS                                                             \
    "root_uri operations wait timeout skip_conflicts telemetry defer_processing " \
    "processing_mode edit_source"
#define OPERATION_MEMBERS "uri content content_base64 mode expected_sha256 tags tag_mode acl"

enum action { TO_WRITE, UNCHANGED, IN_CONFLICT };

struct operation {
    const json_t *json;
    const char *uri;
    char *canonical;
    enum knarr_write_mode how;
    bool exists;
    char *decoded; /* NULL: the content came as text */
    const char *bytes;
    size_t length;
    const char *expected_sha256; /* or NULL */
    uint64_t version;            /* of the file with that hash */
    enum action action;
    struct writing *writing;
};

struct operations {
    struct operation *at;
    size_t count, bytes;
    bool skips_conflicts;
    json_t *conflicts;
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
    operation->length = (size_t) base64_decode(operation->decoded, (struct view){ text, length });
    operation->bytes = operation->decoded;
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

/* Return the text of a member; "" for another type; NULL if the member is absent or null. */
static const char *
text_of(const json_t *json, const char *name)
{
    const json_t *value = json_object_get(json, name);

    if (!value || json_is_null(value))
        return NULL;
    return json_is_string(value) ? json_string_value(value) : "";
}

static const char *
read_mode(struct operation *operation, const json_t *json)
{
    const char *mode = text_of(json, "mode");

    if (!mode || strcmp(mode, "replace") == 0 || strcmp(mode, "upsert") == 0)
        operation->how = KNARR_REPLACE;
    else if (strcmp(mode, "append") == 0)
        operation->how = KNARR_APPEND;
    else if (strcmp(mode, "create") == 0)
        operation->how = KNARR_CREATE;
    else
        return "mode is none of replace, append, create and upsert";
    return NULL;
}

static const char *
read_operation(struct operation *operation, const json_t *json)
{
    const char *expected = text_of(json, "expected_sha256"), *problem;

    operation->uri = json_string_value(json_object_get(json, "uri"));
    if (!operation->uri)
        return "uri: Field required";
    if (strlen(operation->uri) != json_string_length(json_object_get(json, "uri")))
        return "uri: Input should have no NUL";
    if (expected && !sha256_is_text(expected))
        return "expected_sha256 needs 64 hexadecimal digits, in lower case";
    operation->expected_sha256 = expected;
    operation->json = json;
    problem = read_mode(operation, json);
    if (!problem)
        problem = read_content(operation, json);
    return problem ? problem : operation->length > FILE_BYTES_MAX ? "more than 8 MiB" : NULL;
}

static bool
is_below(struct request *request, const char *root, const char *uri)
{
    char *above = request_canonical(request, root), *below = request_canonical(request, uri);
    const size_t length = strlen(above);
    const bool is_inside =
        strncmp(below, above, length) == 0 && (text_ends_with_slash(above) || below[length] == '/');

    free(above);
    free(below);
    return is_inside;
}

static const char *
add_operation(struct request *request, struct operations *batch, const char *root,
    const json_t *json)
{
    struct operation *operation = &batch->at[batch->count++];
    const char *problem = read_operation(operation, json);

    if (problem)
        return problem;
    batch->bytes += operation->length;
    if (batch->bytes > ALL_BYTES_MAX)
        return "more than 16 MiB in all";
    operation->canonical = request_canonical(request, operation->uri);
    for (const struct operation *earlier = batch->at; earlier < operation; earlier++)
        if (strcmp(earlier->canonical, operation->canonical) == 0)
            return "an earlier operation has the same uri";
    return is_below(request, root, operation->uri) ? NULL : "uri is not below root_uri";
}

static bool
read_batch(struct request *request, struct operations *batch, const char *root)
{
    const json_t *list = json_object_get(request->json, "operations");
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
        const char *unknown = unknown_member(json, OPERATION_MEMBERS);
        const char *problem =
            unknown ? "Extra inputs are not permitted" : add_operation(request, batch, root, json);

        if (problem)
            answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
                "Invalid request parameters: body.operations.%zu%s%.200s: %s", i,
                unknown ? "." : "", unknown ? unknown : "", problem);
        if (problem || !tags_are_valid(request, json) || !request_has_no_acl(request, json))
            return false;
    }
    return true;
}

/* ---- the present files ------------------------------------------------------------------- */

/*
 * Record a conflict of the operation.  False: the batch skips no conflicts, and the error is
 * answered.
 */
static bool
add_conflict(struct request *request, struct operations *batch, struct operation *operation,
    enum cause cause, const char *what)
{
    char *message = memory_print("%s: %s", what, operation->uri);

    operation->action = IN_CONFLICT;
    json_array_append_new(batch->conflicts,
        json_pack("{s:o, s:s, s:o}", "uri", text_json(operation->uri), "code", "CONFLICT",
            "message", text_json(message)));
    if (!batch->skips_conflicts)
        answer_error(request, cause,
            json_pack("{s:o, s:s}", "resource", text_json(operation->uri), "type", "file"), "%s",
            message);
    free(message);
    return batch->skips_conflicts;
}

static bool
add_hash_conflict(struct request *request, struct operations *batch, struct operation *operation)
{
    return add_conflict(request, batch, operation, CAUSE_CONFLICT,
        "The file does not have the expected_sha256");
}

/*
 * Turn the server's result into a success, a conflict or an error, and clear the result.  False:
 * the error is answered.
 */
static bool
accept_result(struct request *request, struct operations *batch, struct operation *operation,
    struct knarr_result *result)
{
    const bool has_changed = strcmp(result->cause, cause_name(CAUSE_CONFLICT)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_IS_A_DIRECTORY)) == 0;
    const bool is_taken = strcmp(result->cause, cause_name(CAUSE_ALREADY_EXISTS)) == 0;
    const bool is_done = result->outcome == KNARR_DONE;

    if (!is_done && !is_taken && !(has_changed && operation->expected_sha256)) {
        answer_failure(request, result, operation->uri);
        return false;
    }
    knarr_result_clear(result);
    if (is_done)
        return true;
    return is_taken
        ? add_conflict(request, batch, operation, CAUSE_ALREADY_EXISTS, "File already exists")
        : add_hash_conflict(request, batch, operation);
}

static bool
add_to_hash(void *hash, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    return EVP_DigestUpdate(hash, bytes, length) == 1;
}

static bool
writes_same(const struct operation *operation)
{
    EVP_MD_CTX *hash = sha256_new();
    char text[SHA256_TEXT];

    EVP_DigestUpdate(hash, operation->bytes, operation->length);
    sha256_finish(hash, text);
    return operation->how != KNARR_APPEND && strcmp(text, operation->expected_sha256) == 0;
}

static bool
check_expected_hash(struct request *request, struct operations *batch, struct operation *operation)
{
    const struct knarr_read_options options = { .consistency = KNARR_PRIMARY };
    EVP_MD_CTX *hash = sha256_new();
    struct knarr_result result;
    char found[SHA256_TEXT];

    knarr_get(request->knarr, operation->uri, 0, UINT64_MAX, add_to_hash, hash, &options, &result);
    sha256_finish(hash, found);
    operation->version = result.version;
    if (result.outcome != KNARR_DONE)
        return accept_result(request, batch, operation, &result);
    knarr_result_clear(&result);
    if (strcmp(found, operation->expected_sha256) != 0)
        return add_hash_conflict(request, batch, operation);
    if (batch->skips_conflicts && writes_same(operation))
        operation->action = UNCHANGED;
    return true;
}

/*
 * Check the name and the present file of an operation.  False: the server would refuse the write,
 * and the error is answered.
 */
static bool
check_target(struct request *request, struct operations *batch, struct operation *operation)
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
    if (presence == IS_UNKNOWN) {
        answer_failure(request, &result, operation->uri);
        return false;
    }
    if (presence != IS_ABSENT && operation->how == KNARR_CREATE)
        return add_conflict(request, batch, operation, CAUSE_ALREADY_EXISTS, "File already exists");
    if (presence == IS_DIRECTORY)
        return add_conflict(request, batch, operation, CAUSE_IS_A_DIRECTORY,
            "The target is a directory");
    return !operation->expected_sha256 || check_expected_hash(request, batch, operation);
}

/* ---- writing ----------------------------------------------------------------------------- */

struct writing {
    struct request *request;
    struct operations *all;
    struct batch *batch;
    bool has_failed; /* the error is answered */
};

static void
end_write(struct operation *operation, struct knarr_result *result)
{
    struct writing *self = operation->writing;

    if (self->has_failed)
        knarr_result_clear(result);
    else
        self->has_failed = !accept_result(self->request, self->all, operation, result);
}

static void
on_written(void *context, struct batch_answer *answer)
{
    struct operation *operation = context;

    if (!operation->writing->has_failed)
        batch_repeat_if_busy(operation->writing->request->knarr, false, answer);
    end_write(operation, &answer->result);
}

/* A large file goes alone.  So does an append with tags, which takes two changes. */
static void
write_one(struct writing *self, struct operation *operation)
{
    AUTO_FREE char *attributes = tags_attributes(self->request, operation->json, operation->uri);
    const struct view content = { operation->bytes, operation->length };
    struct knarr_write_options options = { .how = operation->how, .version = operation->version };
    struct knarr_result result;
    struct body body;

    operation->writing = self;
    if (content.length > BATCH_FILE_BYTES || (options.how == KNARR_APPEND && *attributes)) {
        batch_run(self->batch);
        if (self->has_failed)
            return;
        tags_write(self->request, operation->json, operation->uri, content, options, &result);
        end_write(operation, &result);
        return;
    }
    options.attributes = attributes;
    const struct message request = write_message(0, operation->uri, content.length, &options);

    batch_settle(self->batch, operation->uri);
    body_copy(&body, content);
    batch_add(self->batch, &request, &body, on_written, operation);
}

/* Return true for the first and the last write with a condition: the rest waits for their answers. */
static bool
decides(const struct operation *operation, const struct operation *next, size_t earlier_writes)
{
    return operation->version && (earlier_writes == 0 || !next->version);
}

static bool
write_in_order(struct request *request, struct operations *all, struct operation **ordered)
{
    struct writing self = { request, all,
        .batch = gateway_batch_new(request->gateway, request->knarr) };
    size_t writes = 0;

    for (size_t i = 0; i < all->count && !self.has_failed; i++) {
        if (ordered[i]->action == TO_WRITE)
            write_one(&self, ordered[i]);
        if (i + 1 < all->count && decides(ordered[i], ordered[i + 1], writes))
            batch_run(self.batch);
        writes += ordered[i]->writing != nullptr;
    }
    (self.has_failed ? batch_cancel : batch_run)(self.batch);
    batch_free(&self.batch);
    return !self.has_failed;
}

/*
 * Order the operations.  Writes with a condition go first, by name.  Two batches for the same files
 * then meet at their first write, and the loser has written nothing.
 */
static int
by_write_order(const void *first, const void *second)
{
    const struct operation *a = *(struct operation *const *) first;
    const struct operation *b = *(struct operation *const *) second;

    if (a->version && b->version)
        return strcmp(a->canonical, b->canonical);
    if (a->version || b->version)
        return a->version ? -1 : 1;
    return (a > b) - (a < b);
}

static bool
write_all(struct request *request, struct operations *batch)
{
    struct operation *ordered[OPERATIONS_MAX];

    for (size_t i = 0; i < batch->count; i++) {
        ordered[i] = &batch->at[i];
        if (!access_allows(request, ordered[i]->uri) || !check_target(request, batch, ordered[i]))
            return false;
    }
    qsort(ordered, batch->count, sizeof(struct operation *), by_write_order);
    return write_in_order(request, batch, ordered);
}

static json_t *
uris_of(const struct operations *batch, enum action action, bool existed)
{
    json_t *uris = json_array();

    for (size_t i = 0; i < batch->count; i++)
        if (batch->at[i].action == action && batch->at[i].exists == existed)
            json_array_append_new(uris, text_json(batch->at[i].uri));
    return uris;
}

static void
answer_batch(struct request *request, const struct operations *batch, const char *root)
{
    json_t *result = json_pack("{s:o, s:o, s:o, s:o, s:s, s:s, s:o}", "root_uri", text_json(root),
        "created", uris_of(batch, TO_WRITE, false), "updated", uris_of(batch, TO_WRITE, true),
        "unchanged", uris_of(batch, UNCHANGED, true), "semantic_status", "skipped", "vector_status",
        "skipped", "queue_status", system_queues(0));

    if (batch->skips_conflicts)
        json_object_set(result, "conflicts", batch->conflicts);
    answer_result(request, result);
}

static void
batch_fini(struct operations *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        free(batch->at[i].decoded);
        free(batch->at[i].canonical);
    }
    free(batch->at);
    json_decref(batch->conflicts);
}

static bool
read_parameters(struct request *request, struct operations *batch, const char **root,
    struct wait_options *wait)
{
    return request_has_only(request, BATCH_MEMBERS) && request_text(request, "root_uri", root) &&
        request_flag(request, "skip_conflicts", &batch->skips_conflicts) &&
        wait_options_read(request, wait);
}

void
content_batch_write(struct request *request)
{
    struct operations batch = { .conflicts = json_array() };
    struct wait_options wait;
    const char *root;

    if (!json_object_get(request->json, "wait"))
        json_object_set_new(request->json, "wait", json_true()); /* the default here */
    if (read_parameters(request, &batch, &root, &wait) && read_batch(request, &batch, root) &&
        write_all(request, &batch) && (!wait.waits || wait_for_backups(request, &wait, 0, root)))
        answer_batch(request, &batch, root);
    batch_fini(&batch);
}

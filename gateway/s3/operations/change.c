/*
 * change - PutObject, PostObject, DeleteObject and DeleteObjects.
 */

#include "base/cleanup.h"
#include "base/names/percent.h"
#include "gateway/http/quick.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/s3/wire/form.h"
#include "gateway/server/direct.h"
#include "gateway/wire/text.h"

enum { REMOVALS_MAX = 1000 };

/*
 * Answer a quick PutObject.  After a conflict between a file and a directory, leave the call to a
 * job.
 */
static void
end_quick_put(struct request *request, const char *uri, struct knarr_result *result)
{
    struct call *call = request->state;

    (void) uri;
    if (result_is(result, CAUSE_IS_A_DIRECTORY) || result_is(result, CAUSE_NOT_A_DIRECTORY)) {
        knarr_result_clear(result);
        return;
    }
    if (call_changed(call, result))
        source_reply(call, call->source);
    call_answer(call);
}

/* Begin a simple PutObject in the HTTP thread, if possible. */
static void
put_quickly(struct call *call)
{
    struct knarr_write_options options = call->options;
    char *uri = call->bucket.is_mapped || call_has_condition(call) ||
            call->payload.size > call->body->buffer.length
        ? NULL
        : object_uri(&call->bucket, view_of(call->key), false, &call->refusal);

    options.attributes = call->source->attributes;
    if (uri && direct_lookup(call->request, call->bucket.uri) == IS_DIRECTORY)
        quick_write(call->request, uri, bytes_view(&call->body->buffer), &options, end_quick_put);
    free(uri);
}

bool
put_object(struct call *call)
{
    struct object_source *source = call->source = memory_resize(call->source, sizeof *source);

    source_of_body(source, call);
    if ((!call->knarr && acl_is_public(call)) || !metadata_add_headers(call, source->attributes))
        return false;
    if (!call->knarr) {
        put_quickly(call);
        return false;
    }
    if (!object_store(call, source))
        return false;
    source_reply(call, source);
    return true;
}

static void
add_link(struct bytes *into, const struct call *call, const char *redirect, const char *etag)
{
    const char *host = head_header(&call->form->replaced, "host"), *path = call->request->path;
    const char *url = call->service->gateway->conf->s3.public_url;
    const bool has_tls = view_begins(view_of(url ? url : call->service->gateway->url), "https");
    char *start = redirect ? memory_print("%s%cbucket=%s&key=", redirect,
                                 strchr(redirect, '?') ? '&' : '?', call->bucket.name)
                           : memory_print("http%s://%s%s%s", has_tls ? "s" : "", host ? host : "",
                                 path, text_ends_with_slash(path) ? "" : "/");

    bytes_add_text(into, start);
    percent_encode(into, view_of(call->key), redirect ? "" : "/");
    if (redirect)
        into->length +=
            (size_t) sprintf(bytes_more(into, 2 * ETAG_BYTES), "&etag=%%22%s%%22", etag);
    free(start);
}

bool
post_object(struct call *call)
{
    const char *redirect = call_header(call, "success_action_redirect");
    const char *status = call_header(call, "success_action_status");
    struct bytes *document = &call->reply.body, link = { NULL, 0, 0 };
    char etag[CHECKSUM_TEXT_BYTES];

    if (!form_end(call->form, call->payload.size, &call->refusal) || !put_object(call))
        return false;
    call->reply.status = redirect && *redirect  ? 303
        : status && is_among(status, "200 201") ? atoi(status)
                                                : 204;
    checksum_hex(&call->payload.md5, etag);
    add_link(&link, call, call->reply.status == 303 ? redirect : NULL, etag);
    reply_header(call, "Location", bytes_view(&link));
    if (call->reply.status == 201) {
        document_open(document, "PostResponse");
        document_text(document, "Location", bytes_text(&link));
        document_text(document, "Bucket", call->bucket.name);
        document_text(document, "Key", call->key);
        document_etag(document, etag);
        document_close(document, "PostResponse");
    }
    bytes_free(&link);
    return true;
}

bool
delete_object(struct call *call)
{
    call->reply.status = 204;
    return object_remove(call,
        &(struct removal){ call->key, call_header(call, "if-match"),
            call_header(call, "x-amz-if-match-size"),
            .time = call_header(call, "x-amz-if-match-last-modified-time") });
}

/* ---- DeleteObjects ---------------------------------------------------------------------------- */

enum { KEY, ETAG, SIZE, TIME, VERSION, MEMBERS };

struct removals {
    struct call *call;
    char *at[REMOVALS_MAX + 1][MEMBERS]; /* the last row takes the objects beyond the limit */
    size_t count;
    bool is_quiet, is_malformed;
};

static void
on_element(void *context, const char *path, char *text)
{
    static const char *const paths[MEMBERS] = { "Delete/Object/Key", "Delete/Object/ETag",
        "Delete/Object/Size", "Delete/Object/LastModifiedTime", "Delete/Object/VersionId" };
    struct removals *self = context;
    char **row = self->at[self->count];

    for (size_t i = 0; i < MEMBERS; i++)
        if (strcmp(path, paths[i]) == 0 && !row[i])
            row[i] = view_dup(view_of(text));
    if (strcmp(path, "Delete/Quiet") == 0)
        self->is_quiet = strcmp(text, "true") == 0;
    if (strcmp(path, "Delete/Object") != 0)
        return;
    if (self->count == REMOVALS_MAX || !row[KEY] || !*row[KEY])
        self->is_malformed = true;
    else
        self->count++;
}

static void
on_removed(void *context, const struct removal *removal, bool is_removed)
{
    const struct removals *self = context;
    struct call *call = self->call;
    struct bytes *document = &call->reply.body;
    const char *element = is_removed ? "Deleted" : "Error";

    if (call->refusal.error == S3_UNAVAILABLE)
        call->options.timeout_ms = 1; /* or an absent backup would cost each batch the full time */
    if (is_removed && self->is_quiet)
        return;
    document_open(document, element);
    document_text(document, "Key", removal->key);
    if (!is_removed) {
        document_text(document, "Code", s3_error_code(call->refusal.error));
        document_text(document, "Message", call->refusal.message);
    }
    document_close(document, element);
    call->refusal.error = S3_NO_ERROR;
}

static void
remove_listed(struct call *call, struct removals *self)
{
    AUTO_FREE struct removal *list = memory_new(self->count * sizeof *list);

    for (size_t i = 0; i < self->count; i++) {
        char *const *row = self->at[i];

        list[i] =
            (struct removal){ row[KEY], row[ETAG], row[SIZE], row[TIME], .version = row[VERSION] };
    }
    self->call = call;
    for (size_t done = 0; done < self->count;)
        done += objects_remove(call, list + done, self->count - done, on_removed, self);
}

static bool
remove_all(struct call *call, struct removals *removals)
{
    if (removals->is_malformed || removals->count == 0)
        return refuse(&call->refusal, S3_MALFORMED_XML,
            "Delete must have 1 to %d elements Object, each with a Key.", REMOVALS_MAX);
    if (!bucket_exists(call, &call->bucket))
        return false;
    document_begin(&call->reply.body, "DeleteResult");
    remove_listed(call, removals);
    document_close(&call->reply.body, "DeleteResult");
    return true;
}

/*
 * Remove the listed objects.  A damaged key would remove another object.  So the body needs a sum,
 * or a signed hash.
 */
bool
delete_objects(struct call *call)
{
    const struct payload *payload = &call->payload;
    struct removals *removals;
    bool is_done;

    if (!payload->has_md5 && !payload->has_sum && !payload->sha256.kind)
        return refuse(&call->refusal, S3_INVALID_REQUEST,
            "This request needs the header Content-MD5 or an x-amz-checksum- header.");
    removals = memory_new(sizeof *removals);
    is_done = call_read_xml(call, on_element, removals) && remove_all(call, removals);
    for (size_t i = 0; i <= removals->count; i++)
        for (size_t member = 0; member < MEMBERS; member++)
            free(removals->at[i][member]);
    free(removals);
    return is_done;
}

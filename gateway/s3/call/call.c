#include "gateway/s3/call/call.h"

#include "base/bucket/xml.h"
#include "base/disk.h"
#include "base/names/object.h"
#include "conf/service.h"
#include "gateway/request/answer.h"
#include "gateway/server/presence.h"

#include <inttypes.h>
#include <stdio.h>

const struct knarr_write_options without_waiting = { .acks = KNARR_ACKS_NONE };

bool
call_refuse_add_only(struct call *self)
{
    return refuse(&self->refusal, S3_ACCESS_DENIED,
        "The key '%s' may add, but neither replace nor remove.", self->access->access_key);
}

bool
call_refuse_anonymous(struct call *call)
{
    return refuse(&call->refusal, S3_ACCESS_DENIED,
        "The request has no signature, and is not a plain read of public data. Use an access key.");
}

const char *
call_query(const struct call *self, const char *name)
{
    const char *value = head_query(&self->head, name);

    return value ? value : "";
}

bool
call_number(struct call *self, const char *name, uint64_t max, uint64_t *number)
{
    const char *text = head_query(&self->head, name);

    if (text && !text_to_number(text, number))
        return refuse(&self->refusal, S3_INVALID_ARGUMENT,
            "%s must be a whole number, 0 or more, not '%.40s'.", name, text);
    *number = *number < max ? *number : max;
    return true;
}

bool
call_read_xml(struct call *self, void (*element)(void *, const char *, char *), void *context)
{
    const size_t size = (size_t) upload_size(self->body); /* at most DOCUMENT_BYTES_MAX */
    char *text = memory_resize(NULL, size + 1);
    const bool is_right = upload_read(self->body, 0, text, size) == (ssize_t) size &&
        xml_read((struct view){ text, size }, element, context);

    free(text);
    return is_right || refuse(&self->refusal, S3_MALFORMED_XML, "The body is not well-formed XML.");
}

/* ---- buckets -------------------------------------------------------------------------------- */

bool
bucket_root_init(struct call *self, struct bucket_root *bucket, struct view name)
{
    const char *flaw = bucket_name_flaw(name), *mapping;

    *bucket = (struct bucket_root){ .name = view_dup(name) };
    if (flaw)
        return refuse(&self->refusal, S3_INVALID_BUCKET_NAME,
            "'%.70s' is not the name of a bucket: a name %s.", bucket->name, flaw);
    if (!conf_s3_key_allows(self->access, bucket->name))
        return refuse(&self->refusal, S3_ACCESS_DENIED,
            "The key '%s' may not use the bucket '%s'. See: %sknarr access list",
            self->access->access_key, bucket->name, service_sudo());
    mapping = conf_s3_mapping(&self->service->gateway->conf->s3, bucket->name);
    bucket->is_mapped = mapping;
    bucket->uri = mapping ? view_dup(view_of(mapping)) : memory_print(URI_S3 "%s", bucket->name);
    return true;
}

void
bucket_root_fini(struct bucket_root *bucket)
{
    free(bucket->name);
    free(bucket->uri);
}

bool
bucket_exists(struct call *self, const struct bucket_root *bucket)
{
    struct knarr_result result;

    switch (bucket->is_mapped ? IS_DIRECTORY : presence_of(self->knarr, bucket->uri, &result)) {
    case IS_DIRECTORY: return true;
    case IS_UNKNOWN: return call_succeeded(self, &result);
    default:
        refuse(&self->refusal, S3_NO_SUCH_BUCKET, "The bucket '%s' does not exist.", bucket->name);
        document_text(&self->refusal.details, "BucketName", bucket->name);
        return false;
    }
}

/* ---- the reply ------------------------------------------------------------------------------ */

void
replace_controls(char *text)
{
    for (; *text; text++)
        *text = (unsigned char) *text < ' ' ? ' ' : *text;
}

/*
 * Add a header, with blanks for control characters. libmicrohttpd drops a header with an empty
 * value or a tab.  Clients ignore a blank at the end.
 */
void
reply_header(struct call *self, const char *name, struct view value)
{
    struct bytes *headers = &self->reply.headers;
    size_t from;

    bytes_add(headers, (struct view){ name, strlen(name) + 1 });
    from = headers->length;
    bytes_add(headers, value.length > 0 ? value : view_of(" "));
    bytes_add(headers, (struct view){ "", 1 });
    replace_controls(headers->at + from);
}

void
reply_number(struct call *self, const char *name, uint64_t number)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, number);
    reply_header(self, name, view_of(text));
}

void
reply_etag(struct call *self, const char *etag)
{
    char quoted[CHECKSUM_TEXT_BYTES];

    snprintf(quoted, sizeof quoted, "\"%s\"", etag);
    reply_header(self, "ETag", view_of(quoted));
}

/*
 * Record a change.  Return true if the change has the worst receipt so far: the caller then fills
 * `copies`.
 */
static bool
note_change(struct reply *self, uint64_t seq, uint64_t acked)
{
    const bool is_worst = seq > 0 && (self->seq == 0 || acked <= self->acked);

    if (is_worst) {
        self->acked = acked;
        self->copies.length = 0;
    }
    self->seq = seq > self->seq ? seq : self->seq;
    return is_worst;
}

void
reply_clear(struct reply *self)
{
    bytes_free(&self->headers);
    bytes_free(&self->body);
    bytes_free(&self->copies);
    free(self->type);
    free(self->uri);
    if (self->fd >= 0)
        disk->close(self->fd);
    *self = (struct reply){ .status = 200, .fd = -1 };
}

bool
call_is_guest(const struct call *self)
{
    return self->signature.kind != IN_HEADER || self->signature.given.length == 0;
}

void
call_fail(struct call *self, enum cause cause, const char *message)
{
    refuse(&self->refusal, s3_error_of(cause), "%s",
        (self->access || self->settings) && call_is_guest(self) ? cause_name(cause) : message);
}

bool
call_succeeded(struct call *self, struct knarr_result *result)
{
    const bool is_done = result->outcome == KNARR_DONE;
    enum cause cause = CAUSE_INTERNAL;

    if (!is_done) {
        char *message = answer_message(result);

        cause_find(result->cause, &cause);
        call_fail(self, cause, message);
        free(message);
    }
    knarr_result_clear(result);
    return is_done;
}

bool
call_changed(struct call *self, struct knarr_result *result)
{
    struct reply *reply = &self->reply;

    if (note_change(reply, result->seq, result->acked)) {
        for (size_t i = 0; i < result->copy_count; i++) {
            bytes_add_text(&reply->copies, i > 0 ? ", " : "");
            bytes_add_text(&reply->copies, result->copies[i].backup);
            bytes_add_text(&reply->copies, "=");
            bytes_add_text(&reply->copies, result->copies[i].state);
        }
    }
    return call_succeeded(self, result);
}

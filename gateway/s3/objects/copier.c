#include "gateway/s3/objects/copier.h"

#include "base/disk.h"
#include "client/put.h"
#include "gateway/request/request.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/server/direct.h"
#include "gateway/server/sessions.h"

/*
 * Add the ETag and the checksum to the attributes.  False: the content is not the content that its
 * client wrote.
 */
static bool
add_sums(struct object_source *source)
{
    struct copier *self = source->context;
    char etag[CHECKSUM_TEXT_BYTES];

    checksum_end(&self->md5);
    if (self->sum_kind)
        checksum_end(&self->sum);
    metadata_add_sums(source->attributes, &self->md5, &self->sum);
    checksum_hex(&self->md5, etag);
    return !self->etag || source->size == 0 || strcmp(etag, self->etag) == 0 ||
        refuse(&self->call->refusal, S3_UNAVAILABLE,
            "The source does not have the MD5 of its ETag. Run `knarr verify --repair`.");
}

static void
close_object(struct copier *self)
{
    if (self->fd >= 0)
        disk->close(self->fd);
    self->fd = -1;
}

static void
begin(struct object_source *source)
{
    struct copier *self = source->context;

    self->reader = (struct reader){ .knarr = self->reader.knarr,
        .uri = self->object->uri,
        .offset = self->offset,
        .length = self->length,
        .version = self->object->version,
        .consistency = KNARR_PRIMARY };
    close_object(self);
    self->fd = direct_open(&self->own_request, self->object->uri, &(struct stat){ 0 });
    if (self->own_request.direct.version != self->object->version)
        close_object(self);
    source->attributes[self->given] = '\0';
    checksum_begin(&self->md5, &checksum_md5);
    if (self->sum_kind)
        checksum_begin(&self->sum, self->sum_kind);
    if (self->length == 0)
        add_sums(source);
}

static ssize_t
more(void *context, void *into, size_t capacity)
{
    struct object_source *source = context;
    struct copier *self = source->context;
    struct reader *reader = &self->reader;
    ssize_t got = reader_more_direct(reader, &self->own_request, self->fd, into, capacity);

    if (got < 0)
        got = reader_more(reader, into, capacity);
    if (got < 0)
        call_succeeded(self->call, &reader->result);
    if (got <= 0)
        return got;
    checksum_add(&self->md5, (struct view){ into, (size_t) got });
    checksum_add(&self->sum, (struct view){ into, (size_t) got });
    return reader->length > 0 || add_sums(source) ? got : -1;
}

/* Let the server copy a whole object whose sums stay the same. */
static bool
put_on_server(struct object_source *source, const char *uri,
    const struct knarr_write_options *options, struct knarr_result *result)
{
    const struct copier *self = source->context;
    const struct object *object = self->object;
    const struct knarr_entry entry = { .uri = object->uri,
        .size = object->size,
        .version = object->version };

    if (!self->etag || self->sum_kind != metadata_checksum(object->attributes, &(struct view){ 0 }))
        return false;
    source->attributes[self->given] = '\0';
    metadata_copy_sums(source->attributes, object->attributes);
    return put_copy(self->call->knarr, uri, &entry, options, result);
}

bool
copier_begin(struct copier *self, struct call *call, struct object_source *source)
{
    const struct identity *who = &call->request->identity;
    struct knarr_result result;

    self->call = call;
    self->fd = -1;
    self->own_request = (struct request){ .gateway = call->service->gateway,
        .identity = *who,
        .knarr = call->knarr };
    self->given = strlen(source->attributes);
    source->begin = begin;
    source->more = more;
    source->context = self;
    source->put_on_server = put_on_server;
    source->size = self->length;
    begin(source);
    self->reader.knarr =
        session_take(call->service->gateway->sessions, who->account, who->user, &result);
    return self->reader.knarr || call_succeeded(call, &result);
}

void
copier_end(struct copier *self)
{
    const struct identity *who;

    if (!self->call)
        return;
    who = &self->call->request->identity;
    session_return(self->call->service->gateway->sessions, &self->reader.knarr, who->account,
        who->user);
    close_object(self);
    checksum_fini(&self->md5);
    checksum_fini(&self->sum);
}

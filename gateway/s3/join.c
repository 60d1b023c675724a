#include "gateway/s3/join.h"

#include "base/disk.h"
#include "gateway/request.h"
#include "gateway/s3/metadata.h"
#include "gateway/server/direct.h"

/*
 * Add the ETag and the checksum to the attributes.  False: the content is not the content that its
 * client wrote.
 */
static bool
add_sums(struct object_source *source)
{
    struct join *self = source->context;
    char etag[CHECKSUM_TEXT_BYTES];

    if (!self->hashes)
        return true;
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
begin(struct object_source *source)
{
    struct join *self = source->context;

    self->next = 0;
    self->left = source->size;
    self->reader.length = 0;
    source->attributes[self->given] = '\0';
    if (self->hashes)
        checksum_begin(&self->md5, &checksum_md5);
    if (self->sum_kind)
        checksum_begin(&self->sum, self->sum_kind);
    if (self->left == 0)
        add_sums(source);
}

static void
close_piece(struct join *self)
{
    if (self->fd >= 0)
        disk->close(self->fd);
    self->fd = -1;
}

static void
open_piece(struct join *self, const struct piece *piece)
{
    self->reader = (struct reader){ .knarr = self->reader.knarr,
        .uri = piece->uri,
        .offset = piece->offset,
        .length = piece->length,
        .version = piece->version,
        .consistency = KNARR_PRIMARY };
    close_piece(self);
    self->fd = direct_open(&self->own_request, piece->uri, &(struct stat){ 0 });
    if (self->own_request.direct.version != piece->version)
        close_piece(self);
}

static ssize_t
more(void *context, void *into, size_t capacity)
{
    struct object_source *source = context;
    struct join *self = source->context;
    struct reader *reader = &self->reader;
    ssize_t got;

    while (reader->length == 0 && self->next < self->count)
        open_piece(self, &self->pieces[self->next++]);
    got = reader_more_direct(reader, &self->own_request, self->fd, into, capacity);
    if (got < 0)
        got = reader_more(reader, into, capacity);
    if (got < 0)
        call_succeeded(self->call, &reader->result);
    if (got <= 0)
        return got;
    checksum_add(&self->md5, (struct view){ into, (size_t) got });
    checksum_add(&self->sum, (struct view){ into, (size_t) got });
    self->left -= (uint64_t) got;
    return self->left > 0 || add_sums(source) ? got : -1;
}

bool
join_begin(struct join *self, struct call *call, struct object_source *source)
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
    source->size = 0;
    for (size_t i = 0; i < self->count; i++)
        source->size += self->pieces[i].length;
    begin(source);
    self->reader.knarr =
        session_take(call->service->gateway->sessions, who->account, who->user, &result);
    return self->reader.knarr || call_succeeded(call, &result);
}

void
join_end(struct join *self)
{
    const struct identity *who;

    if (!self->call)
        return;
    who = &self->call->request->identity;
    session_return(self->call->service->gateway->sessions, &self->reader.knarr, who->account,
        who->user);
    close_piece(self);
    checksum_fini(&self->md5);
    checksum_fini(&self->sum);
}

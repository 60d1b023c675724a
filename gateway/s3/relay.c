#include "gateway/s3/relay.h"

#include "client/put.h"
#include "gateway/request.h"

enum { RELAYS_MAX = 128 };

struct relay {
    struct knarr *knarr;
    struct destination to;
    struct put *put; /* NULL after the end */
};

static bool
open_relay(struct call *call)
{
    const struct identity *who = &call->request->identity;
    struct relay *self = call->relay = memory_new(sizeof *self);
    struct knarr_result result;

    call->service->relays++;
    self->knarr = session_take(call->service->gateway->sessions, who->account, who->user, &result);
    if (!self->knarr)
        return call_succeeded(call, &result);
    call->knarr = self->knarr;
    if (!call_find_destination(call, &self->to))
        return false;
    self->put = put_open(self->knarr, self->to.uri, call->payload.expected, &self->to.options);
    return true;
}

bool
relay_take(struct call *call)
{
    struct bytes *buffer = &call->body->buffer;
    struct knarr_result result;

    if (!call->relay && (call->body->stored > 0 || call->service->relays >= RELAYS_MAX))
        return true;
    if (!call->relay && !open_relay(call))
        return false;
    if (put_add(call->relay->put, bytes_view(buffer))) {
        buffer->length = 0;
        return true;
    }
    put_close(&call->relay->put, view_of(""), &result);
    return call_succeeded(call, &result);
}

void
relay_finish(struct call *call, const char *uri, const struct knarr_write_options *options,
    struct knarr_result *result)
{
    struct relay *self = call->relay;

    if (!self->put || strcmp(uri, self->to.uri) != 0 || options->how != self->to.options.how ||
        options->version != self->to.options.version) {
        *result = (struct knarr_result){ .outcome = KNARR_RETRY };
        refuse(&call->refusal, S3_SLOW_DOWN,
            "Another request has changed the name during the upload. Send the object again.");
        return;
    }
    self->to.options.attributes = options->attributes;
    put_close(&self->put, bytes_view(&call->body->buffer), result);
}

void
relay_free(struct call *call)
{
    const struct identity *who = &call->request->identity;
    struct relay *self = call->relay;

    if (!self)
        return;
    if (self->put && !put_cancel(&self->put))
        knarr_close(&self->knarr);
    session_return(call->service->gateway->sessions, &self->knarr, who->account, who->user);
    free(self->to.uri);
    free(self);
    call->relay = NULL;
    call->service->relays--;
}

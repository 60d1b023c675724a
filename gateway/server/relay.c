#include "gateway/server/relay.h"

#include "base/memory.h"
#include "client/put.h"
#include "gateway/core/context.h"
#include "gateway/server/sessions.h"

enum { RELAYS_MAX = 128 };

struct relay {
    struct knarr *knarr;
    struct destination to;
    struct put *put; /* NULL after the end */
};

static bool
open_relay(struct request *request, uint64_t size,
    bool (*choose)(struct request *, struct destination *), struct knarr_result *result)
{
    const struct identity *who = &request->identity;
    struct relay *self = request->relay = memory_new(sizeof *self);

    request->gateway->relays++;
    self->knarr = session_take_for(request->gateway->sessions, who, result);
    request->knarr = self->knarr;
    if (self->knarr && choose(request, &self->to))
        self->put = put_open(self->knarr, self->to.uri, size, &self->to.options);
    request->knarr = NULL;
    return self->put;
}

bool
relay_take(struct request *request, uint64_t size,
    bool (*choose)(struct request *, struct destination *), struct knarr_result *result)
{
    struct upload *body = &request->upload;

    *result = (struct knarr_result){ .outcome = KNARR_DONE };
    if (!request->relay && (body->stored > 0 || request->gateway->relays >= RELAYS_MAX))
        return true;
    if (!request->relay && !open_relay(request, size, choose, result))
        return false;
    if (!put_add(request->relay->put, bytes_view(&body->buffer))) {
        put_close(&request->relay->put, view_of(""), result);
        return false;
    }
    body->buffer.length = 0;
    return true;
}

bool
relay_finish(struct request *request, const char *uri, const struct knarr_write_options *options,
    struct knarr_result *result)
{
    struct relay *self = request->relay;

    if (!self->put || strcmp(uri, self->to.uri) != 0 || options->how != self->to.options.how ||
        options->version != self->to.options.version)
        return false;
    self->to.options.attributes = options->attributes;
    put_close(&self->put, bytes_view(&request->upload.buffer), result);
    return true;
}

void
relay_free(struct request *request)
{
    const struct identity *who = &request->identity;
    struct relay *self = request->relay;

    if (!self)
        return;
    if (self->put && !put_cancel(&self->put))
        knarr_close(&self->knarr);
    session_return(request->gateway->sessions, &self->knarr, who->account, who->user);
    free(self->to.uri);
    free(self);
    request->relay = NULL;
    request->gateway->relays--;
}

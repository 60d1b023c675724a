#include "gateway/files/bulk.h"

#include "gateway/core/context.h"

#include <stdlib.h>

void
bulk_init(struct bulk *self, struct request *request)
{
    *self = (struct bulk){ .request = request,
        .batch = gateway_batch_new(request->gateway, request->knarr) };
}

bool
bulk_note(struct bulk *self, const char *uri, struct knarr_result *take_result)
{
    if (take_result->outcome == KNARR_DONE || self->failed_uri) {
        knarr_result_clear(take_result);
        return !self->failed_uri;
    }
    self->result = *take_result;
    self->failed_uri = view_dup(view_of(uri));
    *take_result = (struct knarr_result){ .outcome = self->result.outcome };
    return false;
}

static void
on_answer(void *context, struct batch_answer *answer)
{
    struct bulk *self = context;

    if (!self->failed_uri)
        batch_repeat_if_busy(self->request->knarr, false, answer);
    bulk_note(self, answer->uri, &answer->result);
}

bool
bulk_add(struct bulk *self, const struct message *request, struct body *take_body)
{
    batch_add(self->batch, request, take_body, on_answer, self);
    return !self->failed_uri;
}

bool
bulk_run(struct bulk *self)
{
    (self->failed_uri ? batch_cancel : batch_run)(self->batch);
    return !self->failed_uri;
}

enum knarr_outcome
bulk_end(struct bulk *self, struct knarr_result *result)
{
    bulk_run(self);
    batch_free(&self->batch);
    free(self->failed_uri);
    *result = self->result;
    return result->outcome;
}

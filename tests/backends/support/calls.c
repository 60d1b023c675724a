#include "tests/backends/support/calls.h"

#include "base/memory.h"
#include "tests/backends/support/turns.h"

struct http {
    bool is_cancelled;
};

const char *const http_methods[HTTP_METHODS] = { "GET", "HEAD", "PUT", "POST", "DELETE" };

struct http *
http_new(const struct http_settings *settings)
{
    (void) settings;
    return memory_new(sizeof(struct http));
}

void
http_free(struct http **http)
{
    free(*http);
    *http = NULL;
}

void
http_cancel(struct http *http, struct http_call *call)
{
    (void) call;
    http->is_cancelled = true;
}

enum outcome
calls_hold(struct http *http, struct report *report)
{
    http->is_cancelled = false;
    turns_await(&http->is_cancelled);
    return report_set(report, RETRY, CAUSE_NETWORK, "cancelled");
}

struct pool *
calls_pool(void)
{
    static struct pool *pool;

    if (!pool)
        pool = pool_new();
    return pool;
}

void
calls_turn(void)
{
    do
        turns_run();
    while (pool_turn(calls_pool()));
}

static enum outcome
ask(struct errand *self, struct blocking place)
{
    if (self->lookup.path)
        return blocking_lookup(place, &self->lookup, &self->report);
    if (self->reading.path)
        return blocking_read(place, &self->reading, &self->report);
    if (self->change.kind != PUT)
        return blocking_change(place, &self->change, NULL, &self->report);
    self->upload.change = self->change;
    upload_start(&self->upload, place);
    while (upload_write(&self->upload, self->content) && self->change.size != SIZE_UNKNOWN)
        continue;
    return upload_end(&self->upload, DONE, &self->report);
}

static enum outcome
errand_job(struct fiber *fiber, void *errand, void *store, struct report *unused)
{
    struct errand *self = errand;

    (void) unused;
    self->outcome = ask(self, (struct blocking){ backend_kind_find("s3"), store, fiber });
    self->has_ended = true;
    return DONE;
}

void
errand_start(struct errand *self, struct backend *store)
{
    self->fibers = (struct fibers){ .owner = self, .limit = 1 };
    fiber_start(&self->fibers, errand_job, NULL, store);
}

void
errand_stop(struct errand *self)
{
    fibers_cancel(&self->fibers);
}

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

void
calls_turn(struct backend *store)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    int timeout_ms;

    do {
        kind->turn(store);
        turns_run();
        timeout_ms = -1;
        kind->watch(store, NULL, 0, &timeout_ms);
    } while (timeout_ms == 0);
}

/* changes - the change feed as a long poll. */

#include "base/clock.h"
#include "base/mtime.h"
#include "client/list.h"
#include "gateway/api/api.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/server/wait.h"
#include "gateway/users/access.h"
#include "gateway/users/credential.h"
#include "gateway/wire/text.h"

#include <stdio.h>
#include <sys/param.h>

constexpr double TIMEOUT_SECONDS_MAX = 3600;

struct poll {
    struct request *request;
    const char *uri;
    struct knarr_cursor cursor;
    json_t *changes;
    bool has_failed; /* and the error is answered */
};

/* A time after the year 2262 does not fit into an integer of jansson. */
static json_t *
time_json(uint64_t mtime_ns)
{
    const bool fits = mtime_ns <= INT64_MAX || mtime_is_before(mtime_ns, 0);

    return fits ? json_integer((json_int_t) mtime_ns) : json_real((double) mtime_ns);
}

static bool
add_change(void *context, const struct knarr_change *change)
{
    struct poll *self = context;
    json_t *json = json_pack("{s:s, s:o, s:o}", "kind", change_kind_name(change->kind), "name",
        text_json(change->name), "uri", text_json(change->uri));

    if (change->kind == KNARR_FILE) {
        json_object_set_new(json, "size", json_integer((json_int_t) change->size));
        json_object_set_new(json, "mtime_ns", time_json(change->mtime_ns));
        json_object_set_new(json, "hash", json_string(change->hash));
    }
    self->has_failed = !answer_add_item(self->request, self->changes, json);
    return !self->has_failed;
}

static bool
is_empty(const struct poll *self)
{
    return !self->has_failed && json_array_size(self->changes) == 0 && !self->cursor.has_more;
}

/* Ask the server for a page. After a failure that we do not answer, the page stays empty. */
static bool
ask(struct poll *self, uint64_t wait_ms)
{
    struct knarr_result result;

    if (knarr_changes(self->request->knarr, self->uri, &self->cursor, wait_ms, add_change, self,
            &result) == KNARR_DONE)
        return true;
    if (wait_ms > 0 && result.outcome == KNARR_RETRY) { /* the next poll will tell the reason */
        knarr_result_clear(&result);
        return false;
    }
    answer_failure(self->request, &result, self->uri);
    self->has_failed = true;
    return false;
}

static bool
may_go_on(const struct request *request)
{
    struct report ignored;

    return !request->gateway->is_draining && !wait_has_hung_up(request, 0) &&
        credential_check(request, &ignored) == DONE;
}

/* Wait for a change, in slices. A server that stops ends its slice early, and so ends our wait. */
static void
await_change(struct poll *self, uint64_t deadline_ms)
{
    for (uint64_t now_ms = clock_ms(); now_ms < deadline_ms; now_ms = clock_ms()) {
        const uint64_t slice_ms = MIN(deadline_ms - now_ms, WAIT_SLICE_MS);

        if (!may_go_on(self->request))
            return;
        if (!ask(self, slice_ms) || !is_empty(self) || clock_ms() < now_ms + slice_ms)
            return;
    }
}

static void
read_page(struct poll *self, uint64_t timeout_ms)
{
    const uint64_t deadline_ms = clock_ms() + timeout_ms;

    if (!ask(self, 0) || !is_empty(self) || timeout_ms == 0)
        return;
    if (!wait_begin(self->request)) {
        answer_error(self->request, CAUSE_BUSY, NULL,
            "%zu requests wait for backups or changes already; try again later, or without a "
            "timeout",
            wait_limit(self->request));
        self->has_failed = true;
        return;
    }
    await_change(self, deadline_ms);
    wait_end(self->request);
    if (json_array_size(self->changes) > 0 && !credential_admits(self->request))
        self->has_failed = true; /* the key was revoked during the last slice */
}

void
fs_changes(struct request *request)
{
    struct poll poll = { .request = request };
    const char *cursor = "";
    double seconds = 0;

    if (!request_text(request, "uri", &poll.uri) || !request_option(request, "cursor", &cursor) ||
        !request_seconds(request, "timeout", &seconds))
        return;
    /* A text that is cut off here is no cursor either, and the server says so. */
    snprintf(poll.cursor.text, sizeof poll.cursor.text, "%s", cursor);
    poll.changes = json_array();
    access_confine(request, request->knarr);
    read_page(&poll, (uint64_t) (1000 * MIN(seconds, TIMEOUT_SECONDS_MAX)));
    if (!poll.has_failed)
        answer_result(request,
            json_pack("{s:O, s:s, s:b}", "changes", poll.changes, "cursor", poll.cursor.text,
                "has_more", poll.cursor.has_more));
    json_decref(poll.changes);
}

#include "cli/line/pending.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "cli/line/options.h"
#include "cli/output/receipt.h"

#include <sys/param.h>

static struct {
    struct batch *batch;
    enum exit_code (*later)(struct call *);
    size_t changes; /* so far */
    enum exit_code worst;
    bool has_lost_server;
} pending;

struct change {
    struct call *call;
    pending_ended *ended;
    void *context;
    bool is_copy;
};

static struct batch *
batch_for_change(const struct call *call)
{
    pending.changes++;
    if (!pending.batch)
        pending.batch = batch_new(call->knarr, options.wait);
    return pending.batch;
}

bool
pending_check_server(struct call *call)
{
    struct knarr_result ping = { .outcome = KNARR_DONE };

    if (!pending.has_lost_server)
        pending.has_lost_server = knarr_ping(call->knarr, &ping) != KNARR_DONE;
    knarr_result_clear(&ping);
    return !pending.has_lost_server;
}

/* A receipt names the file as it is called after the change. */
static char *
receipt_uri(const struct batch_answer *answer)
{
    return view_dup(answer->request->tag == MOVE ? answer->request->move.to : view_of(answer->uri));
}

enum exit_code
pending_print(struct call *, const void *, struct batch_answer *answer)
{
    AUTO_FREE char *uri = receipt_uri(answer);

    return receipt_end(uri, &answer->result);
}

static void
end_change(const struct change *change, struct batch_answer *answer)
{
    struct knarr *knarr = change->call->knarr;

    if (!change->is_copy && pending.changes > 1)
        batch_repeat_if_busy(knarr, options.wait, answer);
    const bool may_be_lost = answer->result.outcome == KNARR_RETRY;
    const enum exit_code code = change->ended(change->call, change->context, answer);

    pending.worst = MAX(pending.worst, code);
    if (code != EXIT_DONE && may_be_lost && (options.has_several || pending.changes > 1))
        pending_check_server(change->call);
}

/* The loss of the server is printed once, and not for each change that it has left unanswered. */
static void
on_answer(void *context, struct batch_answer *answer)
{
    AUTO_FREE struct change *change = context;

    if (pending.has_lost_server && answer->result.outcome != KNARR_DONE &&
        answer->result.seq == 0 && (answer->result.outcome == KNARR_RETRY || change->is_copy))
        knarr_result_clear(&answer->result);
    else
        end_change(change, answer);
    free(change->context);
}

void
pending_add(struct call *call, const struct message *request, struct body *take_body,
    pending_ended *ended, void *take_context)
{
    const struct change change = { call, ended, take_context, .is_copy = false };

    batch_add(batch_for_change(call), request, take_body, on_answer,
        memory_copy(&change, sizeof change));
}

bool
pending_add_copy(struct call *call, const struct knarr_entry *source, const char *to,
    const struct knarr_write_options *write_options, pending_ended *ended, void *take_context)
{
    struct change *change =
        memory_copy(&(struct change){ call, ended, take_context, .is_copy = true }, sizeof *change);

    if (batch_add_copy(batch_for_change(call), source, to, write_options, on_answer, change))
        return true;
    free(take_context);
    free(change);
    return false;
}

void pending_call_later(enum exit_code (*later)(struct call *))
{
    pending.later = later;
}

bool
pending_run(struct call *call)
{
    enum exit_code (*const later)(struct call *) = pending.later;

    pending.later = nullptr;
    if (later) {
        const enum exit_code code = later(call);

        pending.worst = MAX(pending.worst, code);
    }
    if (pending.batch)
        (pending.has_lost_server ? batch_cancel : batch_run)(pending.batch);
    return !pending.has_lost_server;
}

bool
pending_has_lost_server(void)
{
    return pending.has_lost_server;
}

enum exit_code
pending_end(struct call *call)
{
    pending_run(call);
    batch_free(&pending.batch);
    return pending.worst;
}

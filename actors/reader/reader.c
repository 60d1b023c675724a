/*
 * reader - does two kinds of work: transfers (READ, FETCH: see transfers.h) and searches.
 *
 * A search (LIST, GLOB, GREP, WALK) may take long. Searches therefore run in time slices, round
 * robin, and the reader drains its mailbox between two turns. A large tree then delays no other
 * request. A search that has used its share of time ends its page early and returns the position to
 * continue from.
 */

#include "actors/reader/reader.h"

#include "actors/reader/browse.h"
#include "actors/reader/courier.h"
#include "actors/reader/search.h"
#include "actors/reader/transfers.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <utlist.h>

enum {
    SEARCHES_MAX = 256,       /* in progress; further searches get RETRY */
    SLICE_NS = 300 * 1000,    /* time of one search, before the next search runs */
    TURN_NS = 2000 * 1000,    /* time of all searches, before the mailbox is drained */
    SHARE_NS = 250 * 1000000, /* total time of one search, before its page ends */
};

struct reader;

/* One search, from its arrival to its answer. */
struct errand {
    struct reader *reader;
    uint64_t number; /* the number of the SEEK or WALK */
    struct errand *prev, *next;
    struct search search;
    uint64_t used_ns;
    struct errand *ready_prev, *ready_next;
};

struct reader {
    struct host *host;
    const struct backend_kind *kind;
    struct backend *backend;
    struct couriers *couriers;
    struct transfers *transfers;
    struct browse *browses;
    struct errand *errands; /* all searches */
    struct errand *ready;   /* searches that can continue, the next one first */
    size_t count;
};

static struct errand *
errand_new(struct reader *self, uint64_t number)
{
    struct errand *errand = memory_new(sizeof *errand);

    errand->reader = self;
    errand->number = number;
    DL_APPEND(self->errands, errand);
    self->count++;
    return errand;
}

static void
errand_free(struct errand *errand)
{
    struct reader *self = errand->reader;

    DL_DELETE(self->errands, errand);
    self->count--;
    free(errand);
}

static void
keep_awake(struct reader *self)
{
    if (self->ready)
        host_wake_at(self->host, clock_ms());
}

/* ---- searches --------------------------------------------------------------------------- */

static void
refuse_seek(struct reader *self, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    const struct message message = { .tag = SOUGHT,
        .sought = { .request = request,
            .outcome = outcome,
            .cause = report->cause,
            .reason = view_of(report->text) } };

    host_post(self->host, "router", &message, NULL);
}

static void
refuse_walk(struct reader *self, uint64_t ticket, enum outcome outcome, const struct report *report)
{
    const struct message message = { .tag = WALKED,
        .walked = { .ticket = ticket,
            .outcome = outcome,
            .cause = report->cause,
            .reason = view_of(report->text) } };

    host_post(self->host, "journal", &message, NULL);
}

static void
tell_page(struct errand *errand)
{
    struct search *search = &errand->search;
    struct view next = view_of(search->next ? search->next : "");
    struct message message = { .tag = SOUGHT,
        .sought = { .request = errand->number,
            .count = search->page.count,
            .more = search->has_more,
            .next = next } };
    bool is_walk = search->kind == SEARCH_WALK;
    struct body body;

    if (is_walk)
        message = (struct message){ .tag = WALKED,
            .walked = { .ticket = errand->number,
                .count = search->page.count,
                .more = search->has_more,
                .next = next } };
    body_init(&body);
    if (search->page.length > 0) {
        body_wrap(&body, search->page.bytes, search->page.length);
        search->page.bytes = NULL;
    }
    host_post(errand->reader->host, is_walk ? "journal" : "router", &message, &body);
}

static void
end_search(struct errand *errand)
{
    struct search *search = &errand->search;

    if (search->outcome == DONE)
        tell_page(errand);
    else if (search->kind == SEARCH_WALK)
        refuse_walk(errand->reader, errand->number, search->outcome, &search->report);
    else
        refuse_seek(errand->reader, errand->number, search->outcome, &search->report);
    search_close(search);
    errand_free(errand);
}

static void
on_ready(struct search *search)
{
    struct errand *errand = (struct errand *) ((char *) search - offsetof(struct errand, search));
    struct reader *self = errand->reader;

    DL_APPEND2(self->ready, errand, ready_prev, ready_next);
    keep_awake(self);
}

/* Run the first ready search for one slice, then move the search to the end of the list. */
static void
run_slice(struct reader *self)
{
    struct errand *errand = self->ready;
    struct search *search = &errand->search;
    uint64_t begun = clock_ns(), now = begun;
    enum search_step step = SEARCH_GOES_ON;

    DL_DELETE2(self->ready, errand, ready_prev, ready_next);
    for (; step == SEARCH_GOES_ON && now - begun < SLICE_NS; now = clock_ns())
        step = search_run(search);
    errand->used_ns += now - begun;
    if (step == SEARCH_GOES_ON && errand->used_ns > SHARE_NS && search_cut(search))
        step = SEARCH_OVER;
    if (step == SEARCH_OVER)
        end_search(errand);
    else if (step == SEARCH_GOES_ON)
        DL_APPEND2(self->ready, errand, ready_prev, ready_next);
}

static void
woken(void *state)
{
    struct reader *self = state;
    uint64_t begun = clock_ns();

    couriers_woken(self->couriers);
    while (self->ready && clock_ns() - begun < TURN_NS)
        run_slice(self);
    keep_awake(self);
}

static enum outcome
begin_search(struct reader *self, uint64_t number, const struct search_args *args,
    struct report *report)
{
    enum outcome outcome = readable_path(args->path, report);
    struct errand *errand;

    if (outcome == DONE && self->count == SEARCHES_MAX)
        outcome = report_set(report, RETRY, CAUSE_BUSY, "%d searches are under way already",
            SEARCHES_MAX);
    if (outcome != DONE)
        return outcome;
    errand = errand_new(self, number);
    outcome = search_open(&errand->search, self->kind, self->backend, args, report);
    if (outcome != DONE) {
        errand_free(errand);
        return outcome;
    }
    errand->search.ready = on_ready;
    on_ready(&errand->search);
    return DONE;
}

static enum outcome
begin_browse(struct reader *self, const struct message_seek *seek, struct report *report)
{
    if (readable_path(seek->path, report) != DONE)
        return REFUSED;
    if (seek->after.length > NAME_BYTES_MAX)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "`after` is longer than a name");
    browse_begin(&self->browses, self->host, self->kind, self->backend,
        &(struct message_browse){ .request = seek->request,
            .path = seek->path,
            .after = seek->after,
            .limit = seek->limit > 0 ? seek->limit : UINT64_MAX,
            .detailed = true },
        true);
    return DONE;
}

static void
on_seek(void *state, struct envelope *envelope)
{
    static const enum search_kind kinds[SEEK_KINDS] = {
        [SEEK_LIST] = SEARCH_LIST,
        [SEEK_GLOB] = SEARCH_GLOB,
        [SEEK_GREP] = SEARCH_GREP,
    };
    struct reader *self = state;
    const struct message_seek *seek = &envelope_message(envelope)->seek;
    const struct search_args args = { .kind = kinds[seek->kind < SEEK_KINDS ? seek->kind : 0],
        .path = seek->path,
        .pattern = seek->pattern,
        .after = seek->after,
        .limit = seek->limit,
        .depth = seek->depth,
        .hidden = seek->hidden,
        .ignore_case = seek->ignore_case };
    struct report report;
    enum outcome outcome;

    assert(seek->kind < SEEK_KINDS);
    if (seek->kind == SEEK_READ) {
        transfers_seek(self->transfers, seek);
        return;
    }
    outcome = seek->kind == SEEK_DETAILED ? begin_browse(self, seek, &report)
                                          : begin_search(self, seek->request, &args, &report);
    if (outcome != DONE)
        refuse_seek(self, seek->request, outcome, &report);
}

static void
on_walk(void *state, struct envelope *envelope)
{
    struct reader *self = state;
    const struct message_walk *walk = &envelope_message(envelope)->walk;
    const struct search_args args = { .kind = SEARCH_WALK,
        .path = walk->path,
        .after = walk->after,
        .limit = walk->limit,
        .is_exact = walk->exact };
    struct report report;
    enum outcome outcome = begin_search(self, walk->ticket, &args, &report);

    if (outcome != DONE)
        refuse_walk(self, walk->ticket, outcome, &report);
}

/* ---- the actor ------------------------------------------------------------------------------ */

static enum outcome
reader_open(void *state, struct host *host, const void *reader_args, struct report *report)
{
    struct reader *self = state;
    const struct reader_args *args = reader_args;
    struct backend_args backend = args->backend;
    enum outcome outcome;

    self->host = host;
    self->kind = args->kind;
    host_drive(host, self->kind, &self->backend);
    self->transfers = transfers_new(host, self->kind, &self->backend);
    self->couriers = couriers_new(host);
    backend.is_reader = true;
    backend.courier = courier_of(self->couriers);
    outcome = self->kind->open(&self->backend, &backend, report);
    if (outcome != DONE) {
        couriers_free(&self->couriers);
        transfers_free(&self->transfers);
    }
    return outcome;
}

/* Close the backend first: afterwards, no request can complete. */
static void
reader_close(void *state)
{
    struct reader *self = state;
    struct errand *errand, *next;

    self->kind->close(&self->backend);
    browses_end(&self->browses, NULL);
    couriers_free(&self->couriers);
    transfers_free(&self->transfers);
    DL_FOREACH_SAFE(self->errands, errand, next)
    {
        search_close(&errand->search);
        errand_free(errand);
    }
}

static void
on_fetch(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    transfers_fetch(self->transfers, &envelope_message(envelope)->fetch);
}

static void
on_located(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    courier_located(self->couriers, &envelope_message(envelope)->located);
}

static void
on_lent(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    courier_lent(self->couriers, &envelope_message(envelope)->lent,
        body_view(envelope_body(envelope)));
}

static void
on_reconfigure(void *state, struct envelope *envelope)
{
    (void) envelope;
    couriers_renew(((struct reader *) state)->couriers);
}

static const struct handler handlers[] = {
    { SEEK, on_seek },
    { FETCH, on_fetch },
    { WALK, on_walk },
    { LOCATED, on_located },
    { LENT, on_lent },
    { RECONFIGURE, on_reconfigure },
};

const struct actor_kind reader_actor = {
    .name = "reader",
    .size = sizeof(struct reader),
    .open = reader_open,
    .close = reader_close,
    .woken = woken,
    HANDLERS(handlers),
};

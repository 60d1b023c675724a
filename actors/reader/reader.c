/*
 * reader - does two kinds of work: reads (source.h) and searches.
 *
 * A search (LIST, GLOB, GREP) may take long. So each search is a job that runs in time
 * slices, round robin, and the reader drains its mailbox between two turns. A large tree then
 * delays no other request. A search that has used its share of time ends its page early and returns
 * the position to continue from.
 *
 * Users take turns, not searches. So many searches of one user delay only this user.
 */

#include "actors/reader/reader.h"

#include "actors/reader/content.h"
#include "actors/reader/inspection.h"
#include "actors/reader/search.h"
#include "actors/reader/source.h"
#include "actors/reader/supply.h"
#include "actors/reader/transfers.h"
#include "actors/scan/scan.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <utlist.h>
#include <xxhash.h>

enum {
    READS_MAX = 320,    /* in progress, for clients and for the journal each; further reads wait */
    SEARCHES_MAX = 288, /* in progress; further searches get RETRY */
    SPARED_PARTS = 8,   /* see has_capacity() */
    SLICE_NS = 300 * 1000,    /* time of one search, before the next search runs */
    TURN_NS = 2000 * 1000,    /* time of all searches, before the mailbox is drained */
    SHARE_NS = 250 * 1000000, /* total time of one search, before its page ends */
};

/* One search, from its arrival to its answer. */
struct task {
    struct reader *reader;
    uint64_t number; /* the number of the READ_REQUEST  */
    uint64_t caller; /* a hash of the account and the user */
    struct search_args args;
    char *texts; /* the bytes of the views in `args` */
    struct fiber *fiber;
    uint64_t slice_ns, used_ns; /* the start of the current slice; the time of all slices */
    bool has_turn;
    struct task *prev, *next;   /* in `ready` */
    struct task *older, *newer; /* in `tasks` */
};

struct reader {
    struct host *host;
    struct sources sources;
    char *spare; /* a buffer of CHUNK_BYTES, or NULL */
    struct supplies *supplies;
    struct transfers transfers;
    bool is_plain; /* the primary has no encrypted files */
    struct fibers reads, fetches, searches, inspections;
    struct task *tasks; /* all searches */
    struct task *ready; /* searches that can continue, the next one first */
};

static void
keep_awake(struct reader *self)
{
    if (self->ready)
        host_wake_at(self->host, clock_ms());
}

/* ---- searches --------------------------------------------------------------------------- */

static void
send_page(struct reader *self, uint64_t number, enum outcome outcome, const struct report *report,
    struct page *take)
{
    const enum cause cause = outcome == DONE ? CAUSE_NONE : report->cause;
    const struct view reason = view_of(outcome == DONE ? "" : report->text);
    const struct view next = view_of(take->next ? take->next : "");
    struct message message = { .tag = READ_RESPONSE,
        .read_response = { .request = number,
            .outcome = outcome,
            .cause = cause,
            .reason = reason,
            .count = take->count,
            .more = take->next != NULL,
            .next = next } };
    struct body body;

    body_init(&body);
    if (take->bytes)
        body_wrap(&body, take->bytes, take->length);
    host_post(self->host, "router", &message, &body);
    free(take->next);
}

/* Go to the end of the list. False: the reader ends. */
static bool
await_turn(struct task *task)
{
    struct reader *self = task->reader;
    bool goes_on;

    task->has_turn = false;
    DL_APPEND(self->ready, task);
    keep_awake(self);
    goes_on = fiber_wait(task->fiber, &task->has_turn);
    DL_DELETE(self->ready, task);
    task->slice_ns = clock_ns();
    return goes_on;
}

/*
 * Let other searches run after each slice. Return false if the page must end. A wait for an object
 * store counts only as one slice.
 */
static bool
has_time(void *context)
{
    struct task *task = context;
    const uint64_t ns = clock_ns() - task->slice_ns;

    if (ns < SLICE_NS)
        return task->used_ns <= SHARE_NS;
    task->used_ns += task->reader->sources.verified.is_near ? ns : SLICE_NS;
    return await_turn(task) && task->used_ns <= SHARE_NS;
}

static enum outcome
search(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct reader *self = owner;
    struct task *task = arg;
    struct page page;
    enum outcome outcome;

    task->fiber = fiber;
    await_turn(task);
    outcome = search_run(&self->sources, fiber, &task->args, &page, report);
    if (outcome != DONE || fiber_is_cancelled(fiber)) {
        free(page.bytes);
        free(page.next);
        page = (struct page){ 0 };
    }
    if (!fiber_is_cancelled(fiber))
        send_page(self, task->number, outcome, report, &page);
    DL_DELETE2(self->tasks, task, older, newer);
    free(task->texts);
    free(task);
    return outcome;
}

/* Move the searches of a user behind the searches of all other users. */
static void
move_back(struct reader *self, uint64_t caller)
{
    struct task *moved = NULL, *task, *next;

    DL_FOREACH_SAFE(self->ready, task, next)
    {
        if (task->caller != caller)
            continue;
        DL_DELETE(self->ready, task);
        DL_APPEND(moved, task);
    }
    DL_CONCAT(self->ready, moved);
}

static void
woken(void *state)
{
    struct reader *self = state;
    uint64_t begun = clock_ns();

    sources_woken(&self->sources);
    while (self->ready && clock_ns() - begun < TURN_NS) {
        const uint64_t caller = self->ready->caller;

        self->ready->has_turn = true;
        fiber_wake(self->ready->fiber);
        move_back(self, caller);
    }
    keep_awake(self);
}

/* Give the views bytes of their own, because the job outlives the message. */
static char *
copy_texts(struct search_args *args)
{
    struct view *const views[] = { &args->path, &args->pattern, &args->after, &args->user,
        &args->closed };
    char *texts = memory_new(args->path.length + args->pattern.length + args->after.length +
        args->user.length + args->closed.length);
    size_t used = 0;

    for (size_t i = 0; i < sizeof views / sizeof *views; used += views[i++]->length)
        if (views[i]->length > 0)
            views[i]->at = memcpy(texts + used, views[i]->at, views[i]->length);
    return texts;
}

static uint64_t
caller_of(const struct search_args *args)
{
    struct view rest = args->path, account = { "", 0 };

    path_next(&rest, &account);
    return XXH3_64bits_withSeed(args->user.at, args->user.length,
        XXH3_64bits(account.at, account.length));
}

/*
 * Return true if the user may begin another search. A user's patterns leave as many slots free as
 * the user has. Listings leave a part of that.
 */
static bool
has_capacity(const struct reader *self, uint64_t caller, enum search_kind kind)
{
    const bool is_pattern = kind == SEARCH_GLOB || kind == SEARCH_GREP;
    size_t own = 0;

    for (const struct task *task = self->tasks; task; task = task->newer)
        if (task->caller == caller)
            own++;
    return self->searches.running_count + (is_pattern ? own : own / SPARED_PARTS) < SEARCHES_MAX;
}

static enum outcome
begin_search(struct reader *self, uint64_t number, const struct search_args *args,
    struct report *report)
{
    struct task *task;
    uint64_t caller;

    if (readable_path(args->path, report) != DONE)
        return REFUSED;
    caller = caller_of(args);
    if (!has_capacity(self, caller, args->kind))
        return report_set(report, RETRY, CAUSE_BUSY, "%zu searches are under way already",
            self->searches.running_count);
    task = memory_new(sizeof *task);
    *task = (struct task){ .reader = self, .number = number, .caller = caller, .args = *args };
    DL_APPEND2(self->tasks, task, older, newer);
    task->args.has_time = has_time;
    task->args.context = task;
    task->texts = copy_texts(&task->args);
    fiber_start(&self->searches, search, NULL, task);
    return DONE;
}

/* ---- reads ---------------------------------------------------------------------------------- */

struct read {
    uint64_t request;
    const char *sender;
    struct source_options options;
    struct source_receipt receipt;
    struct reading reading;
    uint64_t client;
    bool as_stored, may_restart;
    char path[];
};

static void
send_content(struct reader *self, struct read *read, enum outcome outcome,
    const struct report *report)
{
    const struct entry *entry = &read->reading.entry;
    struct body body;

    read->reading.got = outcome == DONE ? read->reading.got : 0;
    content_body(&read->reading, &body);
    host_post(self->host, read->sender,
        &(struct message){ .tag = READ_RESPONSE,
            .read_response = { .request = read->request,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .offset = read->reading.offset,
                .size = entry->size,
                .version = entry->version,
                .mode = entry->mode,
                .mtime_ns = entry->mtime_ns,
                .served_by = read->receipt.served_by,
                .is_hit = read->receipt.is_hit,
                .stale_ms = read->receipt.stale_ms,
                .seq = read->receipt.seq } },
        &body);
}

/* An unreplicated file has no row, so only the primary can answer. */
static enum outcome
read_file(struct reader *self, struct fiber *fiber, struct read *read, struct report *report)
{
    const struct blocking primary = source_primary(&self->sources, fiber);

    if (path_is_unreplicated(read->path))
        return read->as_stored ? encrypted_read_damaged(primary, &read->reading, report)
                               : blocking_read(primary, &read->reading, report);
    if (readable_path(view_of(read->path), report) != DONE)
        return REFUSED;
    if (read->options.choice == READ_VERIFIED)
        return transfers_read(&self->transfers, &self->sources, fiber,
            (struct transfer_piece){ read->client, read->may_restart, read->options, &read->reading,
                &read->receipt },
            report);
    return source_read(&self->sources, fiber, &read->options, &read->reading, &read->receipt,
        report);
}

static enum outcome
read_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct reader *self = owner;
    struct read *read = arg;
    enum outcome outcome;

    read->reading.into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES);
    self->spare = NULL;
    outcome = read_file(self, fiber, read, report);
    if (!fiber_is_cancelled(fiber))
        send_content(self, read, outcome, report);
    if (self->spare)
        free(read->reading.into);
    else
        self->spare = read->reading.into;
    free(read);
    return outcome;
}

static enum source_choice
choice_of(const struct message_read_request *m)
{
    if (m->kind == READER_FETCH_COPY)
        return READ_BACKUPS;
    if (m->kind == READER_FETCH || m->shows_damage)
        return READ_STORED;
    return m->verifies ? READ_VERIFIED : READ_RECORDED;
}

static void
begin_read(struct reader *self, const struct message_read_request *m)
{
    struct read *read = memory_new(sizeof *read + m->path.length + 1);

    read->request = m->request;
    read->client = m->client;
    read->may_restart = m->may_restart;
    read->as_stored = m->as_stored;
    read->sender = m->kind == READER_READ ? "router" : "journal";
    read->options = (struct source_options){ .choice = choice_of(m),
        .asks_backups = m->asks_backups,
        .version = m->version,
        .stale_ms = m->stale_ms,
        .min_seq = m->min_seq };
    read->reading = (struct reading){ .path = memcpy(read->path, m->path.at, m->path.length),
        .offset = m->offset,
        .length = m->limit < CHUNK_BYTES ? (size_t) m->limit : CHUNK_BYTES,
        .shows_damage = m->shows_damage };
    fiber_start(m->kind == READER_READ ? &self->reads : &self->fetches, read_job, NULL, read);
}

static void
on_read_request(void *state, struct envelope *envelope)
{
    static const enum search_kind kinds[READER_KINDS] = {
        [READER_LIST] = SEARCH_LIST,
        [READER_GLOB] = SEARCH_GLOB,
        [READER_GREP] = SEARCH_GREP,
        [READER_DETAILED] = SEARCH_DETAILS,
    };
    struct reader *self = state;
    const struct message_read_request *asked = &envelope_message(envelope)->read_request;
    const struct search_args args = { .kind = kinds[asked->kind < READER_KINDS ? asked->kind : 0],
        .path = asked->path,
        .pattern = asked->pattern,
        .after = asked->after,
        .user = asked->user,
        .closed = body_view(envelope_body(envelope)),
        .is_confined = asked->confined,
        .limit = asked->limit,
        .depth = asked->depth,
        .hidden = asked->hidden,
        .ignore_case = asked->ignore_case };
    struct report report;
    enum outcome outcome;

    assert(asked->kind < READER_KINDS);
    if (asked->kind == READER_READ || asked->kind >= READER_FETCH) {
        begin_read(self, asked);
        return;
    }
    outcome = begin_search(self, asked->request, &args, &report);
    if (outcome != DONE)
        send_page(self, asked->request, outcome, &report, &(struct page){ 0 });
}

/* ---- inspections ---------------------------------------------------------------------------- */

struct inspection {
    uint64_t ticket;
    struct body rows;
};

static enum outcome
inspect_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct reader *self = owner;
    struct inspection *inspection = arg;
    struct bytes found = { NULL, 0, 0 };
    struct body body;

    (void) report;
    inspection_run(&self->sources, fiber, self->is_plain, body_view(&inspection->rows), &found);
    if (!fiber_is_cancelled(fiber)) {
        body_copy(&body, bytes_view(&found));
        host_post(self->host, "journal",
            &(struct message){ .tag = INSPECTED, .inspected = { inspection->ticket } }, &body);
    }
    bytes_free(&found);
    body_clear(&inspection->rows);
    free(inspection);
    return DONE;
}

static void
on_inspect(void *state, struct envelope *envelope)
{
    struct reader *self = state;
    struct inspection *inspection = memory_new(sizeof *inspection);

    inspection->ticket = envelope_message(envelope)->inspect.ticket;
    body_move(&inspection->rows, envelope_body(envelope));
    fiber_start(&self->inspections, inspect_job, NULL, inspection);
}

static void
after_batch(void *state)
{
    struct reader *self = state;
    struct fibers *const all[] = { &self->reads, &self->fetches, &self->searches,
        &self->inspections };

    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (fibers_resume(all[i]))
            host_wake_at(self->host, clock_ms());
    supplies_after_batch(self->supplies);
    scanner_work(self->sources.scanner);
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
    self->sources = (struct sources){ host, args->catalog, args->kind,
        .verified.is_near = args->kind->traits & HAS_NO_NETWORK };
    backend.is_reader = true;
    backend.pool = host_pool(host);
    outcome = args->kind->open(&self->sources.primary, &backend, report);
    if (outcome != DONE)
        return outcome;
    sources_init(&self->sources, args->conf);
    self->reads = self->fetches = (struct fibers){ .owner = self, .limit = READS_MAX };
    self->searches = (struct fibers){ .owner = self, .limit = SEARCHES_MAX };
    self->inspections = (struct fibers){ .owner = self, .limit = 1 };
    self->is_plain = !backend.encrypted.keys;
    self->supplies = supplies_new(args->conf, &self->sources);
    return DONE;
}

static void
reader_close(void *state)
{
    struct reader *self = state;

    fibers_cancel(&self->reads);
    fibers_cancel(&self->fetches);
    transfers_fini(&self->transfers);
    supplies_free(&self->supplies);
    fibers_cancel(&self->searches);
    fibers_cancel(&self->inspections);
    scanner_stop(&self->sources.scanner);
    self->sources.kind->close(&self->sources.primary);
    sources_fini(&self->sources);
    free(self->spare);
}

static void
on_source(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    sources_receive(&self->sources, envelope);
}

static void
on_scan(void *state, struct envelope *envelope)
{
    sources_scan(&((struct reader *) state)->sources, &envelope_message(envelope)->scan);
}

static void
on_pull(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    supplies_pull(self->supplies, &envelope_message(envelope)->pull);
}

static void
on_reconfigure(void *state, struct envelope *envelope)
{
    struct reader *self = state;

    sources_reconfigure(&self->sources);
    supplies_reconfigure(self->supplies);
    host_post(self->host, "router", envelope_message(envelope), NULL);
}

static const struct handler handlers[] = {
    { READ_REQUEST, on_read_request },
    { PULL, on_pull },
    { SCAN, on_scan },
    { INSPECT, on_inspect },
    { ROUTED, on_source },
    { LOCATED, on_source },
    { SERVE, on_source },
    { BACKUP_ADVANCES, on_source },
    { BACKUP_RESPONSE, on_source },
    { RECONFIGURE, on_reconfigure },
};

const struct actor_kind reader_actor = {
    .name = "reader",
    .size = sizeof(struct reader),
    .open = reader_open,
    .close = reader_close,
    .after_batch = after_batch,
    .woken = woken,
    HANDLERS(handlers),
};

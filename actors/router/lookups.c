/*
 * lookups - reads and queries from clients.
 *
 *     request ──▶ may it begin? ──yes──▶ working ──▶ CONTENT or PAGE
 *                     └─no──▶ waiting ──an answer is sent──┘
 *
 * A session runs at most RUNNING_LOOKUPS_MAX lookups at a time. No lookup starts for a client that
 * does not read its answers (answers.c).
 */

#include "actors/router/router_internal.h"

#include "actors/reader/reader.h"
#include "base/memory.h"
#include "base/names/uri.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

void
on_ping(void *arg, struct envelope *envelope)
{
    struct request *r = request_new(arg, envelope, envelope_message(envelope)->ping.id);

    if (r)
        request_answer(r, DONE, NULL);
}

void
send_read_request(struct request *r, const struct message_read_request *asked)
{
    struct message message = { .tag = READ_REQUEST, .read_request = *asked };
    struct body closed;

    body_copy(&closed, bytes_view(&r->session->closed));
    message.read_request.request = r->number;
    message.read_request.path = view_of(r->path);
    message.read_request.user = view_of(r->session->user);
    host_post(r->router->host, "reader", &message, &closed);
}

/* Look the path up. Clients see a scope without files as a directory, as in a listing. */
static enum outcome
lookup_for_client(struct request *r, struct entry *entry, struct attributes *attributes,
    struct report *report)
{
    const enum outcome outcome =
        request_lookup_attributes(r, entry, r->lookup.is_detailed ? attributes : NULL, report);

    if (outcome == DONE || report->cause != CAUSE_NOT_FOUND || !path_is_scope(view_of(r->path)))
        return outcome;
    *entry = (struct entry){ .is_directory = true, .mode = 0755 };
    return DONE;
}

static void
send_entry(struct request *r, const struct message *entry)
{
    char packed[HEADER_BYTES_MAX];
    struct body body;

    body_copy(&body, (struct view){ packed, message_pack(entry, packed, sizeof packed) });
    request_end(r, &(struct message){ .tag = PAGE, .page = { .id = r->id, .count = 1 } }, &body);
}

static void
answer_stat(struct request *r)
{
    char uri[URI_BYTES_MAX + 1] = "viking://";
    struct report report;
    struct entry entry;
    struct attributes attributes;
    const enum outcome outcome = lookup_for_client(r, &entry, &attributes, &report);
    struct message message;

    if (outcome != DONE) {
        request_failed(r, outcome, &report);
        return;
    }
    if (r->lookup.reads && read_for_stat(r, &entry, r->lookup.is_detailed ? &attributes : nullptr))
        return;
    path_to_uri(view_of(r->path), uri);
    message = entry_message(uri, &entry);
    if (r->lookup.is_detailed) {
        entry_add_details(&message, r->path, &entry, &attributes);
        message.entry.hash = content_hash_view(r->step.file.recorded.hash);
        message.entry.since_ns = r->step.file.since_ns;
    }
    send_entry(r, &message);
}

static void
describe_unreplicated(struct request *r)
{
    struct attributes attributes = { .length = 0 };
    struct lookup found = { .path = r->path, .attributes = &attributes };
    struct report report;
    const enum outcome outcome = request_lookup_stored(r, &found, &report);
    struct message message = entry_message(r->path, &found.entry);

    if (outcome != DONE) {
        request_failed(r, outcome, &report);
        return;
    }
    entry_add_details(&message, r->path, &found.entry, &attributes);
    message.entry.attributes = attributes_ordinary(message.entry.attributes);
    send_entry(r, &message);
}

/* ---- lookups that other actors answer ------------------------------------------------- */

static void
begin_list(struct request *r, const struct message *message)
{
    const struct message_list *m = &message->list;

    send_read_request(r,
        &(struct message_read_request){ .kind = m->detailed ? READER_DETAILED : READER_LIST,
            .after = m->after,
            .limit = m->limit,
            .depth = m->depth,
            .hidden = m->hidden,
            .confined = m->confined });
}

static void
begin_glob(struct request *r, const struct message *message)
{
    const struct message_glob *m = &message->glob;

    send_read_request(r,
        &(struct message_read_request){ .kind = READER_GLOB,
            .pattern = m->pattern,
            .after = m->after,
            .limit = m->limit,
            .confined = m->confined });
}

static void
begin_grep(struct request *r, const struct message *message)
{
    const struct message_grep *m = &message->grep;

    send_read_request(r,
        &(struct message_read_request){ .kind = READER_GREP,
            .pattern = m->pattern,
            .after = m->after,
            .limit = m->limit,
            .depth = m->depth,
            .ignore_case = m->ignore_case,
            .confined = m->confined });
}

static void
begin_status(struct request *r, const struct message *message)
{
    const struct message_status *m = &message->status;
    struct body reads;

    reads_pack(r->router, &reads);
    send_journal(r->router,
        &(struct message){
            .tag = STATUS_REQUEST,
            .status_request = { .request = r->number,
                .path = view_of(r->path ? r->path : ""),
                .after = m->after,
                .limit = m->limit },
        },
        &reads);
}

/* Pass a request on with the router's number. Every request begins with its id. */
static void
pass_on(struct request *r, const char *actor, struct message message)
{
    message.ping.id = r->number;
    host_post(r->router->host, actor, &message, NULL);
}

static void
begin_changes(struct request *r, struct message message)
{
    message.changes.uri = view_of(r->path);
    pass_on(r, "journal", message);
}

/* Read from the named place. On the primary, a path also reaches files that have no URI. */
static void
begin_read_copy(struct request *r, const struct message_read_copy *m)
{
    if (!view_is(m->backup, "primary")) {
        named_reads_read(r, m);
        return;
    }
    r->tag = READ;
    if (path_is_unreplicated(r->path))
        read_unreplicated(r, m);
    else
        read_begin(r,
            &(struct message_read){ .offset = m->offset,
                .length = m->length,
                .version = m->version,
                .consistency = PRIMARY_ONLY });
}

static void
begin_list_copy(struct request *r, const struct message_list_copy *m)
{
    if (view_is(m->backup, "primary") && path_is_unreplicated(r->path))
        request_run(r, describe_unreplicated);
    else
        named_reads_list(r, m);
}

static bool
may_begin(const struct session *session)
{
    return !session_is_blocked(session) && session->working_count < RUNNING_LOOKUPS_MAX;
}

static void
begin(struct request *r, const struct message *message)
{
    assert(may_begin(r->session));
    DL_APPEND2(r->session->working, r, lookup.prev, lookup.next);
    r->session->working_count++;
    r->lookup.is_working = true;
    switch (message->tag) {
    case READ: read_begin(r, &message->read); break;
    case READ_COPY: begin_read_copy(r, &message->read_copy); break;
    case LIST_COPY: begin_list_copy(r, &message->list_copy); break;
    case LIST_PAST:
    case READ_PAST: pass_on(r, "journal", *message); break;
    case LIST: begin_list(r, message); break;
    case GLOB: begin_glob(r, message); break;
    case GREP: begin_grep(r, message); break;
    case CHANGES: begin_changes(r, *message); break;
    default: begin_status(r, message); break;
    }
}

/* ---- queueing ------------------------------------------------------------------------- */

/*
 * Queue a lookup. The envelope is freed before the lookup starts, so keep the message in wire
 * format.
 */
static void
wait_for_turn(struct request *r, const struct message *message)
{
    char packed[HEADER_BYTES_MAX];

    r->lookup.queued_length = message_pack(message, packed, sizeof packed);
    r->lookup.queued = memory_copy(packed, r->lookup.queued_length);
    r->lookup.is_waiting = true;
    DL_APPEND2(r->session->waiting, r, lookup.prev, lookup.next);
}

/*
 * Take a path as the backup names it, not a URI. An unreplicated file is a client's, although its name
 * is internal. False: the request was refused and answered.
 */
static bool
copy_path(struct request *r, struct view path)
{
    const char *flaw = path_flaw(path);
    struct report report;

    r->path = view_dup(path);
    if (!flaw && !path_is_internal(view_of(path_origin(r->path))))
        return privacy_admits(r, path_origin(r->path));
    report_set(&report, REFUSED, CAUSE_INVALID_PATH, "the path %s",
        flaw ? flaw : "is reserved by knarr");
    request_answer(r, REFUSED, &report);
    return false;
}

static bool
take_path(struct request *r, enum message_tag tag, struct view name)
{
    switch (tag) {
    case STATUS: return request_optional_path(r, name);
    case LIST_PAST:
    case READ_PAST:
    case READ_COPY:
    case LIST_COPY: return copy_path(r, name);
    default: return request_paths(r, name, view_of(""));
    }
}

/* Begin a lookup, or queue the lookup. `name` is a URI or a path. */
static void
lookup(void *arg, struct envelope *envelope, uint64_t id, struct view name)
{
    const struct message *message = envelope_message(envelope);
    struct request *r = request_new(arg, envelope, id);

    if (!r || !take_path(r, message->tag, name) || !privacy_admits_query(r, message))
        return;
    if (may_begin(r->session) && !r->session->waiting)
        begin(r, message);
    else
        wait_for_turn(r, message);
}

void
lookups_resume(struct session *session)
{
    if (session->is_resuming)
        return; /* a lookup may end at once; the running loop below starts the next */
    session->is_resuming = true;
    while (session->waiting && may_begin(session)) {
        struct request *r = session->waiting;
        struct view queued = { r->lookup.queued, r->lookup.queued_length };
        struct message message;

        DL_DELETE2(session->waiting, r, lookup.prev, lookup.next);
        r->lookup.is_waiting = false;
        r->lookup.queued = NULL;
        if (message_next(&(struct view){ queued.at, queued.length }, &message))
            begin(r, &message);
        free((char *) (uintptr_t) queued.at);
    }
    session->is_resuming = false;
}

void
lookup_ended(struct request *r)
{
    struct session *session = r->session;

    if (r->lookup.is_waiting) {
        DL_DELETE2(session->waiting, r, lookup.prev, lookup.next);
    } else {
        assert(r->lookup.is_working && session->working_count > 0);
        DL_DELETE2(session->working, r, lookup.prev, lookup.next);
        session->working_count--;
    }
    r->lookup.is_waiting = r->lookup.is_working = false;
    lookups_resume(session);
}

/*
 * Drop a waiting lookup, or the answer of a running lookup. A running lookup continues and still
 * counts. Otherwise a client could exceed the limit.
 */
void
lookup_cancel(struct request *r)
{
    if (r->lookup.is_waiting) {
        request_free(r);
        return;
    }
    HASH_DELETE(hh_client, r->session->requests, r);
    r->lookup.is_cancelled = true;
    request_abandon(r);
}

void
lookups_forget(struct session *session)
{
    struct request *r, *next;

    session->is_resuming = true; /* start no more lookups */
    DL_FOREACH_SAFE2(session->waiting, r, next, lookup.next)
    {
        request_free(r);
    }
    DL_FOREACH_SAFE2(session->working, r, next, lookup.next)
    {
        if (!r->lookup.is_cancelled)
            HASH_DELETE(hh_client, session->requests, r);
        DL_DELETE2(session->working, r, lookup.prev, lookup.next);
        r->lookup.is_working = false;
        r->session = NULL;
        request_abandon(r);
    }
}

/* Answer at once, without the queue: a STAT is cheap. */
void
on_stat(void *arg, struct envelope *envelope)
{
    const struct message_stat *m = &envelope_message(envelope)->stat;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !request_paths(r, m->uri, view_of("")))
        return;
    r->lookup.is_detailed = m->detailed;
    r->lookup.reads = m->reads;
    request_run(r, answer_stat);
}

void
on_read(void *arg, struct envelope *envelope)
{
    const struct message_read *m = &envelope_message(envelope)->read;

    lookup(arg, envelope, m->id, m->uri);
}

void
on_read_copy(void *arg, struct envelope *envelope)
{
    const struct message_read_copy *m = &envelope_message(envelope)->read_copy;

    lookup(arg, envelope, m->id, m->path);
}

void
on_list_copy(void *arg, struct envelope *envelope)
{
    const struct message_list_copy *m = &envelope_message(envelope)->list_copy;

    lookup(arg, envelope, m->id, m->path);
}

void
on_list_past(void *arg, struct envelope *envelope)
{
    const struct message_list_past *m = &envelope_message(envelope)->list_past;

    lookup(arg, envelope, m->id, m->path);
}

void
on_read_past(void *arg, struct envelope *envelope)
{
    const struct message_read_past *m = &envelope_message(envelope)->read_past;

    lookup(arg, envelope, m->id, m->path);
}

void
on_list(void *arg, struct envelope *envelope)
{
    const struct message_list *m = &envelope_message(envelope)->list;

    lookup(arg, envelope, m->id, m->uri);
}

void
on_glob(void *arg, struct envelope *envelope)
{
    const struct message_glob *m = &envelope_message(envelope)->glob;

    lookup(arg, envelope, m->id, m->uri);
}

void
on_grep(void *arg, struct envelope *envelope)
{
    const struct message_grep *m = &envelope_message(envelope)->grep;

    lookup(arg, envelope, m->id, m->uri);
}

void
on_changes(void *arg, struct envelope *envelope)
{
    const struct message_changes *m = &envelope_message(envelope)->changes;

    lookup(arg, envelope, m->id, m->uri);
}

void
on_status(void *arg, struct envelope *envelope)
{
    const struct message_status *m = &envelope_message(envelope)->status;

    lookup(arg, envelope, m->id, m->uri);
}

static void
explain(struct request *r)
{
    const struct router *self = r->router;
    unsigned order[BACKUPS_MAX];
    const size_t count = conf_read_order(self->conf, order);
    struct bytes readers = { NULL, 0, 0 };
    struct report report;
    struct entry entry;
    const enum outcome outcome = request_lookup(r, r->path, &entry, &report);

    if (outcome != DONE && report.cause != CAUSE_NOT_FOUND) {
        request_failed(r, outcome, &report);
        return;
    }
    for (size_t i = 0; i < count; i++)
        if (r->lookup.readers >> order[i] & 1) {
            bytes_add(&readers, view_of(self->conf->backups[order[i]].name));
            bytes_add(&readers, view_of(", "));
        }
    host_post(self->host, "policy",
        &(struct message){ .tag = EVALUATE,
            .evaluate = { .request = r->number,
                .path = view_of(r->path),
                .size = r->lookup.size == SIZE_UNKNOWN ? entry.size : r->lookup.size,
                .exists = outcome == DONE,
                .is_directory = entry.is_directory,
                .is_released = r->step.file.content_id != 0 || entry.is_placeholder,
                .readers = bytes_view(&readers) } },
        NULL);
    bytes_free(&readers);
}

static void
send_route(struct request *r)
{
    send_journal(r->router,
        &(struct message){ .tag = ROUTE,
            .route = { .request = r->number,
                .path = view_of(r->path),
                .stale_ms = r->router->conf->read_stale_ms } },
        NULL);
}

void
on_routed(void *arg, struct envelope *envelope)
{
    const struct message_routed *m = &envelope_message(envelope)->routed;
    struct request *r = request_find(arg, m->request);

    if (!r)
        return;
    r->lookup.readers = m->copies | m->caches;
    if (m->read_ns != r->router->conf->read_ns) /* a reload is on its way */
        send_route(r);
    else
        request_run(r, explain);
}

void
on_explain(void *arg, struct envelope *envelope)
{
    const struct message_explain *m = &envelope_message(envelope)->explain;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !request_paths(r, m->uri, view_of("")))
        return;
    r->lookup.size = m->size;
    if (r->router->conf->has_read_backups)
        send_route(r);
    else
        request_run(r, explain);
}

/* ---- answers -------------------------------------------------------------------------- */

void
on_read_response(void *arg, struct envelope *envelope)
{
    const struct message_read_response *m = &envelope_message(envelope)->read_response;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    if (!r)
        return;
    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (r->tag == READ || r->tag == READ_COPY)
        read_answered(r, m, envelope_body(envelope));
    else if (m->cause == CAUSE_PERMISSION_DENIED && r->tag != GREP) /* it has met a closed top */
        request_answer(r, m->outcome, &report);
    else if (m->outcome != DONE)
        request_failed(r, m->outcome, &report);
    else
        request_end(r,
            &(struct message){
                .tag = PAGE,
                .page = { .id = r->id, .count = m->count, .more = m->more, .next = m->next },
            },
            envelope_body(envelope));
}

void
on_page_response(void *arg, struct envelope *envelope)
{
    const struct message_page_response *m = &envelope_message(envelope)->page_response;
    struct request *r = request_find(arg, m->request);
    struct report report = { .cause = m->cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(m->reason));
    if (r && m->outcome != DONE)
        request_answer(r, m->outcome, &report);
    else if (r)
        request_end(r,
            &(struct message){
                .tag = PAGE,
                .page = { .id = r->id, .count = m->count, .more = m->more, .next = m->next },
            },
            envelope_body(envelope));
}

#include "actors/verifier/proxy.h"

#include "actors/backup/backup.h"
#include "actors/worker/hub.h"
#include "backends/read_ahead.h"
#include "base/clock.h"
#include "base/names/history_scope.h"
#include "base/names/path.h"
#include "conf/served.h"
#include "transport/peer.h"

#include <sys/param.h>
#include <uthash.h>

enum {
    PIECE_BYTES = 1 << 20, /* the most for a PUT and for a listing */
    READS_AHEAD = 12,
    SPACE_MS = 5000,
    TICK_MS = 1000,
    ADDRESS_BYTES = 128, /* the kernel accepts only shorter paths of sockets */
};

struct call {
    UT_hash_handle hh;
    struct message_access asked;
    struct bytes body; /* of the request, and then of the answer */
    char *into;        /* gets the answer to a read, instead of `body` */
    size_t got;
    struct entry *entry; /* gets the answer's entry; or NULL */
    struct attributes *attributes;
    struct message_accessed answer; /* only numbers and flags */
    struct report *report;
    struct waiter waiter;
    bool has_ended;
};

struct draft {
    struct bytes content;
};

struct backend {
    char *name;
    struct proxy_route *route;    /* or NULL */
    zsock_t *socket;              /* without a route */
    int fd;                       /* of the socket */
    struct pool *pool, *own_pool; /* own_pool: the caller has none; else NULL */
    struct call *calls;
    uint64_t ticket;
    uint64_t answers;
    struct read_ahead ahead;
};

static char address[ADDRESS_BYTES] = HUB_ENDPOINT;

void
proxy_reach(const char *hub)
{
    snprintf(address, sizeof address, "%s", hub);
}

/* ---- answers ------------------------------------------------------------------------------- */

static bool
found_next(struct view *packed, struct view *name, struct entry *entry,
    struct attributes *attributes)
{
    struct message message;
    const struct message_found *m = &message.found;

    if (packed->length == 0 || !message_next(packed, &message) || message.tag != FOUND)
        return false;
    *name = m->name;
    *entry = (struct entry){ .is_directory = m->is_directory,
        .mode = m->mode & 07777,
        .size = m->size,
        .mtime_ns = m->mtime_ns,
        .version = m->version,
        .is_dated_late = m->is_dated_late,
        .holes = m->holes,
        .has_no_mode = m->has_no_mode,
        .least_ns = m->least_ns,
        .most_ns = m->most_ns };
    attributes_fill(attributes, m->attributes);
    if (attributes)
        attributes->are_unsupported = m->lacks_attributes;
    return true;
}

static enum outcome
refuse_answer(const struct backend *self, struct report *report)
{
    return report_set(report, RETRY, CAUSE_NETWORK, "%s: the worker's answer is invalid",
        self->name);
}

/* Add a part of the answer to its call. False: the answer does not fit the request. */
static bool
take_answer(struct call *call, struct view found, struct view body)
{
    const uint64_t most = call->asked.kind == ACCESS_READ ? call->asked.limit : PIECE_BYTES;
    struct view name;

    if (body.length > most - call->got)
        return false;
    if (body.length > 0 && call->into)
        memcpy(call->into + call->got, body.at, body.length);
    else if (body.length > 0)
        bytes_add(&call->body, body);
    call->got += body.length;
    return !call->entry || found_next(&found, &name, call->entry, call->attributes);
}

void
proxy_receive(struct backend *self, struct envelope *envelope)
{
    const struct message_accessed *m = &envelope_message(envelope)->accessed;
    struct call *call = NULL;

    if (envelope_message(envelope)->tag == ACCESSED)
        HASH_FIND(hh, self->calls, &m->ticket, sizeof m->ticket, call);
    if (!call || call->has_ended)
        return;
    self->answers++;
    if (m->continues && body_view(envelope_body(envelope)).length == 0) /* only a sign of life */
        return;
    call->answer = *m;
    report_set(call->report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    if (!take_answer(call, m->found, body_view(envelope_body(envelope))) && m->outcome == DONE)
        call->answer.outcome = refuse_answer(self, call->report);
    call->has_ended = call->answer.outcome != DONE || !m->continues;
    if (call->has_ended)
        pool_wake(&call->waiter);
}

/*
 * Empty the socket. The descriptor signals only messages that arrive after a read found the socket
 * empty.
 */
static void
receive_all(struct backend *self)
{
    for (int got = self->socket != NULL; got != 0;) {
        struct envelope *envelope;

        got = message_receive(zsock_resolve(self->socket), false, &envelope);
        if (got > 0) {
            proxy_receive(self, envelope);
            envelope_close(&envelope);
        }
    }
}

/* ---- requests ------------------------------------------------------------------------------ */

static void
send_call(struct backend *self, struct call *call)
{
    struct message message = { .tag = ACCESS, .access = call->asked };
    struct body body;

    message.access.backup = self->route ? self->route->backup : 0;
    message.access.name = view_of(self->name);
    message.access.by_command = !self->route || self->route->is_unassigned;
    message.access.for_recovery = self->route && self->route->for_recovery;
    body_take(&body, &call->body);
    if (self->route)
        host_post(self->route->host, self->route->mailbox, &message, &body);
    else
        message_send(zsock_resolve(self->socket), view_of(""), &message, &body);
}

/*
 * Wait for the answer, or for a long silence. Count ticks, not time: the own thread may have been
 * busy or stopped.
 */
static void
await_answer(struct backend *self, struct call *call, uint64_t silence_ms)
{
    uint64_t silent_ms = 0;

    for (receive_all(self); !call->has_ended && (silence_ms == 0 || silent_ms < silence_ms);
         receive_all(self)) {
        const uint64_t answers = self->answers;
        const uint64_t until_ms = silence_ms > 0 ? clock_ms() + TICK_MS : NO_DEADLINE;

        if (!pool_wait(&call->waiter, until_ms))
            return;
        silent_ms =
            self->answers != answers ? 0 : silent_ms + (clock_ms() >= until_ms ? TICK_MS : 0);
    }
}

/* In a listing above the buckets, `after` may be a hidden path. */
bool
proxy_may_list_past(const struct conf *conf, const struct conf_backend *backup,
    const struct message_list_past *m)
{
    return m->scope == SCOPE_PATH ? !narrow_hides(conf, backup, m->path)
                                  : !narrow_leaves_out(conf, backup, m->path);
}

/* All items in a question about the history have the same path. */
static bool
names_hidden_path(const struct backend *self, const struct call *call)
{
    const struct conf *conf = self->route && self->route->conf ? *self->route->conf : nullptr;
    const unsigned b = conf ? conf_index_of(conf, self->route->backup) : 0;
    struct view path = call->asked.path, question = bytes_view(&call->body);
    struct message first;

    if (!conf || b == conf->backup_count || !conf->backups[b].is_narrow)
        return false;
    if (call->asked.kind == ACCESS_HISTORY && message_next(&question, &first)) {
        if (first.tag == LIST_PAST)
            return !proxy_may_list_past(conf, &conf->backups[b], &first.list_past);
        path = first.item.path;
    }
    return path.length > 0 && !path_is_internal(path) &&
        narrow_hides(conf, &conf->backups[b], path);
}

/* Send a request, and wait for its answer. The caller frees the body of a successful listing. */
static enum outcome
ask(struct backend *self, struct fiber *fiber, struct call *call, struct report *report)
{
    const uint64_t kind = call->asked.kind;
    const uint64_t silence_ms = kind == ACCESS_SPACE ? SPACE_MS
        : self->route                                ? self->route->silence_ms
                                                     : 0;

    if (names_hidden_path(self, call)) {
        bytes_free(&call->body);
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "'%s' has only the buckets that it serves", self->name);
    }
    call->asked.ticket = ++self->ticket;
    call->report = report;
    call->waiter = (struct waiter){ .pool = self->pool,
        .fiber = self->own_pool ? NULL : fiber,
        .fd = self->socket ? &self->fd : NULL };
    HASH_ADD(hh, self->calls, asked.ticket, sizeof self->ticket, call);
    send_call(self, call);
    await_answer(self, call, silence_ms);
    HASH_DEL(self->calls, call);
    if (!call->has_ended)
        call->answer.outcome = report_set(report, RETRY, CAUSE_TIMEOUT, "%s does not answer",
            self->route ? self->name : "the worker");
    if (call->answer.outcome != DONE || (kind != ACCESS_LIST && kind != ACCESS_HISTORY))
        bytes_free(&call->body);
    return call->answer.outcome;
}

static enum outcome
proxy_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup,
    struct report *report)
{
    struct call call = { .asked = { .kind = ACCESS_LOOKUP,
                             .path = view_of(lookup->path),
                             .attributes = lookup->attributes != NULL },
        .entry = &lookup->entry,
        .attributes = lookup->attributes };

    return ask(self, fiber, &call, report);
}

static enum outcome
fetch(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    for (;;) {
        const size_t left = reading->length - reading->got;
        struct call call = { .asked = { .kind = ACCESS_READ,
                                 .path = view_of(reading->path),
                                 .offset = reading->offset + reading->got,
                                 .limit = MIN(left, ACCESS_READ_MAX),
                                 .version = reading->got > 0 ? reading->entry.version
                                                             : reading->if_version,
                                 .attributes = reading->attributes != NULL,
                                 .shows_damage = reading->shows_damage },
            .into = left > 0 ? (char *) reading->into + reading->got : NULL,
            .entry = &reading->entry,
            .attributes = reading->attributes };
        const enum outcome outcome = ask(self, fiber, &call, report);

        if (outcome != DONE)
            return outcome;
        reading->got += call.got;
        if (call.got < call.asked.limit || call.got == left)
            return DONE;
    }
}

static enum outcome
proxy_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    return read_ahead_read(&self->ahead, fiber, reading, report);
}

/*
 * Unpack a page of names. Names must be legal and in order, or a walk could leave its tree or never
 * end.
 */
static bool
take_names(struct names *names, size_t limit, struct view packed)
{
    struct view name, last = view_of(names->last);
    char path[NAME_BYTES_MAX + 2];
    struct entry entry;

    for (; found_next(&packed, &name, &entry, NULL); last = name) {
        bool is_legal;

        snprintf(path, sizeof path, "/%.*s", VIEW(name));
        is_legal =
            strlen(path) == 1 + name.length && !strchr(path + 1, '/') && !path_flaw(view_of(path));
        if (!is_legal || view_compare(name, last) <= 0 || names->count == limit)
            return false;
        names_add(names, path + 1, &entry);
    }
    return packed.length == 0 && (names->count > 0 || !names->has_more);
}

static enum outcome
proxy_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    struct call call = { .asked = { .kind = ACCESS_LIST,
                             .path = view_of(listing->path),
                             .after = view_of(names->last),
                             .limit = listing->limit,
                             .reads_ahead = listing->flat != NULL } };
    enum outcome outcome = ask(self, fiber, &call, report);

    names->has_more = call.answer.more;
    if (outcome == DONE && !take_names(names, listing->limit, bytes_view(&call.body)))
        outcome = refuse_answer(self, report);
    bytes_free(&call.body);
    return outcome;
}

enum outcome
proxy_ask_history(struct backend *self, struct fiber *fiber, struct view question,
    struct bytes *answer, struct report *report)
{
    struct call call = { .asked = { .kind = ACCESS_HISTORY, .path = view_of("/") } };
    enum outcome outcome;

    bytes_add(&call.body, question);
    outcome = ask(self, fiber, &call, report);
    *answer = call.body;
    return outcome;
}

static enum outcome
proxy_space(struct backend *self, struct space *space, struct report *report)
{
    struct call call = { .asked.kind = ACCESS_SPACE };
    const enum outcome outcome = ask(self, NULL, &call, report);

    *space =
        (struct space){ call.answer.free_bytes, call.answer.total_bytes, call.answer.free_files };
    return outcome;
}

static struct message_access
access_for(const struct change *change)
{
    return (struct message_access){ .kind = change->kind,
        .path = view_of(change->path),
        .to = view_of(change->to ? change->to : ""),
        .written = change->attributes };
}

static enum outcome
proxy_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    return ask(self, fiber, &(struct call){ .asked = access_for(change) }, report);
}

static enum outcome
proxy_begin(struct backend *self, struct upload *upload, struct report *report)
{
    (void) self;
    if (upload->change.size > PIECE_BYTES)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "a worker's files can change only through replication");
    upload->draft = memory_new(sizeof *upload->draft);
    return DONE;
}

static enum outcome
proxy_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    (void) self, (void) report;
    bytes_add(&upload->draft->content, bytes);
    return DONE;
}

static enum outcome
proxy_finish(struct backend *self, struct upload *upload, struct report *report)
{
    struct call call = { .asked = access_for(&upload->change), .body = upload->draft->content };

    upload->draft->content = (struct bytes){ NULL, 0, 0 };
    return ask(self, upload->place.fiber, &call, report);
}

static void
proxy_drop(struct backend *self, struct draft *draft)
{
    (void) self;
    bytes_free(&draft->content);
    free(draft);
}

/* ---- the handle ---------------------------------------------------------------------------- */

/* Open a handle without waiting. Only the first request notices a missing worker. */
static enum outcome
proxy_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = *backend = memory_new(sizeof *self);

    (void) report;
    self->name = view_dup(view_of(args->name));
    self->route = args->route;
    self->own_pool = args->pool ? NULL : pool_new();
    self->ticket =
        self->route && self->route->for_recovery ? clock_ns() : 0; /* above an earlier run */
    self->pool = args->pool ? args->pool : self->own_pool;
    self->ahead = (struct read_ahead){ .fetch = fetch,
        .backend = self,
        .pool = self->pool,
        .requests_max = self->route && self->route->is_far ? READS_AHEAD : 0 };
    if (self->route) {
        self->ticket += self->route->first_ticket;
        self->route->handle = self;
        return DONE;
    }
    self->socket = zsock_new(ZMQ_DEALER);
    assert(self->socket);
    peer_require_handshake(zsock_resolve(self->socket));
    zsock_set_sndhwm(self->socket, 0);
    zsock_set_rcvhwm(self->socket, 0);
    zsock_connect(self->socket, "%s", address);
    self->fd = (int) zsock_fd(self->socket);
    return DONE;
}

static void
proxy_close(struct backend **backend)
{
    struct backend *self = *backend;

    *backend = NULL;
    if (!self)
        return;
    read_ahead_fini(&self->ahead);
    assert(!self->calls);
    pool_free(&self->own_pool);
    zsock_destroy(&self->socket);
    free(self->name);
    free(self);
}

const struct backend_kind proxy_kind = {
    .name = "remote",
    .traits = STORES_MODES | IS_PERSISTENT,
    .open = proxy_open,
    .close = proxy_close,
    .begin = proxy_begin,
    .write = proxy_write,
    .finish = proxy_finish,
    .drop = proxy_drop,
    .change = proxy_change,
    .lookup = proxy_lookup,
    .read = proxy_read,
    .list = proxy_list,
    .space = proxy_space,
};

const struct backend_kind *
place_kind(const char *name)
{
    return strcmp(name, proxy_kind.name) == 0 ? &proxy_kind : backend_kind_find(name);
}

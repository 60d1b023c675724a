#include "actors/prover/proxy.h"

#include "actors/backup/backup.h"
#include "actors/worker/hub.h"
#include "base/clock.h"

#include <uthash.h>

enum {
    PIECE_BYTES = 1 << 20, /* of one request; also the most for a PUT and for a listing */
    SPACE_MS = 5000,
    ADDRESS_BYTES = 128, /* the kernel accepts only shorter paths of sockets */
};

struct call {
    UT_hash_handle hh;
    struct message_access asked; /* its views belong to the request */
    union {
        struct lookup *lookup;
        struct reading *reading;
        struct listing *listing;
        struct change *change;
        struct space *space;
        void *request;
    };
    struct bytes body; /* of a PUT, or of a listing */
    uint64_t came;     /* bytes of the answer */
};

struct backend {
    char *name;
    struct proxy_route *route; /* or NULL */
    zsock_t *socket;           /* without a route */
    bool may_have;             /* a send may consume the socket's event */
    struct call *calls;
    uint64_t ticket;
    enum outcome measured; /* the result of the last space() */
    struct report measure_report;
};

static char address[ADDRESS_BYTES] = HUB_ENDPOINT;

void
proxy_reach(const char *hub)
{
    snprintf(address, sizeof address, "%s", hub);
}

/* ---- entries ------------------------------------------------------------------------------- */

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
        .has_no_mode = m->has_no_mode,
        .least_ns = m->least_ns,
        .most_ns = m->most_ns };
    attributes_fill(attributes, m->attributes);
    if (attributes)
        attributes->are_unsupported = m->lacks_attributes;
    return true;
}

/* ---- requests ------------------------------------------------------------------------------ */

static struct call *
call_new(struct backend *self, void *request, struct message_access asked)
{
    struct call *call = memory_new(sizeof *call);

    call->request = request;
    call->asked = asked;
    call->asked.backup = self->route ? self->route->backup : 0;
    call->asked.ticket = ++self->ticket;
    call->asked.name = view_of(self->name);
    call->asked.by_command = !self->route;
    HASH_ADD(hh, self->calls, asked.ticket, sizeof self->ticket, call);
    return call;
}

static void
call_free(struct backend *self, struct call *call)
{
    HASH_DEL(self->calls, call);
    bytes_free(&call->body);
    free(call);
}

static void
send_call(struct backend *self, struct call *call)
{
    const struct message message = { .tag = ACCESS, .access = call->asked };
    struct body body;

    body_take(&body, &call->body);
    if (self->route)
        host_post(self->route->host, self->route->mailbox, &message, &body);
    else
        message_send(zsock_resolve(self->socket), view_of(""), &message, &body);
    self->may_have = true;
}

static void
proxy_lookup(struct backend *self, struct lookup *lookup)
{
    send_call(self,
        call_new(self, lookup,
            (struct message_access){ .kind = ACCESS_LOOKUP,
                .path = view_of(lookup->path),
                .attributes = lookup->attributes != NULL }));
}

static void
read_on(struct backend *self, struct reading *reading)
{
    const size_t left = reading->length - reading->got;

    send_call(self,
        call_new(self, reading,
            (struct message_access){ .kind = ACCESS_READ,
                .path = view_of(reading->path),
                .offset = reading->offset + reading->got,
                .limit = left < 2 * PIECE_BYTES ? left : PIECE_BYTES,
                .version = reading->got > 0 ? reading->entry.version : reading->if_version,
                .attributes = reading->attributes != NULL,
                .shows_damage = reading->shows_damage }));
}

static void
proxy_read(struct backend *self, struct reading *reading)
{
    reading->got = reading->encrypted_size = 0;
    read_on(self, reading);
}

static void
proxy_list(struct backend *self, struct listing *listing)
{
    send_call(self,
        call_new(self, listing,
            (struct message_access){ .kind = ACCESS_LIST,
                .path = view_of(listing->path),
                .after = view_of(listing->after),
                .limit = listing->limit }));
}

static void
proxy_begin(struct backend *self, struct change *change)
{
    if (change->kind == PUT && change->size > PIECE_BYTES) {
        change->ended(change, REFUSED,
            &(struct report){ CAUSE_UNSUPPORTED, "only rows change the files of a worker" });
        return;
    }
    change->of_backend = call_new(self, change,
        (struct message_access){ .kind = change->kind,
            .path = view_of(change->path),
            .after = view_of(change->to ? change->to : ""),
            .written = change->attributes });
    if (change->kind != PUT || change->size == 0)
        send_call(self, change->of_backend);
}

static void
proxy_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct call *call = change->of_backend;

    bytes_add(&call->body, (struct view){ bytes, length });
    if (call->body.length >= change->size)
        send_call(self, call);
    if (change->consumed)
        change->consumed(change, length);
}

static void
proxy_cancel(struct backend *self, struct change *change)
{
    call_free(self, change->of_backend);
}

static void
proxy_flush(struct backend *self, struct flush *flush)
{
    (void) self;
    flush->ended(flush, DONE, &(struct report){ CAUSE_NONE, "" });
}

/* ---- answers ------------------------------------------------------------------------------- */

/* Names must be legal and in order, or a walk could leave its tree or never end. */
static bool
pass_names(struct listing *listing, struct view packed, bool has_more)
{
    struct view name, last = view_of(listing->after);
    char path[NAME_BYTES_MAX + 2];
    struct entry entry;
    size_t count = 0;

    for (; found_next(&packed, &name, &entry, NULL); last = name) {
        snprintf(path, sizeof path, "/%.*s", VIEW(name));
        if (strlen(path) != 1 + name.length || strchr(path + 1, '/') || path_flaw(view_of(path)) ||
            view_compare(name, last) <= 0 || count++ == listing->limit)
            return false;
        listing->found(listing, path + 1, &entry);
    }
    listing->has_more = has_more;
    return packed.length == 0 && (count > 0 || !has_more);
}

/* False: the answer does not fit the request. */
static bool
take_answer(struct call *call, const struct message_accessed *m, struct view body)
{
    struct view found = m->found, name;

    call->came += body.length;
    if (call->asked.kind == ACCESS_LOOKUP)
        return found_next(&found, &name, &call->lookup->entry, call->lookup->attributes);
    if (call->asked.kind == ACCESS_SPACE)
        *call->space = (struct space){ m->free_bytes, m->total_bytes, m->free_files };
    if (call->asked.kind == ACCESS_LIST) {
        bytes_add(&call->body, body);
        return call->came <= PIECE_BYTES &&
            (m->continues || pass_names(call->listing, bytes_view(&call->body), m->more));
    }
    if (call->asked.kind != ACCESS_READ)
        return true;
    if (call->came > call->asked.limit)
        return false;
    if (body.length > 0)
        memcpy((char *) call->reading->into + call->reading->got, body.at, body.length);
    call->reading->got += body.length;
    return found_next(&found, &name, &call->reading->entry, call->reading->attributes);
}

static void
end_call(struct backend *self, struct call *ended, enum outcome outcome,
    const struct report *report)
{
    const struct call call = *ended;

    call_free(self, ended);
    if (call.asked.kind == ACCESS_READ && outcome == DONE && call.came == call.asked.limit &&
        call.reading->got < call.reading->length) {
        read_on(self, call.reading);
    } else if (call.asked.kind == ACCESS_READ) {
        call.reading->ended(call.reading, outcome, report);
    } else if (call.asked.kind == ACCESS_LOOKUP) {
        call.lookup->ended(call.lookup, outcome, report);
    } else if (call.asked.kind == ACCESS_LIST) {
        call.listing->ended(call.listing, outcome, report);
    } else if (call.asked.kind == ACCESS_SPACE) {
        self->measured = outcome;
        self->measure_report = *report;
    } else {
        call.change->ended(call.change, outcome, report);
    }
}

static struct call *
find_call(struct backend *self, uint64_t ticket)
{
    struct call *call;

    HASH_FIND(hh, self->calls, &ticket, sizeof ticket, call);
    return call;
}

void
proxy_receive(struct backend *self, struct envelope *envelope)
{
    const struct message_accessed *m = &envelope_message(envelope)->accessed;
    struct call *call =
        envelope_message(envelope)->tag == ACCESSED ? find_call(self, m->ticket) : NULL;
    struct report report;
    enum outcome outcome;

    if (!call)
        return;
    outcome = report_set(&report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
    if (!take_answer(call, m, body_view(envelope_body(envelope))) && outcome == DONE)
        outcome = report_set(&report, RETRY, CAUSE_NETWORK,
            "%s: the worker's answer makes no sense", self->name);
    if (outcome != DONE || !m->continues)
        end_call(self, call, outcome, &report);
}

/* ---- the handle ---------------------------------------------------------------------------- */

static int
proxy_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    assert(self->socket && limit > 0);
    if (self->may_have)
        *timeout_ms = 0;
    fds[0] = (struct pollfd){ (int) zsock_fd(self->socket), POLLIN, 0 };
    return 1;
}

static void
proxy_turn(struct backend *self)
{
    struct envelope *envelope;
    const int got = message_receive(zsock_resolve(self->socket), false, &envelope);

    self->may_have = got != 0;
    if (got > 0) {
        proxy_receive(self, envelope);
        envelope_close(&envelope);
    }
}

/* The only blocking call. */
static enum outcome
proxy_space(struct backend *self, struct space *space, struct report *report)
{
    const uint64_t until_ms = clock_ms() + SPACE_MS, ticket = self->ticket + 1;

    send_call(self, call_new(self, space, (struct message_access){ .kind = ACCESS_SPACE }));
    while (find_call(self, ticket) && clock_ms() < until_ms) {
        struct pollfd fd;
        int timeout_ms = SPACE_MS;

        proxy_watch(self, &fd, 1, &timeout_ms);
        poll(&fd, 1, timeout_ms);
        proxy_turn(self);
    }
    if (find_call(self, ticket))
        end_call(self, find_call(self, ticket), RETRY,
            &(struct report){ CAUSE_TIMEOUT, "the worker does not answer" });
    *report = self->measure_report;
    return self->measured;
}

/* The first request finds a missing worker. */
static enum outcome
proxy_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = *backend = memory_new(sizeof *self);

    (void) report;
    self->name = view_dup(view_of(args->name));
    self->route = args->route;
    if (self->route) {
        self->route->handle = self;
        return DONE;
    }
    self->socket = zsock_new(ZMQ_DEALER);
    assert(self->socket);
    zsock_set_sndhwm(self->socket, 0);
    zsock_set_rcvhwm(self->socket, 0);
    zsock_connect(self->socket, "%s", address);
    return DONE;
}

static void
proxy_close(struct backend **backend)
{
    struct backend *self = *backend;

    *backend = NULL;
    if (!self)
        return;
    while (self->calls)
        call_free(self, self->calls);
    zsock_destroy(&self->socket);
    free(self->name);
    free(self);
}

const struct backend_kind proxy_kind = {
    .name = "remote",
    .traits = KEEPS_MODE | KEEPS_OVER_RESTART,
    .open = proxy_open,
    .close = proxy_close,
    .begin = proxy_begin,
    .write = proxy_write,
    .cancel = proxy_cancel,
    .flush = proxy_flush,
    .lookup = proxy_lookup,
    .read = proxy_read,
    .list = proxy_list,
    .space = proxy_space,
    .watch = proxy_watch,
    .turn = proxy_turn,
};

const struct backend_kind *
place_kind(const char *name)
{
    return strcmp(name, proxy_kind.name) == 0 ? &proxy_kind : backend_kind_find(name);
}

#include "actors/worker/remote.h"

#include "actors/worker/hub.h"
#include "actors/worker/remote_internal.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <stdio.h>

enum {
    SPACE_MS = 5000,
    UNWATCHED_MS = 100,  /* between two turns, if the caller cannot poll the channel */
    ADDRESS_BYTES = 128, /* the kernel accepts shorter paths of sockets only */
};

/* ---- sending -------------------------------------------------------------------------------- */

static void
send_mount(struct backend *self)
{
    self->is_mounted = true;
    message_send(zsock_resolve(self->channel), view_of(""),
        &(struct message){ .tag = MOUNT, .mount = self->mount }, NULL);
    self->may_have = true;
}

void
remote_send(struct backend *self, const struct message *message, struct body *take_body)
{
    if (!self->is_mounted)
        send_mount(self);
    message_send(zsock_resolve(self->channel), view_of(""), message, take_body);
    self->may_have = true; /* a send may consume the socket's read event */
}

static void
disconnect(struct backend *self)
{
    if (self->is_mounted)
        remote_send(self, &(struct message){ .tag = UNMOUNT, .unmount = { view_of(self->name) } },
            NULL);
    zsock_destroy(&self->channel);
    self->is_mounted = self->may_have = false;
}

void
remote_reconnect(struct backend *self)
{
    disconnect(self);
    self->channel = zsock_new(ZMQ_DEALER);
    assert(self->channel);
    zsock_set_sndhwm(self->channel, 0); /* credit limits the data under way */
    zsock_set_rcvhwm(self->channel, 0);
    zsock_set_linger(self->channel, LINGER_MS);
    zsock_connect(self->channel, "%s", self->hub);
}

struct call *
call_new(struct backend *self, enum call_kind kind, void *asked)
{
    struct call *call = memory_new(sizeof *call);

    call->ticket = ++self->next_ticket;
    call->kind = kind;
    call->change = asked;
    HASH_ADD(hh, self->calls, ticket, sizeof call->ticket, call);
    return call;
}

bool
remote_is_sound(struct backend *self, struct report *report)
{
    if (self->is_unsure)
        report_set(report, RETRY, CAUSE_NETWORK,
            "%s: the worker was lost before it said that all is durable", self->name);
    return !self->is_unsure;
}

/* ---- flushes ------------------------------------------------------------------------------ */

static void
remote_flush(struct backend *self, struct flush *flush)
{
    struct report report;

    if (!remote_is_sound(self, &report)) {
        flush->ended(flush, RETRY, &report);
        return;
    }
    remote_send(self,
        &(struct message){ .tag = FAR_FLUSH,
            .far_flush = { call_new(self, ASKS_FLUSH, flush)->ticket } },
        NULL);
}

/* ---- queries -------------------------------------------------------------------------------- */

static void
remote_lookup(struct backend *self, struct lookup *lookup)
{
    struct report report;

    if (path_check(self->name, lookup->path, &report) != DONE) {
        lookup->ended(lookup, REFUSED, &report);
        return;
    }
    remote_send(self,
        &(struct message){
            .tag = FAR_LOOKUP,
            .far_lookup = { call_new(self, ASKS_LOOKUP, lookup)->ticket, view_of(lookup->path),
                lookup->attributes != NULL },
        },
        NULL);
}

void
remote_read_on(struct backend *self, struct call *call)
{
    const struct reading *reading = call->reading;
    const size_t left = reading->length - reading->got;
    const size_t piece = left < PIECE_BYTES ? left : PIECE_BYTES;

    call->asked = reading->got + piece;
    remote_send(self,
        &(struct message){
            .tag = FAR_READ,
            .far_read = { .ticket = call->ticket,
                .path = view_of(reading->path),
                .offset = reading->offset + reading->got,
                .length = piece,
                .attributes = reading->attributes != NULL,
                .shows_damage = reading->shows_damage,
                .if_version = reading->got > 0 ? reading->entry.version : reading->if_version },
        },
        NULL);
}

static void
remote_read(struct backend *self, struct reading *reading)
{
    struct report report;

    reading->got = 0;
    reading->encrypted_size = 0;
    if (path_check(self->name, reading->path, &report) != DONE)
        reading->ended(reading, REFUSED, &report);
    else
        remote_read_on(self, call_new(self, ASKS_READING, reading));
}

static void
remote_list(struct backend *self, struct listing *listing)
{
    struct report report;

    listing->has_more = false;
    if (path_check(self->name, listing->path, &report) != DONE) {
        listing->ended(listing, REFUSED, &report);
        return;
    }
    remote_send(self,
        &(struct message){
            .tag = FAR_LIST,
            .far_list = { .ticket = call_new(self, ASKS_LISTING, listing)->ticket,
                .path = view_of(listing->path),
                .after = view_of(listing->after),
                .limit = listing->limit },
        },
        NULL);
}

static int
remote_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    if (self->may_have)
        *timeout_ms = 0;
    if (limit > 0) {
        fds[0] = (struct pollfd){ (int) zsock_fd(self->channel), POLLIN, 0 };
        return 1;
    }
    if (*timeout_ms < 0 || *timeout_ms > UNWATCHED_MS)
        *timeout_ms = UNWATCHED_MS;
    return 0;
}

/* The only blocking call. */
static enum outcome
remote_space(struct backend *self, struct space *space, struct report *report)
{
    const uint64_t until_ms = clock_ms() + SPACE_MS;
    struct room room = { .space = space, .report = report };
    struct call *call = call_new(self, ASKS_SPACE, &room);

    remote_send(self, &(struct message){ .tag = FAR_SPACE, .far_space = { call->ticket } }, NULL);
    while (room.space && clock_ms() < until_ms) {
        struct pollfd fd;
        int timeout_ms = (int) (until_ms - clock_ms());
        const int count = remote_watch(self, &fd, 1, &timeout_ms);

        poll(&fd, (nfds_t) count, timeout_ms);
        remote_turn(self);
    }
    if (!room.space)
        return room.outcome;
    call_free(self, call);
    return report_set(report, RETRY, CAUSE_TIMEOUT, "%s: the worker does not answer", self->name);
}

/* ---- the handle --------------------------------------------------------------------------------- */

static char address[ADDRESS_BYTES] = HUB_ENDPOINT;

void
remote_reach(const char *hub)
{
    snprintf(address, sizeof address, "%s", hub);
}

static enum outcome
remote_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);

    (void) report; /* the first call finds a missing worker */
    self->name = memory_copy(args->name, strlen(args->name));
    self->mount = (struct message_mount){ .backup = view_of(self->name),
        .reader = args->is_reader,
        .careless = args->is_careless,
        .keeps_flushed = args->keeps_flushed,
        .beside = strcmp(address, HUB_ENDPOINT) != 0 };
    self->hub = memory_copy(address, strlen(address));
    remote_reconnect(self);
    if (!args->is_reader) /* to notice a change of the worker before the first request */
        send_mount(self);
    *backend = self;
    return DONE;
}

static void
remote_close(struct backend **backend)
{
    struct backend *self = *backend;

    *backend = NULL;
    if (!self)
        return;
    while (self->calls)
        call_free(self, self->calls);
    disconnect(self);
    free(self->hub);
    free(self->name);
    free(self);
}

const struct backend_kind remote_kind = {
    .name = "remote",
    .traits = KEEPS_MODE | KEEPS_OVER_RESTART | EXTENDS | PROVES_HEAD | RUNS_IN_ORDER,
    .open = remote_open,
    .close = remote_close,
    .begin = remote_begin,
    .write = remote_write,
    .finish = remote_finish,
    .cancel = remote_cancel,
    .flush = remote_flush,
    .is_sound = remote_is_sound,
    .lookup = remote_lookup,
    .read = remote_read,
    .list = remote_list,
    .space = remote_space,
    .watch = remote_watch,
    .turn = remote_turn,
};

const struct backend_kind *
place_kind(const char *name)
{
    return strcmp(name, remote_kind.name) == 0 ? &remote_kind : backend_kind_find(name);
}

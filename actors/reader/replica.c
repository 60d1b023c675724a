#include "actors/reader/replica.h"

#include "actors/place/place.h"
#include "actors/reader/browse.h"
#include "actors/reader/content.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/conf.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

enum {
    OPEN_AGAIN_MS = 200, /* pause after a failed open; reads get the same error */
};

struct replica;

struct errand {
    struct reading reading; /* first: the backend hands back a pointer to it */
    struct replica *replica;
    struct errand *prev, *next;
    uint64_t request;
    bool is_loan; /* requested by a LEND */
    char path[];  /* followed by the owner path, for which the file is read */
};

struct replica {
    struct host *host;
    uint64_t backup;
    const struct backend_kind *kind;
    struct backend_args args; /* owns its strings */
    char *place_id;

    bool may_open;           /* the backup's store has the place open */
    bool is_ahead;           /* or not: only clients that name the backup may read */
    struct backend *backend; /* or NULL; `down` has the reason */
    struct report down;
    uint64_t open_next_ms;
    bool is_doubtful; /* a read failed: open the place again */

    struct errand *errands;
    struct browse *browses;
    char *spare; /* a buffer of CHUNK_BYTES, or NULL */
};

void
replica_name(char name[REPLICA_NAME_BYTES], uint64_t backup)
{
    snprintf(name, REPLICA_NAME_BYTES, "replica/%" PRIu64 "%s%.0" PRIu64, backup % BACKUPS_MAX,
        backup >= BACKUPS_MAX ? "@" : "", backup / BACKUPS_MAX);
}

static void
tell_lent(struct replica *self, uint64_t ticket, const struct reading *reading,
    enum outcome outcome, const struct report *report, struct body *take_body)
{
    host_post(self->host, "reader",
        &(struct message){
            .tag = LENT,
            .lent = { .ticket = ticket,
                .backup = self->backup,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .size = outcome == DONE ? reading->entry.size : 0,
                .mtime_ns = outcome == DONE ? reading->entry.mtime_ns : 0,
                .least_ns = outcome == DONE ? reading->entry.least_ns : 0,
                .most_ns = outcome == DONE ? reading->entry.most_ns : 0 },
        },
        take_body);
}

static void
tell(struct replica *self, uint64_t request, const struct reading *reading, enum outcome outcome,
    const struct report *report, struct body *take_body)
{
    struct message message = { .tag = CONSULTED };
    struct message_consulted *consulted = &message.consulted;

    consulted->request = request;
    consulted->backup = self->backup;
    consulted->outcome = outcome;
    if (outcome == DONE) {
        consulted->offset = reading->offset;
        consulted->size = reading->entry.size;
        consulted->mode = reading->entry.mode;
        consulted->mtime_ns = reading->entry.mtime_ns;
    } else {
        consulted->cause = report->cause;
        consulted->reason = view_of(report->text);
    }
    host_post(self->host, "router", &message, take_body);
}

/* ---- the handle --------------------------------------------------------------------- */

static void
answer(struct errand *errand, enum outcome outcome, const struct report *report,
    struct body *take_body)
{
    (errand->is_loan ? tell_lent : tell)(errand->replica, errand->request, &errand->reading,
        outcome, report, take_body);
}

static void
end_errand(struct errand *errand)
{
    struct replica *self = errand->replica;

    DL_DELETE(self->errands, errand);
    free(errand->reading.into);
    free(errand);
}

/* After the close, no request completes by itself. */
static void
close_place(struct replica *self)
{
    struct errand *errand, *next;

    self->kind->close(&self->backend);
    self->is_doubtful = false;
    report_set(&self->down, RETRY, CAUSE_NETWORK, "%s is not open", self->args.name);
    DL_FOREACH_SAFE(self->errands, errand, next)
    {
        answer(errand, RETRY, &self->down, NULL);
        end_errand(errand);
    }
    browses_end(&self->browses, &self->down);
}

static enum outcome
open_place(struct replica *self)
{
    enum outcome outcome = DONE;
    bool began_anew; /* unused: the backup's store handles this case */

    self->open_next_ms = clock_ms() + OPEN_AGAIN_MS;
    if (self->place_id[0])
        outcome = place_identify(self->kind, &self->args, self->place_id, &began_anew, &self->down);
    if (outcome == DONE)
        outcome = self->kind->open(&self->backend, &self->args, &self->down);
    if (outcome != DONE)
        self->backend = NULL;
    return outcome;
}

static bool
is_open(struct replica *self)
{
    if (self->backend && self->is_doubtful && !self->errands && !self->browses)
        close_place(self);
    if (!self->backend && self->may_open && clock_ms() >= self->open_next_ms)
        open_place(self);
    return self->backend != NULL;
}

static void
on_opened(void *arg, struct envelope *envelope)
{
    struct replica *self = arg;

    if (self->backend)
        close_place(self);
    self->may_open = envelope_message(envelope)->opened.is_open;
    self->is_ahead = envelope_message(envelope)->opened.ahead;
    self->open_next_ms = 0;
}

/* ---- reading ------------------------------------------------------------------------ */

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct errand *errand = (struct errand *) reading;
    struct replica *self = errand->replica;
    struct body body;

    body_init(&body);
    if (outcome == DONE)
        content_body(reading, &body);
    else if (outcome == RETRY)
        self->is_doubtful = true;
    answer(errand, outcome, report, &body);
    if (!self->spare) {
        self->spare = reading->into;
        reading->into = NULL;
    }
    end_errand(errand);
}

/* `lend` is NULL for a CONSULT. */
static void
begin_read(struct replica *self, const struct message_consult *m, const struct message_lend *lend,
    struct view owner)
{
    struct errand *errand = memory_new(sizeof *errand + m->path.length + 1 + owner.length + 1);

    memcpy(errand->path, m->path.at, m->path.length);
    memcpy(errand->path + m->path.length + 1, owner.at, owner.length);
    errand->replica = self;
    errand->request = m->request;
    errand->is_loan = lend != NULL;
    errand->reading = (struct reading){
        .path = errand->path,
        .owner = errand->path + m->path.length + 1,
        .offset = m->offset,
        .into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES),
        .length = m->length < CHUNK_BYTES ? (size_t) m->length : CHUNK_BYTES,
        .shows_damage = lend && lend->shows_damage,
        .ended = on_read,
    };
    self->spare = NULL;
    DL_APPEND(self->errands, errand);
    self->kind->read(self->backend, &errand->reading);
}

static void
on_consult(void *arg, struct envelope *envelope)
{
    const struct message_consult *m = &envelope_message(envelope)->consult;
    struct message_consult read = *m;
    struct replica *self = arg;
    char path[KEPT_PATH_BYTES];

    if (m->content_id) {
        kept_path(path, m->content_id);
        read.path = view_of(path);
    }
    if ((m->named || !self->is_ahead) && is_open(self))
        begin_read(self, &read, NULL, m->path);
    else
        tell(self, m->request, NULL, RETRY, &self->down, NULL);
}

static void
on_browse(void *arg, struct envelope *envelope)
{
    const struct message_browse *m = &envelope_message(envelope)->browse;
    struct replica *self = arg;

    if (is_open(self))
        browse_begin(&self->browses, self->host, self->kind, self->backend, m, false);
    else
        browse_refuse(self->host, m->request, RETRY, &self->down);
}

static void
on_lend(void *arg, struct envelope *envelope)
{
    const struct message_lend *m = &envelope_message(envelope)->lend;
    struct replica *self = arg;
    char path[KEPT_PATH_BYTES];

    kept_path(path, m->content_id);
    if (!self->is_ahead && is_open(self))
        begin_read(self,
            &(struct message_consult){ .request = m->ticket,
                .path = m->content_id ? view_of(path) : m->path,
                .offset = m->offset,
                .length = m->length },
            m, m->path);
    else
        tell_lent(self, m->ticket, NULL, RETRY, &self->down, NULL);
}

/* ---- the actor ---------------------------------------------------------------------- */

static enum outcome
replica_open(void *arg, struct host *host, const void *replica_args, struct report *report)
{
    const struct replica_args *args = replica_args;
    struct replica *self = arg;

    (void) report;
    self->host = host;
    self->backup = args->backup;
    self->kind = args->kind;
    host_drive(host, self->kind, &self->backend);
    backend_args_keep(&self->args, &args->backend);
    self->args.is_reader = true;
    self->place_id = view_dup(view_of(args->place_id ? args->place_id : ""));
    report_set(&self->down, RETRY, CAUSE_NETWORK, "%s is not open", self->args.name);
    return DONE;
}

static void
replica_close(void *arg)
{
    struct replica *self = arg;

    self->kind->close(&self->backend);
    while (self->errands)
        end_errand(self->errands);
    browses_end(&self->browses, NULL);
    free(self->spare);
    backend_args_drop(&self->args);
    free(self->place_id);
}

static const struct handler handlers[] = {
    { OPENED, on_opened },
    { CONSULT, on_consult },
    { BROWSE, on_browse },
    { LEND, on_lend },
};

const struct actor_kind replica_actor = {
    .name = "replica",
    .size = sizeof(struct replica),
    .open = replica_open,
    .close = replica_close,
    HANDLERS(handlers),
};

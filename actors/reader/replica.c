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

struct task {
    struct reading reading; /* first: the backend hands back a pointer to it */
    struct replica *replica;
    struct task *prev, *next;
    uint64_t request;
    bool is_loan; /* requested by a READ_KEPT */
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

    struct task *tasks;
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
send_kept_response(struct replica *self, uint64_t ticket, const struct reading *reading,
    enum outcome outcome, const struct report *report, struct body *take_body)
{
    host_post(self->host, "reader",
        &(struct message){
            .tag = KEPT_RESPONSE,
            .kept_response = { .ticket = ticket,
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
send_answer(struct replica *self, uint64_t request, const struct reading *reading,
    enum outcome outcome, const struct report *report, struct body *take_body)
{
    struct message message = { .tag = BACKUP_RESPONSE };
    struct message_backup_response *backup_response = &message.backup_response;

    backup_response->request = request;
    backup_response->backup = self->backup;
    backup_response->outcome = outcome;
    if (outcome == DONE) {
        backup_response->offset = reading->offset;
        backup_response->size = reading->entry.size;
        backup_response->mode = reading->entry.mode;
        backup_response->mtime_ns = reading->entry.mtime_ns;
    } else {
        backup_response->cause = report->cause;
        backup_response->reason = view_of(report->text);
    }
    host_post(self->host, "router", &message, take_body);
}

/* ---- the handle --------------------------------------------------------------------- */

static void
answer(struct task *task, enum outcome outcome, const struct report *report, struct body *take_body)
{
    (task->is_loan ? send_kept_response : send_answer)(task->replica, task->request, &task->reading,
        outcome, report, take_body);
}

static void
end_task(struct task *task)
{
    struct replica *self = task->replica;

    DL_DELETE(self->tasks, task);
    free(task->reading.into);
    free(task);
}

/* After the close, no request completes by itself. */
static void
close_place(struct replica *self)
{
    struct task *task, *next;

    self->kind->close(&self->backend);
    self->is_doubtful = false;
    report_set(&self->down, RETRY, CAUSE_NETWORK, "%s is not open", self->args.name);
    DL_FOREACH_SAFE(self->tasks, task, next)
    {
        answer(task, RETRY, &self->down, NULL);
        end_task(task);
    }
    browses_end(&self->browses, &self->down);
}

static enum outcome
open_place(struct replica *self)
{
    enum outcome outcome = DONE;
    bool began_again; /* unused: the backup's store handles this case */

    self->open_next_ms = clock_ms() + OPEN_AGAIN_MS;
    if (self->place_id[0])
        outcome =
            place_identify(self->kind, &self->args, self->place_id, &began_again, &self->down);
    if (outcome == DONE)
        outcome = self->kind->open(&self->backend, &self->args, &self->down);
    if (outcome != DONE)
        self->backend = NULL;
    return outcome;
}

static bool
is_open(struct replica *self)
{
    if (self->backend && self->is_doubtful && !self->tasks && !self->browses)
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
    struct task *task = (struct task *) reading;
    struct replica *self = task->replica;
    struct body body;

    body_init(&body);
    if (outcome == DONE)
        content_body(reading, &body);
    else if (outcome == RETRY)
        self->is_doubtful = true;
    answer(task, outcome, report, &body);
    if (!self->spare) {
        self->spare = reading->into;
        reading->into = NULL;
    }
    end_task(task);
}

/* `read_kept` is NULL for a READ_BACKUP. */
static void
begin_read(struct replica *self, const struct message_read_backup *m,
    const struct message_read_kept *read_kept, struct view owner)
{
    struct task *task = memory_new(sizeof *task + m->path.length + 1 + owner.length + 1);

    memcpy(task->path, m->path.at, m->path.length);
    memcpy(task->path + m->path.length + 1, owner.at, owner.length);
    task->replica = self;
    task->request = m->request;
    task->is_loan = read_kept != NULL;
    task->reading = (struct reading){
        .path = task->path,
        .owner = task->path + m->path.length + 1,
        .offset = m->offset,
        .into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES),
        .length = m->length < CHUNK_BYTES ? (size_t) m->length : CHUNK_BYTES,
        .shows_damage = read_kept && read_kept->shows_damage,
        .ended = on_read,
    };
    self->spare = NULL;
    DL_APPEND(self->tasks, task);
    self->kind->read(self->backend, &task->reading);
}

static void
on_read_backup(void *arg, struct envelope *envelope)
{
    const struct message_read_backup *m = &envelope_message(envelope)->read_backup;
    struct message_read_backup read = *m;
    struct replica *self = arg;
    char path[KEPT_PATH_BYTES];

    if (m->content_id) {
        kept_path(path, m->content_id);
        read.path = view_of(path);
    }
    if ((m->named || !self->is_ahead) && is_open(self))
        begin_read(self, &read, NULL, m->path);
    else
        send_answer(self, m->request, NULL, RETRY, &self->down, NULL);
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
on_read_kept(void *arg, struct envelope *envelope)
{
    const struct message_read_kept *m = &envelope_message(envelope)->read_kept;
    struct replica *self = arg;
    char path[KEPT_PATH_BYTES];

    kept_path(path, m->content_id);
    if (!self->is_ahead && is_open(self))
        begin_read(self,
            &(struct message_read_backup){ .request = m->ticket,
                .path = m->content_id ? view_of(path) : m->path,
                .offset = m->offset,
                .length = m->length },
            m, m->path);
    else
        send_kept_response(self, m->ticket, NULL, RETRY, &self->down, NULL);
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
    while (self->tasks)
        end_task(self->tasks);
    browses_end(&self->browses, NULL);
    free(self->spare);
    backend_args_drop(&self->args);
    free(self->place_id);
}

static const struct handler handlers[] = {
    { OPENED, on_opened },
    { READ_BACKUP, on_read_backup },
    { BROWSE, on_browse },
    { READ_KEPT, on_read_kept },
};

const struct actor_kind replica_actor = {
    .name = "replica",
    .size = sizeof(struct replica),
    .open = replica_open,
    .close = replica_close,
    HANDLERS(handlers),
};

#include "actors/reader/replica.h"

#include "actors/place/place.h"
#include "actors/place/proof.h"
#include "actors/place/proved.h"
#include "actors/reader/browse.h"
#include "actors/reader/content.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "conf/conf.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    OPEN_AGAIN_MS = 200, /* pause after a failed open; reads get the same error */
    JOBS_MAX = 256,
    HASHING_MS = 100, /* between two HASHING messages */
};

/* A READ_BACKUP or a READ_KEPT. */
struct task {
    uint64_t request, offset, length, content_id;
    bool is_for_reader, shows_damage;
    struct fingerprint wanted;
    struct body other_paths; /* as in READ_KEPT */
    char path[];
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
    bool is_ending;   /* cancelled jobs send no answer */

    struct fibers jobs;
    struct proved proved;
    uint64_t hashing_ms; /* of the last HASHING */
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

/* After the close, no request completes by itself. */
static void
close_place(struct replica *self)
{
    self->kind->close(&self->backend);
    self->is_doubtful = false;
    report_set(&self->down, RETRY, CAUSE_NETWORK, "%s is not open", self->args.name);
    fibers_cancel(&self->jobs);
    proved_fini(&self->proved);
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
    if (self->backend && self->is_doubtful && self->jobs.running_count == 0 && !self->browses)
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

/* Only kept content has no other source that could answer during a long proof. */
static uint64_t
first_bytes(const struct replica *self, const char *path)
{
    if (!path_is_internal(view_of(path)))
        return UINT64_MAX;
    return self->kind->traits & ENDS_AT_ONCE ? PROVED_FIRST_DISK_BYTES : PROVED_FIRST_BYTES;
}

static enum outcome
read_copy(struct replica *self, struct fiber *fiber, const struct task *task,
    struct reading *reading, struct report *report)
{
    const struct blocking place = { self->kind, self->backend, fiber };
    enum outcome outcome;

    if (!fingerprint_is_known(&task->wanted))
        return blocking_read(place, reading, report);
    outcome = proved_read(&self->proved, place, reading, &task->wanted,
        first_bytes(self, reading->path), report);
    if (is_wrong_copy(outcome, report) && !task->is_for_reader && reading->entry.version != 0 &&
        !mtime_is_near(reading->entry.mtime_ns, task->wanted.mtime_ns))
        report->cause = CAUSE_NOT_FOUND; /* a client may have written the file after the ROUTE */
    return outcome;
}

/* If no path has a right copy, the report is about the first path. */
static enum outcome
read_any_copy(struct replica *self, struct fiber *fiber, const struct task *task,
    struct reading *reading, struct report *report)
{
    const struct view paths = body_view(&task->other_paths);
    const enum outcome outcome = read_copy(self, fiber, task, reading, report);
    struct report untold;

    for (size_t at = 0; outcome == REFUSED && at < paths.length; at += strlen(paths.at + at) + 1) {
        reading->path = paths.at + at;
        reading->got = 0;
        if (read_copy(self, fiber, task, reading, &untold) == DONE)
            return DONE;
    }
    return outcome;
}

static enum outcome
read_job(struct fiber *fiber, void *replica, void *arg, struct report *report)
{
    struct replica *self = replica;
    struct task *task = arg;
    char kept[KEPT_PATH_BYTES];
    struct reading reading = { .path = task->content_id ? kept : task->path,
        .owner = task->path,
        .offset = task->offset,
        .into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES),
        .length = task->length < CHUNK_BYTES ? (size_t) task->length : CHUNK_BYTES,
        .shows_damage = task->shows_damage };
    enum outcome outcome;
    struct body body;

    self->spare = NULL;
    kept_path(kept, task->content_id);
    outcome = read_any_copy(self, fiber, task, &reading, report);
    body_init(&body);
    if (outcome == DONE)
        content_body(&reading, &body);
    else if (fiber_is_cancelled(fiber))
        *report = self->down;
    else if (outcome == RETRY && report->cause != CAUSE_CONFLICT)
        self->is_doubtful = true;
    if (!self->is_ending)
        (task->is_for_reader ? send_kept_response : send_answer)(self, task->request, &reading,
            outcome, report, &body);
    free(self->spare);
    self->spare = reading.into;
    body_clear(&task->other_paths);
    free(task);
    return outcome;
}

static void
begin_read(struct replica *self, const struct task *fields, struct view path, struct body *take)
{
    struct task *task = memory_new(sizeof *task + path.length + 1);

    *task = *fields;
    memcpy(task->path, path.at, path.length);
    body_move(&task->other_paths, take);
    fiber_start(&self->jobs, read_job, NULL, task);
}

static void
on_read_backup(void *arg, struct envelope *envelope)
{
    const struct message_read_backup *m = &envelope_message(envelope)->read_backup;
    const struct task task = { .request = m->request,
        .offset = m->offset,
        .length = m->length,
        .content_id = m->content_id,
        .wanted = fingerprint_from(m->wanted) };
    struct replica *self = arg;

    if ((m->named || !self->is_ahead) && is_open(self))
        begin_read(self, &task, m->path, envelope_body(envelope));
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
    const struct task task = { .request = m->ticket,
        .offset = m->offset,
        .length = m->length,
        .content_id = m->content_id,
        .is_for_reader = true,
        .shows_damage = m->shows_damage,
        .wanted = fingerprint_from(m->wanted) };
    struct replica *self = arg;

    if (!self->is_ahead && is_open(self))
        begin_read(self, &task, m->path, envelope_body(envelope));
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
    self->jobs = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    host_drive(host, self->kind, &self->backend);
    backend_args_keep(&self->args, &args->backend);
    self->args.is_reader = true;
    self->place_id = view_dup(view_of(args->place_id ? args->place_id : ""));
    report_set(&self->down, RETRY, CAUSE_NETWORK, "%s is not open", self->args.name);
    return DONE;
}

static void
replica_settled(void *arg)
{
    struct replica *self = arg;

    if (self->jobs.paused && clock_ms() - self->hashing_ms >= HASHING_MS) {
        self->hashing_ms = clock_ms();
        host_post(self->host, "reader",
            &(struct message){ .tag = HASHING, .hashing = { self->backup } }, NULL);
    }
    if (fibers_resume(&self->jobs))
        host_wake_at(self->host, clock_ms());
}

static void
replica_close(void *arg)
{
    struct replica *self = arg;

    self->kind->close(&self->backend);
    self->is_ending = true;
    fibers_cancel(&self->jobs);
    proved_fini(&self->proved);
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
    .settled = replica_settled,
    HANDLERS(handlers),
};

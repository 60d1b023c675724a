/*
 * The journal - log changes in batches, and apply them when they are durable.
 *
 * Handlers append records. journal_settled() makes the new records durable together and sends the
 * changes to the primary. Then each backup gets the rows that it can take.
 */

#include "actors/journal/journal_internal.h"

#include "actors/place/marker.h"
#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <inttypes.h>
#include <string.h>
#include <utlist.h>

void
journal_break(struct journal *self, const struct report *report)
{
    if (self->is_broken)
        return;
    self->is_broken = true;
    LOG(ERROR, "journal_broken", "reason=%s", log_quote(report->text));
    host_post(self->host, "supervisor",
        &(struct message){ .tag = FATAL, .fatal = { .reason = view_of(report->text) } }, NULL);
}

void
journal_touch(struct journal *self)
{
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}

void
journal_mend_primary(struct journal *self, const char *path)
{
    host_post(self->host, "router",
        &(struct message){ .tag = OFFLOAD, .offload = { .path = view_of(path), .damaged = true } },
        NULL);
}

void
journal_answer(struct journal *self, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    host_post(self->host, "router",
        &(struct message){
            .tag = COMMITTED,
            .committed = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .is_final = true },
        },
        NULL);
}

bool
journal_find_receiver(struct journal *self, uint64_t request, struct view name, unsigned *backup)
{
    struct report report;

    for (*backup = 0; *backup < self->backup_count; ++*backup)
        if (self->backups[*backup].receives && view_is(name, self->backups[*backup].name))
            return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "there is no backup '%.*s' that receives changes", VIEW(name));
    journal_answer(self, request, REFUSED, &report);
    return false;
}

/* ---- the primary ----------------------------------------------------------------- */

/* The field `kind` of COMMIT, PROMISE and APPLY. */
uint64_t
journal_kind(const struct op *op)
{
    return op->kind | (op->is_encrypted ? BODY_IS_ENCRYPTED : 0) | (op->is_tail ? IS_TAIL : 0);
}

void
journal_apply(struct journal *self, const struct op *op, uint64_t attempt)
{
    bool publishes = op->kind == PUT && op->stage;
    struct message message = {
        .tag = APPLY,
        .apply = {
            .attempt = attempt,
            .seq = op->seq,
            .kind = publishes ? LINK | (journal_kind(op) & IS_TAIL) : journal_kind(op),
            .path = view_of(publishes ? op->stage : op->path),
            .to = view_of(publishes ? op->path : op->to ? op->to : ""),
            .size = op->size,
            .mode = op->mode,
            .mtime_ns = op->mtime_ns,
            .inlined = !publishes,
            .content_id = op->content_id,
            .attributes = op_attributes(op),
            .was_ns = op->was_ns,
        },
    };
    struct attributes plain;
    struct body body;

    if (op->kind == STUB || op->was_ns) {
        redirected_open_attributes(self, op->path, op_attributes(op), &plain);
        message.apply.attributes = attributes_view(&plain);
    }
    body_share(&body, &op->body);
    host_post(self->host, "store/0", &message, &body);
}

void
journal_own_change(struct journal *self, enum change_kind kind, const char *path)
{
    host_post(self->host, "store/0",
        &(struct message){
            .tag = APPLY,
            .apply = { .attempt = OWN_ATTEMPT | self->next_own++,
                .kind = kind,
                .path = view_of(path),
                .inlined = true },
        },
        NULL);
}

uint64_t
journal_done_seq(const struct journal *self)
{
    return self->ops ? self->ops->seq - 1 : self->next_seq - 1;
}

/* Ask the primary to make all changes sent earlier durable. */
void
journal_flush(struct journal *self, enum ticket ticket)
{
    host_post(self->host, "store/0", &(struct message){ .tag = FLUSH, .flush = { ticket } }, NULL);
}

static void
on_applied(void *arg, struct envelope *envelope)
{
    const struct message_applied *m = &envelope_message(envelope)->applied;
    struct journal *self = arg;

    if (!rollback_applied(self, m) && !offload_answered(self, 0, m))
        (self->redo ? recovery_applied : primary_applied)(self, m);
}

static void
on_flushed(void *arg, struct envelope *envelope)
{
    const struct message_flushed *m = &envelope_message(envelope)->flushed;
    struct journal *self = arg;

    /* After a failed flush, an open place never flushes again. The next checkpoint detects this. */
    if (m->outcome != DONE)
        journal_touch(self);
    if (m->ticket & OWN_ATTEMPT)
        offload_flushed(self, m);
    else if (m->ticket == TICKET_RENAME)
        rename_flushed(self, m);
    else if (m->ticket == TICKET_CHECKPOINT)
        checkpoint_flushed(self, m);
}

static uint64_t
earlier(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

static void
journal_settled(void *arg)
{
    struct journal *self = arg;
    uint64_t due;

    group_commit(self);
    ask_rename(self);
    due = earlier(waits_answer(self), limits_answer(self));
    due = earlier(due, offload_work(self));
    due = earlier(due, migrate_work(self));
    due = earlier(due, settle_work(self));
    feeds_work(self);
    checkpoint_consider(self);
    due = earlier(due, group_due_ms(self));
    if (due != UINT64_MAX)
        host_wake_at(self->host, due);
}

/* ---- the actor -------------------------------------------------------------------- */

static void
free_ops(struct op **list)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(*list, op, next)
    {
        DL_DELETE(*list, op);
        op_free(&op);
    }
}

static void
journal_close(void *arg)
{
    struct journal *self = arg;
    struct op *op, *next_op;
    struct report report;

    HASH_ITER(hh, self->ops, op, next_op)
    {
        HASH_DEL(self->ops, op);
        op_free(&op);
    }
    free_ops(&self->aborted);
    free_ops(&self->deferred);
    free_ops(&self->offload.later);
    op_free(&self->renaming);
    waits_free(self);
    for (unsigned b = 0; b < self->backup_count; b++)
        feed_fini(&self->feeds[b]);
    while (self->stages) {
        struct stage_left *left = self->stages;

        self->stages = left->next;
        free(left);
    }
    recovery_close(self);
    offload_free(self);
    migrate_close(self);
    limits_close(self);
    maps_free(self);
    if (self->wal && !self->is_broken)
        wal_commit(self->wal, &report);
    wal_close(&self->wal);
    if (self->directory_fd >= 0)
        disk->close(self->directory_fd);
    catalog_close(&self->catalog);
}

static enum outcome
journal_open(void *arg, struct host *host, const void *args, struct report *report)
{
    const struct journal_args *a = args;
    struct journal *self = arg;

    self->host = host;
    self->conf = a->conf;
    self->marker = a->marker;
    self->primary_kind = a->primary_kind;
    self->primary = a->primary;
    /* With is_careless, a power cut may shorten the journal. */
    self->rollback.is_on = a->marker && a->marker->id[0] && !a->primary.is_careless;
    self->backup_count = a->backup_count;
    memcpy(self->backups, a->backups, sizeof self->backups);
    self->reload = (struct reload){ .describe = a->describe, .context = a->context };
    if (recovery_open(self, a, report) == DONE)
        return DONE;
    journal_close(self);
    return REFUSED;
}

static const struct handler handlers[] = {
    { COMMIT, on_commit },
    { APPLIED, on_applied },
    { FLUSHED, on_flushed },
    { WALKED, on_walked },
    { TOUCHED, on_touched },
    { INSPECTED, on_inspected },
    { PROGRESS, on_progress },
    { FOLLOW, on_follow },
    { RESEND, on_resend },
    { KEPT_ASIDE, on_kept_aside },
    { AWAIT, on_await },
    { GIVE_UP, on_give_up },
    { FINISH, on_finish },
    { RECONFIGURE, on_reconfigure },
    { RECONFIGURED, on_reconfigured },
    { RETRY_PATHS, on_retry_paths },
    { RETURNED, on_returned },
    { LEFT, on_left },
    { MIGRATE, on_migrate },
    { SURVEY, on_survey },
    { GATHER, on_gather },
    { ROUTE, on_route },
    { LOCATE, on_locate },
    { RECALL, on_recall },
    { MEND, on_mend },
    { UNFOUND, on_unfound },
    { SET_LIMIT, on_set_limit },
    { FIND_RECORDS, on_find_records },
    { ENQUEUE, on_enqueue },
};

const struct actor_kind journal_actor = {
    .name = "journal",
    .size = sizeof(struct journal),
    .open = journal_open,
    .close = journal_close,
    .settled = journal_settled,
    HANDLERS(handlers),
};

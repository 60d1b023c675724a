/*
 * The journal - log changes in batches, and apply them when they are durable.
 *
 * Handlers append records. journal_settled() makes the new records durable together and sends the
 * changes to the primary. Then each backup gets as many pending changes as it can take.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <inttypes.h>
#include <string.h>
#include <utlist.h>

enum { FAILURE_LOG_MS = 1000, FAILURE_LOG_MAX_MS = 64000 }; /* between lines about a backup */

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

/* ---- the primary and the backups ------------------------------------------------- */

void
journal_post(struct journal *self, uint64_t store, const struct message *message,
    struct body *take_body)
{
    char name[STORE_NAME_BYTES];

    store_name(name, store > 0 ? 1 + self->conf->backups[store - 1].serial : 0);
    host_post(self->host, name, message, take_body);
}

unsigned
journal_backup_of(const struct journal *self, uint64_t store)
{
    return conf_index_of(self->conf, store - 1);
}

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

/*
 * A backup in trouble fails thousands of times, so log at most one line per second. With a lasting
 * cause, probes fail for days, so the interval grows.
 */
void
journal_log_failure(struct journal *self, unsigned backup, const struct message_applied *m)
{
    struct failure_log *log = &self->failures[backup];
    uint64_t now = clock_ms();
    char *reason;

    log->untold++;
    if (now < log->quiet_until_ms)
        return;
    reason = view_dup(m->reason);
    LOG(WARN, "apply_failed", "backup=%s outcome=%s times=%" PRIu64 " reason=%s",
        self->backups[backup].name, outcome_name(m->outcome), log->untold, log_quote(reason));
    free(reason);
    log->untold = 0;
    if (now > log->quiet_until_ms + FAILURE_LOG_MAX_MS)
        log->quiet_ms = FAILURE_LOG_MS;
    else if (log->quiet_ms < FAILURE_LOG_MAX_MS)
        log->quiet_ms = log->quiet_ms ? 2 * log->quiet_ms : FAILURE_LOG_MS;
    log->quiet_until_ms = now + log->quiet_ms;
}

static void
backup_applied(struct journal *self, const struct message_applied *m)
{
    unsigned backup = (unsigned) m->store - 1;
    const char *path;
    uint64_t seq, size;

    silence_broken(self, backup);
    if (m->outcome == RETRY && m->cause == CAUSE_CONFLICT &&
        queue_differs(self->queues, backup, m->attempt, &path, &size)) {
        if (path)
            journal_log_pending(self, backup, PUT, path, size);
        return;
    }
    if (m->outcome == DONE && self->offload.due_ms != UINT64_MAX)
        offload_soon(self);
    if (m->outcome != DONE && queue_is_fault(self->queues, backup, m->attempt, m->cause))
        journal_log_failure(self, backup, m);
    seq = queue_ended(self->queues, backup, m->attempt, m->outcome, m->cause, m->reason);
    if (seq > 0)
        journal_append_noted(self, backup, seq);
}

static void
on_applied(void *arg, struct envelope *envelope)
{
    struct message_applied by_index = envelope_message(envelope)->applied, *m = &by_index;
    struct journal *self = arg;

    if (m->store > 0)
        m->store = 1 + journal_backup_of(self, m->store);
    if (m->store > self->backup_count || rollback_applied(self, m) || offload_applied(self, m))
        return;
    if (m->store > 0)
        backup_applied(self, m);
    else if (self->redo)
        recovery_applied(self, m);
    else
        primary_applied(self, m);
}

static void
on_flushed(void *arg, struct envelope *envelope)
{
    const struct message_flushed *m = &envelope_message(envelope)->flushed;
    struct journal *self = arg;

    /* After a failed flush, an open place never flushes again. The next checkpoint detects this. */
    if (m->store == 0 && m->outcome != DONE && self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
    if (m->ticket & OWN_ATTEMPT)
        offload_flushed(self, m);
    else if (m->ticket == TICKET_RENAME)
        rename_flushed(self, m);
    else if (m->ticket == TICKET_CHECKPOINT)
        checkpoint_flushed(self, m);
}

/* ---- sending to backups ---------------------------------------------------------- */

static void
send_apply(struct journal *self, unsigned backup, const struct order *order)
{
    /* With encryption, every body in memory is encrypted. */
    const uint64_t encrypted =
        order->body && is_encrypting(&self->primary.encrypted) ? BODY_IS_ENCRYPTED : 0;
    struct message message = {
        .tag = APPLY,
        .apply = {
            .attempt = order->attempt,
            .seq = order->seq,
            .kind = order->kind == SYNC_PRUNE ? APPLY_PRUNE
                : order->kind == SYNC_PATH    ? PUT
                                             : order->kind | encrypted,
            .path = view_of(order->path),
            .to = view_of(order->to ? order->to : ""),
            .size = order->size,
            .mode = order->mode,
            .mtime_ns = order->mtime_ns,
            .inlined = order->kind != SYNC_PATH &&
                (order->body || order->kind != PUT || order->size == 0),
            .barrier = order->is_barrier,
            .awaited = order->is_awaited,
            .removes = order->removes,
            .compares = order->compares,
            .sets_aside = order->sets_aside,
            .attributes = order->attributes,
            .was_ns = order->was_ns,
        },
    };
    struct catalog_row row = { .seq = 0 };
    struct fingerprint wanted;
    struct body body;

    body_init(&body);
    if (order->body)
        body_share(&body, order->body);
    else if (order->kind == SYNC_PRUNE)
        message.apply.removes = order->removes && extras_pack(self, backup, order->path, &body);
    else if (!message.apply.inlined)
        catalog_row_get(self->catalog, order->path, &row);
    wanted = row_fingerprint(&row);
    message.apply.wanted = fingerprint_view(&wanted);
    message.apply.wanted_seq = row.seq;
    if (order->grows && row.seq == order->seq)
        message.apply.kind |= IS_GROWING | (order->may_extend ? IS_TAIL : 0);
    journal_post(self, backup + 1, &message, &body);
}

static void
send_to(struct journal *self, unsigned backup)
{
    const char *path, *after;
    struct order order;

    gate_update(self, backup);
    while (gate_next(self, backup, &order))
        send_apply(self, backup, &order);
    if (queue_walk(self->queues, backup, &path, &after))
        host_post(self->host, "reader",
            &(struct message){
                .tag = WALK,
                .walk = { .ticket = queue_walk_number(self->queues, backup) * BACKUPS_MAX + backup,
                    .path = view_of(path),
                    .after = view_of(after),
                    .limit = queue_walk_limit(self->queues, backup) },
            },
            NULL);
}

/* A pause may last for days, so no client waits for a paused backup. */
static bool
needs_paused(const struct journal *self, const struct wait *wait)
{
    uint64_t paused = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        paused |= (uint64_t) gate_is_paused(self, b) << b;
    paused &= wait->pending;
    return paused != 0 &&
        (uint64_t) __builtin_popcountll(wait->targets & ~wait->hopeless & ~paused) < wait->required;
}

static uint64_t
answer_waits(struct journal *self)
{
    uint64_t now = clock_ms(), due = UINT64_MAX;
    struct wait *wait, *next;

    DL_FOREACH_SAFE(self->waits, wait, next)
    {
        if (!wait_is_met(wait) && now < wait->deadline_ms && wait_can_end(wait) &&
            !needs_paused(self, wait)) {
            due = wait->deadline_ms < due ? wait->deadline_ms : due;
            continue;
        }
        send_waited(self, wait, !wait_is_met(wait));
        DL_DELETE(self->waits, wait);
        wait_free(wait);
    }
    return due;
}

static uint64_t
earlier(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

/* Do not send before the PENDING records are durable: a crash could forget these pending paths. */
static bool
may_send(const struct journal *self)
{
    return !self->redo && !self->is_broken && !self->has_pending_record;
}

static void
journal_settled(void *arg)
{
    struct journal *self = arg;
    uint64_t due;

    group_commit(self);
    ask_rename(self);
    for (unsigned b = 0; b < self->backup_count && may_send(self); b++)
        send_to(self, b);
    queues_primary_is_at(self->queues, self->next_seq - 1, journal_done_seq(self));
    due = answer_waits(self);
    due = earlier(due, older_work(self));
    due = earlier(due, silence_work(self));
    due = earlier(due, outages_work(self));
    due = earlier(due, offload_work(self));
    due = earlier(due, migrate_work(self));
    due = earlier(due, settle_work(self));
    checkpoint_consider(self);
    for (unsigned b = 0; b < self->backup_count && may_send(self); b++)
        due = earlier(due, gate_due_ms(self, b));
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
    struct wait *wait, *next;
    struct report report;

    HASH_ITER(hh, self->ops, op, next_op)
    {
        HASH_DEL(self->ops, op);
        op_free(&op);
    }
    free_ops(&self->aborted);
    group_forget_notes(self);
    free_ops(&self->deferred);
    free_ops(&self->offload.later);
    op_free(&self->renaming);
    queues_free(&self->queues);
    DL_FOREACH_SAFE(self->waits, wait, next)
    {
        DL_DELETE(self->waits, wait);
        wait_free(wait);
    }
    while (self->stages) {
        struct stage_left *left = self->stages;

        self->stages = left->next;
        free(left);
    }
    recovery_close(self);
    offload_free(self);
    migrate_close(self);
    older_close(self);
    gates_close(self);
    maps_free(self);
    if (self->wal && !self->is_broken)
        wal_commit(self->wal, &report); /* notes; a lost note only repeats work */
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
    self->primary_kind = a->primary_kind;
    self->primary = a->primary;
    /* With is_careless, a power cut may shorten the journal. */
    self->rollback.is_on = a->is_marked && !a->primary.is_careless;
    self->backup_count = a->backup_count;
    memcpy(self->backups, a->backups, sizeof self->backups);
    self->reload = (struct reload){ .describe = a->describe, .context = a->context };
    if (recovery_open(self, a, report) == DONE) {
        gates_open(self);
        return DONE;
    }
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
    { PASSED, on_passed },
    { EXTRA, on_extra },
    { AWAIT, on_await },
    { GIVE_UP, on_give_up },
    { FINISH, on_finish },
    { RECONFIGURE, on_reconfigure },
    { RECONFIGURED, on_reconfigured },
    { RETRY_PATHS, on_retry_paths },
    { RETURNED, on_returned },
    { REACHED, on_reached },
    { LEFT, on_left },
    { PLACED, on_placed },
    { MIGRATE, on_migrate },
    { SURVEY, on_survey },
    { GATHER, on_gather },
    { ROUTE, on_route },
    { LOCATE, on_locate },
    { RECALL, on_recall },
    { MEND, on_mend },
    { UNFOUND, on_unfound },
    { SET_GATE, on_set_gate },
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

/*
 * offload - how the content of a redirected file leaves the primary, and comes back.
 *
 *     PUT        the file is on the primary and pending for its targets, as usual
 *       │ a target has the file
 *     KEEP       if size and time match the primary, the target links the content to a
 *       │          private name, which no rename, removal or comparison of paths touches
 *     OFFLOAD    the router waits until no client changes the file
 *       │
 *     STUB       is logged like any change; the primary removes the content
 *       │
 *     RECALL     a change needs the file: the content comes back, and leaves again
 *                  if the file stays unchanged
 *
 * A target with such a link is a "keeper". A failed target costs only space on the primary. The
 * primary has the content until a keeper has confirmed a complete and durable copy. Late targets
 * become keepers as soon as they have the file.
 *
 * Rows in the catalog list the open (unfinished) files. The state in memory need not survive a
 * crash, because every step can be repeated.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

enum {
    BACKOFF_MIN_MS = 20, /* wait before the next check of open rows, if no event occurs */
    BACKOFF_MAX_MS = 5000,
    FAILED_BACKOFF_MS = 500,   /* backoff of a backup after a failed errand */
    UNFIT_BACKOFF_MS = 300000, /* for a backup without KEEP support; its place may be replaced */
    ASK_AGAIN_MS = 10000,      /* repeat OFFLOAD, because the router need not answer */
    TIDY_AGAIN_MS = 5000,
};

void
moves_soon(struct journal *self)
{
    self->moves.due_ms = 0;
    self->moves.backoff_ms = 0;
}

void
moves_note(struct journal *self, const char *path, const struct message_apply *apply,
    struct body *take_body)
{
    errand_ask(self, NOTING, 0, path, apply, take_body);
}

static void
ask_router(struct journal *self, const struct catalog_away *away)
{
    if (errand_find(self, away->kept))
        return;
    errand_new(self, ASKED, away->kept, "")->until_ms = clock_ms() + ASK_AGAIN_MS;
    host_post(self->host, "router",
        &(struct message){
            .tag = OFFLOAD,
            .offload = { .path = view_of(away->path), .kept = away->kept },
        },
        NULL);
}

/* ---- keeping ------------------------------------------------------------------------- */

static void
ask_to_keep(struct journal *self, unsigned backup, const struct catalog_away *away)
{
    char kept[KEPT_PATH_BYTES];
    struct errand *errand;

    kept_path(kept, away->kept);
    errand = errand_ask(self, KEEPING, backup + 1, away->path,
        &(struct message_apply){ .kind = APPLY_KEEP,
            .to = view_of(kept),
            .size = away->size,
            .mtime_ns = away->mtime_ns,
            .inlined = true },
        NULL);
    errand->backup = backup;
    errand->kept = away->kept;
}

/* The position of a backup in the configured list of targets. Other backups come last. */
static size_t
rank(const struct conf_targets *targets, uint64_t backup)
{
    size_t i = 0;

    while (targets && i < targets->count && !(backup >> targets->at[i] & 1))
        i++;
    return i;
}

/* The keepers are sorted in the order in which readers ask for the content. */
static size_t
add_keeper(struct journal *self, const struct catalog_away *away, unsigned backup, char *keepers)
{
    const uint64_t added = UINT64_C(1) << backup;
    const struct conf_targets *targets;
    size_t length = away->keepers.length < 4 * BACKUPS_MAX ? away->keepers.length : 4 * BACKUPS_MAX;
    size_t at = 0;

    plan_redirect(self->conf, away->path, away->size, &targets);
    while (at < length &&
        rank(targets, journal_targets(self, (struct view){ away->keepers.at + at, 4 })) <=
            rank(targets, added))
        at += 4;
    memcpy(keepers, away->keepers.at, at);
    journal_ids(self, added, keepers + at);
    memcpy(keepers + at + 4, away->keepers.at + at, length - at);
    return length + 4;
}

/* The backup now keeps the content. Record the keeper, or remove the content if obsolete. */
static void
note_keeper(struct journal *self, const struct errand *errand)
{
    char keepers[4 * (BACKUPS_MAX + 1)];
    struct catalog_away away;
    struct report report;

    if (!catalog_away_find(self->catalog, errand->kept, &away) ||
        !catalog_away_get(self->catalog, errand->path, &away) || away.kept != errand->kept) {
        litter_clean(self, errand->backup, errand->kept);
        return;
    }
    if (journal_targets(self, away.keepers) >> errand->backup & 1)
        return;
    away.keepers = (struct view){ keepers, add_keeper(self, &away, errand->backup, keepers) };
    away.is_open = true;
    catalog_away_put(self->catalog, &away, &report);
    if (away.is_away)
        map_changes(self, errand->path);
}

static void
keeping_ended(struct journal *self, const struct errand *errand, const struct message_applied *m)
{
    struct catalog_away away;

    if (m->outcome == DONE) {
        note_keeper(self, errand);
        return;
    }
    if (m->outcome == REFUSED && m->cause == CAUSE_UNSUPPORTED)
        self->moves.unfit_until_ms[errand->backup] = clock_ms() + UNFIT_BACKOFF_MS;
    if (m->outcome == RETRY && errand->kept > self->moves.doubted)
        self->moves.doubted = errand->kept;
    if (errand->kept < self->next_seq &&
        (m->cause == CAUSE_CONFLICT ||
            m->cause == CAUSE_NOT_FOUND)) { /* the backup's copy is not as expected */
        journal_enqueue(self, errand->backup, REMOVE_TREE, errand->path, 0);
        if (catalog_away_get(self->catalog, errand->path, &away) && away.kept == errand->kept)
            ask_router(self, &away); /* or the primary has a different version */
    }
}

/* ---- leaving the primary ---------------------------------------------------------------- */

static void
forget_asked(struct journal *self, uint64_t kept)
{
    struct errand *errand = errand_find(self, kept);

    if (errand)
        errand_end(self, errand);
}

static void
close_row(struct journal *self, const struct catalog_away *away)
{
    struct catalog_away closed = *away;
    struct report report;

    closed.is_open = false;
    catalog_away_put(self->catalog, &closed, &report);
    forget_asked(self, away->kept);
}

/* The policies have changed. The file stays on the primary and needs no keeper. */
static void
forget_row(struct journal *self, const struct catalog_away *away)
{
    forget_asked(self, away->kept);
    catalog_away_forget(self->catalog, away->path);
}

/* True for a stub imported from a map: backups have the file, but no backup is a keeper yet. */
static bool
is_adopted(const struct catalog_away *away)
{
    return away->is_away && away->keepers.length == 0;
}

static bool
may_keep(const struct journal *self, unsigned backup)
{
    return self->backups[backup].receives && errand_may_go(self, backup) &&
        clock_ms() >= self->moves.unfit_until_ms[backup];
}

/* Send KEEP to the missing targets that are able to keep the content. */
static void
ask_missing(struct journal *self, const struct catalog_away *away, uint64_t missing)
{
    struct staleness stale;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((missing >> b & 1) && may_keep(self, b) &&
            !errand_is_under_way(self, KEEPING, b, away->kept) &&
            (is_adopted(away) || !queue_is_pending(self->queues, b, away->path, &stale)))
            ask_to_keep(self, b, away);
}

/* A copy of a row. A change of the catalog invalidates the catalog's own row. */
struct row {
    struct row *next;
    struct catalog_away away;
    char keepers[4 * BACKUPS_MAX];
    char path[];
};

static void
consider(struct journal *self, const struct catalog_away *away)
{
    const struct conf_targets *targets;
    uint64_t keepers = journal_targets(self, away->keepers), wanted;

    wanted = plan_redirect(self->conf, away->path, away->size, &targets) ? targets->set : 0;
    if (is_adopted(away))
        wanted = UINT64_MAX;
    if (wanted & ~keepers)
        ask_missing(self, away, wanted & ~keepers);
    if (!away->is_away && wanted && keepers)
        ask_router(self, away);
    else if (!away->is_away && !wanted)
        forget_row(self, away);
    else if (!(wanted & ~keepers)) /* all targets are keepers */
        close_row(self, away);
}

static void
take_row(void *context, const struct catalog_away *away)
{
    struct row ***end = context;
    size_t length = strlen(away->path);
    struct row *row = memory_new(sizeof *row + length + 1);
    size_t kept =
        away->keepers.length < sizeof row->keepers ? away->keepers.length : sizeof row->keepers;

    memcpy(row->path, away->path, length);
    if (kept > 0)
        memcpy(row->keepers, away->keepers.at, kept);
    row->away = *away;
    row->away.path = row->path;
    row->away.keepers = (struct view){ row->keepers, kept };
    **end = row;
    *end = &row->next;
}

/* Process one batch of open rows. True if more rows follow. */
static bool
consider_some(struct journal *self)
{
    struct row *rows = NULL, **end = &rows;
    size_t count = catalog_aways(self->catalog, true, self->moves.after, BATCH, take_row, &end);

    while (rows) {
        struct row *row = rows;

        rows = row->next;
        self->moves.after = row->away.kept;
        consider(self, &row->away);
        free(row);
    }
    if (count < BATCH)
        self->moves.after = 0;
    return count == BATCH;
}

/* Replace the keeper id from the old name of the place. True if the row had this id. */
static bool
rename_keeper(struct journal *self, struct row *row, uint32_t from, unsigned backup)
{
    bool is_found = false;

    for (size_t i = 0; i + 4 <= row->away.keepers.length; i += 4)
        if (catalog_is_keeper((struct view){ row->keepers + i, 4 }, from)) {
            journal_ids(self, UINT64_C(1) << backup, row->keepers + i);
            is_found = true;
        }
    return is_found;
}

void
moves_inherit(struct journal *self, uint32_t from, unsigned backup)
{
    struct report report;
    uint64_t after = 0;
    size_t count;

    do {
        struct row *rows = NULL, **end = &rows;

        count = catalog_aways(self->catalog, false, after, BATCH, take_row, &end);
        while (rows) {
            struct row *row = rows;

            rows = row->next;
            after = row->away.kept;
            if (rename_keeper(self, row, from, backup)) {
                catalog_away_put(self->catalog, &row->away, &report);
                if (row->away.is_away)
                    map_changes(self, row->path);
            }
            free(row);
        }
    } while (count == BATCH);
}

/* ---- recalls ----------------------------------------------------------------------------- */

static void
tell_recalled(struct journal *self, uint64_t request, enum outcome outcome, enum cause cause,
    struct view reason)
{
    host_post(self->host, "router",
        &(struct message){
            .tag = RECALLED,
            .recalled = { .request = request,
                .outcome = outcome,
                .cause = cause,
                .reason = reason },
        },
        NULL);
}

void
moves_recall(struct journal *self, const struct op *op)
{
    struct catalog_away away;
    const bool is_away = catalog_away_get(self->catalog, op->path, &away) && away.is_away;
    struct errand *errand;

    if (!is_away && !op->is_anew) {
        tell_recalled(self, op->request, DONE, CAUSE_NONE, view_of(""));
        return;
    }
    errand = errand_ask(self, RECALLING, 0, op->path, &(struct message_apply){ .kind = PUT },
        NULL); /* the store fetches the content */
    self->moves.recalls++;
    errand->request = op->request;
    errand->kept = is_away ? away.kept : 0;
    errand->is_anew = op->is_anew;
}

/*
 * A recall is not logged. A crash before the next checkpoint brings back the stub, and the keepers
 * still have the content. But that checkpoint may already be in progress. So the catalog is updated
 * only after the content is durable on the primary.
 */
static bool
recalling_applied(struct journal *self, const struct errand *errand,
    const struct message_applied *m)
{
    if (m->outcome != DONE) {
        self->moves.recalls--;
        tell_recalled(self, errand->request, m->outcome, m->cause, m->reason);
        return false;
    }
    host_post(self->host, "store/0",
        &(struct message){ .tag = FLUSH, .flush = { .ticket = errand->number } }, NULL);
    return true;
}

void
moves_flushed(struct journal *self, const struct message_flushed *m)
{
    struct errand *errand = errand_find(self, m->ticket);
    struct catalog_away away;
    struct report report;

    if (!errand)
        return;
    self->moves.recalls--;
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms(); /* the next checkpoint makes the row durable */
    if (m->outcome == DONE && catalog_away_get(self->catalog, errand->path, &away) &&
        away.kept == errand->kept) {
        away.is_away = false;
        away.is_open = true;
        catalog_away_put(self->catalog, &away, &report);
        map_loses(self, errand->path);
        if (errand->is_anew)
            arrange_redirect(self, errand->path, away.size, away.mtime_ns, away.mode);
    }
    tell_recalled(self, errand->request, m->outcome, m->cause, m->reason);
    errand_end(self, errand);
    moves_soon(self);
}

/* ---- results and scheduling ----------------------------------------------------------------- */

/* Back off, so that a failing backup is not asked again in a tight loop. */
static void
errand_failed(struct journal *self, const struct errand *errand, const struct message_applied *m)
{
    unsigned backup = (unsigned) m->store - 1;

    if (m->outcome == RETRY)
        self->moves.backoff_until_ms[backup] = clock_ms() + FAILED_BACKOFF_MS;
    if (m->outcome == RETRY || errand->kind != CHECKING) /* for a check, REFUSED is normal */
        journal_log_failure(self, backup, m);
}

bool
moves_applied(struct journal *self, const struct message_applied *m)
{
    struct errand *errand = m->attempt & OWN_ATTEMPT ? errand_find(self, m->attempt) : NULL;

    if (!errand)
        return m->store > 0 && (m->attempt & OWN_ATTEMPT);
    if (m->store > 0 && m->outcome != DONE)
        errand_failed(self, errand, m);
    switch (errand->kind) {
    case KEEPING: keeping_ended(self, errand, m); break;
    case CLEANING: litter_cleaned(self, errand, m); break;
    case RECALLING:
        if (recalling_applied(self, errand, m))
            return true;
        break;
    case SWEEPING:
        if (m->outcome != DONE)
            self->moves.swept &= ~(UINT64_C(1) << (m->store - 1));
        break;
    case CHECKING: arrange_checked(self, errand, m); break;
    case NOTING: map_noted(self, errand->path, m->outcome); break;
    case TIDYING:
        if (m->outcome == RETRY) {
            errand->until_ms = clock_ms() + TIDY_AGAIN_MS;
            return true;
        }
        break;
    case ASKED: break;
    }
    errand_end(self, errand);
    if (m->outcome == DONE)
        moves_soon(self);
    return true;
}

uint64_t
moves_work(struct journal *self)
{
    struct moves *moves = &self->moves;
    bool has_more;

    if (self->redo || self->is_broken || self->is_finishing || !moves->are_used || moves->later)
        return UINT64_MAX;
    if (clock_ms() < moves->due_ms)
        return moves->due_ms;
    errands_expire(self);
    litter_sweep(self);
    has_more = consider_some(self);
    has_more = litter_work(self) || has_more;
    moves->backoff_ms = moves->backoff_ms ? 2 * moves->backoff_ms : BACKOFF_MIN_MS;
    if (moves->backoff_ms > BACKOFF_MAX_MS)
        moves->backoff_ms = BACKOFF_MAX_MS;
    moves->due_ms = clock_ms() + (has_more ? 1 : moves->backoff_ms);
    return moves->due_ms;
}

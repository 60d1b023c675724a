/*
 * offload - how the content of a redirected file leaves the primary, and comes back.
 *
 *     PUT        the file is on the primary and pending for its targets, as usual
 *       │ a target has the file
 *     KEEP       if its copy has the recorded hash, the target links the content to a
 *       │          private name, which no rename, removal or comparison of paths touches
 *     VERIFY     if the primary's bytes have another hash, they are set aside
 *       │
 *     lock       RELEASE_FILE: the router waits until no client changes the file
 *       │
 *     RELEASE    is logged like any change; the primary removes the content
 *       │
 *     RECALL     a change needs the file: the content comes back, and leaves again
 *                  if the file stays unchanged
 *
 * A target with such a link is a "holder". A failed target costs only space on the primary. The
 * primary has the content until a holder has confirmed a complete and durable copy. Late targets
 * become holders as soon as they have the file.
 *
 * Rows in the catalog list the open (unfinished) files. The state in memory need not survive a
 * crash, because every step can be repeated.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/findings.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

enum {
    BACKOFF_MIN_MS = 20, /* wait before the next check of open rows, if no event occurs */
    BACKOFF_MAX_MS = 5000,
    FAILED_BACKOFF_MS = 500, /* backoff of a backup after a failed task */
    ASK_AGAIN_MS = 10000,    /* repeat a request, because the router need not answer */
    CLEAR_AGAIN_MS = 5000,
};

/* Ask the router to lock the path for a release or a recall, unless that request is open. */
static void
ask_router(struct journal *self, const char *path, uint64_t content_id, bool recalls)
{
    const struct message rewrite = { .tag = REWRITE_FILE, .rewrite_file.path = view_of(path) };
    const struct message release = { .tag = RELEASE_FILE,
        .release_file = { .path = view_of(path), .content_id = content_id } };

    if (offload_task_find(self, content_id))
        return;
    offload_task_new(self, ASKED, content_id, "")->until_ms = clock_ms() + ASK_AGAIN_MS;
    host_post(self->host, "router", recalls ? &rewrite : &release, NULL);
}

/*
 * Begin a release: verify the primary's file. Another program may have edited the primary's file,
 * and kept its size and time.
 */
static void
release(struct journal *self, const struct catalog_redirected *redirected)
{
    const struct fingerprint wanted = redirected_fingerprint(self, redirected);

    if (redirected->is_released || !fingerprint_is_known(&wanted))
        return;
    if (!offload_task_find(self, redirected->content_id) &&
        !offload_task_is_under_way(self, RELEASING, 0, redirected->content_id) &&
        !journal_is_changing(self, redirected->path))
        offload_task_verify(self, RELEASING, 0, redirected->path, redirected->content_id);
}

/* ---- keeping ------------------------------------------------------------------------- */

static void
ask_to_keep(struct journal *self, unsigned backup, const struct catalog_redirected *redirected)
{
    const struct fingerprint wanted = redirected_fingerprint(self, redirected);
    struct catalog_row row = { .path = redirected->path,
        .size = redirected->size,
        .mtime_ns = redirected->mtime_ns };

    memcpy(row.hash, wanted.hash, sizeof row.hash);
    offload_task_order(self, KEEPING, backup, TASK_KEEP, &row, redirected->content_id);
}

/* Return the position of a backup in the configured list of targets. Other backups come last. */
static size_t
rank(const struct conf_targets *targets, uint64_t backup)
{
    size_t i = 0;

    while (targets && i < targets->count && !(backup >> targets->at[i] & 1))
        i++;
    return i;
}

/* Write the holders with one more backup, in the order in which readers ask. Return the length. */
static size_t
add_holder(struct journal *self, const struct catalog_redirected *redirected, unsigned backup,
    char *holders)
{
    const uint64_t added = UINT64_C(1) << backup;
    const struct conf_targets *targets;
    size_t length =
        redirected->holders.length < 4 * BACKUPS_MAX ? redirected->holders.length : 4 * BACKUPS_MAX;
    size_t at = 0;

    rules_redirect(self->conf, redirected->path, redirected->size, &targets);
    while (at < length &&
        rank(targets, journal_set_of_ids(self, (struct view){ redirected->holders.at + at, 4 })) <=
            rank(targets, added))
        at += 4;
    memcpy(holders, redirected->holders.at, at);
    journal_ids_of_set(self, added, holders + at);
    memcpy(holders + at + 4, redirected->holders.at + at, length - at);
    return length + 4;
}

/* Record the backup as a holder, or remove its content if that is obsolete. */
static void
note_holder(struct journal *self, const struct offload_task *task)
{
    char holders[4 * (BACKUPS_MAX + 1)];
    struct catalog_redirected redirected;
    struct report report;

    if (!catalog_redirected_find(self->catalog, task->content_id, &redirected) ||
        !catalog_redirected_get(self->catalog, task->path, &redirected) ||
        redirected.content_id != task->content_id) {
        garbage_clean(self, task->backup, task->content_id);
        return;
    }
    if (journal_set_of_ids(self, redirected.holders) >> task->backup & 1)
        return;
    redirected.holders =
        (struct view){ holders, add_holder(self, &redirected, task->backup, holders) };
    redirected.is_open = true;
    catalog_redirected_put(self->catalog, &redirected, &report);
    if (redirected.is_released)
        map_changes(self, task->path);
}

/* Return true for a file from a map: backups have the file, but no backup is a holder yet. */
static bool
is_imported(const struct catalog_redirected *redirected)
{
    return redirected->is_released && redirected->holders.length == 0;
}

static void
keeping_ended(struct journal *self, const struct offload_task *task, const struct message_result *m)
{
    struct catalog_redirected redirected;

    if (m->outcome == DONE) {
        note_holder(self, task);
        offload_forget_request(self, task->content_id); /* a release without a holder was refused */
        return;
    }
    if (m->outcome == RETRY && task->content_id > self->redirects->uncertain_id)
        self->redirects->uncertain_id = task->content_id;
    if (m->cause != CAUSE_CONFLICT && m->cause != CAUSE_NOT_FOUND)
        return;
    if (!catalog_redirected_get(self->catalog, task->path, &redirected) ||
        redirected.content_id != task->content_id || is_imported(&redirected))
        return;
    feed_suspect(self, task->backup, task->path);
    release(self, &redirected); /* or the primary has a different version */
}

/* ---- leaving the primary ---------------------------------------------------------------- */

static void
close_row(struct journal *self, const struct catalog_redirected *redirected)
{
    struct catalog_redirected closed = *redirected;
    struct report report;

    closed.is_open = closed.is_moved = false;
    catalog_redirected_put(self->catalog, &closed, &report);
    offload_forget_request(self, redirected->content_id);
}

/* Forget a file that stays on the primary, and so needs no holder. */
static void
forget_row(struct journal *self, const struct catalog_redirected *redirected)
{
    offload_forget_request(self, redirected->content_id);
    catalog_redirected_forget(self->catalog, redirected->path);
}

/* Send KEEP to the missing targets that are able to keep the content. */
static void
ask_missing(struct journal *self, const struct catalog_redirected *redirected, uint64_t missing)
{

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((missing >> b & 1) && offload_task_may_start(self, b) &&
            !offload_task_is_under_way(self, KEEPING, b, redirected->content_id) &&
            (is_imported(redirected) || !feed_is_pending(self, b, redirected->path)))
            ask_to_keep(self, b, redirected);
}

/* A copy of a row. A change of the catalog invalidates the catalog's own row. */
struct row_copy {
    struct row_copy *next;
    struct catalog_redirected redirected;
    char holders[4 * BACKUPS_MAX];
    char path[];
};

/* Wait for the hash: no content moves without a hash. Forget a file that is gone or edited. */
static void
await_hash(struct journal *self, const struct catalog_redirected *redirected)
{
    struct catalog_row row;
    const bool is_file =
        catalog_row_get(self->catalog, redirected->path, &row) && row.kind != MKDIR;

    if (!row.is_uncertain && !redirected->is_released &&
        (!is_file || content_hash_view(row.hash).length > 0))
        forget_row(self, redirected);
}

/*
 * Recall a file whose holders are not all targets. A file that is still redirected leaves again,
 * under a new id and only to its new targets.
 */
static void
bring_back(struct journal *self, const struct catalog_redirected *redirected, uint64_t holders)
{
    if (self->redirects->recalls >= RECALLS_MAX ||
        offload_task_is_under_way(self, RECALLING, 0, redirected->content_id))
        return;
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((holders >> b & 1) && offload_task_may_start(self, b))
            ask_router(self, redirected->path, redirected->content_id, true);
}

/* Take the next step for an open file. */
static void
consider(struct journal *self, const struct catalog_redirected *redirected)
{
    const struct fingerprint version = redirected_fingerprint(self, redirected);
    const uint64_t holders = journal_set_of_ids(self, redirected->holders);
    const uint64_t wanted = is_imported(redirected)
        ? UINT64_MAX
        : rules_redirect_targets(self->conf, redirected->path, redirected->size);
    const enum placement placement = rules_placement(self->conf, redirected->path, redirected->size,
        holders != 0, redirected->is_released);

    if (!fingerprint_is_known(&version) && !is_imported(redirected)) {
        await_hash(self, redirected);
        return;
    }
    if (wanted & ~holders)
        ask_missing(self, redirected, wanted & ~holders);
    if (placement == CONTENT_LEAVES)
        release(self, redirected);
    else if (placement == CONTENT_STAYS)
        forget_row(self, redirected);
    else if (!(wanted & ~holders) && holders != wanted && redirected->is_moved)
        bring_back(self, redirected, holders);
    else if (!(wanted & ~holders)) /* all targets are holders */
        close_row(self, redirected);
}

static void
take_row(void *context, const struct catalog_redirected *redirected)
{
    struct row_copy ***end = context;
    size_t length = strlen(redirected->path);
    struct row_copy *row = memory_new(sizeof *row + length + 1);
    size_t holder_bytes = redirected->holders.length < sizeof row->holders
        ? redirected->holders.length
        : sizeof row->holders;

    memcpy(row->path, redirected->path, length);
    if (holder_bytes > 0)
        memcpy(row->holders, redirected->holders.at, holder_bytes);
    row->redirected = *redirected;
    row->redirected.path = row->path;
    row->redirected.holders = (struct view){ row->holders, holder_bytes };
    **end = row;
    *end = &row->next;
}

/* Process one batch of open rows. True if more rows follow. */
static bool
consider_some(struct journal *self)
{
    struct row_copy *rows = NULL, **end = &rows;
    size_t count = catalog_redirected_files(self->catalog, true, self->redirects->after, BATCH,
        take_row, &end);

    while (rows) {
        struct row_copy *row = rows;

        rows = row->next;
        self->redirects->after = row->redirected.content_id;
        consider(self, &row->redirected);
        free(row);
    }
    if (count < BATCH)
        self->redirects->after = 0;
    return count == BATCH;
}

/*
 * Check all redirected files again, after the backup has got another disk. The maps name the
 * backup, and this disk may lack content that the other disk keeps.
 */
void
offload_change_disk(struct journal *self, unsigned backup)
{
    struct report report;
    uint64_t after = 0;
    size_t count;

    self->redirects->swept &= ~(UINT64_C(1) << backup);
    do {
        struct row_copy *rows = NULL, **end = &rows;

        count = catalog_redirected_files(self->catalog, false, after, BATCH, take_row, &end);
        while (rows) {
            struct row_copy *row = rows;

            rows = row->next;
            after = row->redirected.content_id;
            row->redirected.is_open = true;
            catalog_redirected_put(self->catalog, &row->redirected, &report);
            if (row->redirected.is_released &&
                catalog_is_holder(row->redirected.holders, self->ids[backup]))
                map_changes(self, row->path);
            free(row);
        }
    } while (count == BATCH);
}

/* ---- results and scheduling ----------------------------------------------------------------- */

/* Back off, so that a failing backup is not asked again in a tight loop. */
static void
task_failed(struct journal *self, const struct offload_task *task, const struct message_result *m)
{
    unsigned backup = (unsigned) task->place - 1;

    if (m->outcome == RETRY)
        self->redirects->backoff_until_ms[backup] = clock_ms() + FAILED_BACKOFF_MS;
    if (m->outcome == RETRY || task->kind != CHECKING) /* for a check, REFUSED is normal */
        feed_log_failure(self, backup, m->outcome, m->reason);
}

static bool
is_gone_or_other(enum cause cause)
{
    return cause_is_absent(cause) || cause == CAUSE_IS_A_DIRECTORY || cause == CAUSE_DAMAGED ||
        cause == CAUSE_CONFLICT;
}

bool
offload_answered(struct journal *self, uint64_t place, const struct message_result *m)
{
    struct offload_task *task =
        m->position & OWN_NUMBER ? offload_task_find(self, m->position) : NULL;

    if (!task || task->place != place)
        return false;
    if (task->place > 0 && m->outcome != DONE)
        task_failed(self, task, m);
    switch (task->kind) {
    case KEEPING: keeping_ended(self, task, m); break;
    case CLEANING: garbage_cleaned(self, task, m); break;
    case RECALLING: recall_ended(self, task, m); break;
    case SWEEPING:
        if (m->outcome != DONE)
            self->redirects->swept &= ~(UINT64_C(1) << (task->place - 1));
        break;
    case CHECKING: migrate_checked(self, task, m); break;
    case CLEARING_PATH:
        if (m->outcome == RETRY) {
            task->until_ms = clock_ms() + CLEAR_AGAIN_MS;
            return true;
        }
        break;
    case VERIFYING: migrate_verified(self, task, m); break;
    case RELEASING: /* the router notices a file that is gone or replaced */
        if (m->outcome == DONE || is_gone_or_other(m->cause))
            ask_router(self, task->path, task->content_id, false);
        break;
    case PRUNING:
        if (m->outcome == DONE)
            finding_clear(self, (unsigned) task->place, task->path);
        break;
    case SETTING_ASIDE:
    case ASKED: break;
    }
    offload_task_end(self, task);
    if (m->outcome == DONE)
        offload_soon(self);
    return true;
}

uint64_t
offload_work(struct journal *self)
{
    struct redirects *redirects = self->redirects;
    bool has_more;

    if (!journal_is_serving(self) || !redirects->are_used)
        return UINT64_MAX;
    if (clock_ms() < redirects->due_ms)
        return redirects->due_ms;
    offload_tasks_expire(self);
    garbage_sweep(self);
    has_more = consider_some(self);
    has_more = garbage_work(self) || has_more;
    redirects->backoff_ms = redirects->backoff_ms ? 2 * redirects->backoff_ms : BACKOFF_MIN_MS;
    if (redirects->backoff_ms > BACKOFF_MAX_MS)
        redirects->backoff_ms = BACKOFF_MAX_MS;
    redirects->due_ms = clock_ms() + (has_more ? 1 : redirects->backoff_ms);
    return redirects->due_ms;
}

/*
 * retries - the failed paths.
 *
 * The manifest lists the failed paths, and its index knows when each is due. To try one again, we
 * ask the journal for its current row. How soon depends on what went wrong:
 *
 *     the row waits for another row         soon, with growing delays; this is no failure
 *     a temporary failure                   some attempts in a round, then a pause
 *     refused, no space, too many rounds    the quarantine
 *
 * An operator may fix permissions or free space without telling knarr. So we also probe the failed
 * paths, one after the other. If one succeeds, all paths with the same cause become due.
 *
 * A further attempt needs no segment, unless the cause changes or the quarantine begins.
 */
#include "actors/backup/progress/progress.h"

#include "backends/place/aside.h"
#include "base/clock.h"

static_assert(CAUSES <= 64, "a bit for each cause");

#define ANY_CAUSE CAUSES /* for catalog_items_make_due() */

enum {
    PAGE_ITEMS = 512,
    WAITING_MIN_MS = 10,
    ASKED_MS = 60000, /* then a path is asked for again, unless its row is under way */
};

static enum cause
cause_of(const struct item *item)
{
    char *name = view_dup(item->row.cause);
    enum cause cause = CAUSE_NONE;

    cause_find(name, &cause);
    free(name);
    return cause;
}

static bool
is_quarantined(const struct backup *self, const struct item *item)
{
    const enum cause cause = cause_of(item);

    return cause != CAUSE_NONE && !item->row.refused &&
        (cause == CAUSE_NO_SPACE || item->row.failures >= self->tune.tries * self->tune.rounds);
}

static uint64_t
delay_ms(const struct backup *self, const struct item *item)
{
    const uint64_t failures = item->row.failures,
                   tries = self->tune.tries > 0 ? self->tune.tries : 1;

    if (cause_of(item) == CAUSE_NONE)
        return failures < 16 ? (uint64_t) WAITING_MIN_MS << failures : self->tune.quarantine_ms;
    if (item->row.refused || is_quarantined(self, item))
        return self->tune.quarantine_ms;
    return failures % tries == 0
        ? self->tune.interval_ms
        : backup_backoff_ms(self, failures % tries - 1, self->tune.interval_ms);
}

static void
describe(const struct backup *self, const struct item *item, struct message_result *result)
{
    result->failures = cause_of(item) == CAUSE_NONE ? 0 : item->row.failures;
    result->quarantined = is_quarantined(self, item);
}

void
retries_note_solved(struct backup *self, enum cause cause)
{
    self->retries.solved_causes |= UINT64_C(1) << cause;
    self->retries.due_ms = 0;
}

/* Retry the paths with the same cause soon, and the rows that may have waited for this path. */
static void
note_success(struct backup *self, const struct item *old)
{
    retries_note_solved(self, cause_of(old));
    retries_note_solved(self, CAUSE_NONE);
    self->retries.probes = 0;
}

/* Return false if a deferred row now fails, or the other way round. Its count then starts again. */
static bool
continues_count(const struct item *old, const struct report *report)
{
    const bool was_deferred = cause_of(old) == CAUSE_NONE;
    const bool is_deferred = report->cause == CAUSE_NONE;

    return was_deferred == is_deferred;
}

uint64_t
retries_note(struct job *job, enum outcome outcome, const struct report *report)
{
    struct backup *self = job->backup;
    struct message_item *row = &job->item.row;
    const struct item *old = &job->old;
    const bool is_repeated = old->row.state == ITEM_FAILED && old->row.seq == row->seq;
    uint64_t failures;

    if (outcome == DONE) {
        row_apply(row, self->manifest.head.series);
        if (is_repeated)
            note_success(self, old);
        return 0;
    }
    failures = is_repeated && continues_count(old, report) ? old->row.failures + 1 : 1;
    row_fail(row, self->manifest.head.series, failures, outcome, report);
    describe(self, &job->item, &job->result);
    self->retries.due_ms = 0;
    return clock_ms() + delay_ms(self, &job->item);
}

/* Return true if the path has failed again, and has not entered or left the quarantine. */
bool
retries_is_unchanged(const struct job *job)
{
    return job->old.row.state == ITEM_FAILED && job->item.row.state == ITEM_FAILED &&
        is_quarantined(job->backup, &job->old) == is_quarantined(job->backup, &job->item);
}

/* Read the path's item into `old`. True if the job is a further attempt at that failed row. */
static bool
find_failed_row(const struct job *job, struct item *old)
{
    return job->offer.resent && manifest_get(&job->backup->manifest, job->item.path, old) &&
        old->row.state == ITEM_FAILED && old->row.seq == job->item.row.seq;
}

bool
retries_repeats_refusal(const struct job *job)
{
    struct item old = { .path = NULL };
    const bool repeats = find_failed_row(job, &old) && old.row.kind == PUT && !old.row.excluded &&
        !item_is_lacking(&old);

    item_fini(&old);
    return repeats;
}

/*
 * Return true if the job repeats a failed row, and so needs no new announcement: a reader of the
 * manifest expects that the file of a failed row may change at any time. That does not hold in a
 * full place, or while the manifest has a gap:
 *
 *     1. The disk is full. A row fails, and its announcement waits in memory.
 *     2. The shortage lasts, so we drop the waiting items (UNWRITTEN_BYTES_MAX).
 *     3. Space returns, and the next attempt writes a file whose hash no segment has.
 *
 * Test: a_failed_row_is_announced_again_while_the_manifest_has_a_gap, in backup_retries_test.c.
 * Test: a_row_that_failed_in_a_full_place_is_announced_when_space_returns, in the same file.
 */
bool
retries_is_announced(const struct job *job)
{
    struct backup *self = job->backup;
    const struct message_item *row = &job->item.row;
    struct item old = { .path = NULL };
    bool has_failed, is_same_row;

    if (job_of_path(self, job->item.path) || self->rounds.is_full || self->manifest.has_gap)
        return false;
    has_failed = find_failed_row(job, &old) && old.row.series == self->manifest.head.series;
    is_same_row = old.row.position == row->position && old.row.holds == row->holds &&
        old.row.kind == row->kind && view_equal(old.row.hash, row->hash);
    item_fini(&old);
    return has_failed && is_same_row;
}

/* ---- a new session ------------------------------------------------------------------------- */

static void
add_item_result(struct backup *self, const struct item *item, enum result_kind kind,
    struct bytes *results)
{
    struct message message = { .tag = RESULT,
        .result = { .kind = kind,
            .path = item->row.path,
            .position = item->row.position,
            .size = item->copy.stored.size,
            .outcome = item->row.refused ? REFUSED : RETRY,
            .cause = cause_of(item),
            .reason = item->row.reason } };

    if (path_is_under(item->row.path, view_of(NEWER_ITEMS)))
        message.result.path = view_after(item->row.path, strlen(NEWER_ITEMS));
    describe(self, item, &message.result);
    message_append(&message, results);
}

static void
report_items(struct backup *self, enum item_query query, const char *path, enum result_kind kind)
{
    struct item_pages pages = { query, .directory = path };
    struct bytes results = { NULL, 0, 0 };

    while (manifest_next_page(&self->manifest, &pages)) {
        while (item_pages_next(&pages))
            add_item_result(self, &pages.item, kind, &results);
        send_progress(self, PLACE_OPENING, &results);
    }
    item_pages_fini(&pages);
}

/* Report the failed paths and the files set aside. The journal may have lost both in a crash. */
void
retries_begin(struct backup *self)
{
    report_items(self, ITEMS_FAILED, "/", RESULT_FAILED);
    report_items(self, ITEMS_BELOW, ASIDE_DIRECTORY, RESULT_EXTRA_FILE);
    catalog_items_make_due(self->manifest.index, "/", ANY_CAUSE);
}

/* ---- new attempts -------------------------------------------------------------------------- */

void
on_retry_now(void *arg, struct envelope *envelope)
{
    const struct view wanted = envelope_message(envelope)->retry_now.path;
    struct backup *self = arg;
    char *path = view_dup(wanted);

    if (self->phase == FOLLOWING && !path_flaw(wanted))
        catalog_items_make_due(self->manifest.index, path, ANY_CAUSE);
    self->retries.due_ms = self->open_ms = 0;
    rounds_hurry(self);
    free(path);
}

/* Send a RESEND for each found path. Returns the last path, which the caller frees; or NULL. */
static char *
ask_for(struct backup *self, const struct item_search *search)
{
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    char *last = NULL;

    catalog_items(self->manifest.index, search, &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);) {
        catalog_item_delay(self->manifest.index, item.path, clock_ms() + ASKED_MS);
        if (!job_of_path(self, item.path)) {
            backup_post(self, "journal",
                (struct message){ .tag = RESEND,
                    .resend = { .session = self->session, .path = item.row.path } },
                NULL);
            self->retries.asked++;
        }
        free(last);
        last = view_dup(item.row.path);
    }
    bytes_free(&found);
    return last;
}

/* Return the time for the next probe. It waits for open RESENDs, or it might repeat one of them. */
static uint64_t
probe_due_ms(const struct retries *self)
{
    return self->probe_ms > 0 && self->asked == 0 ? self->probe_ms : UINT64_MAX;
}

/* Retry the next failed path, to learn whether its cause is gone. */
static void
probe(struct backup *self)
{
    struct retries *retries = &self->retries;
    struct item_search search = { ITEMS_FAILED, "/", retries->probed, .limit = 1 };
    char *probed = ask_for(self, &search);

    search.after = NULL;
    free(retries->probed);
    retries->probed = probed ? probed : ask_for(self, &search);
    retries->probe_ms = 0;
    retries->probes++;
}

/*
 * Ask for the rows that are due. One page is under way at a time, so failed paths do not delay
 * new rows.
 */
uint64_t
retries_work(struct backup *self)
{
    struct retries *retries = &self->retries;
    struct catalog *index = self->manifest.index;
    const uint64_t now_ms = clock_ms();

    if (now_ms < retries->due_ms)
        return retries->due_ms;
    if (retries->asked >= PAGE_ITEMS || self->rounds.flushed == 0)
        return UINT64_MAX;
    if (retries->asked == 0 && catalog_items_due_ms(index) > now_ms)
        for (; retries->solved_causes != 0; retries->solved_causes &= retries->solved_causes - 1)
            catalog_items_make_due(index, "/",
                (enum cause) __builtin_ctzll(retries->solved_causes));
    if (catalog_items_due_ms(index) <= now_ms)
        free(ask_for(self,
            &(struct item_search){ ITEMS_DUE, .number = now_ms, .limit = PAGE_ITEMS }));
    else if (probe_due_ms(retries) <= now_ms)
        probe(self);
    retries->due_ms = catalog_items_due_ms(index);
    if (retries->due_ms == UINT64_MAX)
        retries->probe_ms = retries->probes = 0;
    else if (retries->probe_ms == 0)
        retries->probe_ms =
            now_ms + backup_backoff_ms(self, retries->probes, self->tune.probe_max_ms);
    if (probe_due_ms(retries) < retries->due_ms)
        retries->due_ms = retries->probe_ms;
    return retries->due_ms;
}

/*
 * standby - follows the leader, with the messages of a backup (actors/backup/backup.h).
 *
 *     CLOSED ──FOLLOW──▶ ASKING ──FEED, SHARED──▶ SAVING ──a checkpoint──▶ OPEN
 *
 * A node that is ahead stays in ASKING. The checkpoint has the new token and the leader's marker,
 * before any row changes. Rows with overlapping paths keep their order. Any failure of this node
 * ends the session.
 *
 * While the standby catches up, a row may not fit yet, or its content may be gone already. The
 * standby then asks for the path again, and is not complete until then. But one damaged file on the
 * leader must not stop the cluster. So after some attempts the row counts, with a finding.
 */
#include "actors/journal/cluster/node_internal.h"

#include "actors/backup/backup.h"
#include "actors/encryption/root_keys.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/core/upward.h"
#include "actors/journal/feed/throttle.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/scans/scans.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum {
    SMALL_JOBS = 512,
    LARGE_JOBS = 32,
    ASKED_MAX = 1024,
    ATTEMPTS = 8,
    AGAIN_MS = 100,
    LOST_AGAIN_MS = 10000,
    BACKOFF_MS = 5000, /* after a failure. Meanwhile, a leader without standbys hands over */
    STUCK_MS = 10000,  /* then the leader gets no more heartbeats */
    RESULTS_BYTES = 64 << 10,
};

/* A path whose row must come again. */
struct retry {
    UT_hash_handle hh;
    uint64_t position, attempts, due_ms; /* for the content of that row */
    char path[];
};

struct standby {
    enum { CLOSED, ASKING, SAVING, OPEN } phase;
    uint64_t session; /* 0: no leader */
    uint64_t open_ms; /* the earliest FOLLOW */
    uint64_t key_id;  /* of the leader's root key */
    struct bytes marker;
    struct message_feed feed;

    struct mirror *mirrors, *granted;
    struct path_locks *locks;
    struct fibers small, large;
    struct downloads *downloads;
    bool is_full; /* the session has failed for lack of space, and no sweep has followed yet */

    struct retry *retries;
    uint64_t obstacles;     /* retries with attempts left */
    uint64_t asked, ask_ms; /* RESENDs whose rows have not ended; the next check of the retries */
    uint64_t own, own_end;  /* the own rows between these positions are not asked about yet */
    uint64_t stable, base;  /* as in node.h */
    struct message_progress read, reported; /* by the last OFFERED; in the last PROGRESS */
    uint64_t fetched_bytes;                 /* as in PROGRESS */
    struct bytes results;
};

void
standby_post(struct journal *self, struct message message, struct body *take)
{
    host_post(self->host, "leader", &message, take);
}

/* ---- reports ------------------------------------------------------------------------------- */

static void
send_progress(struct journal *journal)
{
    struct standby *self = journal->standby;
    struct body results;

    body_take(&results, &self->results);
    self->reported.fetched = self->fetched_bytes;
    standby_post(journal, (struct message){ .tag = PROGRESS, .progress = self->reported },
        &results);
}

void
standby_add_result(struct journal *journal, struct message_result result)
{
    struct standby *self = journal->standby;

    message_append(&(struct message){ .tag = RESULT, .result = result }, &self->results);
    if (self->results.length >= RESULTS_BYTES)
        send_progress(journal);
}

void
standby_note_aside(struct journal *self, const char *path, uint64_t size)
{
    finding_note(self, 0, path, FINDING_ASIDE, size);
    standby_add_result(self,
        (struct message_result){ RESULT_EXTRA_FILE, view_of(path), .size = size });
}

/* Move the cursor up to the oldest unfinished row. True: the leader must get a PROGRESS. */
static bool
advance(struct standby *self)
{
    const struct message_progress *floor = self->mirrors ? &self->mirrors->floor : &self->read;
    const struct message_progress before = self->reported;

    if (self->own >= self->own_end || floor->cursor < self->feed.since)
        self->reported.cursor = floor->cursor;
    if (self->own >= self->own_end && self->obstacles == 0 && self->asked == 0) {
        self->reported = *floor;
        self->reported.saved = before.saved;
    }
    return self->reported.cursor != before.cursor || self->reported.complete != before.complete ||
        self->reported.complete_ms != before.complete_ms;
}

static void
advance_base(struct journal *journal)
{
    struct standby *self = journal->standby;
    const uint64_t base =
        self->reported.complete < self->stable ? self->reported.complete : self->stable;

    if (base <= self->base)
        return;
    self->base = base;
    catalog_note_number(journal->catalog, NODE_BASE, base);
    catalog_note_number(journal->catalog, NODE_COMPLETE_SEQ, self->reported.complete_seq);
    catalog_note_number(journal->catalog, NODE_GIVEN_UP_SEQ, 0);
    journal_touch(journal);
}

/* ---- rows that must come again ------------------------------------------------------------- */

static struct retry *
retry_at(const struct standby *self, const char *path)
{
    struct retry *retry;

    HASH_FIND_STR(self->retries, path, retry);
    return retry;
}

static void
retry_free(struct standby *self, struct retry *retry)
{
    if (!retry)
        return;
    if (retry->attempts < ATTEMPTS)
        self->obstacles--;
    HASH_DEL(self->retries, retry);
    free(retry);
}

static void
add_retry(struct standby *self, const char *path, uint64_t position, uint64_t attempts)
{
    struct retry *retry = memory_new(sizeof *retry + strlen(path) + 1);

    *retry = (struct retry){ .position = position,
        .attempts = attempts,
        .due_ms = attempts < ATTEMPTS ? 0 : clock_ms() + LOST_AGAIN_MS };
    strcpy(retry->path, path);
    HASH_ADD_KEYPTR(hh, self->retries, retry->path, strlen(path), retry);
    if (attempts < ATTEMPTS)
        self->obstacles++;
}

static uint64_t
attempts_of(const struct standby *self, const struct mirror *mirror)
{
    const struct retry *retry = retry_at(self, mirror->item.path);

    return retry && retry->position == mirror->item.row.position ? retry->attempts : 0;
}

static void
ask(struct journal *journal, const char *path)
{
    struct standby *self = journal->standby;

    self->asked++;
    standby_post(journal,
        (struct message){ .tag = RESEND,
            .resend = { .session = self->session, .path = view_of(path) } },
        NULL);
}

static bool
ask_about_own(void *journal, const struct catalog_row *row)
{
    struct standby *self = ((struct journal *) journal)->standby;

    if (row->position > self->own_end || (self->asked >= ASKED_MAX && row->position > self->own))
        return false;
    self->own = row->position;
    ask(journal, row->path);
    return true;
}

/*
 * Ask the leader about this node's own rows, and then about the rows that must come again. The own
 * rows follow the backlog, so a moved file is still at its former path. A new failure moves the
 * path to the end of the list, so all paths get a turn.
 */
static void
ask_again(struct journal *journal)
{
    struct standby *self = journal->standby;

    if (self->own < self->own_end && self->read.cursor >= self->feed.since) {
        catalog_brief_rows_after(journal->catalog, self->own, ask_about_own, journal);
        self->own = self->asked < ASKED_MAX ? self->own_end : self->own;
    } else if (self->retries && clock_ms() >= self->ask_ms) {
        self->ask_ms = clock_ms() + AGAIN_MS;
        for (struct retry *retry = self->retries; retry && self->asked < ASKED_MAX;
             retry = retry->hh.next)
            if (retry->due_ms <= clock_ms())
                ask(journal, retry->path);
    }
}

/* ---- the rows under way -------------------------------------------------------------------- */

static void
on_granted(struct path_lock *lock)
{
    struct mirror *mirror = (struct mirror *) lock;

    DL_APPEND(mirror->journal->standby->granted, mirror);
}

static void
mirror_free(struct standby *self, struct mirror *mirror)
{
    HASH_DEL(self->mirrors, mirror);
    path_lock_release(self->locks, &mirror->lock);
    item_fini(&mirror->item);
    body_clear(&mirror->body);
    bytes_free(&mirror->redirect);
    free(mirror->other);
    free(mirror);
}

static struct mirror *
mirror_of(const struct standby *self, uint64_t number)
{
    struct mirror *mirror;

    HASH_FIND(hh, self->mirrors, &number, sizeof number, mirror);
    return mirror;
}

/*
 * End the session, and tell the leader why. The rows under way are dropped at the next
 * standby_work(), outside of their fibers.
 */
static void
fail(struct journal *journal, const struct report *report)
{
    struct standby *self = journal->standby;

    LOG(WARN, "standby_failed", "reason=%s", log_quote(report->text));
    self->phase = CLOSED;
    self->is_full = report->cause == CAUSE_NO_SPACE;
    self->open_ms = clock_ms() + BACKOFF_MS;
    standby_post(journal,
        (struct message){ .tag = PROGRESS,
            .progress = { .session = self->session,
                .state = PLACE_CLOSED,
                .reason = view_of(report->text),
                .probe_ms = BACKOFF_MS } },
        NULL);
}

static void
take_offer(struct journal *journal, const struct message_offer *m, struct body *take)
{
    struct standby *self = journal->standby;
    struct item item = { .path = NULL };
    const struct view other = m->moves_to.length > 0 ? m->moves_to : m->former_path;
    struct view packed = m->item;
    struct mirror *mirror;

    if ((other.length > 0 && path_flaw(other)) || !item_next(&packed, &item)) {
        fail(journal,
            &(struct report){ CAUSE_INVALID_ARGUMENT, "the leader has sent an invalid change" });
        return;
    }
    mirror = memory_new(sizeof *mirror);
    *mirror = (struct mirror){ .lock.granted = on_granted,
        .number = primary_number(journal),
        .journal = journal,
        .downloads = self->downloads,
        .item = item,
        .offer = *m,
        .floor = self->read,
        .other = other.length > 0 ? view_dup(other) : NULL };
    bytes_add(&mirror->redirect, m->redirect);
    body_move(&mirror->body, take);
    HASH_ADD(hh, self->mirrors, number, sizeof mirror->number, mirror);
    path_lock_request(self->locks, &mirror->lock, item.path, mirror->other);
}

static void
take_offered(struct journal *journal, const struct message_offered *m)
{
    struct standby *self = journal->standby;

    journal->node->acknowledged_seq = m->acknowledged;
    self->read.cursor = m->position;
    self->stable = m->stable;
    if (!m->is_last)
        return;
    self->read.complete = m->position;
    self->read.complete_seq = self->read.recovery_seq = m->seq;
    self->read.complete_ms = m->at_ms;
    self->read.recovery_ns = m->wall_ns;
}

void
standby_start_rows(struct journal *journal)
{
    struct standby *self = journal->standby;

    fibers_resume(&self->small);
    fibers_resume(&self->large);
    while (self->granted && self->phase == OPEN) {
        struct mirror *mirror = self->granted;
        const bool is_small = mirror->item.row.size <= journal->conf->settings.journal_body_bytes;

        DL_DELETE(self->granted, mirror);
        mirror->is_last_attempt = attempts_of(self, mirror) + 1 >= ATTEMPTS;
        fiber_start(is_small ? &self->small : &self->large, mirror_row, NULL, mirror);
    }
}

void
standby_end_row(struct journal *journal, uint64_t number, enum outcome outcome,
    const struct report *report)
{
    struct standby *self = journal->standby;
    struct mirror *mirror = self->phase == OPEN ? mirror_of(self, number) : NULL;
    uint64_t attempts;

    if (mirror && outcome != DONE)
        fail(journal, report);
    if (!mirror || outcome != DONE)
        return;
    attempts = mirror->failure.cause != CAUSE_NONE ? attempts_of(self, mirror) + 1 : 0;
    retry_free(self, retry_at(self, mirror->item.path));
    if (mirror->failure.text[0])
        add_retry(self, mirror->item.path, mirror->item.row.position, attempts);
    standby_add_result(journal,
        (struct message_result){ RESULT_ROW, mirror->item.row.path, mirror->item.row.position,
            .outcome = mirror->failure.text[0] ? RETRY : DONE, .cause = mirror->failure.cause,
            .reason = view_of(mirror->failure.text), .failures = attempts });
    self->fetched_bytes += mirror->failure.text[0] ? 0 : THROTTLE_ROW_BYTES;
    self->asked -= mirror->offer.resent;
    mirror_free(self, mirror);
}

/* Remove a file without a row, for `knarr backup prune`, or set it aside after a rescue. */
static void
take_task(struct journal *self, const struct message_task *m)
{
    struct item item = { .path = NULL };
    struct view packed = m->item;
    struct catalog_row row;

    if (!item_next(&packed, &item))
        return;
    if (m->kind == TASK_REMOVE && !catalog_row_get(self->catalog, item.path, &row) &&
        !journal_is_changing(self, item.path)) {
        primary_remove(self, item.path);
        finding_clear(self, 0, item.path);
    }
    if (m->kind == TASK_SET_ASIDE && path_is_unreplicated(item.path))
        extras_set_own_aside(self, item.path);
    standby_add_result(self,
        (struct message_result){ RESULT_TASK, item.row.path, .position = item.row.position });
    item_fini(&item);
}

/* ---- a session ----------------------------------------------------------------------------- */

/* Drop all rows of the session. A change that the journal already has goes on, without a RESULT. */
static void
close_session(struct standby *self)
{
    self->phase = CLOSED;
    fibers_cancel(&self->small);
    fibers_cancel(&self->large);
    downloads_cancel(self->downloads);
    for (self->granted = NULL; self->mirrors; self->granted = NULL)
        mirror_free(self, self->mirrors);
    while (self->retries)
        retry_free(self, self->retries);
    bytes_free(&self->results);
    self->asked = self->stable = self->fetched_bytes = 0;
}

static void
send_follow(struct journal *journal)
{
    struct standby *self = journal->standby;
    struct message_acknowledged known;

    if (self->session == 0 || clock_ms() < self->open_ms || !changes_are_idle(journal) ||
        journal->is_finishing)
        return;
    assert(self->phase == CLOSED && !self->mirrors);
    /* Without a FOLLOW, the node stays a member. So a leader that no node can follow hands over. */
    if (!root_keys_include(journal->conf->keys, self->key_id)) {
        fail(journal,
            &(struct report){ CAUSE_CONFIG,
                "this node lacks the leader's root key; copy the key files, and restart the "
                "node" });
        return;
    }
    self->phase = ASKING;
    known = node_acknowledged(journal);
    standby_post(journal,
        (struct message){ .tag = FOLLOW,
            .follow = { .session = ++self->session,
                .series = catalog_number(journal->catalog, LINEAGE),
                .cursor = catalog_number(journal->catalog, NODE_BASE),
                .term = known.term,
                .seq = known.seq,
                .promotion = catalog_number(journal->catalog, PROMOTION) } },
        NULL);
}

static void
take_feed(struct journal *journal, const struct message_feed *m)
{
    if (m->is_ahead && !journal->node->is_ahead)
        LOG(WARN, "node_ahead", "reason=%s",
            log_quote("the leader lacks acknowledged changes of this node; see " CMD
                      "knarr cluster status" CMD_END));
    journal->standby->feed = *m;
    journal->node->is_ahead = m->is_ahead;
    journal->node->heartbeat_ms = 0;
}

/* Take the leader's past. Remember which of this node's rows must be set aside. */
static void
take_terms(struct journal *journal, const struct message_shared *m, struct view facts)
{
    const uint64_t common_seq = shared_common_seq(journal, facts);

    terms_note_acknowledged(journal->catalog, node_acknowledged(journal));
    shared_take(journal, m, facts);
    if (node_join_term(journal)) {
        catalog_note_number(journal->catalog, NODE_COMMON_SEQ, common_seq);
        catalog_note_number(journal->catalog, NODE_GIVEN_UP_SEQ, journal->newest_seq);
    }
    journal->newest_seq = journal->standby->feed.newest_seq;
}

static void
begin_saving(struct journal *journal, const struct message_shared *m, struct view facts)
{
    struct standby *self = journal->standby;

    take_terms(journal, m, facts);
    downloads_begin(self->downloads, self->key_id != 0);
    self->phase = SAVING;
    self->base = self->feed.cursor;
    catalog_note_number(journal->catalog, NODE_BASE, self->base);
    catalog_note_number(journal->catalog, NODE_TOKEN, self->feed.series);
    catalog_note_bytes(journal->catalog, LEADER_MARKER, bytes_view(&self->marker));
    journal_commit_soon(journal);
    journal->node->heartbeat_ms = 0;
}

static void
take_shared(struct journal *journal, const struct message_shared *m, struct view facts)
{
    struct report report;

    if (node_keys_take(journal, facts, &report) != DONE) {
        fail(journal, &report);
        return;
    }
    if (journal->standby->phase == ASKING)
        begin_saving(journal, m, facts);
    else
        shared_take(journal, m, facts);
    node_keys_note_change(journal, m->worker_keys);
}

static void
add_uncertain(void *standby, const struct catalog_row *row)
{
    if (row->is_uncertain)
        add_retry(standby, row->path, 0, 0);
}

/*
 * A recall has no row. So an earlier leader may have content that the present leader has released.
 */
static void
add_recalled(void *standby, const struct catalog_redirected *file)
{
    if (!file->is_released && file->holders.length > 0 && !retry_at(standby, file->path))
        add_retry(standby, file->path, 0, 0);
}

static void
open_session(struct journal *journal)
{
    struct standby *self = journal->standby;
    struct catalog_finding finding = { .path = "" };
    struct catalog_row row;

    assert(self->phase == SAVING);
    self->phase = OPEN;
    self->own = self->base;
    self->own_end = catalog_head(journal->catalog);
    self->reported = self->read = (struct message_progress){ .session = self->session,
        .state = PLACE_OPEN,
        .cursor = self->base };
    send_progress(journal);
    catalog_rows_incomplete(journal->catalog, "", INT64_MAX, add_uncertain, self);
    while (catalog_finding_next(journal->catalog, 0, &finding))
        if (finding.kind == FINDING_ASIDE || finding.kind == FINDING_UNREPLICATED)
            standby_note_aside(journal, finding.path, finding.size);
        else if (catalog_row_get(journal->catalog, finding.path, &row) && !row.is_uncertain)
            add_retry(self, finding.path, row.position, ATTEMPTS);
    catalog_redirected_files(journal->catalog, OPEN_REDIRECTED, 0, INT64_MAX, add_recalled, self);
}

void
standby_committed(struct journal *journal)
{
    struct standby *self = journal->standby;

    if (self->phase == SAVING)
        open_session(journal);
    self->reported.saved = self->base;
}

static void
take_assign(struct journal *journal, const struct message_assign *m)
{
    struct standby *self = journal->standby;

    close_session(self);
    host_post(journal->host, "reader", &(struct message){ .tag = SCAN }, NULL); /* ends a scan */
    self->session = m->session;
    self->key_id = m->key;
    self->marker.length = 0;
    bytes_add(&self->marker, m->marker);
    if (m->session == 0) /* the next leader may have other rows */
        self->open_ms = 0;
}

/*
 * Take a message of the leader. All messages but ASSIGN and PIECE have their session in the same
 * field.
 */
void
on_leader_message(void *arg, struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);
    struct journal *journal = arg;
    struct standby *self = journal->standby;
    struct body *body = envelope_body(envelope);

    if (m->tag == ASSIGN)
        take_assign(journal, &m->assign);
    if (m->tag == PIECE || m->tag == OFFER)
        self->fetched_bytes += body_view(body).length;
    if (m->tag == PIECE)
        downloads_take_piece(self->downloads, envelope);
    if (self->phase == CLOSED || m->feed.session != self->session)
        return;
    if (m->tag == FEED)
        take_feed(journal, &m->feed);
    else if (m->tag == SHARED)
        take_shared(journal, &m->shared, body_view(body));
    else if (m->tag == OFFER)
        take_offer(journal, &m->offer, body);
    else if (m->tag == OFFERED)
        take_offered(journal, &m->offered);
    else if (m->tag == COPY_STAGE)
        downloads_take_request(self->downloads, &m->copy_stage, body);
    else if (m->tag == TASK)
        take_task(journal, &m->task);
    else if (m->tag == SCAN)
        host_post(journal->host, "reader", m, NULL);
}

/*
 * Return true if the oldest row, or a download, has made no progress on the disk for a long time.
 */
static bool
is_stuck(const struct standby *self)
{
    const uint64_t since_ms = clock_ms() > STUCK_MS ? clock_ms() - STUCK_MS : 0;

    return (self->mirrors && self->mirrors->moved_ms > 0 && self->mirrors->moved_ms <= since_ms) ||
        downloads_hang(self->downloads, since_ms);
}

void
standby_work(struct journal *journal, bool is_heartbeat)
{
    struct standby *self = journal->standby;

    if (self->phase == CLOSED) {
        close_session(self);
        send_follow(journal);
    }
    if (self->is_full)
        partials_sweep(&journal->node->partials, primary_place(journal, NULL),
            (struct sweep_facts){ .is_place_full = true });
    self->is_full = false;
    if (self->phase != OPEN)
        return;
    downloads_work(self->downloads);
    if (self->asked == 0)
        ask_again(journal);
    if ((advance(self) || self->results.length > 0 || is_heartbeat) && !is_stuck(self))
        send_progress(journal);
    if (is_heartbeat)
        advance_base(journal);
    if (self->obstacles > 0 && self->asked == 0)
        host_wake_at(journal->host, self->ask_ms);
    if (self->granted || self->small.woken || self->small.paused || self->large.woken ||
        self->large.paused)
        host_wake_at(journal->host, 0);
}

uint64_t
standby_open_session(const struct standby *self)
{
    return self->phase == OPEN ? self->session : 0;
}

struct standby *
standby_new(struct journal *journal)
{
    struct standby *self = memory_new(sizeof *self);

    self->locks = path_locks_new();
    self->downloads = downloads_new(journal);
    self->small = (struct fibers){ .owner = journal, .limit = SMALL_JOBS };
    self->large = (struct fibers){ .owner = journal, .limit = LARGE_JOBS };
    return self;
}

void
standby_free(struct standby **self)
{
    if (!*self)
        return;
    close_session(*self);
    downloads_free(&(*self)->downloads);
    path_locks_free(&(*self)->locks);
    bytes_free(&(*self)->marker);
    free(*self);
    *self = NULL;
}

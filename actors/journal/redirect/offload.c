/*
 * offload - how the content of a redirected file leaves the primary, and comes back.
 *
 *     PUT        the file is on the primary, and its row has a content id
 *       │
 *     RESULT     a target has stored the content under that id, and has read and hashed its copy
 *       │
 *     VERIFY     if the primary's bytes have another hash, they are set aside
 *       │
 *     lock       RELEASE_FILE: the router waits until no client changes the file
 *       │
 *     RELEASE    is logged like any change; the primary removes the content
 *       │
 *     RECALL     a change needs the file: the content comes back, and leaves again
 *                  if the file stays unchanged
 *
 * If a target fails, the file merely stays on the primary and takes up space there. A target that
 * comes late gets the content from the first holder. decide_offload() chooses each file's next
 * step.
 *
 * The catalog knows which files are open, that is, unfinished. What we keep in memory need not
 * survive a crash, because every step can be repeated.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/rows/findings.h"
#include "actors/policy/rules.h"
#include "base/clock.h"

enum {
    BACKOFF_MIN_MS = 20, /* between two checks of the open files, unless an event comes */
    BACKOFF_MAX_MS = 5000,
    ASK_AGAIN_MS = 10000, /* the router may drop a request without an answer */
    CLEAR_AGAIN_MS = 5000,
    LOCKED_MS = 2000,     /* if the router takes this long, a client holds the lock */
    STALLED_FAILURES = 3, /* of one path, since a busy bucket fails now and then */
};

/*
 * Ask the router to lock a file's path for a release or a recall, unless we have just asked. If we
 * asked every time:
 *
 *     1. A file has left its rule. Each of its holders, and each later check, leads to a request.
 *     2. The first request recalls the file. The others take the path's lock for nothing.
 *     3. A client that wants to write the file has to wait behind all of them.
 *
 * This serves invariant 5.
 * Test: a_second_holder_does_not_repeat_the_recall, in offload_test.c.
 */
static void
ask_router(struct journal *self, uint64_t content_id, const struct message *request)
{
    if (offload_task_find(self, content_id))
        return;
    offload_task_new(self, ASKED, content_id, "")->until_ms = clock_ms() + ASK_AGAIN_MS;
    host_post(self->host, "router", request, NULL);
}

static void
ask_for_release(struct journal *self, const char *path, uint64_t content_id)
{
    ask_router(self, content_id,
        &(struct message){ .tag = RELEASE_FILE,
            .release_file = { .path = view_of(path), .content_id = content_id } });
}

static void
ask_for_recall(struct journal *self, const char *path, uint64_t content_id)
{
    ask_router(self, content_id,
        &(struct message){ .tag = REWRITE_FILE, .rewrite_file.path = view_of(path) });
}

/*
 * Begin a release by hashing the primary's file. Size and time are not enough:
 *
 *     1. A target copies the file, and confirms its hash.
 *     2. Another program edits the file on the primary, and keeps its size and time.
 *     3. We release the file, and so destroy bytes that exist nowhere else.
 *
 * The check sets such bytes aside instead.
 *
 * This serves invariant 1.
 * Test: the_primary_releases_a_file_only_after_both_copies_are_verified, in catalog_story.py.
 */
static void
release(struct journal *self, const struct catalog_redirected *redirected)
{
    if (!offload_task_find(self, redirected->content_id) &&
        !offload_task_is_under_way(self, RELEASING, redirected->content_id) &&
        !journal_is_changing(self, redirected->path))
        offload_task_verify(self, RELEASING, redirected->path, redirected->content_id);
}

/* Recall a file that no rule redirects any more, provided that one of its holders is reachable. */
static void
bring_back(struct journal *self, const struct catalog_redirected *redirected, uint64_t holders)
{
    if (self->redirects->recalls >= RECALLS_MAX ||
        offload_task_is_under_way(self, RECALLING, redirected->content_id))
        return;
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((holders >> b & 1) && feed_of(self, b)->session.is_open)
            ask_for_recall(self, redirected->path, redirected->content_id);
}

/* Offer the row again, so that these backups hash their copies. */
static void
ask_to_hash(struct journal *self, const char *path, uint64_t backups)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((backups >> b & 1) && holders_may_ask(self, b))
            feed_check(self, b, path);
}

/* Take the next step for an open file. */
static void
consider(struct journal *self, struct catalog_redirected *file)
{
    const struct offload_facts facts = holders_facts(self, file);
    const bool may_start = HASH_COUNT(self->redirects->tasks) < TASKS_MAX;

    if (facts.has_hash)
        ask_to_hash(self, file->path, facts.applied & ~facts.holders);
    switch (decide_offload(facts)) {
    case OFFLOAD_WAIT: break;
    case OFFLOAD_HASH: ask_to_hash(self, file->path, facts.applied); break;
    case OFFLOAD_RELEASE:
        if (may_start)
            release(self, file);
        break;
    case OFFLOAD_RECALL:
        if (may_start)
            bring_back(self, file, facts.holders);
        break;
    case OFFLOAD_DROP_FORMER:
    case OFFLOAD_FORGET: holders_drop_soon(self, file->content_id); break;
    case OFFLOAD_CLOSE:
        file->is_open = file->is_moved = false;
        redirected_put(self, file);
        break;
    }
}

/* Process one batch of open files, and return true if more may follow. */
static bool
consider_some(struct journal *self)
{
    struct redirected_copy copy;

    for (int i = 0; i < BATCH; i++) {
        if (!redirected_next(self, OPEN_REDIRECTED, self->redirects->after, &copy)) {
            self->redirects->after = 0;
            return false;
        }
        self->redirects->after = copy.file.content_id;
        consider(self, &copy.file);
    }
    return true;
}

/* ---- results and scheduling ----------------------------------------------------------------- */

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
        feed_log_failure(self, (unsigned) task->place - 1, m->outcome, m->reason);
    switch (task->kind) {
    case RECALLING: recall_ended(self, task, m); break;
    case CHECKING: config_apply_checked(self, task, m); break;
    case CLEARING_PATH:
        if (m->outcome == RETRY) {
            task->until_ms = clock_ms() + CLEAR_AGAIN_MS;
            return true;
        }
        break;
    case VERIFYING: config_apply_verified(self, task, m); break;
    case RELEASING: /* the router notices a file that is gone or replaced */
        if (m->outcome == DONE || is_gone_or_other(m->cause))
            ask_for_release(self, task->path, task->content_id);
        break;
    case PRUNING:
        if (m->outcome == DONE)
            finding_clear_pruned(self, (unsigned) task->place, task->path);
        break;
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
    has_more = !self->standby && consider_some(self);
    has_more |= holders_search(self);
    has_more |= stray_files_work(self);
    redirects->backoff_ms = redirects->backoff_ms ? 2 * redirects->backoff_ms : BACKOFF_MIN_MS;
    if (redirects->backoff_ms > BACKOFF_MAX_MS)
        redirects->backoff_ms = BACKOFF_MAX_MS;
    redirects->due_ms = clock_ms() + (has_more ? 1 : redirects->backoff_ms);
    return redirects->due_ms;
}

/* ---- the space that releases will free ------------------------------------------------------ */

struct content_search {
    struct journal *journal;
    uint64_t after; /* a content id */
    uint64_t bytes;
    struct report *obstacle;
};

/* Return the reason why the backup cannot take the file at present, or NULL if it can. */
static const char *
find_obstacle(struct journal *self, unsigned b, const char *path)
{
    struct catalog_failed failed;

    if (limits_is_paused(self, b))
        return "the backup is paused";
    if (self->leader && leader_is_alone(self))
        return "only the leader has all changes";
    if (catalog_failed_get(self->catalog, self->ids[b], path, &failed) &&
        (failed.is_refused || failed.failures >= STALLED_FAILURES))
        return failed.reason;
    return feed_down_reason(self, b);
}

/*
 * Return true if the file's release seems to be waiting for a client's lock. We must not count on
 * the space of such a file:
 *
 *     1. A client locks the path to change the file, and waits for space on the full disk.
 *     2. The release that would free this space waits for the same lock.
 *     3. We keep telling the client that space is coming, and neither of them gets any further.
 *
 * This serves invariant 5.
 * Test: a_write_does_not_wait_for_the_release_that_it_blocks, in offload_test.c.
 */
static bool
is_locked(struct journal *self, uint64_t content_id)
{
    const struct offload_task *task = offload_task_find(self, content_id);
    uint64_t asked_ms;

    if (!task)
        return false;
    asked_ms = task->until_ms - ASK_AGAIN_MS;
    return clock_ms() >= asked_ms + LOCKED_MS;
}

static void
search_content(void *context, const struct catalog_redirected *file)
{
    struct content_search *search = context;
    struct journal *self = search->journal;
    const uint64_t targets =
        file->is_released ? 0 : rules_redirect_targets(self->conf, file->path, file->size);

    search->after = file->content_id;
    if (is_locked(self, file->content_id))
        return;
    for (unsigned b = 0; b < self->backup_count; b++) {
        const char *obstacle;

        if (!(targets >> b & 1))
            continue;
        obstacle = find_obstacle(self, b, file->path);
        if (!obstacle) {
            search->bytes += MAX(file->size, 1);
            return;
        }
        report_set(search->obstacle, RETRY, CAUSE_NO_SPACE,
            "Redirected files wait for backup '%s': %s", self->backups[b].name, obstacle);
    }
}

uint64_t
offload_leaving_bytes(struct journal *self, uint64_t enough_bytes, struct report *obstacle)
{
    enum { PAGE_ROWS = 64 };
    struct content_search search = { self, .obstacle = obstacle };

    *obstacle = (struct report){ .cause = CAUSE_NONE };
    while (search.bytes < enough_bytes &&
        catalog_redirected_files(self->catalog, OPEN_REDIRECTED, search.after, PAGE_ROWS,
            search_content, &search) == PAGE_ROWS)
        ;
    return search.bytes;
}

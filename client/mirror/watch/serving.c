/*
 * serving - reads pieces of the folder's files for the server, whose primary has only placeholders of
 * them (base/placeholder.h). The server's side is actors/router/serving.c.
 *
 * A few threads do this, each with a connection of its own, so it goes on while the watcher waits for
 * the server, and one slow file delays no other.
 *
 * The watcher may read more than the server's user, so it trusts no question. It serves only a regular
 * file that it would upload itself, and only with the very size and time that the server names.
 */
#include "client/mirror/watch/watcher.h"

#include "base/memory.h"
#include "base/system/nofollow.h"
#include "base/system/thread.h"
#include "client/news.h"
#include "client/session.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/param.h>
#include <unistd.h>

enum { THREADS = 4, RECONNECT_MS = 200, IDLE_MS = 60000 };

struct serving {
    const struct watcher *watcher; /* only for what never changes while it runs */
    struct wakeup *stop;
    atomic_bool is_stopping;
    struct thread *threads[THREADS];
    struct mutex lock;
    struct watch_job *left_out; /* a copy of the watcher's, under the lock */
};

/* One thread. */
struct servant {
    struct serving *serving;
    struct knarr *knarr;
    struct copy_plan plan;
    uint64_t ticket; /* of the question that the next SERVE answers; or 0 */
    enum outcome outcome;
    struct report report;
    struct bytes piece;
};

/* ---- one question ---------------------------------------------------------------------------- */

static bool
is_left_out(const void *context, const char *path)
{
    struct serving *self = (struct serving *) context;
    bool is_covered;

    mutex_lock(&self->lock);
    is_covered = job_covering(self->left_out, path);
    mutex_unlock(&self->lock);
    return is_covered;
}

static bool
is_wanted(const struct stat *found, const struct message_fetch *m)
{
    return (uint64_t) found->st_size == m->size && local_mtime_ns(found) == m->mtime_ns;
}

/* The same answer for all, so that the server learns nothing about a file that it may not have. */
static enum outcome
refuse(struct report *report)
{
    return report_set(report, RETRY, CAUSE_CONFLICT, "the folder's file has changed, or is gone");
}

/* We check the entry that we have opened, since another one may have its name by now. */
static enum outcome
read_open(struct servant *self, int fd, char *path, const struct message_fetch *m)
{
    const size_t length = (size_t) MIN(m->length, m->size - MIN(m->size, m->offset));
    struct stat found;
    ssize_t got;

    if (fstat(fd, &found) != 0 || !is_wanted(&found, m) ||
        own_secrets_have(&self->plan.secrets, self->plan.top_fd, path, &found))
        return refuse(&self->report);
    got = pread(fd, bytes_more(&self->piece, length + 1), length, (off_t) m->offset);
    if (got < 0)
        return report_errno(&self->report, errno, "the folder's file cannot be read");
    if ((size_t) got != length || fstat(fd, &found) != 0 || !is_wanted(&found, m))
        return refuse(&self->report);
    self->piece.length = length;
    return DONE;
}

static enum outcome
read_piece(struct servant *self, char *path, const struct message_fetch *m)
{
    struct copy_plan *plan = &self->plan;
    struct copy_item item = { .path = path };
    enum outcome outcome;
    int fd;

    if (own_secrets_are_outdated(&plan->secrets))
        own_secrets_read(&plan->secrets, plan->frontend->conf_file);
    plan->has_failed = false;
    if (strlen(path) != m->path.length || m->length > CHUNK_BYTES_MAX || m->offset > m->size ||
        !watch_may_read(plan, path, false) || !copy_stat_local(plan, &item) ||
        copy_ignores(plan, &item) || local_is_temporary(local_name(path)) || plan->has_failed)
        return refuse(&self->report);
    fd = nofollow_open_file(plan->top_fd, path);
    if (fd < 0)
        return errno == EIO ? report_errno(&self->report, errno, "the folder's file cannot be read")
                            : refuse(&self->report);
    outcome = read_open(self, fd, path, m);
    close(fd);
    return outcome;
}

/* The top is open only meanwhile, because an open directory would prevent an unmount. */
static void
answer(struct servant *self, const struct message_fetch *m)
{
    char *path = view_dup(m->path);

    self->ticket = m->ticket;
    self->plan.top_fd = nofollow_open_absolute(self->plan.directory);
    self->outcome = self->plan.top_fd >= 0
        ? read_piece(self, path, m)
        : report_set(&self->report, RETRY, CAUSE_NETWORK, "the folder is not there");
    copy_plan_close_top(&self->plan);
    free(path);
}

/* ---- the connection -------------------------------------------------------------------------- */

static bool
send_answer(struct servant *self, uint64_t *id, struct report *report)
{
    const bool has_failed = self->ticket != 0 && self->outcome != DONE;
    struct message serve = { .tag = SERVE,
        .serve = { .uri = view_of(self->plan.uri),
            .ticket = self->ticket,
            .outcome = has_failed ? RETRY : DONE,
            .cause = has_failed ? self->report.cause : CAUSE_NONE,
            .reason = view_of(has_failed ? self->report.text : "") } };
    struct body body;

    self->ticket = 0;
    body_take(&body, &self->piece);
    if (session_open(self->knarr, report) != DONE) {
        body_clear(&body);
        return false;
    }
    *id = serve.serve.id = session_id(self->knarr);
    return session_send_message(self->knarr, &serve, &body, report) == DONE;
}

/* Wait for the answer to a SERVE, for as long as it takes. NULL: a stop, or a lost connection. */
static struct envelope *
await_page(struct servant *self, uint64_t id, struct report *report)
{
    struct pollfd stop = { wakeup_fd(self->serving->stop), POLLIN, 0 };
    struct envelope *envelope = NULL;

    while (session_peek(self->knarr, (struct span){ id, id }, &envelope, report) == DONE &&
        !envelope && self->knarr->socket && !self->knarr->is_lost && !self->knarr->is_leaving &&
        !self->serving->is_stopping)
        news_await(self->knarr, &stop, 1, IDLE_MS);
    return envelope;
}

/* Send the last answer, and read the piece for the next question. False: connect again. */
static bool
serve_once(struct servant *self)
{
    struct report ignored;
    uint64_t id;
    struct envelope *page =
        send_answer(self, &id, &ignored) ? await_page(self, id, &ignored) : NULL;
    const bool goes_on = page && envelope_message(page)->tag == PAGE;
    struct view body = goes_on ? body_view(envelope_body(page)) : view_of("");
    struct message question;

    if (body.length > 0 && message_next(&body, &question) && question.tag == FETCH)
        answer(self, &question.fetch);
    envelope_close(&page);
    return goes_on;
}

static void
run_servant(void *context)
{
    struct serving *serving = context;
    const struct watcher *watcher = serving->watcher;
    struct servant self = { serving,
        .plan = { .frontend = watcher->plan.frontend,
            .directory = watcher->top,
            .uri = watcher->plan.uri,
            .excludes = watcher->plan.excludes,
            .is_left_out = is_left_out,
            .context = serving,
            .is_upload = true,
            .keeps_errors = true,
            .top_fd = -1 } };
    struct report ignored;

    own_secrets_read(&self.plan.secrets, self.plan.frontend->conf_file);
    while (!serving->is_stopping) {
        self.knarr = watcher->args->connect(&ignored);
        if (self.knarr)
            folder_become_watcher(self.knarr);
        while (self.knarr && serve_once(&self))
            ;
        knarr_close(&self.knarr);
        poll(&(struct pollfd){ wakeup_fd(serving->stop), POLLIN, 0 }, 1, RECONNECT_MS);
    }
    bytes_free(&self.piece);
    copy_plan_fini(&self.plan);
}

/* ---- for the watcher's thread ---------------------------------------------------------------- */

void
serving_follow(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    if (!self)
        return;
    mutex_lock(&self->lock);
    jobs_clear(&self->left_out);
    for (const struct watch_job *job = watcher->left_out; job; job = job->hh.next)
        job_add(&self->left_out, job->path);
    mutex_unlock(&self->lock);
}

void
serving_start(struct watcher *watcher)
{
    struct wakeup *stop = watcher->serving ? NULL : wakeup_new();
    struct serving *self;

    if (!stop)
        return;
    self = watcher->serving = memory_new(sizeof *self);
    *self = (struct serving){ watcher, stop, .left_out = NULL };
    mutex_init(&self->lock);
    serving_follow(watcher);
    for (size_t i = 0; i < THREADS; i++)
        self->threads[i] = thread_start(run_servant, self);
}

void
serving_stop(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    if (!self)
        return;
    self->is_stopping = true;
    wakeup_set(self->stop);
    for (size_t i = 0; i < THREADS; i++)
        if (self->threads[i])
            thread_join(&self->threads[i]);
    jobs_clear(&self->left_out);
    wakeup_free(&self->stop);
    free(self);
    watcher->serving = NULL;
}

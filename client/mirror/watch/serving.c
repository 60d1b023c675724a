/*
 * serving - reads pieces of the folder's files for the server, whose primary has only placeholders of
 * them (base/placeholder.h). The server's side is actors/router/serving.c.
 *
 * A few threads do this, each with a connection of its own, so it goes on while the watcher waits for
 * the server, and one slow file delays no other. A thread can hang in a read and outlive the watcher,
 * so it uses nothing but struct serving.
 *
 * The watcher may read more than the server's user, so it trusts no question. It serves only a regular
 * file that it would upload itself, and only with the very size and time that the server names. Only
 * the watcher's own thread can tell whether a mount or a snapshot belongs to the copy. So we serve
 * nothing from a file system until that thread has listed a directory there.
 */
#include "client/mirror/watch/watcher.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "base/system/thread.h"
#include "client/news.h"
#include "client/session.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/param.h>
#include <unistd.h>

enum { THREADS = 4, STOP_MS = 1000 };

struct serving {
    /* These never change. */
    char *top, *uri, **excludes;
    struct frontend frontend;
    struct knarr *model; /* for the connections; is never opened */
    struct wakeup *stop;
    struct condition *has_changed;

    struct thread *threads[THREADS]; /* only for the watcher's thread, like the next field */
    size_t thread_count;
    atomic_bool is_stopping;

    struct mutex lock;          /* for all the rest */
    size_t running;             /* threads */
    uint64_t answers;           /* of the server to the watcher's reports */
    struct watch_job *left_out; /* a copy of the watcher's */
    struct bytes devices;       /* of uint64_t: the file systems that belong to the copy */
    struct bytes withheld;      /* of uint64_t: the stamps of altered files */
    struct watch_job *misses;
    struct wakeup *wakeup; /* the watcher's, until the stop */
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

/* ---- what the threads share ------------------------------------------------------------------ */

static bool
set_has(struct serving *self, const struct bytes *set, uint64_t number)
{
    bool is_found = false;

    mutex_lock(&self->lock);
    for (size_t at = 0; at < set->length && !is_found; at += sizeof number)
        is_found = memcmp(set->at + at, &number, sizeof number) == 0;
    mutex_unlock(&self->lock);
    return is_found;
}

static void
set_add(struct serving *self, struct bytes *set, uint64_t number)
{
    if (set_has(self, set, number))
        return;
    mutex_lock(&self->lock);
    bytes_add(set, (struct view){ (const char *) &number, sizeof number });
    mutex_unlock(&self->lock);
}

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

static void
note_miss(struct serving *self, const char *path, const struct message_fetch *m)
{
    mutex_lock(&self->lock);
    if (!self->is_stopping && HASH_COUNT(self->misses) < JOBS_MAX) {
        struct watch_job *miss = job_add(&self->misses, path);

        miss->was_being_read |= m->offset > 0;
        miss->stamp = m->mtime_ns;
        wakeup_set(self->wakeup);
    }
    mutex_unlock(&self->lock);
}

/* ---- one question ---------------------------------------------------------------------------- */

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

static bool
is_admitted(struct servant *self, const char *directory)
{
    struct stat found;

    return nofollow_stat(self->plan.top_fd, directory, &found) &&
        set_has(self->serving, &self->serving->devices, found.st_dev);
}

/* Return true if the watcher would upload the entry. Call watch_may_read() first. */
static bool
would_upload(struct servant *self, char *path)
{
    struct copy_plan *plan = &self->plan;
    struct copy_item item = { .path = path };
    const char *name = local_name(path);
    char *parent = memory_copy(path, name > path ? (size_t) (name - path) - 1 : 0);
    const bool would =
        is_admitted(self, parent) && copy_stat_local(plan, &item) && !copy_ignores(plan, &item);

    free(parent);
    return would && !plan->has_failed;
}

/* We check the entry that we have opened, since another one may have its name by now. */
static enum outcome
read_open(struct servant *self, int fd, const char *path, const struct message_fetch *m)
{
    const size_t length = (size_t) MIN(m->length, m->size - m->offset);
    struct stat found;
    ssize_t got = 0;

    if (fstat(fd, &found) != 0 ||
        own_secrets_have(&self->plan.secrets, self->plan.top_fd, path, &found))
        return refuse(&self->report);
    if (set_has(self->serving, &self->serving->withheld, local_stamp(&found)))
        return report_set(&self->report, RETRY, CAUSE_CONFLICT,
            "the folder's file has other bytes than knarr has recorded");
    if (is_wanted(&found, m))
        got = disk_read_all(fd, bytes_more(&self->piece, length + 1), length, (off_t) m->offset);
    if (got < 0)
        return report_errno(&self->report, errno, "the folder's file cannot be read");
    if (fstat(fd, &found) == 0 && is_wanted(&found, m) && (size_t) got == length) {
        self->piece.length = length;
        return DONE;
    }
    note_miss(self->serving, path, m);
    return refuse(&self->report);
}

static enum outcome
read_piece(struct servant *self, char *path, const struct message_fetch *m)
{
    struct copy_plan *plan = &self->plan;
    enum outcome outcome;
    int fd;

    if (own_secrets_are_outdated(&plan->secrets) || !plan->secrets.list)
        own_secrets_read(&plan->secrets, plan->frontend->conf_file);
    plan->has_failed = false;
    if (strlen(path) != m->path.length || m->length > CHUNK_BYTES_MAX || m->offset > m->size ||
        !watch_may_read(plan, path, false) || !would_upload(self, path))
        return refuse(&self->report);
    fd = nofollow_open_file(plan->top_fd, path);
    if (fd < 0 && (errno == EIO || errno == EACCES))
        return report_errno(&self->report, errno, "the folder's file cannot be read");
    if (fd < 0)
        return refuse(&self->report);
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
    self->outcome = self->plan.top_fd >= 0 && is_admitted(self, "")
        ? read_piece(self, path, m)
        : report_set(&self->report, RETRY, CAUSE_NETWORK, "the folder is not there");
    if (self->outcome != DONE)
        bytes_free(&self->piece);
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
        news_await(self->knarr, &stop, 1, -1);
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

/*
 * Wait until the server has answered another report, so that only the watcher's thread polls a server
 * that is away. False: a stop.
 */
static bool
await_server(struct serving *self, uint64_t *answers)
{
    mutex_lock(&self->lock);
    while (self->answers == *answers && !self->is_stopping)
        condition_wait(self->has_changed, &self->lock, NO_DEADLINE);
    *answers = self->answers;
    mutex_unlock(&self->lock);
    return !self->is_stopping;
}

static void
run_servant(void *context)
{
    struct serving *serving = context;
    struct servant self = { serving,
        .plan = { .frontend = &serving->frontend,
            .directory = serving->top,
            .uri = serving->uri,
            .excludes = serving->excludes,
            .is_left_out = is_left_out,
            .context = serving,
            .is_upload = true,
            .keeps_errors = true,
            .top_fd = -1 } };
    struct report ignored;

    for (uint64_t answers = 0; await_server(serving, &answers); self.ticket = 0) {
        self.knarr = session_duplicate(serving->model);
        if (self.knarr->context && session_open(self.knarr, &ignored) == DONE)
            while (!serving->is_stopping && serve_once(&self))
                ;
        knarr_close(&self.knarr);
        bytes_free(&self.piece);
    }
    copy_plan_fini(&self.plan);
    mutex_lock(&serving->lock);
    serving->running--;
    condition_wake(serving->has_changed);
    mutex_unlock(&serving->lock);
}

/* ---- for the watcher's thread ---------------------------------------------------------------- */

/* The watcher's own thread tells the user what it leaves out. */
static void
ignore_notice(void *context, const char *sentence)
{
    (void) context;
    (void) sentence;
}

bool
serving_open(struct watcher *watcher)
{
    const char *conf_file = watcher->plan.frontend->conf_file;
    struct wakeup *stop = wakeup_new();
    struct serving *self;

    if (!stop)
        return false;
    self = watcher->serving = memory_new(sizeof *self);
    *self = (struct serving){ .top = memory_print("%s", watcher->top),
        .uri = memory_print("%s", watcher->plan.uri),
        .frontend = { .conf_file = conf_file, .on_notice = ignore_notice },
        .model = session_duplicate(watcher->plan.knarr),
        .stop = stop,
        .has_changed = condition_new(),
        .wakeup = watcher->wakeup };
    for (char *const *pattern = watcher->plan.excludes; pattern && *pattern; pattern++)
        patterns_add(&self->excludes, *pattern);
    mutex_init(&self->lock);
    return true;
}

void
serving_start(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    while (self->thread_count < THREADS) {
        self->threads[self->thread_count] = thread_start(run_servant, self);
        if (!self->threads[self->thread_count])
            return;
        self->thread_count++;
        mutex_lock(&self->lock);
        self->running++;
        mutex_unlock(&self->lock);
    }
}

bool
serving_has_started(const struct watcher *watcher)
{
    return watcher->serving->thread_count > 0;
}

void
serving_resume(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    mutex_lock(&self->lock);
    self->answers++;
    condition_wake(self->has_changed);
    mutex_unlock(&self->lock);
}

void
serving_follow(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    mutex_lock(&self->lock);
    jobs_clear(&self->left_out);
    for (const struct watch_job *job = watcher->left_out; job; job = job->hh.next)
        job_add(&self->left_out, job->path);
    mutex_unlock(&self->lock);
}

void
serving_admit(struct watcher *watcher, const char *directory)
{
    struct stat found;

    if (!watcher->is_unplugged && nofollow_stat(watcher->plan.top_fd, directory, &found))
        set_add(watcher->serving, &watcher->serving->devices, found.st_dev);
}

void
serving_withhold(struct watcher *watcher, uint64_t stamp)
{
    set_add(watcher->serving, &watcher->serving->withheld, stamp);
}

struct watch_job *
serving_take_misses(struct watcher *watcher)
{
    struct serving *self = watcher->serving;
    struct watch_job *misses;

    mutex_lock(&self->lock);
    misses = self->misses;
    self->misses = NULL;
    mutex_unlock(&self->lock);
    return misses;
}

/* False: a thread hangs. */
static bool
stop_threads(struct serving *self)
{
    const uint64_t until_ms = clock_ms() + STOP_MS;
    bool have_ended;

    mutex_lock(&self->lock);
    self->is_stopping = true;
    wakeup_set(self->stop);
    condition_wake(self->has_changed);
    while (self->running > 0 && clock_ms() < until_ms)
        condition_wait(self->has_changed, &self->lock, until_ms);
    have_ended = self->running == 0;
    mutex_unlock(&self->lock);
    return have_ended;
}

/* A thread that hangs keeps its struct until the process ends. */
void
serving_close(struct watcher *watcher)
{
    struct serving *self = watcher->serving;

    watcher->serving = NULL;
    if (!self || !stop_threads(self))
        return;
    for (size_t i = 0; i < self->thread_count; i++)
        thread_join(&self->threads[i]);
    jobs_clear(&self->left_out);
    jobs_clear(&self->misses);
    bytes_free(&self->devices);
    bytes_free(&self->withheld);
    condition_free(&self->has_changed);
    wakeup_free(&self->stop);
    knarr_close(&self->model);
    for (char **pattern = self->excludes; pattern && *pattern; pattern++)
        free(*pattern);
    free(self->excludes);
    free(self->top);
    free(self->uri);
    free(self);
}

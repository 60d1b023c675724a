/*
 * serving - passes the reader's questions for a folder's files to its watcher, and the bytes back.
 *
 *     the reader ──FETCH──▶ router ──PAGE with the FETCH──▶ the watcher
 *                ◀─SERVE───        ◀──the next SERVE───────
 *
 * The server never connects to a watcher, and the watcher listens nowhere. It keeps a few connections,
 * each with one SERVE that waits here until there is a question. The next SERVE brings the answer.
 *
 * Any client can claim to be a watcher, so the bytes prove nothing until their hash is checked.
 */

#include "actors/router/router_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "transport/folder.h"

#include <utlist.h>

enum { STALL_MS = 2000, REVIEW_MS = 250 };

struct question {
    struct question *prev, *next;
    struct message_fetch fetch; /* ask() sets its path */
    uint64_t asked_ms;
    char path[];
};

static void
send_to_reader(struct router *self, struct message_serve m, struct body *take_body)
{
    host_post(self->host, "reader", &(struct message){ .tag = SERVE, .serve = m }, take_body);
}

static void
fail(struct router *self, uint64_t ticket, const char *reason)
{
    send_to_reader(self,
        (struct message_serve){ .ticket = ticket,
            .outcome = RETRY,
            .cause = CAUSE_NETWORK,
            .reason = view_of(reason) },
        NULL);
}

static bool
serves(const struct session *session, const char *path)
{
    return session->serving.top && path_is_under(view_of(path), view_of(session->serving.top));
}

/* Answer a SERVE with the question. */
static void
ask(struct request *r, struct question *take_question)
{
    struct serving *serving = &r->session->serving;
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    serving->ticket = take_question->fetch.ticket;
    serving->asked_ms = clock_ms();
    take_question->fetch.path = view_of(take_question->path + strlen(serving->top) + 1);
    message_append(&(struct message){ .tag = FETCH, .fetch = take_question->fetch }, &packed);
    body_take(&body, &packed);
    request_end(r, &(struct message){ .tag = PAGE, .page = { r->id, .count = 1 } }, &body);
    free(take_question);
}

static struct request *
waiting_request(const struct session *session)
{
    for (struct request *r = session->requests; r; r = r->hh_client.next)
        if (r->tag == SERVE)
            return r;
    return NULL;
}

/* What the watcher of a path can do with another question. */
struct prospect {
    struct request *idle; /* or NULL */
    bool is_connected, is_working;
};

static struct prospect
find_watcher(struct router *self, const char *path)
{
    struct prospect prospect = { .idle = NULL };
    struct session *session, *next;

    DL_FOREACH_SAFE2(self->serving, session, next, serving.next)
    {
        if (!serves(session, path) || session_end_if_gone(self, session))
            continue;
        prospect.idle = waiting_request(session);
        if (prospect.idle)
            break;
        prospect.is_connected = true;
        prospect.is_working |= clock_ms() - session->serving.asked_ms < STALL_MS;
    }
    return prospect;
}

/*
 * A question waits only while the watcher makes progress. Each one occupies a job of its backup, so a
 * hanging folder would soon have them all. Test: a_stopped_watcher_delays_no_other_path.
 */
void
on_fetch(void *arg, struct envelope *envelope)
{
    const struct message_fetch *m = &envelope_message(envelope)->fetch;
    struct question *question = memory_new(sizeof *question + m->path.length + 1);
    struct router *self = arg;
    struct prospect prospect;

    *question = (struct question){ .fetch = *m, .asked_ms = clock_ms() };
    memcpy(question->path, m->path.at, m->path.length);
    prospect = find_watcher(self, question->path);
    if (prospect.idle) {
        ask(prospect.idle, question);
    } else if (prospect.is_working) {
        DL_APPEND(self->questions, question);
        host_wake_at(self->host, clock_ms() + REVIEW_MS);
    } else {
        fail(self, m->ticket,
            prospect.is_connected ? "the folder does not answer" : "its watcher is not running");
        free(question);
    }
}

static bool
may_wait(const struct router *self, const struct question *question)
{
    const uint64_t now_ms = clock_ms();
    const struct session *session = self->serving;

    while (session &&
        !(serves(session, question->path) && now_ms - session->serving.asked_ms < STALL_MS))
        session = session->serving.next;
    return session && now_ms - question->asked_ms < FOLDER_FETCH_MS;
}

void
serving_woken(struct router *self)
{
    struct question *question, *next;

    DL_FOREACH_SAFE(self->questions, question, next)
    {
        if (may_wait(self, question))
            continue;
        fail(self, question->fetch.ticket, "the folder does not answer");
        DL_DELETE(self->questions, question);
        free(question);
    }
    if (self->questions)
        host_wake_at(self->host, clock_ms() + REVIEW_MS);
}

static struct question *
take_question(struct router *self, const struct session *session)
{
    struct question *question = self->questions;

    while (question && !serves(session, question->path))
        question = question->next;
    if (question)
        DL_DELETE(self->questions, question);
    return question;
}

/* False: the request is refused and answered. */
static bool
begin_serving(struct request *r)
{
    const struct conf_folder *folder = conf_folder_of(r->router->conf, r->path);
    struct session *session = r->session;
    struct report report;

    if (!session->is_watcher || !folder || strcmp(folder->target, r->path) != 0 ||
        (session->serving.top && strcmp(session->serving.top, r->path) != 0)) {
        report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
            "only the watcher of a folder serves its files, and on each connection only one "
            "folder's");
        request_answer(r, REFUSED, &report);
        return false;
    }
    if (!session->serving.top) {
        session->serving.top = view_dup(view_of(r->path));
        DL_APPEND2(r->router->serving, session, serving.prev, serving.next);
    }
    return true;
}

void
on_serve(void *arg, struct envelope *envelope)
{
    const struct message_serve *m = &envelope_message(envelope)->serve;
    struct request *r = request_new(arg, envelope, m->id);
    struct question *question;

    if (!r || !request_paths(r, m->uri, view_of("")) || !begin_serving(r))
        return;
    if (m->ticket != 0 && m->ticket == r->session->serving.ticket)
        send_to_reader(arg,
            (struct message_serve){ .ticket = m->ticket,
                .outcome = m->outcome,
                .cause = m->cause,
                .reason = m->reason.length < REPORT_TEXT_BYTES ? m->reason : view_of("") },
            envelope_body(envelope));
    r->session->serving.ticket = 0;
    question = take_question(arg, r->session);
    if (question)
        ask(r, question);
}

void
serving_end(struct router *self, struct session *session)
{
    if (!session->serving.top)
        return;
    while (waiting_request(session))
        request_free(waiting_request(session));
    if (session->serving.ticket != 0)
        fail(self, session->serving.ticket, "its watcher has stopped");
    DL_DELETE2(self->serving, session, serving.prev, serving.next);
    free(session->serving.top);
    serving_woken(self);
}

void
on_placeholder_question(void *arg, struct envelope *envelope)
{
    const struct message_ask_placeholder *m = &envelope_message(envelope)->ask_placeholder;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && request_paths(r, m->uri, view_of("")))
        send_journal(r->router,
            &(struct message){ .tag = ASK_PLACEHOLDER,
                .ask_placeholder = { r->number, view_of(r->path) } },
            NULL);
}

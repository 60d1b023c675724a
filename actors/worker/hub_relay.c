/*
 * hub_relay - carries the messages of a backup at a worker.
 *
 * An ASSIGN tells the hub the name for a serial number.
 *
 * A worker may be hostile. So only the messages of a backup pass, and the hub writes the serial
 * number into each message. Without a worker, messages are dropped: the next session begins at the
 * cursor. Only an ACCESS always gets an answer.
 */
#include "actors/worker/hub_internal.h"

#include "actors/backup/backup.h"
#include "base/clock.h"
#include "base/names/shell.h"
#include "transport/marks.h"

#include <sys/param.h>
#include <uthash.h>
#include <utlist.h>

enum { DOWN_REPORT_MS = 2000 };
enum { WORKER_POLL_MS = 250 }; /* while a read or a report may wait for a worker */

struct assignment {
    struct assignment *prev, *next;
    uint64_t backup, session; /* as in the ASSIGN */
    uint64_t report_ms;       /* of the next PROGRESS, while no worker is there */
    char *name;
};

/* An ACCESS without its last answer. */
struct forwarded {
    UT_hash_handle hh;
    uint64_t ticket;
    struct envelope *envelope;
    char *name;
    const struct session *session; /* NULL: waits for a worker */
};

static void
post(struct outlet *outlet, const struct message *message, struct body *take)
{
    message_send(zsock_resolve(outlet->socket), view_of(""), message, take);
}

static void
send_worker(struct hub *self, struct session *session, const struct message *message,
    struct body *take)
{
    struct envelope *plain = marks_remove(&message, &take);

    link_send(&session->link, zsock_resolve(self->workers), &session->peer, message, take);
    envelope_close(&plain);
}

/* ---- reads --------------------------------------------------------------------------------- */

static void
forward(struct hub *self, struct forwarded *access, struct session *session)
{
    struct message message = *envelope_message(access->envelope);

    access->session = session;
    message.access.ticket = access->ticket;
    send_worker(self, session, &message, envelope_body(access->envelope));
}

static void
forwarded_free(struct hub *self, struct forwarded *access)
{
    HASH_DEL(self->accesses, access);
    envelope_close(&access->envelope);
    free(access->name);
    free(access);
}

static void
answer(struct hub *self, struct forwarded *access, struct message_accessed m, struct body *take)
{
    const struct view peer = envelope_peer(access->envelope);
    const struct outlet *asker =
        envelope_message(access->envelope)->access.for_recovery ? &self->recovery : &self->verifier;

    m.backup = envelope_message(access->envelope)->access.backup;
    m.ticket = envelope_message(access->envelope)->access.ticket;
    message_send(zsock_resolve(peer.length > 0 ? self->proxies : asker->socket), peer,
        &(struct message){ .tag = ACCESSED, .accessed = m }, take);
    if (!m.continues)
        forwarded_free(self, access);
}

static void
refuse(struct hub *self, struct forwarded *access, const char *reason)
{
    struct report report;

    report_set(&report, RETRY, CAUSE_NETWORK, "%s: %s", access->name, reason);
    answer(self, access,
        (struct message_accessed){ .outcome = RETRY,
            .cause = report.cause,
            .reason = view_of(report.text) },
        NULL);
}

static void
take_access(struct hub *self, struct envelope **envelope)
{
    struct forwarded *access = memory_new(sizeof *access);

    access->ticket = ++self->ticket;
    access->name = view_dup(envelope_message(*envelope)->access.name);
    access->envelope = *envelope;
    *envelope = NULL;
    HASH_ADD(hh, self->accesses, ticket, sizeof access->ticket, access);
}

/* ---- assignments --------------------------------------------------------------------------- */

static struct assignment *
assignment_of(const struct hub *self, const char *name)
{
    struct assignment *assignment = self->assignments;

    while (assignment && strcmp(assignment->name, name) != 0)
        assignment = assignment->next;
    return assignment;
}

static void
assignment_free(struct hub *self, struct assignment *assignment)
{
    DL_DELETE(self->assignments, assignment);
    free(assignment->name);
    free(assignment);
}

/*
 * Tell the journal that the place is down. An empty reason: a successor may be starting. A refused
 * worker is not absent, so away_days do not excuse it.
 */
static void
report_down(struct hub *self, struct assignment *assignment, const char *reason)
{
    struct report report = { .cause = CAUSE_NONE };

    if (*reason)
        report_set(&report, RETRY, CAUSE_NETWORK, "%s: %s", assignment->name, reason);
    assignment->report_ms = *reason ? clock_ms() + DOWN_REPORT_MS : 0;
    post(&self->journal,
        &(struct message){ .tag = PROGRESS,
            .progress = { .backup = assignment->backup,
                .session = assignment->session,
                .state = hub_history_refusal(self, assignment->name) ? PLACE_CLOSED : PLACE_ABSENT,
                .reason = view_of(report.text) } },
        NULL);
}

/* ---- both directions ----------------------------------------------------------------------- */

void
relay_to_worker(struct hub *self, struct envelope **envelope)
{
    const struct message *message = envelope_message(*envelope);
    const struct message_assign *m = &message->assign;
    struct assignment *assignment;
    struct session *session;

    if (message->tag == ACCESS) {
        take_access(self, envelope);
        return;
    }
    DL_SEARCH_SCALAR(self->assignments, assignment, backup, m->backup);
    if (!assignment && message->tag == ASSIGN) {
        assignment = memory_new(sizeof *assignment);
        *assignment = (struct assignment){ .backup = m->backup, .name = view_dup(m->name) };
        DL_PREPEND(self->assignments, assignment);
    }
    session = assignment ? session_for(self, assignment->name) : NULL;
    if (session && message->tag == ASSIGN)
        session->is_assigned = true;
    if (session && session->is_assigned)
        send_worker(self, session, message, envelope_body(*envelope));
    if (message->tag == ASSIGN && m->session == 0)
        assignment_free(self, assignment);
    else if (message->tag == ASSIGN)
        assignment->session = m->session;
}

/* Return true if a worker may send this message to the journal. Session 0 means the primary. */
static bool
is_for_journal(const struct message *message)
{
    if (message->tag == SCANNED)
        return message->scanned.session > 0;
    return message->tag == FOLLOW || message->tag == PROGRESS || message->tag == RESEND ||
        message->tag == NODE_REPORT || message->tag == STORED_FOLDERS || message->tag == QUESTION;
}

static void
pass_on(struct hub *self, const struct session *session, struct message message, struct body *take)
{
    const struct assignment *assignment =
        session->is_assigned ? assignment_of(self, session->backup) : NULL;
    struct forwarded *access = NULL;

    if (message.tag == ACCESSED)
        HASH_FIND(hh, self->accesses, &message.accessed.ticket, sizeof self->ticket, access);
    if (access && access->session == session)
        answer(self, access, message.accessed, take);
    if (!assignment)
        return;
    message.progress.backup = assignment->backup;
    if (is_for_journal(&message))
        post(&self->journal, &message, take);
    else if (message.tag == PULL || message.tag == VERIFY_COPY)
        post(message.tag == PULL ? &self->reader : &self->verifier, &message, NULL);
}

/*
 * The status offers a remedy's commands as ready to run, so a worker must not choose them. Any other
 * command of a worker stays in the sentence: it is meant for the worker's machine.
 */
static void
restrict_and_pass_on(struct hub *self, const struct session *session, struct envelope *envelope)
{
    char accept[REASON_BYTES], prune[REASON_BYTES], recover[REASON_BYTES];
    char verify[REASON_BYTES], repair[REASON_BYTES];
    const char *const trusted[] = { accept, prune, recover, verify, repair, "knarr recover",
        "knarr status", "knarr verify", "knarr verify --repair",
        "knarr verify --repair --on primary", "knarr key encrypt", NULL };
    const struct message *message = envelope_message(envelope);
    struct body *body = envelope_body(envelope);
    struct envelope *copy;

    snprintf(accept, sizeof accept, "knarr backup accept %s", session->backup);
    snprintf(prune, sizeof prune, "knarr backup prune %s", session->backup);
    snprintf(recover, sizeof recover, "knarr recover --from %s", session->backup);
    snprintf(verify, sizeof verify, "knarr verify --on %.400s", shell_word(session->backup).text);
    snprintf(repair, sizeof repair, "knarr verify --repair --on %.400s",
        shell_word(session->backup).text);
    copy = marks_restrict(&message, &body, trusted);
    pass_on(self, session, *message, body);
    envelope_close(&copy);
}

void
relay_to_server(struct hub *self, struct session *session, struct link_message *incoming)
{
    struct envelope *envelope = link_message_open(incoming);

    if (envelope)
        restrict_and_pass_on(self, session, envelope);
    envelope_close(&envelope);
}

void
relay_end(struct hub *self, const struct session *session, const char *reason)
{
    struct assignment *assignment = assignment_of(self, session->backup);
    struct forwarded *access, *next;

    HASH_ITER(hh, self->accesses, access, next)
    {
        if (access->session == session)
            refuse(self, access, reason);
    }
    if (!assignment)
        return;
    report_down(self, assignment, expects_worker(self, session->backup) ? "" : reason);
    post(&self->reader,
        &(struct message){ .tag = PULL,
            .pull = { .backup = assignment->backup, .kind = PULL_CANCEL } },
        NULL);
}

/*
 * Forward or refuse the waiting ACCESSes, and report backups without a worker. The server's own
 * reads follow the ASSIGN, because the backup must first check its place.
 */
void
relay_tick(struct hub *self)
{
    struct forwarded *access, *next;
    char reason[REASON_BYTES];

    HASH_ITER(hh, self->accesses, access, next)
    {
        struct session *session = access->session ? NULL : session_for(self, access->name);

        if (session &&
            (session->is_assigned || envelope_message(access->envelope)->access.by_command)) {
            forward(self, access, session);
        } else if (!session && !access->session && !expects_worker(self, access->name)) {
            keys_explain(self, access->name, reason);
            refuse(self, access, reason);
        }
    }
    for (struct assignment *a = self->assignments; a; a = a->next)
        if (clock_ms() >= a->report_ms && !session_for(self, a->name) &&
            !expects_worker(self, a->name)) {
            keys_explain(self, a->name, reason);
            report_down(self, a, reason);
        }
}

uint64_t
relay_due_ms(const struct hub *self)
{
    const uint64_t soon_ms = clock_ms() + WORKER_POLL_MS;
    uint64_t due_ms = self->accesses ? soon_ms : UINT64_MAX;

    for (const struct assignment *a = self->assignments; a; a = a->next)
        if (!session_for(self, a->name))
            due_ms = MIN(due_ms, MAX(a->report_ms, soon_ms));
    return due_ms;
}

void
relay_free(struct hub *self)
{
    while (self->accesses)
        forwarded_free(self, self->accesses);
    while (self->assignments)
        assignment_free(self, self->assignments);
}

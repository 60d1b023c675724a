/*
 * Workers: who they are, and how long they are believed to be there.
 */
#include "actors/hub_internal.h"

#include "actors/lease.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <openssl/rand.h>
#include <utlist.h>

enum {
    PROTOCOL = 3,
    BEAT_MS = 1000,
    SILENT_MS = 2500,     /* then another worker may take its place */
    KEPT_MAX = 256 << 20, /* bytes for a worker that says no more what it has heard */
    DEAF_MS = 10000,
    STRAYS_MAX = 100, /* at each tick */
};

struct session *
session_for(const struct hub *self, const char *backup, uint64_t instance)
{
    struct session *session, *found = NULL;

    DL_FOREACH(self->sessions, session)
    {
        if (strcmp(session->backup, backup) != 0 || (instance && session->instance != instance))
            continue;
        if (!found || found->leaves)
            found = session;
    }
    return found;
}

bool
is_vacant(const struct hub *self, const char *backup)
{
    const struct vacancy *vacancy;

    DL_FOREACH(self->vacancies, vacancy)
    {
        if (strcmp(vacancy->backup, backup) == 0)
            return true;
    }
    return clock_ms() < self->all_vacant_until_ms;
}

static void
add_vacancy(struct hub *self, const char *backup)
{
    struct vacancy *vacancy = memory_new(sizeof *vacancy + strlen(backup) + 1);

    memcpy(vacancy->backup, backup, strlen(backup));
    vacancy->until_ms = clock_ms() + VACANT_MS;
    DL_APPEND(self->vacancies, vacancy);
}

static void
vacancy_free(struct hub *self, struct vacancy *vacancy)
{
    DL_DELETE(self->vacancies, vacancy);
    free(vacancy);
}

static void
session_free(struct hub *self, struct session *session)
{
    DL_DELETE(self->sessions, session);
    link_end(&session->link);
    body_clear(&session->peer);
    free(session->backup);
    free(session->key);
    free(session);
}

/* Something that it did may still come for so long. */
static void
session_end(struct hub *self, struct session *session, const char *reason, uint64_t settles_ms)
{
    LOG(WARN, "worker_lost", "backup=%s reason=%s", session->backup, log_quote(reason));
    fence_new(self, session, settles_ms);
    handles_lose(self, session, reason);
    session_free(self, session);
}

static void
session_lose(struct hub *self, struct session *session, const char *reason)
{
    session_end(self, session, reason, FENCED_MS);
}

/* What libzmq knows of the connection; or NULL. */
static const char *
property_of(const struct parcel *parcel, const char *name)
{
    struct body *header = (struct body *) (uintptr_t) &parcel->header;

    return zmq_msg_gets(&header->frame, name);
}

/* By which the connection is encrypted: libzmq has seen that the peer has its secret. */
static const char *
key_of(const struct parcel *parcel)
{
    return property_of(parcel, "User-Id");
}

/* With the key and the address it can be told later which machine's key is to be revoked. */
static void
log_joined(const struct session *session, const struct parcel *parcel, struct view program)
{
    const char *address = property_of(parcel, "Peer-Address");
    char *name = view_dup(program);

    LOG(INFO, "worker_joined", "backup=%s program=%s address=%s key=%s", session->backup,
        log_quote(name), log_quote(address ? address : ""),
        log_quote(session->key ? session->key : ""));
    free(name);
}

static void
answer_hail(struct hub *self, const struct parcel *parcel, const struct session *session,
    const char *reason)
{
    link_hail(zsock_resolve(self->workers), &parcel->peer,
        &(struct message){
            .tag = ADMIT,
            .admit = { .protocol = PROTOCOL,
                .session = session ? session->link.session : 0,
                .heard = session ? session->link.heard : 0,
                .reason = view_of(reason) },
        });
}

static uint64_t
draw(void)
{
    uint64_t number = 0;

    while (number == 0)
        if (RAND_bytes((unsigned char *) &number, sizeof number) != 1)
            memory_exhausted();
    return number;
}

static void
session_new(struct hub *self, const struct parcel *parcel, const struct message_hail *m)
{
    struct session *session = memory_new(sizeof *session);

    session->backup = view_dup(m->backup);
    session->key = key_of(parcel) ? view_dup(view_of(key_of(parcel))) : NULL;
    session->instance = m->instance;
    session->holds = m->holds;
    session->shares = m->shares;
    session->heard_ms = session->arrived_ms = clock_ms();
    body_share(&session->peer, &parcel->peer);
    link_begin(&session->link, draw(), m->packs, m->rate);
    DL_APPEND(self->sessions, session);
    log_joined(session, parcel, m->program);
    answer_hail(self, parcel, session, "");
    handles_serve(self, session);
    handles_join(self, session);
    message_send(zsock_resolve(outlet_socket(&self->journal)), view_of(""),
        &(struct message){ .tag = RETURNED, .returned = { view_of(session->backup) } }, NULL);
}

static void
session_resume(struct hub *self, const struct parcel *parcel, struct session *session,
    uint64_t heard)
{
    body_clear(&session->peer);
    body_share(&session->peer, &parcel->peer);
    session->heard_ms = clock_ms();
    LOG(INFO, "worker_resumed", "backup=%s", session->backup);
    answer_hail(self, parcel, session, "");
    link_resume(&session->link, zsock_resolve(self->workers), &session->peer, heard);
}

/* A frozen one is, for some time. */
static bool
is_there(struct hub *self, struct session *session)
{
    return clock_ms() < session->heard_ms + SILENT_MS &&
        link_beat(&session->link, zsock_resolve(self->workers), &session->peer);
}

/* Why this worker may not have the place now; or NULL. */
static const char *
refusal(struct hub *self, const char *backup, const struct message_hail *m)
{
    struct session *other = session_for(self, backup, 0);

    if (m->protocol != PROTOCOL)
        return "the server speaks another version of the protocol";
    if (other && other->instance != m->instance && !(m->shares && other->shares) &&
        (!m->holds || is_there(self, other)))
        return "another worker has this backup";
    if (!m->holds && is_fenced(self, backup, m->instance))
        return "one that had it may still be at work";
    return NULL;
}

/* Nobody waits until they are given up: whoever has the place now sees whether they still do something there. */
static void
follow_gone(struct hub *self, const char *backup)
{
    struct session *session, *next;

    DL_FOREACH_SAFE(self->sessions, session, next)
    {
        if (strcmp(session->backup, backup) == 0 && !is_there(self, session))
            session_end(self, session, "another one has come", 0);
    }
}

/*
 * Of one that has a session by now, and does not go on with it: was it said before that, on a connection that is
 * gone?  Who begins anew has hung up, and is heard on no other connection.
 */
static bool
came_late(struct hub *self, const struct parcel *parcel, struct session *session,
    const struct message_hail *m)
{
    if (m->session) /* it does not go back to an earlier one */
        return session->link.heard > 0;
    return !view_equal(body_view(&session->peer), body_view(&parcel->peer)) &&
        is_there(self, session);
}

/* One session for each, or a single key would be enough for any number of them.  Who begins anew hangs up first. */
static bool
has_session(const struct hub *self, const struct parcel *parcel)
{
    const struct session *session;

    DL_FOREACH(self->sessions, session)
    {
        if (view_equal(body_view(&session->peer), body_view(&parcel->peer)))
            return true;
    }
    return false;
}

static void
on_hail(struct hub *self, const struct parcel *parcel, const struct message_hail *m)
{
    char *backup = view_dup(m->backup);
    struct session *session = session_for(self, backup, m->instance);
    const bool resumes = session && session->link.session == m->session;
    const bool is_old =
        !resumes && (has_session(self, parcel) || (session && came_late(self, parcel, session, m)));
    const char *reason = resumes ? NULL : refusal(self, backup, m);
    char why[REASON_BYTES];

    if (!keys_allow(self, key_of(parcel), backup, why)) {
        LOG(WARN, "worker_refused", "backup=%s reason=%s", backup, log_quote(why));
    } else if (reason) {
        answer_hail(self, parcel, NULL, reason);
    } else if (!is_old) {
        door_welcome(self->door, parcel->connection);
        if (!session && m->holds)
            follow_gone(self, backup);
        if (resumes)
            session_resume(self, parcel, session, m->heard);
        else if (session)
            session_end(self, session, "it began anew", 0);
        if (!resumes)
            session_new(self, parcel, m);
    }
    free(backup);
}

/* Of the connection that it is on now. */
static struct session *
session_of(const struct hub *self, const struct parcel *parcel, uint64_t id)
{
    struct session *session;

    DL_FOREACH(self->sessions, session)
    {
        if (session->link.session == id &&
            view_equal(body_view(&session->peer), body_view(&parcel->peer)))
            break;
    }
    return session;
}

static void
on_farewell(struct hub *self, const struct parcel *parcel, const struct message_farewell *m)
{
    struct session *session = session_of(self, parcel, m->session);

    if (!session)
        return;
    add_vacancy(self, session->backup);
    session_end(self, session, "it ended", m->settles_ms);
}

/* It may end as soon as nobody asks it for anything, if there are others who can be asked. */
static void
session_release(struct hub *self, struct session *session)
{
    bool is_used;

    if (!session->leaves || session->is_free)
        return;
    is_used = handles_use(self, session);
    if (is_used && !session_for(self, session->backup, 0)->leaves)
        return;
    session->is_free = true;
    link_say(&session->link, zsock_resolve(self->workers), &session->peer, 0,
        &(struct message){ .tag = RELEASED,
            .released = { view_of(
                is_used ? "nobody can take over" : "nobody asks for anything any more") } },
        NULL);
}

static void
on_leave(struct hub *self, struct session *session, const struct message_leave *m)
{
    char *reason = view_dup(m->reason);

    session->leaves = true;
    LOG(INFO, "worker_leaves", "backup=%s reason=%s", session->backup, log_quote(reason));
    free(reason);
    handles_leave(self, session);
    session_release(self, session);
}

/* Channel 0 is the hub's. */
static void
session_say(struct hub *self, struct session *session, struct parcel *parcel)
{
    struct envelope *envelope;

    if (parcel->channel != 0) {
        handle_answer(self, session, parcel);
        return;
    }
    envelope = parcel_open(parcel);
    if (envelope && envelope_message(envelope)->tag == LEAVE && !session->leaves)
        on_leave(self, session, &envelope_message(envelope)->leave);
    envelope_close(&envelope);
}

void
session_hear(struct hub *self, struct parcel *parcel)
{
    struct session *session = parcel->session ? session_of(self, parcel, parcel->session) : NULL;
    struct envelope *envelope;
    enum arrival arrival;

    if (!parcel->session) {
        envelope = parcel_open(parcel);
        if (envelope && envelope_message(envelope)->tag == HAIL)
            on_hail(self, parcel, &envelope_message(envelope)->hail);
        else if (envelope && envelope_message(envelope)->tag == FAREWELL)
            on_farewell(self, parcel, &envelope_message(envelope)->farewell);
        envelope_close(&envelope);
        return;
    }
    arrival = session ? link_hear(&session->link, parcel) : OUT_OF_ORDER;
    if (arrival == OUT_OF_ORDER && self->strays++ < STRAYS_MAX)
        link_hail(zsock_resolve(self->workers), &parcel->peer,
            &(struct message){ .tag = ASTRAY, .astray = { parcel->session } });
    if (session)
        session->heard_ms = clock_ms();
    if (arrival == GARBLED) {
        session_lose(self, session, "what the worker says makes no sense");
        return;
    }
    if (arrival == ARRIVED)
        session_say(self, session, parcel);
    if (session && link_owes(&session->link))
        link_beat(&session->link, zsock_resolve(self->workers), &session->peer);
}

int
sessions_pump(struct hub *self, int timeout_ms)
{
    struct session *session;

    DL_FOREACH(self->sessions, session)
    {
        const int wait_ms = link_pump(&session->link, zsock_resolve(self->workers), &session->peer);

        if (wait_ms >= 0 && wait_ms < timeout_ms)
            timeout_ms = wait_ms;
    }
    return timeout_ms;
}

/* A slow one may have a long way to go, and begins anew with all of it when it is given up. */
static bool
is_deaf(struct session *session, uint64_t now_ms)
{
    if (session->link.arrived != session->arrived || session->link.kept_bytes <= KEPT_MAX) {
        session->arrived = session->link.arrived;
        session->arrived_ms = now_ms;
    }
    return now_ms >= session->arrived_ms + DEAF_MS;
}

void
sessions_tick(struct hub *self)
{
    const uint64_t now = clock_ms();
    struct session *session, *next;
    char why[REASON_BYTES];

    DL_FOREACH_SAFE(self->sessions, session, next)
    {
        session_release(self, session);
        if (now < session->beat_ms + BEAT_MS)
            continue;
        session->beat_ms = now;
        if (now >= session->heard_ms + LOST_MS)
            session_lose(self, session, "the worker does not answer");
        else if (is_deaf(session, now))
            session_lose(self, session, "the worker does not say what it has heard");
        else if (!keys_allow(self, session->key, session->backup, why))
            session_lose(self, session, "its key was revoked");
        else /* one that has hung up may be dialling again */
            link_beat(&session->link, zsock_resolve(self->workers), &session->peer);
    }
    self->strays = 0;
    fences_tick(self, now);
    while (self->vacancies && now >= self->vacancies->until_ms)
        vacancy_free(self, self->vacancies);
}

void
sessions_free(struct hub *self)
{
    fences_tick(self, UINT64_MAX);
    while (self->sessions)
        session_free(self, self->sessions);
    while (self->vacancies)
        vacancy_free(self, self->vacancies);
}

/*
 * hub_history - the last session of each worker, for `knarr backup list --workers`, or its refusal,
 * for the status.
 *
 * The list is only in memory: a write to a hanging disk would stop the heartbeats of all workers.
 */
#include "actors/worker/hub_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

enum { HISTORY_MAX = 1024 };           /* then the oldest session is forgotten */
constexpr uint64_t REFUSAL_MS = 15000; /* longer than a worker waits between two attempts */

struct past_session {
    struct past_session *prev, *next;
    char *backup, *key; /* key: "" without keys */
    char address[64], program[64];
    uint64_t received_ms; /* at the end of the session, or at the refusal */
    char *refusal;        /* or NULL */
};

static struct past_session *
find(const struct hub *self, struct view backup, struct view key)
{
    struct past_session *past;

    DL_FOREACH(self->history, past)
    {
        if (view_is(backup, past->backup) && view_is(key, past->key))
            break;
    }
    return past;
}

static struct view
key_of(const struct session *session)
{
    return view_of(session->key ? session->key : "");
}

static void
past_free(struct hub *self, struct past_session *past)
{
    DL_DELETE(self->history, past);
    free(past->backup);
    free(past->key);
    free(past->refusal);
    free(past);
}

void
hub_history_add(struct hub *self, const struct message_hello *m, const char *key,
    const char *address, const char *refusal)
{
    const struct view key_text = view_of(key ? key : "");
    struct past_session *past = find(self, m->backup, key_text);
    size_t count;

    if (past)
        past_free(self, past);
    DL_COUNT(self->history, past, count);
    if (count >= HISTORY_MAX)
        past_free(self, self->history);
    past = memory_new(sizeof *past);
    past->backup = view_dup(m->backup);
    past->key = view_dup(key_text);
    past->received_ms = clock_ms();
    past->refusal = refusal ? view_dup(view_of(refusal)) : nullptr;
    snprintf(past->address, sizeof past->address, "%s", address);
    snprintf(past->program, sizeof past->program, "%.*s", VIEW(m->program));
    DL_APPEND(self->history, past);
}

const char *
hub_history_refusal(const struct hub *self, const char *backup)
{
    const struct past_session *past;

    DL_FOREACH(self->history, past)
    {
        if (past->refusal && streq(past->backup, backup) &&
            clock_ms() < past->received_ms + REFUSAL_MS)
            return past->refusal;
    }
    return nullptr;
}

void
hub_history_end(struct hub *self, const struct session *session)
{
    struct past_session *past = find(self, view_of(session->backup), key_of(session));

    if (past)
        past->received_ms = session->received_ms;
}

void
hub_history_answer(struct hub *self, const struct envelope *envelope)
{
    const struct message_find_worker *m = &envelope_message(envelope)->find_worker;
    const struct past_session *past = find(self, m->backup, m->key);
    const struct session *session = past ? session_for(self, past->backup) : NULL;
    const bool is_connected = session && view_equal(key_of(session), m->key);
    struct message answer = { .tag = WORKER_SEEN };

    answer.worker_seen = (struct message_worker_seen){
        .seen = past != NULL,
        .connected = is_connected,
        .address = view_of(past ? past->address : ""),
        .program = view_of(past ? past->program : ""),
    };
    if (past)
        answer.worker_seen.silent_ms =
            clock_ms() - (is_connected ? session->received_ms : past->received_ms);
    message_send(zsock_resolve(self->proxies), envelope_peer(envelope), &answer, NULL);
}

void
hub_history_free(struct hub *self)
{
    while (self->history)
        past_free(self, self->history);
}

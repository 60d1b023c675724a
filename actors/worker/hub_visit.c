/*
 * The last visit of each worker, for `knarr worker list`.  The list is only in memory: a write to a
 * hanging disk would stop the heartbeats of all workers.
 */
#include "actors/worker/hub_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

enum { VISITS_MAX = 1024 }; /* then the oldest visit is forgotten */

struct worker_visit {
    struct worker_visit *prev, *next;
    char *backup, *key; /* key: "" without keys */
    char address[64], program[64];
    uint64_t heard_ms; /* at the end of the session */
};

static struct worker_visit *
find(const struct hub *self, struct view backup, struct view key)
{
    struct worker_visit *visit;

    DL_FOREACH(self->visits, visit)
    {
        if (view_is(backup, visit->backup) && view_is(key, visit->key))
            break;
    }
    return visit;
}

static struct view
key_of(const struct session *session)
{
    return view_of(session->key ? session->key : "");
}

static void
visit_free(struct hub *self, struct worker_visit *visit)
{
    DL_DELETE(self->visits, visit);
    free(visit->backup);
    free(visit->key);
    free(visit);
}

void
visits_begin(struct hub *self, const struct session *session, const char *address,
    struct view program)
{
    struct worker_visit *visit = find(self, view_of(session->backup), key_of(session));
    size_t count;

    if (visit)
        visit_free(self, visit);
    DL_COUNT(self->visits, visit, count);
    if (count >= VISITS_MAX)
        visit_free(self, self->visits);
    visit = memory_new(sizeof *visit);
    visit->backup = view_dup(view_of(session->backup));
    visit->key = view_dup(key_of(session));
    snprintf(visit->address, sizeof visit->address, "%s", address);
    snprintf(visit->program, sizeof visit->program, "%.*s", VIEW(program));
    DL_APPEND(self->visits, visit);
}

void
visits_end(struct hub *self, const struct session *session)
{
    struct worker_visit *visit = find(self, view_of(session->backup), key_of(session));

    if (visit)
        visit->heard_ms = session->heard_ms;
}

void
visits_answer(struct hub *self, const struct envelope *envelope)
{
    const struct message_find_worker *m = &envelope_message(envelope)->find_worker;
    const struct worker_visit *visit = find(self, m->backup, m->key);
    const struct session *session = visit ? session_for(self, visit->backup) : NULL;
    const bool is_connected = session && view_equal(key_of(session), m->key);
    struct message answer = { .tag = WORKER_SEEN };

    answer.worker_seen = (struct message_worker_seen){
        .seen = visit != NULL,
        .connected = is_connected,
        .address = view_of(visit ? visit->address : ""),
        .program = view_of(visit ? visit->program : ""),
    };
    if (visit)
        answer.worker_seen.silent_ms =
            clock_ms() - (is_connected ? session->heard_ms : visit->heard_ms);
    message_send(zsock_resolve(self->proxies), envelope_peer(envelope), &answer, NULL);
}

void
visits_free(struct hub *self)
{
    while (self->visits)
        visit_free(self, self->visits);
}

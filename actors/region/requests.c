/*
 * requests - answers the gateway as the server's router would, but only for reads of served buckets.
 *
 * The list of keys is no file here. It comes from the grant, also while the rows are not complete.
 */
#include "actors/region/region_internal.h"

#include "actors/reader/content.h"
#include "actors/reader/entry.h"
#include "actors/reader/search.h"
#include "actors/runtime/sender.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "conf/gateway/key_list.h"
#include "transport/revision.h"

#include <assert.h>
#include <sys/param.h>
#include <uthash.h>

enum { SESSIONS_MAX = 4096 }; /* then the oldest is forgotten, and greets again if it still lives */

struct gateway_session {
    UT_hash_handle hh;
    char *account;
    char peer[];
};

static void
send_answer(struct region *self, struct view peer, uint64_t id, enum outcome outcome,
    const struct report *report)
{
    host_reply(self->host, peer,
        &(struct message){ .tag = ANSWER,
            .answer = { .id = id,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text) } },
        nullptr);
}

/* ---- sessions -------------------------------------------------------------------------------- */

static struct gateway_session *
session_of(const struct region *self, const struct envelope *envelope)
{
    const struct view peer = envelope_peer(envelope);
    struct gateway_session *session;

    HASH_FIND(hh, self->sessions, peer.at, peer.length, session);
    return session;
}

static void
session_free(struct region *self, struct gateway_session *session)
{
    assert(session != self->sessions || !session->hh.prev);
    HASH_DEL(self->sessions, session);
    free(session->account);
    free(session);
}

void
gateway_sessions_free(struct region *self)
{
    while (self->sessions)
        session_free(self, self->sessions);
}

/* Our socket has no file, and so no mode. Test: another_user_cannot_ask_the_region_itself. */
void
on_gateway_greet(void *arg, struct envelope *envelope)
{
    const struct message_greet *m = &envelope_message(envelope)->greet;
    const struct view peer = envelope_peer(envelope);
    struct region *self = arg;
    struct gateway_session *session = session_of(self, envelope);
    struct report report = { CAUSE_PERMISSION_DENIED, "only the region's gateway may connect" };

    if (!sender_is_owner(envelope) ||
        revision_require("the gateway", m->revision, REVISION, &report) != DONE) {
        send_answer(self, peer, 0, REFUSED, &report);
        return;
    }
    if (session || HASH_COUNT(self->sessions) == SESSIONS_MAX)
        session_free(self, session ? session : self->sessions);
    session = memory_new(sizeof *session + peer.length);
    session->account = view_dup(m->account);
    memcpy(session->peer, peer.at, peer.length);
    HASH_ADD_KEYPTR(hh, self->sessions, session->peer, peer.length, session);
    host_welcome(self->host, envelope);
    host_reply(self->host, peer,
        &(struct message){ .tag = WELCOME,
            .welcome = { .protocol = m->protocol,
                .server = view_of("knarr-worker/" KNARR_VERSION),
                .chunk_bytes = CHUNK_BYTES,
                .credit_bytes = CHUNK_BYTES,
                .revision = REVISION } },
        nullptr);
}

/* Return the session of a request; or NULL, after the answer that makes the gateway greet again. */
static const struct gateway_session *
require_session(struct region *self, const struct envelope *envelope)
{
    const struct gateway_session *session = session_of(self, envelope);
    struct report report;

    if (!session)
        send_answer(self, envelope_peer(envelope), envelope_message(envelope)->ping.id,
            report_set(&report, REFUSED, CAUSE_INVALID_OPERATION, "%s", not_greeted), &report);
    return session;
}

void
on_gateway_ping(void *self, struct envelope *envelope)
{
    if (require_session(self, envelope))
        send_answer(self, envelope_peer(envelope), envelope_message(envelope)->ping.id, DONE,
            nullptr);
}

/* Find the path of a STAT, a LIST or a READ. False: the request is answered. */
static bool
admit(struct region *self, const struct envelope *envelope, struct view uri,
    char path[PATH_BYTES_MAX + 1])
{
    const struct message *message = envelope_message(envelope);
    const struct gateway_session *session = require_session(self, envelope);
    struct report report;

    if (!session)
        return false;
    enum outcome outcome = uri_to_path(uri, view_of(session->account), view_of(""), path, &report);

    if (outcome == DONE && (message->tag == LIST || strcmp(path, KEY_LIST_PATH) != 0))
        outcome = store_admit(self, path, message->tag == LIST, &report);
    if (outcome != DONE)
        send_answer(self, envelope_peer(envelope), message->ping.id, outcome, &report);
    return outcome == DONE;
}

/* ---- STAT and LIST --------------------------------------------------------------------------- */

static char *
key_list_text(const struct region *self)
{
    char *text = json_dumps(json_object_get(self->store.grant.json, "keys"), JSON_COMPACT);

    return text ? text : memory_print("{}");
}

void
on_gateway_stat(void *arg, struct envelope *envelope)
{
    const struct message_stat *m = &envelope_message(envelope)->stat;
    char path[PATH_BYTES_MAX + 1], uri[URI_BYTES_MAX + 1] = "";
    struct region *self = arg;
    struct attributes attributes = { .length = 0 };
    struct file file = { .entry = { .mtime_ns = self->keys_version } };
    struct bytes packed = {};
    struct report report;
    struct body body;

    if (!admit(self, envelope, m->uri, path))
        return;
    if (strcmp(path, KEY_LIST_PATH) != 0) {
        enum outcome outcome =
            files_find(self->store.catalog, nullptr, path, &file, &attributes, &report);

        if (outcome == DONE && !file.entry.is_directory && !fingerprint_is_known(&file.recorded))
            outcome = report_elsewhere(&report, "knows no hash");
        if (outcome != DONE) {
            send_answer(self, envelope_peer(envelope), m->id, outcome, &report);
            return;
        }
    }
    path_to_uri(view_of(path), uri);
    struct message entry = entry_message(uri, &file.entry);

    entry_add_details(&entry, path, &file.entry, &attributes);
    message_append(&entry, &packed);
    body_take(&body, &packed);
    host_reply(self->host, envelope_peer(envelope),
        &(struct message){ .tag = PAGE, .page = { .id = m->id, .count = 1 } }, &body);
}

/* A page has at most a thousand entries, which take a few milliseconds. */
static bool
has_time(void *)
{
    return true;
}

void
on_gateway_list(void *arg, struct envelope *envelope)
{
    const struct message_list *m = &envelope_message(envelope)->list;
    char path[PATH_BYTES_MAX + 1];
    struct region *self = arg;
    struct report report;
    struct page page;
    struct body body;

    if (!admit(self, envelope, m->uri, path))
        return;
    const enum outcome outcome =
        search_run(&(struct sources){ .catalog = self->store.catalog }, nullptr,
            &(struct search_args){ .kind = SEARCH_DETAILS,
                .path = view_of(path),
                .after = m->after,
                .limit = m->limit,
                .depth = m->depth,
                .has_time = has_time },
            &page, &report);
    AUTO_FREE char *next = page.next;

    body_take(&body, &(struct bytes){ page.bytes, page.length, page.capacity });
    if (outcome == DONE)
        host_reply(self->host, envelope_peer(envelope),
            &(struct message){ .tag = PAGE,
                .page = { m->id, page.count, .more = next, .next = view_of(next ? next : "") } },
            &body);
    else
        send_answer(self, envelope_peer(envelope), m->id, outcome, &report);
    body_clear(&body);
}

/* ---- READ ------------------------------------------------------------------------------------ */

struct gateway_read {
    struct message_read asked; /* without its URI */
    char *peer;
    size_t peer_length;
    char path[PATH_BYTES_MAX + 1];
};

static void
read_key_list(const struct region *self, struct reading *reading, struct file *file)
{
    AUTO_FREE char *text = key_list_text(self);
    const size_t size = strlen(text), from = (size_t) MIN(reading->offset, size);

    *file = (struct file){ .entry = { .size = size, .mtime_ns = self->keys_version } };
    reading->got = MIN(reading->length, size - from);
    memcpy(reading->into, text + from, reading->got);
}

static enum outcome
read_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    AUTO_FREE struct gateway_read *read = arg;
    AUTO_FREE char *peer_bytes = read->peer;
    const struct message_read *m = &read->asked;
    const struct view peer = { peer_bytes, read->peer_length };
    struct region *self = owner;
    struct bytes content = {};
    struct reading reading = { .path = read->path,
        .offset = m->offset,
        .length = (size_t) MIN(m->length, CHUNK_BYTES) };
    enum outcome outcome = DONE;
    struct file file;
    struct body body;

    reading.into = bytes_more(&content, reading.length + 1);
    if (strcmp(read->path, KEY_LIST_PATH) == 0)
        read_key_list(self, &reading, &file);
    else
        outcome = copies_read(self, fiber, &reading, &file, report);
    if (outcome == DONE && !file_has_version(&file.entry, m->version))
        outcome = report_set(report, RETRY, CAUSE_CONFLICT, "the object was replaced");
    if (outcome != DONE) {
        bytes_free(&content);
        send_answer(self, peer, m->id, outcome, report);
        return outcome;
    }
    content.length = reading.got;
    body_take(&body, &content);
    host_reply(self->host, peer,
        &(struct message){ .tag = CONTENT,
            .content = { .id = m->id,
                .offset = m->offset,
                .size = file.entry.size,
                .version = read_version(file.entry.size, file.entry.mtime_ns),
                .mode = file.entry.mode,
                .mtime_ns = file.entry.mtime_ns,
                .source = view_of(self->conf->backups[0].name) } },
        &body);
    return DONE;
}

void
on_gateway_read(void *arg, struct envelope *envelope)
{
    const struct view peer = envelope_peer(envelope);
    struct gateway_read *read = memory_new(sizeof *read);
    struct region *self = arg;

    read->asked = envelope_message(envelope)->read;
    if (!admit(self, envelope, read->asked.uri, read->path)) {
        free(read);
        return;
    }
    read->peer = memory_copy(peer.at, peer.length);
    read->peer_length = peer.length;
    fiber_start(&self->reads, read_job, nullptr, read);
}

/* ---- HOLD ------------------------------------------------------------------------------------ */

/* Return the stamp of the object at this path, which may be shadowed; 0: we cannot tell. */
static uint64_t
stamp_of(struct region *self, const char *path)
{
    AUTO_FREE char *shadowed = object_other_path(view_of(path));
    const char *const paths[] = { path, shadowed };
    struct catalog_row row;

    if (self->store.asked_wall_ms == 0)
        return 0;
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (catalog_row_get(self->store.catalog, paths[i], &row) && row.kind != MKDIR)
            return object_stamp(row.size, row.mtime_ns, row.attributes);
    return NO_OBJECT_STAMP;
}

/* A seq does not say which server has handed it out, so it counts only while ours answers. */
static struct marks
marks_of(const struct region *self, const struct message_hold *m)
{
    const bool is_fresh = self->rows.question + FRESH_MS >= clock_boot_ms();
    struct cursor cursor;

    return (struct marks){ .question = self->question + 1,
        .seq = is_fresh ? m->seq : 0,
        .position = cursor_parse(&cursor, m->cursor) && cursor.lineage == self->lineage
            ? cursor.position
            : 0 };
}

/*
 * If the server has shown what our row says, the path is only *confirmed*. It gets a hold if another
 * row arrives before the next answer, because that row may be older than what the client has seen:
 *
 *     1. Somebody stores an object, and removes it. Both rows are on their way to us.
 *     2. A client asks for the object, and gets the server's 404.
 *     3. The first row arrives, and the client finds the object after all.
 *
 * Test: a_late_row_does_not_bring_back_an_object_that_the_server_has_denied, in region_story.py.
 */
static void
hold_path(struct region *self, const char *path, const struct message_hold *m)
{
    const struct marks until = marks_of(self, m);

    if (m->stamp != 0 && m->stamp == stamp_of(self, path))
        holds_add(&self->confirmed, path, false, until);
    else if (m->changed.length == sizeof(struct key_filter) && until.position != 0 &&
        m->since <= self->rows.position)
        store_hold(self, path, true, (const struct key_filter *) m->changed.at, until);
    else
        store_hold(self, path, m->is_tree, nullptr, until);
}

/*
 * Without a grant we know neither the account nor the buckets. We then hold everything, because a
 * store with old rows may still open.
 */
void
on_gateway_hold(void *arg, struct envelope *envelope)
{
    const struct message_hold *m = &envelope_message(envelope)->hold;
    struct region *self = arg;
    const struct served served = self->store.grant.served;
    char path[PATH_BYTES_MAX + 1];
    struct report ignored;

    if (!require_session(self, envelope))
        return;
    if (!served.buckets || m->uri.length == 0)
        store_hold(self, "/", true, nullptr, marks_of(self, m));
    else if (uri_to_path(m->uri, view_of(served.account), view_of(""), path, &ignored) == DONE &&
        served_has_path(served, view_of(path)))
        hold_path(self, path, m);
    send_answer(self, envelope_peer(envelope), m->id, DONE, nullptr);
}

/*
 * router - the actor, and the creation and the end of requests.
 */

#include "actors/router/router_internal.h"

#include "actors/runtime/sender.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "base/system/lease.h"

#include <inttypes.h>
#include <string.h>

enum { STEPS_MAX = 256 }; /* that wait at once */
enum { CHECK_MS = 5000 }; /* check for silent uploads and disconnected clients */

void
send_journal(struct router *self, const struct message *message, struct body *take_body)
{
    host_post(self->host, "journal", message, take_body);
}

void
send_in_order(struct router *self, const struct message *message, struct body *take_body)
{
    host_post(self->host, "policy", message, take_body);
}

static struct request *
add_request(struct router *self, enum message_tag tag)
{
    struct request *request = memory_new(sizeof *request);

    request->router = self;
    request->number = self->next_number++;
    request->tag = tag;
    body_init(&request->body);
    HASH_ADD(hh, self->requests, number, sizeof request->number, request);
    return request;
}

struct request *
request_new(struct router *self, struct envelope *envelope, uint64_t id)
{
    const enum message_tag tag = envelope_message(envelope)->tag;
    struct session *session = session_of(self, envelope);
    struct report report = { CAUSE_NONE, "" };
    struct request *request;

    if (host_is_stopping(self->host))
        return NULL; /* LEAVING tells the client that the request did not arrive */
    if (!session)
        report_set(&report, REFUSED, CAUSE_INVALID_OPERATION, "%s", not_greeted);
    else if (request_of_client(session, id))
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "request %" PRIu64 " is not answered yet", id);
    else if (HASH_CNT(hh_client, session->requests) + session->unsent_count >= REQUESTS_PER_SESSION)
        report_set(&report, REFUSED, CAUSE_BUSY, "more than %d requests at once",
            REQUESTS_PER_SESSION);
    else if ((tag == PRUNE || tag == PRUNE_VERSIONS || tag == RESCUED || tag == ACCEPT) &&
        sender_may_be_gateway(envelope))
        report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
            "a program that the server has started may not prune or accept");
    else if (tag != RELOAD && self->conf->cluster.role != AS_SINGLE)
        lease_check(&report);
    if (report.cause != CAUSE_NONE) {
        refuse_peer(self, envelope_peer(envelope), id, &report);
        return NULL;
    }
    request = add_request(self, tag);
    request->session = session;
    request->id = id;
    request->began_ns = clock_ns();
    HASH_ADD(hh_client, session->requests, id, sizeof request->id, request);
    if (id > session->last_id && request->tag != PING) /* PINGs have separate ids */
        session->last_id = id;
    return request;
}

struct request *
request_new_internal(struct router *self, enum message_tag tag, struct view path)
{
    struct request *request = add_request(self, tag);

    request->is_internal = true;
    request->path = view_dup(path);
    return request;
}

struct request *
request_find(struct router *self, uint64_t number)
{
    struct request *request;

    HASH_FIND(hh, self->requests, &number, sizeof number, request);
    return request;
}

struct request *
request_of_client(struct session *session, uint64_t id)
{
    struct request *request;

    HASH_FIND(hh_client, session->requests, &id, sizeof id, request);
    return request;
}

bool
request_paths(struct request *request, struct view uri, struct view to)
{
    struct view account = view_of(request->session->account);
    struct view user = view_of(request->session->user);
    char path[PATH_BYTES_MAX + 1];
    struct report report;

    if (uri_to_path(uri, account, user, path, &report) != DONE) {
        request_answer(request, REFUSED, &report);
        return false;
    }
    request->uri = view_dup(uri);
    request->path = memory_copy(path, strlen(path));
    if (!privacy_admits(request, request->path))
        return false;
    if (to.length == 0)
        return true;
    if (uri_to_path(to, account, user, path, &report) != DONE) {
        request_answer(request, REFUSED, &report);
        return false;
    }
    request->to_uri = view_dup(to);
    request->to = memory_copy(path, strlen(path));
    return privacy_admits(request, request->to);
}

bool
request_optional_path(struct request *request, struct view uri)
{
    return uri.length == 0 || request_paths(request, uri, view_of(""));
}

/* Take the request out of its session: the client no longer waits. */
static void
request_detach(struct request *request)
{
    if (request->session && !request->lookup.is_cancelled)
        HASH_DELETE(hh_client, request->session->requests, request);
    if (request->session && (request->lookup.is_waiting || request->lookup.is_working))
        lookup_ended(request);
    request->session = NULL;
}

static void
request_forget(struct request *request)
{
    struct router *self = request->router;

    request->has_ended = true;
    change_unlock(request);
    HASH_DELETE(hh, self->requests, request);
    request_detach(request);
    named_reads_forget(request);
    upload_fini(request);
}

void
request_free(struct request *request)
{
    if (!request->has_ended)
        request_forget(request);
    if (request->step.is_suspended)
        return;
    body_clear(&request->body);
    free(request->lookup.queued);
    free(request->conditions.attributes);
    free(request->uri);
    free(request->to_uri);
    free(request->path);
    free(request->to);
    free(request->change.from);
    free(request);
}

void
request_end(struct request *request, const struct message *message, struct body *take_body)
{
    struct session *session = request->session;

    if (session && !request->lookup.is_cancelled) {
        counters_note(request, message);
        censor_send(request, message, take_body);
    } else if (take_body) {
        body_clear(take_body);
    }
    request_free(request);
}

void
request_answer(struct request *request, enum outcome outcome, const struct report *report)
{
    request_end(request,
        &(struct message){
            .tag = ANSWER,
            .answer = { .id = request->id,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text) },
        },
        NULL);
}

void
request_failed(struct request *request, enum outcome outcome, const struct report *report)
{
    struct report worded = *report;

    if (report->cause == CAUSE_DAMAGED && request->locked.has_lock && !request->commit.is_sent &&
        !request->is_internal) /* the change builds on the file, and may succeed later */
        repair_primary(request->router, view_of(request->path));
    client_error_of_failure(request, &worded, false);
    request_answer(request, outcome, &worded);
}

void
request_abandon(struct request *request)
{
    bool waits =
        request_only_waits(request) || (request->commit.is_sent && !request->locked.has_lock);

    if (request->upload.expects_data ||
        (request->change.from && !request->locked.has_lock && !request->commit.is_sent))
        request_free(request);
    else if (waits)
        send_in_order(request->router,
            &(struct message){ .tag = CANCEL, .cancel = { request->number } }, NULL);
}

/*
 * Drop the answer to a request. A cancel does not undo a change that is committed or about to be
 * committed.
 */
static void
on_cancel(void *arg, struct envelope *envelope)
{
    struct router *self = arg;
    struct session *session = session_of(self, envelope);
    struct request *request =
        session ? request_of_client(session, envelope_message(envelope)->cancel.id) : NULL;

    if (!request)
        return;
    if (request->lookup.is_waiting || request->lookup.is_working) {
        lookup_cancel(request);
        return;
    }
    request_detach(request);
    if (request->locked.has_lock && !request->upload.is_staged &&
        !path_lock_is_granted(&request->locked.lock))
        request_free(request);
    else
        request_abandon(request);
}

/* ---- the actor -------------------------------------------------------------------- */

static enum outcome
router_open(void *arg, struct host *host, const void *args, struct report *report)
{
    const struct router_args *a = args;
    struct router *self = arg;
    struct backend_args primary = a->primary;
    enum outcome outcome;

    primary.is_reader = true;
    primary.pool = host_pool(host);
    outcome = a->primary_kind->open(&self->primary, &primary, report);
    if (outcome != DONE)
        return outcome;
    self->fibers = (struct fibers){ .owner = self, .limit = STEPS_MAX };
    self->is_slow = !(a->primary_kind->traits & HAS_NO_NETWORK);
    self->stores_attributes = self->is_slow; /* only some file systems do not */
    self->host = host;
    self->args = a;
    self->conf = a->conf;
    self->primary_kind = a->primary_kind;
    self->place = a->primary.place;
    self->next_number = a->run << 32 | 1;
    outcome = host_listen(host, a->endpoint, a->conf->curve_dir, a->connections_max, report);
    if (outcome == DONE && a->conf->cluster.role != AS_SINGLE)
        outcome = host_listen_as_node(host, &a->conf->cluster, report);
    if (outcome != DONE) {
        a->primary_kind->close(&self->primary);
        return outcome;
    }
    if ((a->primary_kind->traits & SHARES) && !a->conf->primary.is_encrypted &&
        disk_may_clone(a->primary_kind->directory(self->primary)))
        self->handover = handover_open(a->endpoint);
    self->locks = path_locks_new();
    privacy_open(self);
    return DONE;
}

static void
router_close(void *arg)
{
    struct router *self = arg;

    self->left_ms = clock_ms();
    while (self->requests)
        request_free(self->requests);
    send_in_order(self,
        &(struct message){ .tag = FINISH, .finish = { .request = self->next_number } }, NULL);
    while (self->sessions)
        session_end(self, self->sessions);
    handover_close(&self->handover);
    path_locks_free(&self->locks);
    bytes_free(&self->privacy_marks);
    fibers_cancel(&self->fibers);
    self->primary_kind->close(&self->primary);
}

static void
router_after_batch(void *arg)
{
    struct router *self = arg;

    if (fibers_resume(&self->fibers))
        host_wake_at(self->host, clock_ms());
    if (self->requests)
        host_wake_at(self->host, self->check_ms);
}

static void
router_woken(void *arg)
{
    struct router *self = arg;

    if (self->check_ms <= clock_ms()) {
        uploads_expire(self);
        handover_expire(self->handover);
        sessions_probe(self);
        self->check_ms = clock_ms() + CHECK_MS;
    }
    answers_woken(self);
    serving_woken(self);
    named_reads_expire(self);
}

/*
 * Change to the next configuration. The journal has changed already, so its later messages use the
 * new indexes of backups.
 */
static void
on_reconfigure(void *arg, struct envelope *envelope)
{
    struct router *self = arg;

    (void) envelope;
    self->conf = self->conf->next;
    host_allow(self->host, self->args->connections_max);
    named_reads_reconfigure(self);
    sessions_end_revoked(self);
    sessions_send_news(self, NEWS_OF_FOLDERS);
    send_in_order(self, &(struct message){ .tag = RECONFIGURED }, NULL);
}

static const struct handler handlers[] = {
    { GREET, on_greet },
    { PING, on_ping },
    { WRITE, on_write },
    { ASSEMBLE, on_assemble },
    { DATA, on_data },
    { TRUNCATE, on_truncate },
    { DELETE, on_delete },
    { DELETE_EMPTY, on_delete_empty },
    { MAKE, on_make },
    { MOVE, on_move },
    { MODE, on_mode },
    { READ, on_read },
    { READ_COPY, on_read_copy },
    { LIST_PAST, on_list_past },
    { READ_PAST, on_read_past },
    { SET_ASIDE, on_set_aside },
    { LIST_COPY, on_list_copy },
    { STAT, on_stat },
    { LIST, on_list },
    { GLOB, on_glob },
    { GREP, on_grep },
    { CHANGES, on_changes },
    { STATUS, on_status },
    { ASSESS, on_assess_request },
    { MEASURE, on_measure },
    { EXPLAIN, on_explain },
    { RETRY_SYNC, on_retry_sync },
    { LIST_CATALOG, on_list_catalog },
    { FINDINGS, on_findings },
    { PRUNE, on_prune },
    { RESCUED, on_rescued },
    { PRUNE_VERSIONS, on_prune_versions },
    { LIMIT, on_limit },
    { FOLDERS, on_folders },
    { ASK_PLACEHOLDER, on_placeholder_question },
    { SERVE, on_serve },
    { FETCH, on_fetch },
    { FOLDER_REPORT, on_watcher_report },
    { SNAPSHOT_REPORT, on_snapshot_state },
    { VERIFY, on_verify },
    { WAIT_SYNC, on_wait_sync },
    { CONFIG_APPLY, on_config_apply },
    { AGED, on_aged },
    { RELOAD, on_reload },
    { DRILL, on_drill_request },
    { PROMOTE, on_promote_request },
    { ACCEPT, on_accept },
    { CANCEL, on_cancel },
    { COMMITTED, on_committed },
    { PAGE_RESPONSE, on_page_response },
    { STAGED, on_staged },
    { STAGE_CREDIT, on_stage_credit },
    { READ_RESPONSE, on_read_response },
    { READS, on_reads },
    { ROUTED, on_routed },
    { BACKUP_RESPONSE, on_backup_response },
    { BACKUP_ADVANCES, on_backup_advances },
    { ADMIN_RESPONSE, on_admin_response },
    { RELEASE_FILE, on_release_file },
    { REWRITE_FILE, on_rewrite_file },
    { REPAIR_FILE, on_repair_file },
    { RECALLED, on_recalled },
    { RECONFIGURE, on_reconfigure },
    { PRIVACY_MARKS, on_privacy_marks },
};

const struct actor_kind router_actor = {
    .name = "router",
    .size = sizeof(struct router),
    .open = router_open,
    .close = router_close,
    .is_busy = leaving_advance,
    .after_batch = router_after_batch,
    .woken = router_woken,
    HANDLERS(handlers),
};

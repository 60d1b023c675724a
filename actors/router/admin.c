/*
 * admin - requests of operators. The router checks each request, and passes the request on.
 */

#include "actors/router/router_internal.h"

#include "actors/backup/backup.h"
#include "actors/runtime/sender.h"
#include "base/cleanup.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "transport/folder.h"
#include "transport/limit.h"

#include <sys/param.h>

/* ---- for the journal or a backup ------------------------------------------------------------ */

/* Return true if a backup has this name. Otherwise refuse and answer the request. */
static bool
require_backup(struct request *r, struct view name)
{
    const struct conf *conf = r->router->conf;
    struct report report;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (view_is(name, conf->backups[b].name))
            return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "there is no backup '%.*s'", VIEW(name));
    request_answer(r, REFUSED, &report);
    return false;
}

/* The same, but the primary counts, too. */
static bool
require_place(struct request *r, struct view name)
{
    return view_is(name, r->router->conf->primary.name) || require_backup(r, name);
}

void
on_retry_sync(void *arg, struct envelope *envelope)
{
    const struct message_retry_sync *m = &envelope_message(envelope)->retry_sync;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && request_optional_path(r, m->uri))
        send_journal(r->router,
            &(struct message){
                .tag = RETRY_PATHS,
                .retry_paths = { .request = r->number, .path = view_of(r->path ? r->path : "") },
            },
            NULL);
}

void
on_assess_request(void *arg, struct envelope *envelope)
{
    const struct message_assess *m = &envelope_message(envelope)->assess;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r)
        return;
    send_journal(r->router,
        &(struct message){ .tag = ASSESS, .assess = { r->number, m->max_lag_ms } }, NULL);
    /* Have the gateways checked, but not for our own programs, which also ask at rest. */
    if ((r->router->conf->http.is_on || r->router->conf->s3.is_on) &&
        !sender_may_be_gateway(envelope))
        host_post(r->router->host, "supervisor", &(struct message){ .tag = ASSESS }, NULL);
}

void
on_list_catalog(void *arg, struct envelope *envelope)
{
    const struct message_list_catalog *m = &envelope_message(envelope)->list_catalog;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && privacy_admits_query(r, envelope_message(envelope)))
        send_journal(r->router,
            &(struct message){ .tag = LIST_CATALOG, .list_catalog = { r->number, m->after } },
            NULL);
}

void
on_findings(void *arg, struct envelope *envelope)
{
    const struct message_findings *m = &envelope_message(envelope)->findings;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && require_place(r, m->place) && privacy_admits_query(r, envelope_message(envelope)))
        send_journal(r->router,
            &(struct message){ .tag = FINDINGS, .findings = { r->number, m->place, m->after } },
            NULL);
}

/*
 * Log a request to free versions, and refuse all but the server's owner. Versions undo the damage
 * that a client can do.
 */
static bool
authorize_prune(struct request *r, const struct envelope *envelope, const char *backup)
{
    const bool is_allowed = sender_is_owner(envelope);
    struct report report;

    LOG(WARN, is_allowed ? "prune_allowed" : "prune_refused", "backup=%s peer=%s",
        log_quote(backup), log_quote(sender_address(envelope)));
    if (is_allowed)
        return true;
    report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
        "only root and the server's user may free the versions of '%s'. Run the command with sudo "
        "on the server's machine. A tcp:// endpoint also needs \"curve_dir\"",
        backup);
    request_answer(r, REFUSED, &report);
    return false;
}

/* Pass the request to the journal. Nobody writes the primary's manifest, so it goes as a whole. */
static void
prune_former_history(struct request *r, const struct envelope *envelope,
    const struct message_prune_versions *m)
{
    struct report report;

    if (m->before_ns != UINT64_MAX || m->uri.length > 0)
        request_answer(r,
            report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
                "the versions from the primary's time as a backup can only be removed all at once. "
                "To see their size: " CMD "knarr backup prune primary" CMD_END),
            &report);
    else if (m->is_dry || authorize_prune(r, envelope, r->router->conf->primary.name))
        send_journal(r->router,
            &(struct message){ .tag = PRUNE_VERSIONS,
                .prune_versions = { .id = r->number, .is_dry = m->is_dry } },
            NULL);
}

/* Pass the request to a local backup, or else to the journal. Either sends an ADMIN_RESPONSE. */
void
on_prune_versions(void *arg, struct envelope *envelope)
{
    const struct message_prune_versions *m = &envelope_message(envelope)->prune_versions;
    struct router *self = arg;
    struct request *r = request_new(self, envelope, m->id);
    const struct conf_backend *backup = self->conf->backups;
    char mailbox[MAILBOX_NAME_BYTES];
    struct view path;

    if (r && view_is(m->backup, self->conf->primary.name)) {
        prune_former_history(r, envelope, m);
        return;
    }
    if (!r || !require_backup(r, m->backup) || !request_optional_path(r, m->uri))
        return;
    while (!view_is(m->backup, backup->name))
        backup++;
    path = view_of(r->path ? r->path : "");
    if (backup_has_worker(backup))
        send_journal(self,
            &(struct message){ .tag = PRUNE_VERSIONS,
                .prune_versions = { r->number, m->backup, m->before_ns, m->is_dry, path } },
            NULL);
    else if (m->is_dry || authorize_prune(r, envelope, backup->name))
        host_post(self->host, backup_mailbox(backup, mailbox),
            &(struct message){ .tag = ACCESS,
                .access = { .ticket = r->number,
                    .kind = ACCESS_PRUNE,
                    .path = path,
                    .before_ns = m->before_ns,
                    .removes = !m->is_dry } },
            NULL);
}

void
on_prune(void *arg, struct envelope *envelope)
{
    const struct message_prune *m = &envelope_message(envelope)->prune;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && require_place(r, m->backup) && privacy_admits_query(r, envelope_message(envelope)))
        send_journal(r->router,
            &(struct message){
                .tag = PRUNE_FILES,
                .prune_files = { .request = r->number, .place = m->backup },
            },
            NULL);
}

void
on_rescued(void *arg, struct envelope *envelope)
{
    const struct message_rescued *m = &envelope_message(envelope)->rescued;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && require_place(r, m->backup) && privacy_admits_query(r, envelope_message(envelope)))
        send_journal(r->router,
            &(struct message){ .tag = RESCUED, .rescued = { r->number, m->backup, m->path } },
            NULL);
}

void
on_set_aside(void *arg, struct envelope *envelope)
{
    const struct message_set_aside *m = &envelope_message(envelope)->set_aside;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && request_paths(r, m->uri, view_of("")))
        send_journal(r->router,
            &(struct message){ .tag = SET_ASIDE, .set_aside = { r->number, view_of(r->path) } },
            NULL);
}

void
on_verify(void *arg, struct envelope *envelope)
{
    const struct message_verify *m = &envelope_message(envelope)->verify;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && (!m->skips_primary || require_backup(r, m->only)) &&
        request_optional_path(r, m->uri) && privacy_admits_query(r, envelope_message(envelope)))
        send_journal(r->router,
            &(struct message){ .tag = VERIFY,
                .verify = { r->number, m->run, m->work, view_of(r->path ? r->path : "/"), m->only,
                    m->skips_primary, m->spares_buckets } },
            NULL);
}

void
on_limit(void *arg, struct envelope *envelope)
{
    const struct message_limit *m = &envelope_message(envelope)->limit;
    const bool are_minutes_valid = m->from_minute < DAY_MINUTES && m->to_minute < DAY_MINUTES;
    const bool is_rate_valid =
        m->rate == 0 || (m->rate >= LIMIT_RATE_MIN && m->rate <= LIMIT_RATE_MAX);
    struct request *r = request_new(arg, envelope, m->id);
    struct report report;

    if (!r || !require_backup(r, m->backup))
        return;
    if (m->action >= LIMIT_ACTIONS || !are_minutes_valid || !is_rate_valid) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "LIMIT: action is 0 to 5, a minute is 0 to 1439, and rate is 0 or 2^10 to 2^40");
        request_answer(r, REFUSED, &report);
        return;
    }
    send_journal(r->router,
        &(struct message){
            .tag = LIMIT,
            .limit = { r->number, m->backup, m->action, m->rate, m->from_minute, m->to_minute },
        },
        NULL);
}

/* Only the server's owner may accept a loss: that ends the protection of the lost files. */
void
on_folders(void *arg, struct envelope *envelope)
{
    const struct message_folders *m = &envelope_message(envelope)->folders;
    struct request *r = request_new(arg, envelope, m->id);
    struct report report;

    if (!r || !request_optional_path(r, m->uri))
        return;
    if (m->order >= FOLDER_ORDERS)
        request_answer(r,
            report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT, "FOLDERS: order is 0 to 4"),
            &report);
    else if (m->order >= FOLDER_ACCEPT && !sender_is_owner(envelope))
        request_answer(r,
            report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
                "only root and the server's user may accept a loss. Run the command with sudo on "
                "the server's machine. A tcp:// endpoint also needs \"curve_dir\""),
            &report);
    else
        send_journal(r->router,
            &(struct message){ .tag = FOLDERS,
                .folders = { .id = r->number,
                    .uri = view_of(r->path ? r->path : ""),
                    .order = m->order } },
            NULL);
    if (m->order != FOLDER_LIST)
        sessions_send_news(arg, NEWS_OF_FOLDERS);
}

static struct view
head_of(struct view text, size_t most_bytes)
{
    return (struct view){ text.at, MIN(text.length, most_bytes) };
}

void
on_watcher_report(void *arg, struct envelope *envelope)
{
    struct message_folder_report m = envelope_message(envelope)->folder_report;
    struct request *r = request_new(arg, envelope, m.id);

    if (!r || !request_paths(r, m.uri, view_of("")))
        return;
    AUTO_FREE char *claimant = privacy_top_of(bytes_view(&r->session->closed), view_of(r->path))
        ? privacy_owner_name(r->session->visitor.local_user)
        : nullptr;

    session_subscribe(r->router, r->session, NEWS_OF_FOLDERS);
    m.claimant = view_of(claimant ? claimant : "");
    m.id = r->number;
    m.machine = r->session->machine;
    m.uri = view_of(r->path);
    m.code = health_code_find(m.code) < HEALTH_CODES ? m.code : view_of("");
    m.trouble = head_of(m.trouble, FOLDER_TROUBLE_BYTES);
    m.held_paths = head_of(m.held_paths, FOLDER_LIST_BYTES);
    m.left_out_paths = head_of(m.left_out_paths, FOLDER_LIST_BYTES);
    m.incomplete_path = head_of(m.incomplete_path, FOLDER_TROUBLE_BYTES);
    m.locked_path = head_of(m.locked_path, FOLDER_TROUBLE_BYTES);
    m.busy_paths = head_of(m.busy_paths, FOLDER_LIST_BYTES);
    m.held_replacements = head_of(m.held_replacements, FOLDER_LIST_BYTES);
    m.held_removals = head_of(m.held_removals, FOLDER_LIST_BYTES);
    m.baseline = head_of(m.baseline, FOLDER_BASELINE_BYTES);
    send_journal(r->router, &(struct message){ .tag = FOLDER_REPORT, .folder_report = m }, NULL);
}

void
on_snapshot_state(void *arg, struct envelope *envelope)
{
    const struct message_snapshot_report *m = &envelope_message(envelope)->snapshot_report;
    struct request *r = request_new(arg, envelope, m->id);

    if (r)
        send_journal(r->router,
            &(struct message){ .tag = SNAPSHOT_REPORT,
                .snapshot_report = { r->number, head_of(m->trouble, REPORT_TEXT_BYTES) } },
            NULL);
}

void
on_config_apply(void *arg, struct envelope *envelope)
{
    const struct message_config_apply *m = &envelope_message(envelope)->config_apply;
    struct request *r = request_new(arg, envelope, m->id);

    if (r)
        send_journal(r->router,
            &(struct message){ .tag = CONFIG_APPLY, .config_apply = { r->number, m->begin } },
            NULL);
}

void
on_aged(void *arg, struct envelope *envelope)
{
    const struct message_aged *m = &envelope_message(envelope)->aged;
    struct request *r = request_new(arg, envelope, m->id);

    if (r)
        send_journal(r->router, &(struct message){ .tag = AGED, .aged = { r->number, m->days } },
            nullptr);
}

void
on_wait_sync(void *arg, struct envelope *envelope)
{
    const struct message_wait_sync *m = &envelope_message(envelope)->wait_sync;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && request_optional_path(r, m->uri))
        send_in_order(r->router,
            &(struct message){
                .tag = AWAIT,
                .await = { .request = r->number,
                    .seq = m->seq,
                    .path = view_of(r->path ? r->path : ""),
                    .backup = m->backup,
                    .timeout_ms = m->timeout_ms,
                    .excuses_away = m->excuses_away },
            },
            NULL);
}

void
on_admin_response(void *arg, struct envelope *envelope)
{
    const struct message_admin_response *m = &envelope_message(envelope)->admin_response;
    struct request *r = request_find(arg, m->request);

    if (!r)
        return;
    request_end(r,
        &(struct message){ .tag = ANSWER,
            .answer = { .id = r->id,
                .outcome = m->outcome,
                .cause = m->cause,
                .reason = m->reason,
                .is_busy = m->is_busy,
                .count = m->count } },
        NULL);
}

/* ---- for the supervisor --------------------------------------------------------------------- */

/* Return true if the client may restart the server. Otherwise refuse and answer the request. */
static bool
authorize_restart(struct request *r, const struct envelope *envelope)
{
    struct report report;

    if (sender_is_owner(envelope) && !sender_may_be_gateway(envelope))
        return true;
    report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
        "only root and the server's user may restart the server, and plain TCP does not identify "
        "the user. Run the command with sudo, or stop the server "
        "first" HOW_TO_STOP);
    request_answer(r, REFUSED, &report);
    return false;
}

void
on_reload(void *arg, struct envelope *envelope)
{
    const struct message_reload *m = &envelope_message(envelope)->reload;
    struct router *self = arg;
    struct request *r = request_new(self, envelope, m->id);

    if (!r || (m->restarts && !authorize_restart(r, envelope)))
        return;
    host_post(self->host, "supervisor",
        &(struct message){ .tag = RELOAD, .reload = { r->number, m->keeps_coverage, m->restarts } },
        NULL);
    sessions_end_revoked(self); /* even if the reload fails */
}

/* The journal checks the backup, and passes the request on to the supervisor. */
void
on_promote_request(void *arg, struct envelope *envelope)
{
    const struct message_promote *m = &envelope_message(envelope)->promote;
    struct request *r = request_new(arg, envelope, m->id);

    if (r && authorize_restart(r, envelope) && require_backup(r, m->backup))
        send_journal(r->router,
            &(struct message){ .tag = PROMOTE, .promote = { r->number, m->backup, m->old_name } },
            NULL);
}

void
on_accept(void *arg, struct envelope *envelope)
{
    const struct message_accept *m = &envelope_message(envelope)->accept;
    struct router *self = arg;
    struct request *r = request_new(self, envelope, m->id);

    if (r)
        host_post(self->host, "supervisor",
            &(struct message){ .tag = ACCEPT, .accept = { r->number, m->backup, m->forced } },
            NULL);
}

void
on_drill_request(void *arg, struct envelope *envelope)
{
    struct message message = *envelope_message(envelope);
    struct router *self = arg;
    struct request *r = request_new(self, envelope, message.drill.id);

    if (!r)
        return;
    message.drill.id = r->number;
    host_post(self->host, "journal", &message, NULL);
}

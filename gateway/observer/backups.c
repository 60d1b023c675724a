/*
 * backups - /api/v1/observer/backups, history, failures and findings: the state of the backups, for
 * programs and for the web page.
 */

#include "base/health/remedy.h"
#include "client/backups/lag.h"
#include "client/backups/numbers.h"
#include "client/folder.h"
#include "gateway/api/api.h"
#include "gateway/api/inquiry.h"
#include "gateway/core/context.h"
#include "gateway/monitor/monitor.h"
#include "gateway/monitor/page_scan.h"
#include "gateway/monitor/verdict.h"
#include "gateway/observer/observer.h"
#include "gateway/request/answer.h"
#include "gateway/server/private.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <string.h>

enum {
    HISTORY_STEP = 5, /* samples in one step: 10 s */
    FAILURES_MAX = 100,
    FINDINGS_MAX = 10000,  /* with the findings of other users */
    EXAMINED_MAX = 200000, /* the server also lists files without a failure */
};

/* ---- now --------------------------------------------------------------------------------- */

static json_t *
space_json(const struct space *space)
{
    const json_int_t total = (json_int_t) space->total_bytes;

    return total == 0 ? json_null()
                      : json_pack("{s:I, s:I}", "free_bytes", (json_int_t) space->free_bytes,
                            "total_bytes", total);
}

static json_t *
seconds_json(double value)
{
    return value < 0 ? json_null() : json_real(value);
}

static json_t *
gauges_json(const struct knarr_backup_status *status)
{
    json_t *json = json_object();

    for (const struct status_number *number = status_numbers; number->key; number++)
        if (number->type == NUMBER_GAUGE)
            json_object_set_new(json, number->key,
                json_integer((json_int_t) status_number_at(status, number->offset)));
    return json;
}

/* Return the directory or the URL of a place, or "" if it has neither. */
static json_t *
address_json(const struct conf_backend *backend)
{
    const char *place = backend->place ? backend->place : "";

    return text_json(strchr(place, '/') ? place : "");
}

/* The buckets may belong to another account than the caller's. */
static json_t *
region_json(const struct knarr_backup_status *status, bool shows_all)
{
    char **buckets = lag_served(status);
    json_t *names = json_array();

    for (char **name = buckets; *name && shows_all; name++)
        json_array_append_new(names, text_json(*name));
    free(buckets);
    return json_pack("{s:o, s:I, s:I}", "buckets", names, "local_reads",
        (json_int_t) status->local_reads, "passed_reads", (json_int_t) status->passed_reads);
}

/*
 * Describe a backup.  The oldest change may belong to any account, so only the role root sees URI
 * and reason.
 */
static json_t *
backup_json(const struct monitored_backup *backup, const struct health *health, bool shows_all)
{
    const struct knarr_backup_status *status = &backup->status;
    const struct rate rate = samples_rate(&backup->samples);
    json_t *json = gauges_json(status);

    json_object_update_new(json,
        json_pack("{s:o, s:s, s:s, s:b, s:f, s:o, s:o, s:f, s:f, s:f, s:o, s:o}", "name",
            text_json(status->backup), "kind", status->kind, "state", status->state, "is_healthy",
            health_is_ok_for(health, status->backup), "lag_s", (double) status->lag_ms / 1000,
            "reason", text_json(shows_all ? status->reason : ""), "oldest_uri",
            text_json(shows_all ? status->oldest_uri : ""), "next_try_s",
            (double) status->probe_ms / 1000, "changes_per_s", rate.changes_per_s, "bytes_per_s",
            rate.bytes_per_s, "ends_in_s", seconds_json(rate.ends_in_s), "room",
            space_json(backup->space)));
    json_object_set_new(json, "is_paused", json_boolean(status->is_paused));
    json_object_set_new(json, "read_hits", json_integer((json_int_t) status->read_hits));
    json_object_set_new(json, "read_misses", json_integer((json_int_t) status->read_misses));
    if (*status->served)
        json_object_set_new(json, "region", region_json(status, shows_all));
    json_object_set_new(json, "recovery_point_s",
        seconds_json(status->recovery_point_ms == UINT64_MAX
                ? -1
                : (double) status->recovery_point_ms / 1000));
    return json;
}

static json_t *
lines_json(const char *lines)
{
    json_t *json = json_array();

    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1)
        json_array_append_new(json, text_json_of((struct view){ lines, (size_t) (end - lines) }));
    return json;
}

/* Return the verdict, as in `knarr status --check --json`. */
static json_t *
health_json(const struct health *health)
{
    json_t *items = json_array();

    for (size_t i = 0; i < health->count; i++) {
        const struct health_item *item = &health->items[i];

        json_array_append_new(items,
            json_pack("{s:b, s:s, s:s, s:s, s:s, s:s, s:o}", "is_problem", item->is_problem, "code",
                item->code, "subject", item->subject, "text", item->text, "example", item->example,
                "remedy", item->remedy, "commands", lines_json(item->commands)));
    }
    return json_pack("{s:b, s:I, s:I, s:o}", "ok", health_is_ok(health), "backups",
        (json_int_t) health->backups, "pending", (json_int_t) health->pending, "items", items);
}

/*
 * Give each alarm the URI of its folder and the time of its undo, if the caller may open that folder.
 * A user's alarm has no subject, and stands for all folders.
 */
static void
link_alarms(const struct request *request, const struct folders *folders, json_t *items)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        const char *subject = text_in(json_object_get(item, "subject"));

        if (health_code_find(view_of(text_in(json_object_get(item, "code")))) !=
            HEALTH_FOLDER_LOST_FILES)
            continue;
        for (size_t j = 0; j < folders->count; j++) {
            const struct folder *folder = &folders->at[j];

            if (folder->state.lost > 0 && folder->state.before_loss_ns > 0 &&
                (*subject ? strcmp(subject, folder->uri) == 0
                          : request->identity.role < ROLE_ADMIN) &&
                verdict_reaches_folder(request, folder->uri))
                json_object_update_new(item,
                    json_pack("{s:o, s:o}", "uri", text_json(folder->uri), "undo_ns",
                        inquiry_time(folder->state.before_loss_ns)));
        }
    }
}

/* Return true if a backup may be complete without some files. */
static bool
has_rules(const struct conf *conf)
{
    return conf->has_redirects || conf->has_excludes;
}

static json_t *
folders_json(const struct request *request, const struct folders *folders)
{
    json_t *json = json_array();

    for (size_t i = 0; i < folders->count; i++) {
        const struct folder *folder = &folders->at[i];

        if (!verdict_reaches_folder(request, folder->uri))
            continue;
        json_array_append_new(json,
            json_pack("{s:o, s:o, s:s, s:b, s:I}", "path", text_json(folder->directory), "uri",
                text_json(folder->uri), "state", folder_state_name(folder), "copy",
                !folder->state.has_no_copy, "complete_s",
                (json_int_t) (folder->state.current_ns / 1000000000)));
    }
    return json;
}

/* Return the command from which the page makes its hints. A user learns no path of ov.conf. */
static json_t *
command_json(enum role role)
{
    char *command = remedy_adapt(CMD "knarr status" CMD_END, REMEDY_ONE_LINE);
    json_t *json =
        text_json(role >= ROLE_ADMIN || !strstr(command, " --config") ? command : "knarr status");

    free(command);
    return json;
}

/* Return facts about the machine and about all accounts. */
static json_t *
admin_json(const struct request *request, const struct monitor_view *view)
{
    const struct conf *conf = request->gateway->conf;
    json_t *addresses = json_pack("{s:o}", "primary", address_json(&conf->primary));
    json_t *json =
        json_pack("{s:o, s:o, s:o, s:b}", "addresses", addresses, "scan", page_scan_json(),
            "folders", folders_json(request, view->folders), "may_pause", sync_may_pause(request));

    for (size_t i = 0; i < conf->backup_count; i++)
        json_object_set_new(addresses, conf->backups[i].name, address_json(&conf->backups[i]));
    for (size_t i = 0; i < view->count; i++)
        if (*view->backups[i]->status.address)
            json_object_set_new(addresses, view->backups[i]->status.backup,
                text_json(view->backups[i]->status.address));
    for (size_t i = 0; i < view->counters.count; i++)
        if (is_among(view->counters.at[i].name, "files file_bytes retained_bytes"))
            json_object_set_new(json, view->counters.at[i].name,
                json_integer((json_int_t) view->counters.at[i].value));
    return json;
}

void
observer_backups(struct request *request)
{
    const struct monitor_view *view = monitor_lock(request->gateway->monitor);
    [[gnu::cleanup(health_fini)]] struct health verdict = verdict_for(request, view);
    json_t *backups = json_array(), *all;

    for (size_t i = 0; i < view->count; i++)
        json_array_append_new(backups,
            backup_json(view->backups[i], &view->health, private_shows_all(request)));
    all = json_pack("{s:b, s:b, s:o, s:s, s:o, s:o}", "is_up", view->is_up, "has_rules",
        has_rules(request->gateway->conf), "health", health_json(&verdict), "server", view->server,
        "primary", space_json(view->primary), "backups", backups);
    link_alarms(request, view->folders, json_object_get(json_object_get(all, "health"), "items"));
    json_object_set_new(all, "primary_faults",
        json_integer((json_int_t) view->primary_status.faults));
    json_object_set_new(all, "primary_scanned_s",
        json_integer((json_int_t) view->primary_status.scanned_s));
    json_object_set_new(all, "command", command_json(request->identity.role));
    json_object_set_new(all, "caller",
        json_pack("{s:b, s:b}", "may_write", request->identity.role >= ROLE_USER, "is_admin",
            request->identity.role >= ROLE_ADMIN));
    if (request->identity.role >= ROLE_ADMIN)
        json_object_set_new(all, "admin", admin_json(request, view));
    monitor_unlock(request->gateway->monitor);
    answer_result(request, all);
}

/* ---- the last hour ----------------------------------------------------------------------- */

/*
 * Return the lag and the copied changes of each step.  Steps begin at fixed samples, so a chart
 * does not flicker between two answers.
 */
static json_t *
history_of(const struct samples *samples)
{
    json_t *lag_s = json_array(), *copied = json_array();
    size_t back = samples->count % HISTORY_STEP;

    for (const struct sample *first; (first = samples_back(samples, back + HISTORY_STEP));
         back += HISTORY_STEP) {
        const struct sample *last = samples_back(samples, back);
        uint64_t max_ms = 0;

        for (size_t i = 0; i < HISTORY_STEP; i++)
            if (samples_back(samples, back + i)->lag_ms > max_ms)
                max_ms = samples_back(samples, back + i)->lag_ms;
        json_array_append_new(lag_s, json_real((double) max_ms / 1000));
        json_array_append_new(copied, json_integer((json_int_t) (last->applied - first->applied)));
    }
    return json_pack("{s:o, s:o}", "lag_s", lag_s, "copied", copied);
}

void
observer_history(struct request *request)
{
    const struct monitor_view *view = monitor_lock(request->gateway->monitor);
    json_t *backups = json_object();

    for (size_t i = 0; i < view->count; i++)
        json_object_set_new_nocheck(backups, view->backups[i]->status.backup,
            history_of(&view->backups[i]->samples));
    monitor_unlock(request->gateway->monitor);
    answer_result(request,
        json_pack("{s:i, s:o}", "step_s", HISTORY_STEP * SAMPLE_MS / 1000, "backups", backups));
}

/* ---- failures ---------------------------------------------------------------------------- */

struct failures {
    const struct request *request;
    json_t *list;
    size_t examined;
};

static bool
add_failure(void *context, const struct knarr_path_status *copy)
{
    struct failures *self = context;
    const bool has_failed = !copy->in_sync && *copy->reason && !*copy->excluded;

    if (has_failed &&
        (self->request->identity.role >= ROLE_ADMIN || access_shows(self->request, copy->uri)))
        json_array_append_new(self->list,
            json_pack("{s:o, s:o, s:o, s:I}", "uri", text_json(copy->uri), "backup",
                text_json(copy->backup), "reason", inquiry_reason(self->request, copy->reason),
                "failures", (json_int_t) copy->failures));
    return json_array_size(self->list) < FAILURES_MAX && ++self->examined < EXAMINED_MAX;
}

void
observer_failures(struct request *request)
{
    struct failures self = { .request = request, .list = json_array() };
    struct knarr_result result;

    knarr_status(request->knarr, "viking://", NULL, NULL, add_failure, &self, &result);
    answer_outcome(request, &result, "viking://", self.list);
}

/*
 * Add a finding if the user may see the file.  The server lists the findings of all accounts.  Only
 * the path tells the account.
 */
static bool
add_finding(void *context, const struct knarr_finding *finding)
{
    struct failures *self = context;
    const struct identity *who = &self->request->identity;
    const char *account = finding->path + (*finding->path == '/');
    const bool is_own = view_is((struct view){ account, strcspn(account, "/") }, who->account) &&
        *finding->uri != '/' && access_shows(self->request, finding->uri);

    if (finding->is_fault && (is_own || who->role == ROLE_ROOT))
        json_array_append_new(self->list,
            json_pack("{s:o, s:s, s:s}", "uri", text_json(finding->uri), "kind", finding->kind,
                "code", finding->code));
    return json_array_size(self->list) < FAILURES_MAX && ++self->examined < FINDINGS_MAX;
}

void
observer_findings(struct request *request)
{
    struct failures self = { .request = request, .list = json_array() };
    struct knarr_result result;

    knarr_findings(request->knarr, request->rest, add_finding, &self, &result);
    answer_outcome(request, &result, request->rest, self.list);
}

/*
 * sync - the state of a file, or of the files below a directory, on the backups, in the format of
 * OpenViking until 0.5.0.
 */

#include "base/names/uri.h"
#include "client/backups/lag.h"
#include "client/backups/operate.h"
#include "gateway/api/api.h"
#include "gateway/core/context.h"
#include "gateway/monitor/monitor.h"
#include "gateway/monitor/page_scan.h"
#include "gateway/request/answer.h"
#include "gateway/wire/text.h"

#include <string.h>

struct sync_report {
    json_t *all, *entries, *backups;
    json_t *entry; /* the last entry */
    json_int_t pending;
};

/* ---- status ------------------------------------------------------------------------------ */

static bool
add_primary_status(void *context, const struct knarr_primary_status *primary_status)
{
    struct sync_report *self = context;

    json_object_set_new(self->all, "read_route_metrics",
        json_pack("{s:I, s:I, s:I, s:I, s:I}", "cache_hits", (json_int_t) primary_status->cache,
            "backup_hits", (json_int_t) primary_status->backup, "primary_hits",
            (json_int_t) primary_status->primary, "redirect_hits",
            (json_int_t) primary_status->redirect, "misses", (json_int_t) primary_status->misses));
    return true;
}

static bool
add_backup(void *context, const struct knarr_backup_status *status)
{
    struct sync_report *self = context;

    json_array_append_new(self->backups,
        json_pack("{s:o, s:s, s:s, s:I, s:I, s:I, s:o, s:I, s:I}", "name",
            text_json(status->backup), "kind", status->kind, "state", status->state, "pending",
            (json_int_t) status->pending, "pending_bytes", (json_int_t) status->pending_bytes,
            "lag_ms", (json_int_t) status->lag_ms, "reason", text_json(status->reason),
            "quarantined", (json_int_t) status->quarantined, "refused",
            (json_int_t) status->refused));
    return true;
}

static json_t *
op_json(const struct knarr_path_status *target)
{
    const char *type = lag_op_for_openviking(target->op);

    if (strcmp(target->op, "put") == 0)
        return json_pack("{s:s, s:I}", "type", type, "size", (json_int_t) target->size);
    return json_pack("{s:s}", "type", type);
}

static json_t *
entry_of(struct sync_report *self, const struct knarr_path_status *target)
{
    const char *last = json_string_value(json_object_get(self->entry, "path"));
    json_t *path = text_json(target->path);

    if (last && strcmp(last, json_string_value(path)) == 0) {
        json_decref(path);
        return self->entry;
    }
    self->entry = json_pack("{s:o, s:o, s:I, s:b, s:o, s:b, s:[]}", "path", path, "uri",
        text_json(target->uri), "latest_seq", (json_int_t) target->latest_seq, "primary_committed",
        1, "op", op_json(target), "all_synced", 1, "targets");
    json_array_append_new(self->entries, self->entry);
    return self->entry;
}

static bool
add_target(void *context, const struct knarr_path_status *target)
{
    struct sync_report *self = context;
    json_t *entry = entry_of(self, target), *json;

    if (*target->excluded)
        return true;
    json =
        json_pack("{s:o, s:I, s:I, s:b, s:b, s:b}", "name", text_json(target->backup), "acked_seq",
            (json_int_t) target->acked_seq, "retry_failures", (json_int_t) target->failures,
            "quarantined", target->quarantined, "primary_committed", 1, "in_sync", target->in_sync);
    if (*target->reason)
        json_object_set_new(json, "reason", text_json(target->reason));
    json_array_append_new(json_object_get(entry, "targets"), json);
    if (!target->in_sync)
        json_object_set_new(entry, "all_synced", json_false());
    self->pending += !target->in_sync && !target->quarantined;
    return true;
}

/* Return the path of the URI, for example "/default/resources". */
static json_t *
path_json(const struct request *request, const char *uri)
{
    const struct identity *who = &request->identity;
    char path[PATH_BYTES_MAX + 1] = "";
    struct report report;

    if (uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, &report) != DONE)
        *path = '\0';
    return text_json(path);
}

static bool
ignore_entry(void *context, const struct knarr_entry *entry)
{
    (void) context;
    (void) entry;
    return true;
}

/* Return true if the configuration has backups.  Otherwise answer with an error. */
static bool
has_backups(struct request *request, const char *uri)
{
    if (request->gateway->conf->backup_count > 0)
        return true;
    answer_error(request, CAUSE_INVALID_OPERATION, json_pack("{s:o}", "resource", text_json(uri)),
        "invalid operation: mounted filesystem is not multi-write (there are no backups)");
    return false;
}

static void
answer_status(struct request *request, const char *uri)
{
    struct sync_report self = { .entries = json_array(), .backups = json_array() };
    struct knarr_result result;

    self.all = json_pack("{s:o, s:O, s:O, s:{s:b}}", "path", path_json(request, uri), "entries",
        self.entries, "backups", self.backups, "capabilities", "multi_instance_safe", 0);
    if (knarr_stat(request->knarr, uri, ignore_entry, NULL, &result) == KNARR_DONE)
        knarr_status(request->knarr, uri, add_primary_status, add_backup, add_target, &self,
            &result);
    json_object_set_new(self.all, "entry_count",
        json_integer((json_int_t) json_array_size(self.entries)));
    json_object_set_new(self.all, "pending_target_count", json_integer(self.pending));
    answer_outcome(request, &result, uri, self.all);
    json_decref(self.entries);
    json_decref(self.backups);
}

/* ---- retry, pause, resume ---------------------------------------------------------------- */

static void
retry(struct request *request, const char *uri)
{
    struct knarr_result result;

    knarr_sync_retry(request->knarr, uri, &result);
    answer_outcome(request, &result, uri,
        json_pack("{s:o, s:I, s:i, s:i, s:[]}", "path", path_json(request, uri), "retried",
            (json_int_t) result.count, "failed", 0, "skipped", 0, "results"));
}

bool
sync_may_pause(const struct request *request)
{
    return request->identity.role == ROLE_ROOT ||
        strcmp(request->identity.account, request->gateway->conf->default_account) == 0;
}

void
sync_pause_resume(struct request *request)
{
    struct knarr_result result;
    const char *backup;

    if (!request_text(request, "backup", &backup))
        return;
    if (!sync_may_pause(request)) {
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
            "a backup serves all accounts: use the root key, or an administrator of the default "
            "account");
        return;
    }
    operate_pause(request->knarr, backup, strcmp(request->text, "pause") == 0, &result);
    answer_outcome(request, &result, backup, text_json(result.reason));
}

/* ---- the routes: the URI is in the body or in the path ----------------------------------- */

void
sync_status(struct request *request)
{
    const char *uri;

    if (request_text(request, "uri", &uri) && has_backups(request, uri))
        answer_status(request, uri);
}

void
sync_retry(struct request *request)
{
    const char *uri;

    if (request_text(request, "uri", &uri) && has_backups(request, uri))
        retry(request, uri);
}

void
sync_status_of_path(struct request *request)
{
    if (has_backups(request, request->rest))
        answer_status(request, request->rest);
}

void
sync_retry_of_path(struct request *request)
{
    if (has_backups(request, request->rest))
        retry(request, request->rest);
}

void
sync_scan(struct request *request)
{
    struct knarr_result result;
    bool content = false;

    if (!request_flag(request, "content", &content))
        return;
    page_scan_begin(request->knarr, content, &result);
    monitor_wake(request->gateway->monitor);
    answer_outcome(request, &result, "viking://", page_scan_json());
}

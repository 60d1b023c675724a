/*
 * status_json - the status as JSON, printed without a buffer.
 *
 *     {"path":..., "backups":[ lag, ... ], "entries":[ {path, ..., "targets":[ ... ],
 *      "excluded":[ ... ], "all_synced":...}, ... ], "entry_count":...,
 *      "pending_target_count":..., "health":{...}}
 *
 * "targets" are the backups that get the path, as in OpenViking.  "excluded" lists the other
 * backups, with their rules.
 */

#include "cli/output/status.h"

#include "base/memory.h"
#include "cli/output/folders.h"
#include "cli/output/health.h"
#include "client/backups/lag.h"
#include "client/backups/numbers.h"

#include <stdlib.h>
#include <string.h>

static void
begin(struct status *self)
{
    if (self->has_begun)
        return;
    self->has_begun = true;
    json_open(&self->json, NULL, '{');
    json_text(&self->json, "path", self->path);
    json_open(&self->json, "capabilities", '{');
    json_flag(&self->json, "multi_instance_safe", false);
    json_close(&self->json, '}');
}

static void
begin_backups(struct status *self)
{
    begin(self);
    if (!self->has_backups)
        json_open(&self->json, "backups", '[');
    self->has_backups = true;
}

bool
status_primary_json(void *context, const struct knarr_primary_status *primary)
{
    struct status *self = context;

    begin(self);
    json_open(&self->json, "read_route_metrics", '{');
    json_number(&self->json, "cache_hits", primary->cache);
    json_number(&self->json, "backup_hits", primary->backup);
    json_number(&self->json, "primary_hits", primary->primary);
    json_number(&self->json, "redirect_hits", primary->redirect);
    json_number(&self->json, "misses", primary->misses);
    json_close(&self->json, '}');
    json_number(&self->json, "primary_set_aside", primary->set_aside);
    json_number(&self->json, "primary_faults", primary->faults);
    json_number(&self->json, "primary_scanned_s", primary->scanned_s);
    return true;
}

static void
print_region(struct json *json, const struct knarr_backup_status *status)
{
    char **buckets = lag_served(status);

    json_open(json, "region", '{');
    json_texts(json, "buckets", buckets);
    json_number(json, "local_reads", status->local_reads);
    json_number(json, "passed_reads", status->passed_reads);
    json_number(json, "seq", status->region_seq);
    json_number(json, "serves_until_s", status->serves_until_s);
    json_text(json, "trouble", status->region_trouble);
    json_close(json, '}');
    free(buckets);
}

bool
status_backup_json(void *context, const struct knarr_backup_status *status)
{
    struct status *self = context;
    struct json *json = &self->json;

    begin_backups(self);
    json_open(json, NULL, '{');
    json_text(json, "name", status->backup);
    json_text(json, "kind", status->kind);
    json_text(json, "state", status->state);
    json_flag(json, "is_healthy", health_is_ok_for(&self->health, status->backup));
    json_flag(json, "is_paused", status->is_paused);
    for (const struct status_number *number = status_numbers; number->key; number++)
        json_number(json, number->key, status_number_at(status, number->offset));
    json_number(json, "lag_ms", status->lag_ms);
    if (status->recovery_point_ms != UINT64_MAX)
        json_number(json, "recovery_point_ms", status->recovery_point_ms);
    json_text(json, "oldest_uri", status->oldest_uri);
    json_sentence(json, "reason", status->reason);
    json_number(json, "probe_ms", status->probe_ms);
    json_number(json, "set_keep_days", status->set_keep_days);
    json_number(json, "set_keep_months", status->set_keep_months);
    json_open(json, "largest_versions", '[');
    for (size_t i = 0; i < status->largest_count; i++) {
        json_open(json, NULL, '{');
        json_text(json, "uri", status->largest[i].uri);
        json_number(json, "bytes", status->largest[i].bytes);
        json_close(json, '}');
    }
    json_close(json, ']');
    json_open(json, "reads", '{');
    json_number(json, "hits", status->read_hits);
    json_number(json, "misses", status->read_misses);
    json_number(json, "failures", status->read_failures);
    json_number(json, "stale", status->read_stale);
    json_number(json, "rested", status->read_rested);
    json_close(json, '}');
    if (*status->served)
        print_region(json, status);
    json_close(json, '}');
    return true;
}

static void
print_op(struct json *json, const struct knarr_path_status *path_status)
{
    json_open(json, "op", '{');
    json_text(json, "type", lag_op_for_openviking(path_status->op));
    if (strcmp(path_status->op, "put") == 0)
        json_number(json, "size", path_status->size);
    json_close(json, '}');
}

static void
keep_excluded(struct status *self, const struct knarr_path_status *path_status)
{
    struct excluded *excluded;

    self->excluded =
        memory_resize(self->excluded, (self->excluded_count + 1) * sizeof *self->excluded);
    excluded = &self->excluded[self->excluded_count++];
    excluded->backup = memory_copy(path_status->backup, strlen(path_status->backup));
    excluded->rule = memory_copy(path_status->excluded, strlen(path_status->excluded));
    excluded->is_removed = path_status->in_sync;
}

static void
print_excluded(struct json *json, struct excluded *excluded)
{
    json_open(json, NULL, '{');
    json_text(json, "name", excluded->backup);
    json_text(json, "rule", excluded->rule);
    json_flag(json, "in_sync", excluded->is_removed);
    json_close(json, '}');
    free(excluded->backup);
    free(excluded->rule);
}

static void
end_entry(struct status *self)
{
    if (!self->current)
        return;
    json_close(&self->json, ']');
    json_open(&self->json, "excluded", '[');
    for (size_t i = 0; i < self->excluded_count; i++)
        print_excluded(&self->json, &self->excluded[i]);
    json_close(&self->json, ']');
    self->excluded_count = 0;
    json_flag(&self->json, "all_synced", self->is_synced);
    json_close(&self->json, '}');
    free(self->current);
    self->current = NULL;
}

static void
begin_entry(struct status *self, const struct knarr_path_status *path_status)
{
    struct json *json = &self->json;

    if (self->current && strcmp(self->current, path_status->path) == 0)
        return;
    end_entry(self);
    self->current = memory_copy(path_status->path, strlen(path_status->path));
    self->is_synced = true;
    self->paths++;
    json_open(json, NULL, '{');
    json_text(json, "path", path_status->path);
    json_text(json, "uri", path_status->uri);
    json_number(json, "latest_seq", path_status->latest_seq);
    json_flag(json, "primary_committed", true);
    print_op(json, path_status);
    json_open(json, "targets", '[');
}

static void
begin_entries(struct status *self)
{
    begin_backups(self);
    if (self->has_targets)
        return;
    self->has_targets = true;
    json_close(&self->json, ']');
    json_open(&self->json, "entries", '[');
}

bool
status_path_json(void *context, const struct knarr_path_status *path_status)
{
    struct status *self = context;
    struct json *json = &self->json;

    begin_entries(self);
    begin_entry(self, path_status);
    if (*path_status->excluded) {
        keep_excluded(self, path_status);
        return true;
    }
    json_open(json, NULL, '{');
    json_text(json, "name", path_status->backup);
    json_number(json, "acked_seq", path_status->acked_seq);
    json_number(json, "retry_failures", path_status->failures);
    json_flag(json, "quarantined", path_status->quarantined);
    json_flag(json, "primary_committed", true);
    json_flag(json, "in_sync", path_status->in_sync);
    if (*path_status->reason)
        json_sentence(json, "reason", path_status->reason);
    json_close(json, '}');
    self->is_synced = self->is_synced && path_status->in_sync;
    self->pending += !path_status->in_sync && !path_status->quarantined;
    return true;
}

void
status_end_json(struct status *self, bool is_done)
{
    if (!is_done && !self->has_begun)
        return;
    begin_entries(self);
    end_entry(self);
    free(self->excluded);
    json_close(&self->json, ']');
    json_number(&self->json, "entry_count", self->paths);
    json_number(&self->json, "pending_target_count", self->pending);
    folders_print_json(&self->folders, &self->json, "folders");
    health_print_json(&self->health, &self->json, "health");
    json_close(&self->json, '}');
    json_end(&self->json);
}

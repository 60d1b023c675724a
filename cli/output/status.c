#include "cli/output/status.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/output/folders.h"
#include "cli/output/health.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static void
print_oldest(const struct knarr_backup_status *status)
{
    if (*status->oldest_uri && strcmp(status->oldest_uri, "/") != 0) /* "/": the whole first copy */
        text_line(stdout, "    oldest pending: %s", status->oldest_uri);
    if (*status->reason)
        text_advice(stdout, "    reason: %s", status->reason);
    if (status->probe_ms > 0)
        printf("    next try in %.1f s\n", (double) status->probe_ms / 1000);
}

/* Print the state of the files that are older than the backup. After a recovery it may have them all. */
static void
print_older(const struct knarr_backup_status *status)
{
    const uint64_t left = status->pending < status->older ? status->pending : status->older;

    if (status->older > 0)
        printf("    %" PRIu64 " %% compared with the primary: %" PRIu64 " of %" PRIu64
               " older files and directories are left\n",
            100 * (status->older - left) / status->older, left, status->older);
    if (status->left_out > 0)
        printf("    %" PRIu64 " older %s left out: \"history\": false\n", status->left_out,
            status->left_out == 1 ? "file was" : "files were");
}

static void
print_versions(const struct knarr_backup_status *status, bool has_alarm)
{
    const bool is_worker = strcmp(status->kind, "remote") == 0;
    char bytes[TEXT_FIELD_BYTES];

    if (status->versions_bytes > 0)
        printf("    up to %s of versions, kept for %" PRIu64 " %s\n",
            size_text(status->versions_bytes, bytes), status->keep_days,
            status->keep_days == 1 ? "day" : "days");
    if (status->set_keep_days < status->keep_days && !has_alarm)
        text_advice(stdout,
            "    keep_days was lowered, but versions are still kept for the longer time. To "
            "give up the older ones, first see what that would free%s: " CMD
            "%s%s%s --versions-before %" PRIu64 "d" CMD_END "%s",
            is_worker ? ", at the worker" : "",
            is_worker ? "sudo knarr-worker --config /etc/knarr/" : "knarr backup prune ",
            status->backup, is_worker ? ".conf" : "", status->set_keep_days,
            is_worker ? " (if its configuration is elsewhere, name that file)" : "");
}

static void
print_reads(const struct knarr_backup_status *status)
{
    if (status->read_hits + status->read_misses > 0)
        printf("    reads: %" PRIu64 " %s, %" PRIu64 " %s\n", status->read_hits,
            status->read_hits == 1 ? "hit" : "hits", status->read_misses,
            status->read_misses == 1 ? "miss" : "misses");
}

static const char *
point_text(const struct knarr_backup_status *status, char text[TEXT_FIELD_BYTES])
{
    snprintf(text, TEXT_FIELD_BYTES, "%.1f s ago", (double) status->recovery_point_ms / 1000);
    return status->recovery_point_ms == UINT64_MAX ? "none" : text;
}

bool
status_backup(void *context, const struct knarr_backup_status *status)
{
    struct status *self = context;
    char bytes[TEXT_FIELD_BYTES], point[TEXT_FIELD_BYTES];

    if (!self->has_begun)
        puts("STATE       PENDING        BYTES        LAG  QUARANTINED  REFUSED  RECOVERY POINT  "
             "BACKUP");
    self->has_begun = true;
    colour_print(stdout, status->state, 8);
    text_line(stdout, " %10" PRIu64 " %12s %8.1f s %12" PRIu64 " %8" PRIu64 " %15s  %s (%s)",
        status->pending, size_text(status->pending_bytes, bytes), (double) status->lag_ms / 1000,
        status->quarantined, status->refused, point_text(status, point), status->backup,
        status->kind);
    print_oldest(status);
    print_older(status);
    print_reads(status);
    print_versions(status, health_has(&self->health, HEALTH_FOLDER_LOST_FILES));
    return true;
}

static void
begin_path(struct status *self, const struct knarr_path_status *path_status)
{
    if (self->current && strcmp(self->current, path_status->uri) == 0)
        return;
    if (!self->has_targets)
        putchar('\n');
    self->has_targets = true;
    free(self->current);
    self->current = memory_copy(path_status->uri, strlen(path_status->uri));
    text_line(stdout, "%s  %s, seq %" PRIu64, path_status->uri, path_status->op,
        path_status->latest_seq);
}

static const char *
state_of(const struct knarr_path_status *path_status)
{
    if (*path_status->excluded)
        return path_status->in_sync ? "excluded" : "excluded, still to be removed";
    return path_status->in_sync ? "in sync" : path_status->quarantined ? "quarantined" : "pending";
}

bool
status_path(void *context, const struct knarr_path_status *path_status)
{
    begin_path(context, path_status);
    printf("    ");
    text_print(stdout, path_status->backup);
    printf(": ");
    colour_print(stdout, state_of(path_status), 0);
    if (*path_status->excluded) {
        printf(" by ");
        text_print(stdout, path_status->excluded);
    }
    if (!path_status->in_sync && path_status->failures > 0)
        printf(", failed attempts: %" PRIu64, path_status->failures);
    text_advice(stdout, "%s%s", *path_status->reason ? ": " : "", path_status->reason);
    return true;
}

void
status_end(struct status *self, bool is_done)
{
    if (is_done && self->has_begun)
        putchar('\n');
    if (is_done && self->folders.count > 0) {
        folders_print(&self->folders);
        putchar('\n');
    }
    if (is_done)
        health_print_list(&self->health);
    free(self->current);
}

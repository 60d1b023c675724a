#include "cli/output/status.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/line/watched_path.h"
#include "cli/output/folders.h"
#include "cli/output/health.h"
#include "cli/output/text.h"
#include "conf/retention.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

static void
print_oldest(const struct knarr_backup_status *status)
{
    if (*status->oldest_uri && strcmp(status->oldest_uri, "/") != 0) /* "/": the whole first copy */
        text_line(stdout, "    oldest pending: %s", watched_path_name(status->oldest_uri).text);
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
    const struct keep_settings set = { status->set_keep_days, status->set_keep_months };
    const uint64_t days_since_1970 = (uint64_t) time(nullptr) / 86400 - 1; /* no age is higher */
    const bool has_fewer_days = set.days < status->keep_days;
    char bytes[TEXT_FIELD_BYTES],
        months[sizeof ", and each month's end for 18446744073709551615 months"] = "";

    if (status->keep_months > 0)
        snprintf(months, sizeof months, ", and each month's end for %" PRIu64 " %s",
            status->keep_months, status->keep_months == 1 ? "month" : "months");
    if (status->versions_bytes > 0)
        printf("    up to %s of versions, kept for %" PRIu64 " %s%s\n",
            size_text(status->versions_bytes, bytes), status->keep_days,
            status->keep_days == 1 ? "day" : "days", months);
    if ((has_fewer_days || set.months < status->keep_months) && !has_alarm)
        text_advice(stdout,
            "    %s was lowered, but versions are still kept for the longer time. To "
            "give up the older ones, first see what that would free%s: " CMD
            "%s%s%s --versions-before %" PRIu64 "d" CMD_END "%s",
            has_fewer_days ? "keep_days" : "keep_months", is_worker ? ", at the worker" : "",
            is_worker ? "sudo knarr-worker --config /etc/knarr/" : "knarr backup prune ",
            status->backup, is_worker ? ".conf" : "",
            MIN(retention_reach_days(set), days_since_1970),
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

static void
print_region(const struct knarr_backup_status *status)
{
    const double reads = (double) status->local_reads + (double) status->passed_reads;
    char share[TEXT_FIELD_BYTES * 3] = "", until[TEXT_FIELD_BYTES];

    if (reads > 0)
        snprintf(share, sizeof share, "; has answered %u %% of %.0f %s by itself",
            (unsigned) (100 * (double) status->local_reads / reads), reads,
            reads > 1 ? "reads" : "read");
    if (*status->served)
        text_line(stdout, "    serves %s%s", status->served, share);
    if (strcmp(status->state, "down") == 0 && status->serves_until_s > (uint64_t) time(nullptr))
        printf("    may go on serving without this server until %s\n",
            text_time(status->serves_until_s * 1000000000, until));
}

static const char *
point_text(const struct knarr_backup_status *status, char text[TEXT_FIELD_BYTES])
{
    snprintf(text, TEXT_FIELD_BYTES, "%.1f s ago", (double) status->recovery_point_ms / 1000);
    return status->recovery_point_ms == UINT64_MAX ? "none" : text;
}

/* The columns depend on all backups, so keep each row for print_backups(). */
bool
status_backup(void *context, const struct knarr_backup_status *status)
{
    struct status *self = context;
    struct knarr_backup_status *row;

    self->rows = memory_resize(self->rows, (self->row_count + 1) * sizeof *self->rows);
    row = &self->rows[self->row_count++];
    *row = *status;
    row->backup = view_dup(view_of(status->backup));
    row->kind = view_dup(view_of(status->kind));
    row->state = view_dup(view_of(status->state));
    row->oldest_uri = view_dup(view_of(status->oldest_uri));
    row->reason = view_dup(view_of(status->reason));
    row->served = view_dup(view_of(status->served));
    self->has_quarantined |= status->quarantined > 0;
    self->has_refused |= status->refused > 0;
    return true;
}

static void
free_row(const struct knarr_backup_status *row)
{
    const char *const texts[] = { row->backup, row->kind, row->state, row->oldest_uri, row->reason,
        row->served };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free((void *) (uintptr_t) texts[i]);
}

static void
print_row(const struct status *self, const struct knarr_backup_status *row)
{
    char bytes[TEXT_FIELD_BYTES], point[TEXT_FIELD_BYTES];

    colour_print(stdout, row->state, 8);
    printf(" %10" PRIu64 " %12s %8.1f s", row->pending, size_text(row->pending_bytes, bytes),
        (double) row->lag_ms / 1000);
    if (self->has_quarantined)
        printf(" %12" PRIu64, row->quarantined);
    if (self->has_refused)
        printf(" %8" PRIu64, row->refused);
    text_line(stdout, " %15s  %s (%s)", point_text(row, point), row->backup, row->kind);
    print_oldest(row);
    print_older(row);
    print_reads(row);
    print_region(row);
    print_versions(row, health_has(&self->health, HEALTH_FOLDER_LOST_FILES));
}

/* Print the rows that are kept, and forget them. */
static void
print_backups(struct status *self)
{
    if (self->row_count == 0)
        return;
    printf("STATE       PENDING        BYTES        LAG%s%s  RECOVERY POINT  BACKUP\n",
        self->has_quarantined ? "  QUARANTINED" : "", self->has_refused ? "  REFUSED" : "");
    for (size_t i = 0; i < self->row_count; i++) {
        print_row(self, &self->rows[i]);
        free_row(&self->rows[i]);
    }
    self->row_count = 0;
    self->has_begun = true;
}

static void
begin_path(struct status *self, const struct knarr_path_status *path_status)
{
    if (self->current && strcmp(self->current, path_status->uri) == 0)
        return;
    print_backups(self);
    if (!self->has_targets)
        putchar('\n');
    self->has_targets = true;
    free(self->current);
    self->current = memory_copy(path_status->uri, strlen(path_status->uri));
    text_line(stdout, "%s  %s, seq %" PRIu64, watched_path_name(path_status->uri).text,
        path_status->op, path_status->latest_seq);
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
    print_backups(self);
    if (is_done && self->has_begun)
        putchar('\n');
    if (is_done && self->folders.count > 0) {
        folders_print(&self->folders);
        putchar('\n');
    }
    if (is_done)
        health_print_list(&self->health);
    free(self->rows);
    free(self->current);
}

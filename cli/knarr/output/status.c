#include "cli/knarr/output/status.h"

#include "base/memory.h"
#include "cli/knarr/output/health.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static void
print_oldest(const struct knarr_backup_status *lag)
{
    if (*lag->oldest_uri && strcmp(lag->oldest_uri, "/") != 0) /* "/": the whole first copy */
        text_line(stdout, "    oldest pending: %s", lag->oldest_uri);
    if (*lag->reason)
        text_line(stdout, "    reason: %s", lag->reason);
    if (lag->probe_ms > 0)
        printf("    next try in %.1f s\n", (double) lag->probe_ms / 1000);
}

/* Print the state of the files that are older than the backup. */
static void
print_older(const struct knarr_backup_status *lag)
{
    const uint64_t left = lag->pending < lag->older ? lag->pending : lag->older;

    if (lag->older > 0)
        printf("    filled to %" PRIu64 " %%: %" PRIu64 " of %" PRIu64
               " older files and directories are left\n",
            100 * (lag->older - left) / lag->older, left, lag->older);
    if (lag->left_out > 0)
        printf("    %" PRIu64 " older %s left out: \"history\": false\n", lag->left_out,
            lag->left_out == 1 ? "file was" : "files were");
}

static const char *
whole_text(const struct knarr_backup_status *lag, char text[TEXT_FIELD_BYTES])
{
    snprintf(text, TEXT_FIELD_BYTES, "%.1f s ago", (double) lag->whole_ms / 1000);
    return lag->whole_ms == UINT64_MAX ? "none" : text;
}

bool
status_backup(void *context, const struct knarr_backup_status *lag)
{
    struct status *self = context;
    char bytes[TEXT_FIELD_BYTES], whole[TEXT_FIELD_BYTES];

    if (!self->has_begun)
        puts("STATE       PENDING        BYTES        LAG      FAILING  REFUSED     WHOLE POINT  "
             "BACKUP");
    self->has_begun = true;
    colour_print(stdout, lag->state, 8);
    text_line(stdout, " %10" PRIu64 " %12s %8.1f s %12" PRIu64 " %8" PRIu64 " %15s  %s (%s)",
        lag->pending, size_text(lag->pending_bytes, bytes), (double) lag->lag_ms / 1000,
        lag->quarantined, lag->dead, whole_text(lag, whole), lag->backup, lag->kind);
    print_oldest(lag);
    print_older(lag);
    if (lag->versions_bytes > 0)
        printf("    %s of versions, kept for %" PRIu64 " %s\n",
            size_text(lag->versions_bytes, bytes), lag->keep_days,
            lag->keep_days == 1 ? "day" : "days");
    return true;
}

static void
begin_path(struct status *self, const struct knarr_path_status *target)
{
    if (self->current && strcmp(self->current, target->uri) == 0)
        return;
    if (!self->has_targets)
        putchar('\n');
    self->has_targets = true;
    free(self->current);
    self->current = memory_copy(target->uri, strlen(target->uri));
    text_line(stdout, "%s  %s, seq %" PRIu64, target->uri, target->op, target->latest_seq);
}

static const char *
state_of(const struct knarr_path_status *target)
{
    if (*target->excluded)
        return target->in_sync ? "excluded" : "excluded, still to be removed";
    return target->in_sync ? "in sync" : target->quarantined ? "failing" : "pending";
}

bool
status_path(void *context, const struct knarr_path_status *target)
{
    begin_path(context, target);
    printf("    ");
    text_print(stdout, target->backup);
    printf(": ");
    colour_print(stdout, state_of(target), 0);
    if (*target->excluded) {
        printf(" by ");
        text_print(stdout, target->excluded);
    }
    if (!target->in_sync && target->failures > 0)
        printf(", failed rounds: %" PRIu64, target->failures);
    text_line(stdout, "%s%s", *target->reason ? ": " : "", target->reason);
    return true;
}

void
status_end(struct status *self, bool is_done)
{
    if (is_done && self->has_begun)
        putchar('\n');
    if (is_done)
        health_print_list(&self->health);
    free(self->current);
}

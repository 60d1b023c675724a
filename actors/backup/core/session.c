/* session - what every part does to the session: it sends to the server, or ends the session. */
#include "actors/backup/core/core.h"

#include "actors/backup/core/alarms.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "conf/service.h"

enum { DOUBLINGS_MAX = 20, JITTER_PARTS = 8 };

/* Send a message to the server. Each such message begins with the field `backup`. */
void
backup_post(struct backup *self, const char *to, struct message message, struct body *take)
{
    message.progress.backup = self->assigned.backup;
    host_post(self->host, self->args.relay ? self->args.relay : to, &message, take);
}

uint64_t
backup_backoff_ms(const struct backup *self, uint64_t doublings, uint64_t most_ms)
{
    const uint64_t doubled = self->tune.backoff_ms
        << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);
    const uint64_t ms = doubled < most_ms ? doubled : most_ms;

    return RETRY_MIN_MS + ms + clock_ns() / 1000 % (1 + ms / JITTER_PARTS);
}

bool
versions_are_in_the_way(const struct report *report)
{
    if (is_full_directory(report))
        return strstr(report->text, PRIOR_DIRECTORY TAKES_NO_NAMES);
    return report->cause == CAUSE_NO_SPACE;
}

void
backup_advise_prune(const struct backup *self, struct report *report)
{
    const struct report full = *report;
    char *command;

    if (!versions_are_in_the_way(&full) || !backup_keeps_versions(self))
        return;
    /* The server cannot free the versions of such a bucket, and must not be able to. */
    if (!self->args.relay && self->claim->lifecycle.rules.versioning == VERSIONING_ON) {
        report_set(report, RETRY, full.cause,
            "%.340s. " ADVICE MAKE_ROOM ". Or, to give up the oldest versions, "
            "shorten the bucket's lifecycle rule and keep_days",
            full.text);
        return;
    }
    command = self->args.relay
        ? service_worker_command(self->args.config ? self->args.config : "FILE")
        : memory_print("knarr backup prune %s", self->args.backend.name);
    report_set(report, RETRY, full.cause,
        "%.240s. " ADVICE "%s. Or give up old versions; to see what that would free, run%s: " CMD
        "%s --versions-before 0s" CMD_END,
        full.text, is_full_directory(&full) ? MOVE_BACKUP : MAKE_ROOM,
        self->args.relay ? " at the worker" : "", command);
    free(command);
}

void
backup_fail(struct backup *self, const struct report *report)
{
    const uint64_t most_ms =
        self->tune.probe_max_ms < REPORT_MS ? self->tune.probe_max_ms : REPORT_MS;

    if (self->phase == CLOSING)
        return;
    self->phase = CLOSING;
    self->down = *report;
    backup_advise_prune(self, &self->down);
    self->open_ms = clock_ms() +
        (self->outages > 0 ? backup_backoff_ms(self, self->outages - 1, most_ms) : RETRY_MIN_MS);
    self->outages++;
}

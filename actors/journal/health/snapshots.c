/* snapshots - the reports of the process that saves OpenViking's index (cli/commands/openviking/state.h). */

#include "actors/journal/health/health_internal.h"

#include "base/clock.h"

enum { SILENCE_MS = 15000 };

void
on_snapshot_report(void *arg, struct envelope *envelope)
{
    const struct message_snapshot_report *m = &envelope_message(envelope)->snapshot_report;
    struct journal *self = arg;

    self->health->snapshots.alive_until_ms = clock_ms() + SILENCE_MS;
    report_set(&self->health->snapshots.failure, RETRY, CAUSE_NONE, "%.*s", VIEW(m->trouble));
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE, .admin_response.request = m->id }, NULL);
}

void
snapshots_add_facts(const struct journal *self, struct health_facts *facts)
{
    if (!self->conf->openviking_workspace)
        return;
    facts->are_snapshots_silent = clock_ms() >= self->health->snapshots.alive_until_ms;
    facts->snapshot_failure = self->health->snapshots.failure.text;
}

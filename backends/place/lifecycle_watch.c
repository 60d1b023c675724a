#include "backends/place/lifecycle_watch.h"

#include "base/clock.h"

enum { USUAL_MS = 3600000, AFTER_FAILURE_MS = 60000, WITH_EXPIRY_MS = 10000 };

bool
lifecycle_watch_begin(struct lifecycle_watch *self, const struct backend_kind *kind)
{
    if (clock_ms() < self->due_ms)
        return false;
    self->due_ms = kind->lifecycle ? clock_ms() + USUAL_MS : UINT64_MAX;
    return kind->lifecycle != NULL;
}

/* Read the rules. A failure leaves the known rules. The right to read the rules is optional. */
void
lifecycle_watch_read(struct lifecycle_watch *self, struct blocking place)
{
    struct lifecycle rules;
    struct report report;
    const enum outcome outcome = place.kind->lifecycle(place.backend, place.fiber, &rules, &report);

    if (rules.versioning == VERSIONING_UNKNOWN)
        rules.versioning = self->rules.versioning;
    self->rules.versioning = rules.versioning;
    if (outcome == DONE)
        self->rules = rules;
    if (self->rules.expiry[0])
        self->due_ms = clock_ms() + WITH_EXPIRY_MS;
    else if (outcome == RETRY && report.cause != CAUSE_PERMISSION_DENIED)
        self->due_ms = clock_ms() + AFTER_FAILURE_MS;
}

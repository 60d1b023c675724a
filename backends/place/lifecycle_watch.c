#include "backends/place/lifecycle_watch.h"

#include "base/clock.h"

#include <string.h>

enum { USUAL_MS = 3600000, AFTER_FAILURE_MS = 60000, WITH_EXPIRY_MS = 10000 };

bool
lifecycle_watch_begin(struct lifecycle_watch *self, const struct backend_kind *kind)
{
    if (clock_ms() < self->due_ms)
        return false;
    self->due_ms = kind->lifecycle ? clock_ms() + USUAL_MS : UINT64_MAX;
    return kind->lifecycle != NULL;
}

/*
 * Read the rules. A failure leaves the known rules, and the right to read them is optional. But an
 * answer that we cannot parse may hide any rule.
 */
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
    else if (report.cause == CAUSE_DAMAGED)
        strcpy(self->rules.unknown,
            "the service describes its lifecycle rules in an unknown form, so they may delete "
            "files");
    if (self->rules.expiry[0])
        self->due_ms = clock_ms() + WITH_EXPIRY_MS;
    else if (self->rules.unknown[0] ||
        (outcome == RETRY && report.cause != CAUSE_PERMISSION_DENIED))
        self->due_ms = clock_ms() + AFTER_FAILURE_MS;
}

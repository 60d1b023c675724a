#include "cli/knarr/commands/check.h"

#include "cli/knarr/options.h"
#include "cli/knarr/output/colour.h"
#include "cli/knarr/output/text.h"
#include "client/lag.h"

#include <inttypes.h>

enum { PATIENCE_MS = 5000 }; /* monitors give up a check after 10 s */

struct check {
    uint64_t max_lag_ms; /* 0: no limit */
    uint64_t backups, bad, pending;
};

static bool
check_backup(void *context, const struct knarr_lag *lag)
{
    struct check *self = context;

    self->backups++;
    self->pending += lag->pending;
    if (lag_is_well(lag, self->max_lag_ms))
        return true;
    if (self->bad == 0)
        colour_print(stdout, "NOT WELL", 0);
    fputs(self->bad++ == 0 ? ": " : "; ", stdout);
    text_print(stdout, lag->backup);
    printf(" is %s, %" PRIu64 " pending for %" PRIu64 " s", lag->state, lag->pending,
        lag->lag_ms / 1000);
    if (*lag->reason) {
        fputs(" (", stdout);
        text_print(stdout, lag->reason);
        putchar(')');
    }
    return true;
}

static enum exit_code
no_answer(void)
{
    puts("NO ANSWER: the server does not say how the backups are");
    return EXIT_USAGE;
}

enum exit_code
check_backups(struct call *call)
{
    struct check check = { 0 };
    struct knarr_result result;
    enum knarr_outcome outcome;

    if (!option_seconds(call, "--max-lag", options.max_lag, &check.max_lag_ms))
        return EXIT_USAGE;
    call->patience_ms = PATIENCE_MS;
    if (!call_connect(call))
        return no_answer();
    outcome = knarr_status(call->knarr, NULL, NULL, check_backup, NULL, &check, &result);
    if (outcome != KNARR_DONE)
        call_refused(&result);
    knarr_result_clear(&result);
    if (outcome != KNARR_DONE)
        return no_answer();
    if (check.bad == 0) {
        colour_print(stdout, "OK", 0);
        printf(": %" PRIu64 " %s, %" PRIu64 " pending", check.backups,
            check.backups == 1 ? "backup" : "backups", check.pending);
    }
    putchar('\n');
    return check.bad == 0 ? EXIT_DONE : EXIT_FAILED;
}

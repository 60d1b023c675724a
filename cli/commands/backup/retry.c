/* retry - has the server try failed copies again at once. */

#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/progress.h"

#include <inttypes.h>
#include <string.h>

enum { POLL_MS = 500 };

/* Return true if some backups still lack changes, and none of these backups is paused. */
static bool
is_worth_waiting(const struct knarr_result *result)
{
    bool is_at_work = false;

    for (size_t i = 0; i < result->copy_count; i++) {
        const char *state = result->copies[i].state;

        if (strcmp(state, "paused") == 0)
            return false;
        is_at_work |= strcmp(state, "pending") == 0 || strcmp(state, "failed") == 0;
    }
    return is_at_work && strcmp(result->cause, cause_name(CAUSE_QUORUM)) == 0;
}

/* Wait for the backups, and show their progress. */
static void
wait_and_show(struct knarr *knarr, const char *uri, struct knarr_result *result)
{
    struct progress progress;

    progress_begin(&progress, "", 0);
    knarr_sync_wait(knarr, 0, uri, NULL, POLL_MS, result);
    while (is_worth_waiting(result)) {
        knarr_result_clear(result);
        delay_show(&progress, knarr, NULL);
        knarr_sync_wait(knarr, 0, uri, NULL, POLL_MS, result);
    }
    progress_end(&progress);
}

static void
print_retried(const struct call *call, uint64_t count)
{
    struct json json = { stdout, false };
    char path[PATH_BYTES_MAX + 1];

    if (!options.json) {
        printf("%" PRIu64 " %s tried again\n", count,
            count == 1 ? "path will be" : "paths will be");
        return;
    }
    call_path_or_empty(call->arguments[0], path);
    json_open(&json, NULL, '{');
    json_text(&json, "path", path);
    json_number(&json, "retried", count);
    json_close(&json, '}');
    json_end(&json);
}

enum exit_code
run_backup_retry(struct call *call)
{
    struct knarr_result result;

    if (!options_account_has_path(call, call->count > 0))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    if (knarr_sync_retry(call->knarr, call->arguments[0], &result) == KNARR_DONE) {
        print_retried(call, result.count);
        fflush(stdout);
        if (options.wait) {
            knarr_result_clear(&result);
            wait_and_show(call->knarr, call->arguments[0], &result);
        }
    }
    return call_end(&result);
}

const struct poptOption backup_retry_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "wait until the backups have these files", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

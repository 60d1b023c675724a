/* apply - moves existing files to where the redirects and excludes now put them. */

#include "base/health/remedy.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <time.h>

enum { POLL_MS = 100 }; /* between two requests for the progress */

static void
print_applied(const struct knarr_result *result)
{
    struct json json = { stdout, false };

    if (!options.json) {
        if (result->is_busy) /* the first answer comes before the server has checked any file */
            text_advice(stdout,
                "files and copies are moved in the background; to wait: " CMD
                "knarr config apply --wait" CMD_END);
        else
            printf("%" PRIu64 " files and copies were moved to follow the rules\n", result->count);
        return;
    }
    json_open(&json, NULL, '{');
    json_text(&json, "status", result->is_busy ? "moving" : "done");
    json_number(&json, "moved", result->count);
    json_close(&json, '}');
    json_end(&json);
}

enum exit_code
run_config_apply(struct call *call)
{
    const struct timespec pause = { .tv_nsec = POLL_MS * 1000000 };
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    knarr_config_apply(call->knarr, true, &result);
    while (result.outcome == KNARR_DONE && result.is_busy && options.wait) {
        knarr_result_clear(&result);
        nanosleep(&pause, NULL);
        knarr_config_apply(call->knarr, false, &result);
    }
    if (result.outcome == KNARR_DONE)
        print_applied(&result);
    return call_end(&result);
}

const struct poptOption config_apply_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "wait until all files are where they belong",
        NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

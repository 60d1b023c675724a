/* status - prints the state of the backups, and all problems. */

#include "cli/output/status.h"
#include "base/health/assess.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/health.h"
#include "client/backups/health.h"
#include "client/folder.h"

/*
 * `status --check` for monitors: one line on stdout, and an exit status.
 *
 *     0   OK; see base/health/assess.h
 *     1   there is a problem
 *     2   the server does not answer
 */

enum { TIMEOUT_MS = 5000 }; /* monitors give up a check after 10 s */

/* Ask for the verdict. A failure to ask becomes a problem in the verdict. */
static struct health
fetch_health(struct call *call, uint64_t max_lag_ms)
{
    struct knarr_result result;
    struct health health;

    if (!call_open(call, &result))
        return health_assess(
            &(struct health_facts){ .no_answer = "the configuration or a key cannot be read" });
    if (!call->knarr)
        call_explain_workspace();
    if (!call->knarr || health_fetch(call->knarr, max_lag_ms, &health, &result) != KNARR_DONE)
        health = health_of_failure(options.endpoint, &result);
    knarr_result_clear(&result);
    return health;
}

static enum exit_code
run_check(struct call *call)
{
    struct json json = { stdout, false };
    struct health health;
    enum exit_code code = EXIT_DONE;
    uint64_t max_lag_ms;

    if (!option_seconds(call, "--max-lag", options.max_lag, &max_lag_ms))
        return EXIT_USAGE;
    call->timeout_ms = TIMEOUT_MS;
    health = fetch_health(call, max_lag_ms);
    if (options.json) {
        health_print_json(&health, &json, NULL);
        json_end(&json);
    } else {
        health_print_line(&health);
    }
    if (!health_is_ok(&health))
        code = health_has(&health, HEALTH_NO_ANSWER) ? EXIT_USAGE : EXIT_FAILED;
    health_fini(&health);
    return code;
}

static enum exit_code
print_status(struct call *call)
{
    const char *uri = call->arguments[0];
    struct knarr_result result;
    char path[PATH_BYTES_MAX + 1];
    struct status status = { .uri = uri, .path = path, .json = { stdout, false } };

    if (!call_connect(call))
        return call->status;
    if (health_fetch(call->knarr, 0, &status.health, &result) != KNARR_DONE)
        return call_end(&result);
    if (folders_ask(call->knarr, NULL, FOLDER_LIST, &status.folders, &result) != KNARR_DONE) {
        health_fini(&status.health);
        return call_end(&result);
    }
    call_path_or_empty(uri, path);
    knarr_status(call->knarr, uri, options.json ? status_primary_json : NULL,
        options.json ? status_backup_json : status_backup,
        options.json ? status_path_json : status_path, &status, &result);
    if (options.json)
        status_end_json(&status, result.outcome == KNARR_DONE);
    else
        status_end(&status, result.outcome == KNARR_DONE);
    if (uri && result.outcome == KNARR_DONE)
        call_notice_if_missing(call, uri);
    health_fini(&status.health);
    folders_fini(&status.folders);
    return call_end(&result);
}

enum exit_code
run_status(struct call *call)
{
    if (options.max_lag && !options.check)
        return call_usage(call, "--max-lag needs --check");
    if (options.check && call->count > 0)
        return call_usage(call, "--check judges the whole server, so it takes no PATH");
    if (!options_account_has_path(call, call->count > 0))
        return EXIT_USAGE;
    return options.check ? run_check(call) : print_status(call);
}

const struct poptOption status_options[] = {
    { "check", 0, POPT_ARG_NONE, &options.check, 0,
        "for monitoring: print one line, and exit with 0 if all is healthy, 1 if not, and 2 if the "
        "server does not answer",
        NULL },
    { "max-lag", 0, POPT_ARG_STRING, &options.max_lag, 0,
        "with --check: how far a backup may lag behind (default: the setting max_lag_s)",
        "SECONDS" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

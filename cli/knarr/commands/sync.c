/*
 * sync status, sync retry, sync wait: the state of the backups, and waiting for them.
 */

#include "base/names/uri.h"
#include "base/outcome.h"
#include "cli/knarr/commands/check.h"
#include "cli/knarr/limits/limits.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/receipt.h"
#include "cli/knarr/output/status.h"

#include <inttypes.h>
#include <string.h>

enum { LOOK_AGAIN_MS = 500 };

static const char *
first_argument(const struct call *call)
{
    return call->count > 0 ? call->arguments[0] : NULL;
}

/* The path of the URI on the backends; "" if the URI is invalid. */
static void
find_path(const char *uri, char path[PATH_BYTES_MAX + 1])
{
    struct report nobody_asks;

    path[0] = '\0';
    if (uri && call_path(uri, path, &nobody_asks) != DONE)
        path[0] = '\0';
}

static enum exit_code
print_status(struct call *call)
{
    const char *uri = first_argument(call);
    struct knarr_result result;
    char path[PATH_BYTES_MAX + 1];
    struct status status = { .uri = uri, .path = path, .json = { stdout, false } };

    if (!call_connect(call))
        return call->status;
    find_path(uri, path);
    knarr_status(call->knarr, uri, options.json ? status_tally_json : NULL,
        options.json ? status_lag_json : status_lag,
        options.json ? status_target_json : status_target, &status, &result);
    if (options.json)
        status_end_json(&status, result.outcome == KNARR_DONE);
    else
        status_end(&status, result.outcome == KNARR_DONE);
    return call_end(&result);
}

static enum exit_code
run_status(struct call *call)
{
    if (options.check || options.max_lag)
        return check_backups(call);
    return print_status(call);
}

/* Some backups still lack changes, and none of these backups is paused. */
static bool
is_worth_waiting(const struct knarr_result *result)
{
    for (size_t i = 0; i < result->copy_count; i++)
        if (strcmp(result->copies[i].state, "paused") == 0)
            return false;
    return strcmp(result->cause, cause_name(CAUSE_QUORUM)) == 0;
}

/* Waits for the backups, and shows their progress. */
static void
wait_and_show(struct knarr *knarr, const char *uri, struct knarr_result *result)
{
    struct progress progress;

    progress_begin(&progress, "", 0);
    knarr_sync_wait(knarr, 0, uri, NULL, LOOK_AGAIN_MS, result);
    while (is_worth_waiting(result)) {
        knarr_result_clear(result);
        delay_show(&progress, knarr, NULL);
        knarr_sync_wait(knarr, 0, uri, NULL, LOOK_AGAIN_MS, result);
    }
    progress_end(&progress);
}

static void
print_retried(const struct call *call, uint64_t count)
{
    struct json json = { stdout, false };
    char path[PATH_BYTES_MAX + 1];

    if (!options.json) {
        printf("%" PRIu64 " %s tried again\n", count, count == 1 ? "path is" : "paths are");
        return;
    }
    find_path(first_argument(call), path);
    json_open(&json, NULL, '{');
    json_text(&json, "path", path);
    json_number(&json, "retried", count);
    json_close(&json, '}');
    json_end(&json);
}

static enum exit_code
run_retry(struct call *call)
{
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    if (knarr_sync_retry(call->knarr, first_argument(call), &result) == KNARR_DONE) {
        print_retried(call, result.acked);
        fflush(stdout);
        if (options.wait) {
            knarr_result_clear(&result);
            wait_and_show(call->knarr, first_argument(call), &result);
        }
    }
    return call_end(&result);
}

static enum exit_code
run_wait(struct call *call)
{
    const char *what = first_argument(call);
    bool is_seq = what && *what && strspn(what, "0123456789") == strlen(what);
    uint64_t seq = 0, timeout_ms;
    struct knarr_result result;

    if ((is_seq && !option_number(call, "SEQ", what, 0, &seq)) ||
        !option_seconds(call, "--timeout", options.timeout, &timeout_ms))
        return EXIT_USAGE;
    if (is_seq && seq == 0)
        return call_usage(call, "no change has the number 0");
    if (what && !is_seq && !arguments_has_scheme(what))
        return call_usage(call, "'%s' is neither the number of a change nor a URI", what);
    call->is_wait = true;
    call->delay = (struct delay){ seq, is_seq ? NULL : what, options.on, true };
    if (!call_connect(call))
        return call->status;
    knarr_sync_wait(call->knarr, seq, is_seq ? NULL : what, options.on, timeout_ms, &result);
    delay_end();
    return receipt_end(what ? what : "", &result);
}

static const struct poptOption status_options[] = {
    { "check", 0, POPT_ARG_NONE, &options.check, 0,
        "for monitors: one line; exit status 0 well, 1 not, 2 no answer", NULL },
    { "max-lag", 0, POPT_ARG_STRING, &options.max_lag, 0,
        "with --check: a backup that lacks an older change is not well", "SECONDS" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption retry_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "return when the backups have it", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption wait_options[] = {
    { "on", 0, POPT_ARG_STRING, &options.on, 0, "one backup; else all that policy names", "NAME" },
    { "timeout", 0, POPT_ARG_STRING, &options.timeout, 0, "else for ever", "SECONDS" },
    { "receipt", 0, POPT_ARG_NONE, &options.receipt, 0, "print what each backup has", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command sync_commands[] = {
    { "sync status", "[URI]", "Print how the backups are, and what they have of each path.",
        status_options, 0, 1, run_status },
    { "sync retry", "[URI]", "Try again now what failed or is quarantined.", retry_options, 0, 1,
        run_retry },
    { "sync wait", "[SEQ|URI]", "Return when the backups have a change, or all so far.",
        wait_options, 0, 1, run_wait },
    { "sync pause", "NAME", "Send nothing to a backup until sync resume, also after a restart.",
        pause_options, 1, 1, run_pause },
    { "sync resume", "NAME", "End the pause of a backup.", pause_options, 1, 1, run_resume },
    { "sync limit", "NAME [RATE|off]", "Set or print the rate of a backup, in bytes a second: 10M.",
        limit_options, 1, 2, run_limit },
    { "system backend sync-status", "URI", "The same as sync status.", json_option, 1, 1,
        run_status },
    { "system backend sync-retry", "URI", "The same as sync retry.", retry_options, 1, 1,
        run_retry },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};

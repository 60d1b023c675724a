/* wait - returns when the backups have one change, or all changes so far. */

#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/arguments.h"
#include "cli/line/options.h"
#include "cli/output/receipt.h"

#include <string.h>
#include <sys/param.h>

static void
wait_and_name_away(struct knarr *knarr, const struct delay *what, uint64_t timeout_ms,
    struct knarr_result *result)
{
    knarr_sync_wait(knarr, what->seq, what->uri, what->backup, timeout_ms, result);
    delay_end();
    for (size_t i = 0; i < result->copy_count && result->outcome == KNARR_DONE; i++)
        if (strcmp(result->copies[i].state, "away") == 0)
            call_notice("'%s' is %s", result->copies[i].backup, result->copies[i].reason);
}

enum exit_code
run_wait(struct call *call)
{
    const char *what = call->arguments[0];
    bool is_seq = what && *what && strspn(what, "0123456789") == strlen(what);
    const uint64_t began_ms = clock_ms();
    uint64_t seq = 0, timeout_ms;
    enum exit_code flushed, code;
    struct knarr_result result;

    if (!options_account_has_path(call, what && !is_seq) ||
        (is_seq && !option_number(call, "SEQ", what, 0, &seq)) ||
        !option_seconds(call, "--timeout", options.timeout, &timeout_ms))
        return EXIT_USAGE;
    if (is_seq && seq == 0)
        return call_usage(call, "no change has the number 0");
    if (what && !is_seq && !arguments_has_scheme(what))
        return call_usage(call,
            "'%s' is neither the number of a change nor a URI, nor a watched folder", what);
    call->is_wait = true;
    call->delay = (struct delay){ seq, is_seq ? NULL : what, options.on, true };
    if (!call_connect(call))
        return call->status;
    flushed = is_seq ? EXIT_DONE : watch_flush(call->knarr, what, timeout_ms);
    if (timeout_ms > 0)
        timeout_ms -= MIN(clock_ms() - began_ms, timeout_ms - 1);
    wait_and_name_away(call->knarr, &call->delay, timeout_ms, &result);
    code = receipt_end(what ? what : "", &result);
    if (code == EXIT_DONE && call->delay.uri)
        call_notice_if_missing(call, what);
    return code == EXIT_DONE ? flushed : code;
}

const struct poptOption wait_options[] = {
    { "on", 0, POPT_ARG_STRING, &options.on, OPTION_ON, "wait only for this backup", "NAME" },
    { "timeout", 0, POPT_ARG_STRING, &options.timeout, 0,
        "give up after this time (default: never)", "SECONDS" },
    { "receipt", 0, POPT_ARG_NONE, &options.receipt, 0, "print the state of each backup afterwards",
        NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

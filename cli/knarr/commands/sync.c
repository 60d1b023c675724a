/* sync - the state of the backups, their limits, and waiting for them. */

#include "base/clock.h"
#include "base/health/assess.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "base/outcome.h"
#include "cli/knarr/call.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/health.h"
#include "cli/knarr/output/receipt.h"
#include "cli/knarr/output/status.h"
#include "cli/knarr/output/text.h"
#include "cli/knarr/watch/commands.h"
#include "client/backups/health.h"
#include "client/pages.h"
#include "transport/limit.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { POLL_MS = 500 };

/* ---- sync status --check --------------------------------------------------------------------- */

/*
 * `sync status --check` for monitors: one line on stdout, and an exit status.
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

/* ---- pause, resume, limit -------------------------------------------------------------------- */

/* Each command prints the limits of the backup. */

static char *between;

static const struct poptOption pause_options[] = { POPT_TABLEEND };

static const struct poptOption limit_options[] = {
    { "between", 0, POPT_ARG_STRING, &between, 0,
        "use this rate only in these hours of the server's day; 'never' removes the hours",
        "HH:MM-HH:MM" },
    POPT_TABLEEND,
};

static enum exit_code
send_limit(struct call *call, struct message_limit limit)
{
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    limit.backup = view_of(call->arguments[0]);
    if (pages_ask(call->knarr, &(struct message){ .tag = LIMIT, .limit = limit }, &result) ==
        KNARR_DONE)
        text_advice(stdout, "%s", result.reason);
    return call_end(&result);
}

static enum exit_code
run_pause(struct call *call)
{
    return send_limit(call, (struct message_limit){ .action = LIMIT_PAUSE });
}

static enum exit_code
run_resume(struct call *call)
{
    return send_limit(call, (struct message_limit){ .action = LIMIT_RESUME });
}

/* Parse "off", or a number with K, M or G: 500K, 1.5M, 10MiB/s. */
static bool
parse_rate(const char *text, uint64_t *rate)
{
    static const char units[] = "KMG";
    char *end;
    double amount = strtod(text, &end);
    const char *unit = *end ? strchr(units, toupper((unsigned char) *end)) : NULL;

    *rate = 0;
    if (strcmp(text, "off") == 0)
        return true;
    if (unit) {
        amount *= (double) (UINT64_C(1) << (10 * (unit - units + 1)));
        end += strncmp(end + 1, "iB", 2) == 0 ? 3 : 1;
    }
    if ((*end && strcmp(end, "/s") != 0) ||
        !(amount >= (double) LIMIT_RATE_MIN && amount <= (double) LIMIT_RATE_MAX))
        return false;
    *rate = (uint64_t) amount;
    return true;
}

/* Parse "8:00" or "08:00", followed by `last`.  Return the text after `last`, or NULL. */
static const char *
parse_minute(const char *text, char last, uint64_t *minute)
{
    char *end;
    const unsigned long hours = strtoul(text, &end, 10);
    const bool has_hours = isdigit((unsigned char) *text) && hours <= 24;
    const bool has_minutes =
        end[0] == ':' && end[1] >= '0' && end[1] <= '5' && isdigit((unsigned char) end[2]);

    if (!has_hours || !has_minutes || end[3] != last)
        return NULL;
    *minute = 60 * hours + strtoul(end + 1, NULL, 10);
    if (*minute > DAY_MINUTES)
        return NULL;
    *minute %= DAY_MINUTES;
    return end + 4;
}

static bool
parse_hours(const char *text, struct message_limit *limit)
{
    const char *rest = parse_minute(text, '-', &limit->from_minute);

    return rest && parse_minute(rest, '\0', &limit->to_minute) &&
        limit->from_minute != limit->to_minute;
}

static enum exit_code
run_limit(struct call *call)
{
    const char *rate = call->count > 1 ? call->arguments[1] : NULL;
    const bool is_never = between && strcmp(between, "never") == 0;
    struct message_limit limit = { .action = rate ? LIMIT_RATE : LIMIT_DESCRIBE };

    if (rate && !parse_rate(rate, &limit.rate))
        return call_usage(call, "'%s' is not a rate: use 1K or more, such as 500K or 10M, or off",
            rate);
    if (is_never && rate)
        return call_usage(call, "--between never takes no rate");
    if (between && !is_never && !parse_hours(between, &limit))
        return call_usage(call, "--between: '%s' is not a part of a day, such as 08:00-18:00",
            between);
    if (between && !is_never && !rate)
        return call_usage(call, "--between needs a rate, or off");
    if (between)
        limit.action = LIMIT_TIMED_RATE;
    return send_limit(call, limit);
}

/* ---- status, retry, wait --------------------------------------------------------------------- */

static const char *
first_argument(const struct call *call)
{
    return call->count > 0 ? call->arguments[0] : NULL;
}

/* Write the path of the URI on the backends; "" if the URI is invalid. */
static void
find_path(const char *uri, char path[PATH_BYTES_MAX + 1])
{
    struct report ignored;

    path[0] = '\0';
    if (uri && call_path(uri, path, &ignored) != DONE)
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
    if (health_fetch(call->knarr, 0, &status.health, &result) != KNARR_DONE)
        return call_end(&result);
    if (folders_ask(call->knarr, NULL, FOLDER_LIST, &status.folders, &result) != KNARR_DONE) {
        health_fini(&status.health);
        return call_end(&result);
    }
    find_path(uri, path);
    knarr_status(call->knarr, uri, options.json ? status_primary_json : NULL,
        options.json ? status_backup_json : status_backup,
        options.json ? status_path_json : status_path, &status, &result);
    if (options.json)
        status_end_json(&status, result.outcome == KNARR_DONE);
    else
        status_end(&status, result.outcome == KNARR_DONE);
    health_fini(&status.health);
    folders_fini(&status.folders);
    return call_end(&result);
}

static enum exit_code
run_status(struct call *call)
{
    if (options.check || options.max_lag)
        return run_check(call);
    return print_status(call);
}

/* Return true if some backups still lack changes, and none of these backups is paused. */
static bool
is_worth_waiting(const struct knarr_result *result)
{
    for (size_t i = 0; i < result->copy_count; i++)
        if (strcmp(result->copies[i].state, "paused") == 0)
            return false;
    return strcmp(result->cause, cause_name(CAUSE_QUORUM)) == 0;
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
        print_retried(call, result.count);
        fflush(stdout);
        if (options.wait) {
            knarr_result_clear(&result);
            wait_and_show(call->knarr, first_argument(call), &result);
        }
    }
    return call_end(&result);
}

/* Like knarr_sync_wait(), but a disk that is away need not hold us up. */
static void
wait_and_name_away(struct knarr *knarr, const struct delay *what, uint64_t timeout_ms,
    struct knarr_result *result)
{
    const struct message message = { .tag = WAIT_SYNC,
        .wait_sync = { .seq = what->seq,
            .uri = view_of(what->uri ? what->uri : ""),
            .backup = view_of(what->backup ? what->backup : ""),
            .timeout_ms = timeout_ms,
            .excuses_away = true } };

    pages_ask(knarr, &message, result);
    delay_end();
    for (size_t i = 0; i < result->copy_count && result->outcome == KNARR_DONE; i++)
        if (strcmp(result->copies[i].state, "away") == 0)
            call_notice("'%s' is %s", result->copies[i].backup, result->copies[i].reason);
}

static enum exit_code
run_wait(struct call *call)
{
    const char *what = first_argument(call);
    bool is_seq = what && *what && strspn(what, "0123456789") == strlen(what);
    const uint64_t began_ms = clock_ms();
    uint64_t seq = 0, timeout_ms;
    enum exit_code flushed, code;
    struct knarr_result result;

    if ((is_seq && !option_number(call, "SEQ", what, 0, &seq)) ||
        !option_seconds(call, "--timeout", options.timeout, &timeout_ms))
        return EXIT_USAGE;
    if (is_seq && seq == 0)
        return call_usage(call, "no change has the number 0");
    if (what && !is_seq && !arguments_has_scheme(what))
        return call_usage(call,
            "'%s' is neither the number of a change nor a URI, and no watched folder", what);
    call->is_wait = true;
    call->delay = (struct delay){ seq, is_seq ? NULL : what, options.on, true };
    if (!call_connect(call))
        return call->status;
    flushed = is_seq ? EXIT_DONE : watch_flush(call->knarr, what, timeout_ms);
    if (timeout_ms > 0)
        timeout_ms -= MIN(clock_ms() - began_ms, timeout_ms - 1);
    wait_and_name_away(call->knarr, &call->delay, timeout_ms, &result);
    code = receipt_end(what ? what : "", &result);
    return code == EXIT_DONE ? flushed : code;
}

static const struct poptOption status_options[] = {
    { "check", 0, POPT_ARG_NONE, &options.check, 0,
        "for monitors: one line; exit status 0 well, 1 not, 2 no answer", NULL },
    { "max-lag", 0, POPT_ARG_STRING, &options.max_lag, 0,
        "with --check: the allowed lag of a backup; default: the setting max_lag_s", "SECONDS" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption retry_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "return when the backups have the changes",
        NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption wait_options[] = {
    { "on", 0, POPT_ARG_STRING, &options.on, 0, "wait only for this backup", "NAME" },
    { "timeout", 0, POPT_ARG_STRING, &options.timeout, 0, "default: no limit", "SECONDS" },
    { "receipt", 0, POPT_ARG_NONE, &options.receipt, 0, "print what each backup has", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct command sync_commands[] = {
    { "status", "[URI]", "The same as sync status.", status_options, 0, 1, run_status },
    { "sync status", "[URI]",
        "Print the state of each backup, and all problems; with a URI, also each path.",
        status_options, 0, 1, run_status },
    { "sync retry", "[URI]", "Try the failing and refused paths again now.", retry_options, 0, 1,
        run_retry },
    { "sync wait", "[SEQ|URI|DIR]", "Return when the backups have a change, or all so far.",
        wait_options, 0, 1, run_wait },
    { "sync pause", "NAME",
        "Send nothing to a backup until sync resume, or until a disk with away_days returns.",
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

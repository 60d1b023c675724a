/*
 * limit - pauses, resumes and slows down a backup. Each command prints the limits that now apply.
 */

#include "transport/limit.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "client/pages.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

static char *between;

static enum exit_code
send_limit(struct call *call, struct message_limit limit)
{
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    limit.backup = view_of(call->arguments[0]);
    pages_ask(call->knarr, &(struct message){ .tag = LIMIT, .limit = limit }, &result);
    if (result.outcome == KNARR_DONE && options.json) {
        knarr_result_clear(&result);
        limit.action = LIMIT_DESCRIBE_JSON;
        pages_ask(call->knarr, &(struct message){ .tag = LIMIT, .limit = limit }, &result);
    }
    if (result.outcome == KNARR_DONE)
        text_advice(stdout, "%s", result.reason);
    return call_end(&result);
}

enum exit_code
run_backup_pause(struct call *call)
{
    return send_limit(call, (struct message_limit){ .action = LIMIT_PAUSE });
}

enum exit_code
run_backup_resume(struct call *call)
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

enum exit_code
run_backup_limit(struct call *call)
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
        return call_usage(call, "--between: '%s' is not a range of hours, such as 08:00-18:00",
            between);
    if (between && !is_never && !rate)
        return call_usage(call, "--between needs a rate, or off");
    if (between)
        limit.action = LIMIT_TIMED_RATE;
    return send_limit(call, limit);
}

const struct poptOption backup_limit_options[] = {
    { "between", 0, POPT_ARG_STRING, &between, 0,
        "use this rate only during these hours, in the server's time zone; 'never' removes them "
        "again",
        "HH:MM-HH:MM" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

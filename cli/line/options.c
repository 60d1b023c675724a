#include "cli/line/options.h"

#include "base/clock.h"
#include "cli/table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct options options;

static const struct poptOption config_option[] = {
    { "config", 'c', POPT_ARG_STRING, &options.config, 0,
        "the server's ov.conf (default: $OPENVIKING_CONFIG_FILE, ~/.openviking/ov.conf, or that "
        "of the service)",
        "FILE" },
    POPT_TABLEEND,
};

static const struct poptOption connection_options[] = {
    { "endpoint", 0, POPT_ARG_STRING, &options.endpoint, 0,
        "the address of a server on another machine: tcp://HOST:PORT", "ADDRESS" },
    { "server-key", 0, POPT_ARG_STRING, &options.server_key, 0,
        "that server's public key, for an encrypted connection", "FILE" },
    { "client-key", 0, POPT_ARG_STRING, &options.key, 0,
        "your key for that connection, from 'knarr access keygen'", "FILE" },
    POPT_TABLEEND,
};

static const struct poptOption account_options[] = {
    { "account", 0, POPT_ARG_STRING, &options.account, 0,
        "the account to work in (default: as in ov.conf)", "ACCOUNT" },
    { "user", 0, POPT_ARG_STRING, &options.user, 0, "the user whose home is viking://~", "USER" },
    POPT_TABLEEND,
};

static const struct poptOption help_option[] = {
    { "help", 0, POPT_ARG_NONE, &options.help, 0, "print this help", NULL },
    /* Not listed, because ls and du have their own -h. */
    { NULL, 'h', POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &options.help, 0, NULL, NULL },
    POPT_TABLEEND,
};

void
options_shared(const struct command *command, struct poptOption table[SHARED_OPTIONS_ROWS])
{
    const unsigned traits = command ? command->traits : CONNECTS | HAS_ACCOUNT;

    if (!(traits & HAS_NO_CONFIG))
        *table++ = (struct poptOption) INCLUDE_OPTIONS(config_option);
    if (traits & CONNECTS)
        *table++ = (struct poptOption) INCLUDE_OPTIONS(connection_options);
    if (traits & HAS_ACCOUNT)
        *table++ = (struct poptOption) INCLUDE_OPTIONS(account_options);
    *table++ = (struct poptOption) INCLUDE_OPTIONS(help_option);
    *table = (struct poptOption) POPT_TABLEEND;
}

const struct poptOption json_option[] = {
    { "json", 0, POPT_ARG_NONE, &options.json, 0, "print JSON", NULL },
    POPT_TABLEEND,
};

const struct poptOption change_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "wait until all backups have the change", NULL },
    { "timeout", 0, POPT_ARG_STRING, &options.timeout, 0,
        "stop waiting for the backups after this time; the change is not undone (default: as in "
        "ov.conf; with --wait, never)",
        "SECONDS" },
    { "acks", 0, POPT_ARG_STRING, &options.acks, 0,
        "wait until this many backups have the change (default: as in ov.conf)", "COUNT" },
    { "receipt", 0, POPT_ARG_NONE, &options.receipt, 0,
        "print a receipt: the change's number, size and hash, and the state of each backup", NULL },
    { "json", 0, POPT_ARG_NONE, &options.json, 0, "print the receipt as JSON", NULL },
    POPT_TABLEEND,
};

const struct poptOption consistency_options[] = {
    { "consistency", 0, POPT_ARG_STRING, &options.consistency, 0,
        "where to read: 'primary', any 'fresh' copy, 'any' copy even if it is old, or a copy that "
        "lags at most this many milliseconds (default: as in ov.conf)",
        "WHICH" },
    { "min-seq", 0, POPT_ARG_STRING, &options.min_seq, 0,
        "read a version that includes the change with this number from a receipt", "SEQ" },
    { "receipt", 0, POPT_ARG_NONE, &options.receipt, 0,
        "print a receipt: which copy was read, and how old it may be; if the file goes to standard "
        "output, the receipt goes to standard error",
        NULL },
    { "json", 0, POPT_ARG_NONE, &options.json, 0, "print the receipt as JSON", NULL },
    POPT_TABLEEND,
};

/* Return the first option of the table that was given, or NULL. */
static const struct poptOption *
find_given(const struct poptOption *row)
{
    for (; row->longName || row->arg; row++) {
        const unsigned kind = row->argInfo & POPT_ARG_MASK;
        const struct poptOption *given = row;

        if (kind == POPT_ARG_INCLUDE_TABLE)
            given = find_given(row->arg);
        else if (kind == POPT_ARG_NONE || kind == POPT_ARG_INT ? *(int *) row->arg <= 0
                                                               : !*(void **) row->arg)
            given = NULL;
        if (given)
            return given;
    }
    return NULL;
}

bool
options_refuse(const struct call *call, const struct poptOption *table, const char *reason)
{
    const struct poptOption *given = find_given(table);

    if (given)
        call_usage(call, "--%s %s", given->longName, reason);
    return !given;
}

bool
options_account_has_path(const struct call *call, bool has_path)
{
    return has_path ||
        options_refuse(call, account_options,
            "needs a PATH; without one, the command covers all accounts");
}

bool
options_refuse_connection(const struct call *call, const char *reason)
{
    return options_refuse(call, connection_options, reason);
}

static bool
parse(const char *text, int base, uint64_t *value)
{
    char *end;
    unsigned long long number;

    errno = 0;
    number = strtoull(text, &end, base);
    *value = number;
    return *text >= '0' && *text <= '9' && *end == '\0' && errno == 0;
}

bool
option_number(const struct call *call, const char *name, const char *text, uint64_t otherwise,
    uint64_t *value)
{
    *value = otherwise;
    if (!text || parse(text, 10, value))
        return true;
    call_usage(call, "%s: '%s' is not a number", name, text);
    return false;
}

bool
option_seconds(const struct call *call, const char *name, const char *text, uint64_t *value_ms)
{
    const double most = 1e9; /* thirty years */
    double seconds;
    char *unit;

    *value_ms = 0;
    if (!text)
        return true;
    seconds = strtod(text, &unit);
    if (*unit != '\0')
        seconds *= (double) moment_unit_seconds(unit);
    if (!(seconds > 0 && seconds <= most)) {
        call_usage(call, "%s: '%s' is not a number of seconds above 0", name, text);
        return false;
    }
    *value_ms = (uint64_t) (seconds * 1000 + 0.999); /* rounded up: 0 means no time given */
    return true;
}

bool
option_mode(const struct call *call, const char *text, uint32_t *mode)
{
    uint64_t value;

    if (!parse(text, 8, &value) || value > 0777) {
        call_usage(call, "'%s' is not a mode in octal, such as 644", text);
        return false;
    }
    *mode = (uint32_t) value;
    return true;
}

bool
options_for_write(const struct call *call, struct knarr_write_options *write_options)
{
    *write_options = (struct knarr_write_options){ .wait = options.wait };
    if (!option_number(call, "--acks", options.acks, KNARR_ACKS_CONFIGURED, &write_options->acks))
        return false;
    if (options.acks && options.wait) {
        call_usage(call, "give either --wait or --acks");
        return false;
    }
    if (options.acks && write_options->acks == 0 && options.timeout) {
        call_usage(call, "--acks 0 waits for no backup, so leave out --timeout");
        return false;
    }
    if (options.acks && write_options->acks == 0)
        write_options->acks = KNARR_ACKS_NONE;
    return option_seconds(call, "--timeout", options.timeout, &write_options->timeout_ms);
}

bool
options_for_read(const struct call *call, struct knarr_read_options *read_options)
{
    static const struct {
        const char *name;
        enum knarr_consistency consistency;
    } names[] = {
        { "fresh", KNARR_FRESH },
        { "any", KNARR_ANY },
        { "primary", KNARR_PRIMARY },
    };
    const char *text = options.consistency;

    *read_options = (struct knarr_read_options){ .consistency = KNARR_CONFIGURED };
    if (options.at && (text || options.min_seq)) {
        call_usage(call, "--consistency and --min-seq are for present files, and not for --at");
        return false;
    }
    if (!option_number(call, "--min-seq", options.min_seq, 0, &read_options->min_seq))
        return false;
    for (size_t i = 0; text && i < sizeof names / sizeof *names; i++)
        if (strcmp(text, names[i].name) == 0)
            read_options->consistency = names[i].consistency;
    if (!text || read_options->consistency != KNARR_CONFIGURED)
        return true;
    read_options->consistency = KNARR_NO_OLDER;
    if (parse(text, 10, &read_options->stale_ms))
        return true;
    call_usage(call, "--consistency: '%s' is none of fresh, any, primary and a number", text);
    return false;
}

bool
option_period(const struct call *call, const char *text, struct period *period)
{
    const uint64_t now_ns = clock_wall_ns();

    if (!moment_parse(text, now_ns, &period->first_ns))
        call_usage(call, "'%s' %s", text, moment_flaw(text, now_ns));
    else if (!moment_parse_at(text, now_ns, &period->last_ns))
        call_usage(call, "'%s' is in the future", text);
    else
        return true;
    return false;
}

#include "cli/setup/retention.h"

#include "cli/line/call.h"
#include "conf/changes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* ---- the options ----------------------------------------------------------------------------- */

static char *keep_days, *keep_months;

const struct poptOption retention_options[] = {
    { "keep-days", 0, POPT_ARG_STRING, &keep_days, 0,
        "how long the backup keeps deleted and overwritten files (default: 30)", "DAYS" },
    { "keep-months", 0, POPT_ARG_STRING, &keep_months, 0,
        "how long it keeps the files of each month's end (default: 12, or 0 with fewer than 30 "
        "days)",
        "MONTHS" },
    POPT_TABLEEND,
};

static bool
add_number(json_t *settings, const char *key, const char *option, const char *text, unsigned most,
    struct report *report)
{
    if (!text)
        return true;
    const unsigned long long number = strtoull(text, nullptr, 10);

    if (!*text || text[strspn(text, "0123456789")] || number > most) {
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%s: '%.100s' is not a number from 0 to %u", option, text, most);
        return false;
    }
    json_object_set_new(settings, key, json_integer((json_int_t) number));
    return true;
}

static bool
check_months_have_days(const json_t *settings, struct report *report)
{
    const json_t *days = json_object_get(settings, "keep_days");

    if (!days || json_integer_value(days) > 0 ||
        json_integer_value(json_object_get(settings, "keep_months")) == 0)
        return true;
    report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "--keep-days 0 keeps no months either; give at least 1 day");
    return false;
}

json_t *
retention_from_options(struct report *report)
{
    json_t *settings = json_object();

    if (add_number(settings, "keep_days", "--keep-days", keep_days, KEEP_DAYS_MAX, report) &&
        add_number(settings, "keep_months", "--keep-months", keep_months, KEEP_MONTHS_MAX,
            report) &&
        check_months_have_days(settings, report))
        return settings;
    json_decref(settings);
    return nullptr;
}

/* ---- the values in force --------------------------------------------------------------------- */

struct search {
    const struct conf *conf;
    struct keep_settings *found;
    uint64_t known;
};

/* Return true if only the server knows: a worker has its own settings, and a bucket a lifecycle rule. */
static bool
needs_server(const struct conf_backend *backup)
{
    return backup_has_worker(backup) || (backup->bucket && backup->keep_months > 0);
}

static bool
note_backup(void *search, const struct knarr_backup_status *status)
{
    struct search *self = search;
    const struct conf_backend *backup = conf_find_backup(self->conf, status->backup);

    if (!backup || !needs_server(backup) || !status->is_retention_known)
        return true;
    const ptrdiff_t b = backup - self->conf->backups;

    if (backup_has_worker(backup))
        self->found[b] = (struct keep_settings){ status->set_keep_days, status->set_keep_months };
    else if (status->keep_months < status->set_keep_months)
        self->found[b].months = MIN(status->keep_months, backup->keep_months);
    self->known |= UINT64_C(1) << b;
    return true;
}

static void
ask_server(struct search *search)
{
    struct call call = {};
    struct knarr_result result = {};

    if (call_has_server() && call_open(&call, &result) && call.knarr)
        knarr_status(call.knarr, nullptr, nullptr, note_backup, nullptr, search, &result);
    knarr_result_clear(&result);
    knarr_close(&call.knarr);
}

uint64_t
retention_find(const struct conf *conf, struct keep_settings found[static BACKUPS_MAX])
{
    struct search search = { conf, found, 0 };
    bool must_ask = false;

    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *backup = &conf->backups[b];

        found[b] = (struct keep_settings){ backup->keep_days, backup->keep_months };
        if (needs_server(backup))
            must_ask |= !backup->is_standby;
        else
            search.known |= UINT64_C(1) << b;
    }
    if (must_ask)
        ask_server(&search);
    return search.known;
}

/* ---- in words -------------------------------------------------------------------------------- */

struct retention_text
retention_describe(struct keep_settings retention)
{
    struct retention_text words;
    const size_t length = (size_t) snprintf(words.text, sizeof words.text, "%" PRIu64 " day%s",
        retention.days, retention.days == 1 ? "" : "s");

    if (retention_reach_days(retention) > retention.days)
        snprintf(words.text + length, sizeof words.text - length,
            ", or %" PRIu64 " month%s if they existed at the end of a month", retention.months,
            retention.months == 1 ? "" : "s");
    return words;
}

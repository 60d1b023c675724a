/* list - prints the backups of ov.conf. It needs a server only for the retention at workers. */

#include "base/health/remedy.h"
#include "cli/commands/backup/workers.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "cli/setup/retention.h"

static int lists_workers;

/* `retention` is NULL if it is not known. */
static void
print_backup_json(const struct conf *conf, const struct conf_backend *backup,
    const struct keep_settings *retention, struct json *json)
{
    json_open(json, NULL, '{');
    json_text(json, "name", backup->name);
    json_text(json, "backend", backup->kind);
    json_text(json, "location", backup_has_worker(backup) ? "" : backup->place);
    if (retention) {
        json_number(json, "keep_days", retention->days);
        json_number(json, "keep_months", retention->months);
    } else {
        json_nothing(json, "keep_days");
        json_nothing(json, "keep_months");
    }
    json_flag(json, "encrypted", conf->encrypts && backup->is_encrypted);
    json_close(json, '}');
}

/* Only a worker knows its directory. */
static void
print_backup(const struct conf *conf, const struct conf_backend *backup,
    const struct keep_settings *retention)
{
    char days[TEXT_FIELD_BYTES], months[TEXT_FIELD_BYTES];

    text_line(stdout, "%-12s %-8s %9s %7s  %-10s %s", backup->name, backup->kind,
        retention ? text_count(retention->days, days) : "-",
        retention ? text_count(retention->months, months) : "-",
        conf->encrypts && backup->is_encrypted ? "yes" : "no",
        backup_has_worker(backup) ? "at a worker; see 'knarr backup list --workers'"
                                  : backup->place);
}

enum exit_code
run_backup_list(struct call *call)
{
    struct json json = { stdout, false };
    struct keep_settings retentions[BACKUPS_MAX];
    struct conf *conf;
    uint64_t known;

    if (lists_workers)
        return workers_list(call->arguments[0]);
    if (call->count > 0)
        return call_usage(call, "a NAME needs --workers");
    conf = call_conf(true);
    if (!conf)
        return EXIT_USAGE;
    known = retention_find(conf, retentions);
    if (options.json)
        json_open(&json, NULL, '[');
    else if (conf->backup_count == 0)
        text_advice(stdout,
            "There is no backup. To add a backup: " CMD "knarr backup add NAME DIRECTORY" CMD_END);
    else
        puts("BACKUP       BACKEND  KEEP DAYS  MONTHS  ENCRYPTED  LOCATION");
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct keep_settings *retention = known >> b & 1 ? &retentions[b] : nullptr;

        if (options.json && !conf->backups[b].is_standby)
            print_backup_json(conf, &conf->backups[b], retention, &json);
        else if (!conf->backups[b].is_standby)
            print_backup(conf, &conf->backups[b], retention);
    }
    if (options.json) {
        json_close(&json, ']');
        json_end(&json);
    }
    conf_free(&conf);
    return EXIT_DONE;
}

const struct poptOption backup_list_options[] = {
    { "workers", 0, POPT_ARG_NONE, &lists_workers, 0,
        "list the workers instead, with their last contact, address, version and key", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

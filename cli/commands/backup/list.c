/* list - prints the backups of ov.conf. It needs a server only for what retention_find() asks. */

#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "cli/commands/backup/workers.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "cli/setup/retention.h"
#include "conf/changes.h"

static int lists_workers;

/* Unless the retention `is_known`, only the days of a backup without a worker count. */
static void
print_backup_json(const struct conf *conf, const struct conf_backend *backup,
    struct keep_settings retention, bool is_known, struct json *json)
{
    json_open(json, NULL, '{');
    json_text(json, "name", backup->name);
    json_text(json, "backend", backup->kind);
    json_text(json, "location", backup_has_worker(backup) ? "" : backup->place);
    if (is_known || !backup_has_worker(backup))
        json_number(json, "keep_days", retention.days);
    else
        json_nothing(json, "keep_days");
    if (is_known)
        json_number(json, "keep_months", retention.months);
    else
        json_nothing(json, "keep_months");
    json_flag(json, "encrypted", conf->encrypts && backup->is_encrypted);
    if (backup->served) {
        json_texts(json, "serve", backup->served);
        json_flag(json, "only_served", backup->is_narrow);
    }
    json_close(json, '}');
}

/* Only a worker knows its directory. */
static void
print_backup(const struct conf *conf, const struct conf_backend *backup,
    struct keep_settings retention, bool is_known)
{
    char days[TEXT_FIELD_BYTES], months[TEXT_FIELD_BYTES];

    text_line(stdout, "%-12s %-8s %9s %7s  %-10s %s", backup->name, backup->kind,
        is_known || !backup_has_worker(backup) ? text_count(retention.days, days) : "-",
        is_known ? text_count(retention.months, months) : "-",
        conf->encrypts && backup->is_encrypted ? "yes" : "no",
        backup_has_worker(backup) ? "at a worker; see 'knarr backup list --workers'"
                                  : backup->place);
    if (backup->served) {
        AUTO_FREE char *buckets = list_text(backup->served);

        text_line(stdout, "    serves %s%s", buckets,
            backup->is_narrow ? ", and gets nothing else" : "");
    }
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
        if (options.json && !conf->backups[b].is_standby)
            print_backup_json(conf, &conf->backups[b], retentions[b], known >> b & 1, &json);
        else if (!conf->backups[b].is_standby)
            print_backup(conf, &conf->backups[b], retentions[b], known >> b & 1);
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

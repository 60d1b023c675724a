/* list - prints the backups of ov.conf. It needs no server. */

#include "base/health/remedy.h"
#include "cli/commands/backup/workers.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

static int lists_workers;

static void
print_backup_json(const struct conf *conf, const struct conf_backend *backup, struct json *json)
{
    json_open(json, NULL, '{');
    json_text(json, "name", backup->name);
    json_text(json, "backend", backup->kind);
    json_text(json, "location", backup_has_worker(backup) ? "" : backup->place);
    if (backup_has_worker(backup))
        json_nothing(json, "keep_days");
    else
        json_number(json, "keep_days", backup->keep_days);
    json_flag(json, "encrypted", conf->encrypts && backup->is_encrypted);
    json_close(json, '}');
}

/* Only a worker knows its directory and its term. */
static void
print_backup(const struct conf *conf, const struct conf_backend *backup)
{
    char days[TEXT_FIELD_BYTES];

    text_line(stdout, "%-12s %-8s %9s  %-10s %s", backup->name, backup->kind,
        backup_has_worker(backup) ? "-" : text_count(backup->keep_days, days),
        conf->encrypts && backup->is_encrypted ? "yes" : "no",
        backup_has_worker(backup) ? "at a worker; see 'knarr backup list --workers'"
                                  : backup->place);
}

enum exit_code
run_backup_list(struct call *call)
{
    struct json json = { stdout, false };
    struct conf *conf;

    if (lists_workers)
        return workers_list(call->arguments[0]);
    if (call->count > 0)
        return call_usage(call, "a NAME needs --workers");
    conf = call_conf(true);
    if (!conf)
        return EXIT_USAGE;
    if (options.json)
        json_open(&json, NULL, '[');
    else if (conf->backup_count == 0)
        text_advice(stdout,
            "There is no backup. To add a backup: " CMD "knarr backup add NAME DIRECTORY" CMD_END);
    else
        puts("BACKUP       BACKEND  KEEP DAYS  ENCRYPTED  LOCATION");
    for (size_t b = 0; b < conf->backup_count; b++)
        if (options.json && !conf->backups[b].is_standby)
            print_backup_json(conf, &conf->backups[b], &json);
        else if (!conf->backups[b].is_standby)
            print_backup(conf, &conf->backups[b]);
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

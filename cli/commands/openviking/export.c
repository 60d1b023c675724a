#include "cli/commands/openviking/export.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/timed_place.h"
#include "actors/verifier/proxy.h"
#include "backends/openviking/redirectmap.h"
#include "backends/openviking/state.h"
#include "backends/shorthand.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/output/text.h"
#include "cli/setup/owner.h"
#include "conf/places.h"
#include "conf/policy.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { PAGE_ROWS = 1024, ACCOUNTS_BYTES_MAX = 64 << 20 };

struct exporting {
    const struct conf *conf;
    struct workspace workspace;
    struct known_primary known;
    struct catalog *catalog;          /* or NULL */
    enum place_encryption encryption; /* of the primary */
    struct metafile_home primary;
    uint64_t redirected, last_content_id;
};

/* ---- reasons to refuse ------------------------------------------------------------------- */

static enum outcome
refuse_unfinished(struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "knarr was not stopped cleanly, or had work left. Start knarr while all backups are "
        "reachable, run `" CMD "knarr wait" CMD_END "`, let a `" CMD "knarr config apply" CMD_END
        "` end, stop knarr, and run `" CMD "knarr openviking export" CMD_END "` again");
}

/*
 * Open the primary, if its marker is the known marker.  Create no files, because the disk may not
 * be mounted.
 */
static enum outcome
open_primary(struct exporting *self, struct report *report)
{
    const struct conf *conf = self->conf;
    struct backend_args args;
    struct place place;
    const enum outcome outcome =
        place_inspect_timed(conf, &conf->primary, PRIMARY_TIMEOUT_MS, &place, report);

    if (outcome != DONE)
        return outcome;
    if (!self->catalog || !place.marker.id[0] || strcmp(place.marker.id, self->known.id) != 0)
        return refuse_unfinished(report);
    self->encryption = place.encryption;
    backend_args_of(conf, &conf->primary, &args);
    return metafile_open(&self->primary, backend_kind_of(conf, &conf->primary), &args, report);
}

static enum outcome
check_stop(struct exporting *self, struct report *report)
{
    bool has_run;

    if (openviking_has_run(&self->primary, &has_run, report) != DONE)
        return RETRY;
    if (!has_run && !journal_import_is_complete(self->catalog))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the last start has not found the content of every redirected file; the log names the "
            "files. Start knarr while all backups are reachable, stop knarr, and run `" CMD
            "knarr openviking export" CMD_END "` again. To give the files up, remove " LOST_MAP_NAME
            " from their directories before the start");
    if (journal_is_unverified(self->catalog))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary has not been verified since its promotion. Start knarr, run `" CMD
            "knarr verify --repair --on primary" CMD_END "`, stop knarr, and run `" CMD
            "knarr openviking export" CMD_END "` again");
    return has_run || !journal_has_stopped_cleanly(self->catalog) ? refuse_unfinished(report)
                                                                  : DONE;
}

static void
count_redirected(void *context, const struct catalog_redirected *redirected)
{
    struct exporting *self = context;

    self->last_content_id = redirected->content_id;
    if (redirected->is_released && self->redirected++ < EXPORT_NAMES_MAX)
        export_print_file(redirected->path, "is redirected");
}

static enum outcome
check_redirects(struct exporting *self, struct report *report)
{
    struct catalog *catalog = self->catalog;

    while (catalog_redirected_files(catalog, ALL_REDIRECTED, self->last_content_id, PAGE_ROWS,
               count_redirected, self) == PAGE_ROWS)
        ;
    if (self->redirected == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "%" PRIu64
        " redirected files are only on backups, and OpenViking 0.5.1 or later can delete them. "
        "Remove storage.agfs.redirects from the configuration, start knarr, run `" CMD
        "knarr config apply --wait" CMD_END "` and `" CMD "knarr wait" CMD_END
        "`, stop knarr, and run `" CMD "knarr openviking export" CMD_END "` again",
        self->redirected);
}

/*
 * Refuse if the primary's backend_meta.json contradicts encryption.enabled.  OpenViking would
 * refuse, too.
 */
static enum outcome
check_encryption_record(const struct exporting *self, struct report *report)
{
    const enum place_encryption wanted = self->conf->encrypts ? ENCRYPTION_ALL : ENCRYPTION_NONE;

    return self->encryption == wanted ? DONE : refuse_unfinished(report);
}

/*
 * Refuse if the place has missing or damaged files.  OpenViking repairs no file, and can delete the
 * copies of a file that the primary lacks.
 */
static enum outcome
check_findings(struct catalog *catalog, uint32_t place, const char *name, struct report *report)
{
    const uint64_t count = catalog_finding_count(catalog, place, FINDING_MISSING) +
        catalog_finding_count(catalog, place, FINDING_DAMAGED) +
        catalog_finding_count(catalog, place, FINDING_BLOCKED);

    if (count == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "%" PRIu64 " files are missing or damaged on '%s'. Start knarr, run `" CMD
        "knarr verify --repair --on %s" CMD_END "`, stop knarr, and run `" CMD
        "knarr openviking export" CMD_END "` again",
        count, name, shell_word(name).text);
}

static enum outcome
check_idle(struct catalog *catalog, const struct conf_backend *backup, struct report *report)
{
    struct catalog_backup row;
    uint64_t pending;

    if (!place_is_persistent(backup) || !backup->receives)
        return DONE;
    if (!catalog_backup_find(catalog, backup->name, &row) || row.retired)
        return refuse_unfinished(report);
    pending = journal_count_pending(catalog, row.id);
    if (pending == 0)
        return check_findings(catalog, row.id, backup->name, report);
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "'%s' has %" PRIu64
        " pending paths, and OpenViking would not know of them. Start knarr, run `" CMD
        "knarr wait" CMD_END "`, stop knarr, and run `" CMD "knarr openviking export" CMD_END
        "` again. Or remove the backup from the configuration",
        backup->name, pending);
}

/* ---- warnings ------------------------------------------------------------------------------ */

static bool
warn_of_account(void *context, const char *name, const struct entry *entry)
{
    const json_t *accounts = context;

    if (!entry->is_directory || name_is_internal(view_of(name), true) ||
        json_object_get(accounts, name))
        return true;
    fprintf(stderr, "warning: /_system/accounts.json does not name the account '");
    text_print(stderr, name);
    fprintf(stderr,
        "'. OpenViking 0.5.1 or later can delete the account's files on all backups. Create "
        "the account in OpenViking before you configure backups there.\n");
    return true;
}

/*
 * Warn of each account that OpenViking's registry lacks.  A registry that cannot be read names no
 * account.
 */
static void
warn_of_accounts(const struct metafile_home *primary)
{
    const struct metafile file = { primary, "/_system", "accounts.json" };
    json_t *registry = NULL;
    struct report ignored;
    size_t length;
    char *text;

    if (metafile_read(&file, ACCOUNTS_BYTES_MAX, &text, &length, &ignored) == DONE && text)
        registry = json_loadb(text, length, 0, NULL);
    backend_each(primary->kind, primary->backend, "/", warn_of_account,
        json_object_get(registry, "accounts"), &ignored);
    json_decref(registry);
    free(text);
}

static void
warn_of_backup(struct catalog *catalog, const struct conf_backend *backup)
{
    uint64_t extras = 0;
    struct catalog_backup row;

    if (!place_is_persistent(backup))
        return;
    if (catalog_backup_find(catalog, backup->name, &row)) {
        extras = catalog_finding_count(catalog, row.id, FINDING_UNREPLICATED);
        for (enum finding_kind kind = FINDING_LOST; kind <= FINDING_ASIDE; kind++)
            extras += catalog_finding_count(catalog, row.id, kind);
    }
    if (extras > 0)
        text_advice(stderr,
            "warning: '%s' has %" PRIu64 " file%s that the primary does not have. OpenViking 0.5.1 "
            "or later can delete such files. `" CMD "knarr backup prune %s" CMD_END "` lists them.",
            backup->name, extras, extras == 1 ? "" : "s", backup->name);
    if (!backup->receives)
        fprintf(stderr,
            "warning: knarr does not write to '%s'. OpenViking 0.5.1 or later writes to every "
            "backup, and can delete other files there.\n",
            backup->name);
    if (backup->keep_days > 0)
        fprintf(stderr,
            "warning: '%s' keeps versions. OpenViking keeps no versions, and version 0.5.1 or "
            "later can delete the kept versions.\n",
            backup->name);
    if (backup->has_former_place)
        fprintf(stderr,
            "warning: OpenViking can ignore the directory of '%s', and use _backups/%s in the "
            "workspace instead. Give the backup these parameters, which every version reads: "
            "\"backend\": \"local\", \"local\": {\"workspace\": \"%s\"}\n",
            backup->name, backup->name, backup->place);
    if (strcmp(backup->kind, "remote") == 0)
        fprintf(stderr, "warning: OpenViking has no workers. Remove '%s' from the configuration.\n",
            backup->name);
}

static bool
has_path_rules(const struct conf *conf)
{
    size_t count = policies_path_count(conf->redirects);

    for (size_t b = 0; b < conf->backup_count; b++)
        count += policies_path_count(conf->backups[b].excludes);
    return count > 0;
}

static void
print_result(const struct exporting *self)
{
    const struct conf *conf = self->conf;

    if (conf->backup_count > 0)
        warn_of_accounts(&self->primary);
    for (size_t b = 0; b < conf->backup_count; b++)
        warn_of_backup(self->catalog, &conf->backups[b]);
    if (catalog_finding_count(self->catalog, 0, FINDING_UNREPLICATED) > 0)
        text_advice(stderr,
            "warning: the primary has files from before a loss that may exist nowhere else, and "
            "OpenViking does not show them. Start knarr, run `" CMD
            "knarr backup rescue primary" CMD_END "`, stop knarr, and export again.");
    printf("The workspace is exported: no file is redirected, or known to be missing.\n");
    if (has_path_rules(conf))
        printf("Remove each FilePathPolicy from the configuration: OpenViking has no rules by "
               "path.\n");
    if (conf->s3.is_on)
        printf(
            "Remove s3_api from the configuration: older versions of OpenViking refuse the key.\n"
            "The files of the buckets stay, but OpenViking does not show them.\n");
    if (conf->backup_count > 0)
        printf("OpenViking up to 0.5.2 needs no further setting, and 0.5.2 refuses the next line.\n"
               "If a later version has this setting, add the line to storage.agfs.backups:\n"
               "    \"reconcile_existing_data\": true\n");
}

/* ---- the command ----------------------------------------------------------------------------- */

/* Refuse a primary on a disk that OpenViking would not find. A symbolic link is enough. */
static enum outcome
check_directory(const struct conf *conf, struct report *report)
{
    char *usual = places_below(conf->workspace, "viking");
    enum outcome outcome = DONE;
    struct stat wanted, found;

    if (!conf->primary.bucket && stat(conf->primary.place, &found) == 0 &&
        (stat(usual, &wanted) != 0 || wanted.st_dev != found.st_dev ||
            wanted.st_ino != found.st_ino))
        outcome = report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "OpenViking looks for its files in %.150s, but the primary is in %.150s. Make that "
            "path a symbolic link to the primary; if a backup is there, move it away first",
            usual, conf->primary.place);
    free(usual);
    return outcome;
}

static enum outcome
run(struct exporting *self, struct report *report)
{
    const struct conf *conf = self->conf;
    enum outcome outcome = owner_become(conf, false, report);

    if (outcome == DONE)
        outcome = workspace_open(&self->workspace, conf, report);
    if (outcome != DONE && report->cause == CAUSE_CONFLICT)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "a server runs on %.200s: stop the server first" HOW_TO_STOP, conf->workspace);
    if (outcome == DONE)
        outcome = workspace_check_recovered(self->workspace.directory, report);
    if (outcome == DONE)
        outcome = primary_load_known(conf, &self->workspace, &self->known, report);
    if (outcome == DONE && self->known.is_known)
        outcome = catalog_open(&self->catalog, self->workspace.directory, report);
    if (outcome == DONE)
        outcome = open_primary(self, report);
    if (outcome == DONE)
        outcome = check_directory(conf, report);
    if (outcome == DONE)
        outcome = check_stop(self, report);
    if (outcome == DONE)
        outcome = check_redirects(self, report);
    if (outcome == DONE)
        outcome = check_findings(self->catalog, 0, "primary", report);
    if (outcome == DONE)
        outcome = export_check_files(conf, &self->primary, report);
    if (outcome == DONE)
        outcome = check_encryption_record(self, report);
    for (size_t b = 0; b < conf->backup_count && outcome == DONE; b++)
        outcome = check_idle(self->catalog, &conf->backups[b], report);
    if (outcome == DONE) /* the commit also reports a failed read of the catalog */
        outcome = journal_expect_import(self->catalog, report);
    if (outcome == DONE)
        print_result(self);
    return outcome;
}

enum outcome
export_workspace(const struct conf *conf, struct report *report)
{
    struct exporting self = {
        .conf = conf,
        .workspace = { .lock = -1, .primary = -1 },
    };
    enum outcome outcome;

    if (!place_is_persistent(&conf->primary))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary is in the memory of the server, so there are no files to export");
    outcome = run(&self, report);
    metafile_close(&self.primary);
    catalog_close(&self.catalog);
    workspace_close(&self.workspace);
    return outcome;
}

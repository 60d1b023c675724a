#include "cli/knarrd/export.h"

#include "actors/journal/journal.h"
#include "actors/openviking/global.h"
#include "actors/openviking/synclog.h"
#include "actors/worker/remote.h"
#include "backends/tiered/tiered.h"
#include "base/memory.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define STATUS "/_system/.multiwrite.json"
#define PARTITIONS "/%s/_system/partitions"
#define SYSTEM_PARTITIONS "/_system/_system/partitions" /* /_system counts as an account */

enum { PAGE_ROWS = 1024, ACCOUNTS_BYTES_MAX = 64 << 20 };

struct exporting {
    struct restore places;  /* the workspace and the catalog */
    struct copier_side out; /* the primary, for changes */
    struct metafile_home primary;
    char **accounts; /* the directories at the primary's root */
    size_t account_count;
    uint64_t redirected, last_kept;
};

/* ---- reasons to refuse ------------------------------------------------------------------- */

static enum outcome
refuse_unfinished(struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "the workspace is not as a clean stop of knarr leaves it. Start knarr while all backups "
        "are reachable, run `knarr sync wait`, stop knarr, and run `knarr export` again");
}

/* Creates no files at the primary's place, because the disk may not be mounted. */
static enum outcome
open_primary(struct exporting *self, struct report *report)
{
    const struct conf *conf = self->places.conf;
    struct backend_args args;
    struct place place;
    const enum outcome outcome = restore_look_at_primary(&self->places, &place, report);

    if (outcome != DONE)
        return outcome;
    if (!self->places.catalog || !place.marker.id[0] ||
        strcmp(place.marker.id, self->places.id) != 0)
        return refuse_unfinished(report);
    backend_args_of(conf, &conf->primary, &args);
    args.wraps = backend_kind_of(conf, &conf->primary);
    return metafile_open(&self->primary, tiered_kind(args.wraps), &args, report);
}

/* global_read() would rename a file that a wrong key cannot decrypt. */
static enum outcome
check_stop(struct exporting *self, struct report *report)
{
    const struct metafile global = { &self->primary, "/_system", GLOBAL_NAME };
    const char *flaw;
    uint64_t next_seq;
    size_t length;
    char *text;
    enum outcome outcome = metafile_read(&global, GLOBAL_BYTES_MAX, &text, &length, report);

    if (outcome == DONE &&
        !(text && synclog_read_global((struct view){ text, length }, &next_seq, &flaw) &&
            journal_has_handed_over(self->places.catalog, next_seq)))
        outcome = refuse_unfinished(report);
    free(text);
    return outcome;
}

static void
count_redirected(void *context, const struct catalog_redirected *redirected)
{
    struct exporting *self = context;

    self->last_kept = redirected->content_id;
    self->redirected += redirected->is_stub;
}

static enum outcome
check_redirects(struct exporting *self, struct report *report)
{
    struct catalog *catalog = self->places.catalog;

    while (catalog_redirected_files(catalog, false, self->last_kept, PAGE_ROWS, count_redirected,
               self) == PAGE_ROWS)
        ;
    if (self->redirected == 0) /* a commit reports a failed read of the catalog */
        return catalog_checkpoint(catalog, catalog_checkpoint_seq(catalog), report);
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "%" PRIu64 " redirected files are only on backups, and OpenViking 0.5.1 or later can "
        "delete them. Remove storage.agfs.redirects from the configuration, start knarr, run "
        "`knarr plan --apply --wait`, stop knarr, and run `knarr export` again",
        self->redirected);
}

/* ---- the old state of OpenViking --------------------------------------------------------- */

static bool
add_account(void *context, const char *name, const struct entry *entry)
{
    struct exporting *self = context;
    char *path = memory_print("/%s", name);

    if (entry->is_directory && !path_is_internal(view_of(path))) {
        self->accounts =
            memory_resize(self->accounts, (self->account_count + 1) * sizeof *self->accounts);
        self->accounts[self->account_count++] = view_dup(view_of(name));
    }
    free(path);
    return true;
}

static enum outcome
remove_durably(struct exporting *self, const char *path, struct report *report)
{
    const struct change change = { .kind = REMOVE_TREE, .path = path, .seq = 1 };
    struct entry entry;
    enum outcome outcome = backend_look(self->out.kind, self->out.backend, path, &entry, report);

    if (outcome != DONE && cause_is_absent(report->cause))
        return DONE;
    outcome = backend_do(self->out.kind, self->out.backend, &change, NULL, report);
    return outcome == DONE ? backend_flush(self->out.kind, self->out.backend, report) : outcome;
}

/* The status goes first, so OpenViking never trusts the partitions of an interrupted export. */
static enum outcome
remove_old_state(struct exporting *self, struct report *report)
{
    const struct conf *conf = self->places.conf;
    enum outcome outcome = restore_open(conf, &conf->primary, backend_kind_of(conf, &conf->primary),
        &self->out, report);

    if (outcome == DONE)
        outcome = backend_each(self->out.kind, self->out.backend, "/", add_account, self, report);
    if (outcome == DONE)
        outcome = remove_durably(self, STATUS, report);
    if (outcome == DONE)
        outcome = remove_durably(self, SYSTEM_PARTITIONS, report);
    for (size_t i = 0; i < self->account_count && outcome == DONE; i++) {
        char *path = memory_print(PARTITIONS, self->accounts[i]);

        outcome = remove_durably(self, path, report);
        free(path);
    }
    return outcome;
}

/* ---- warnings ------------------------------------------------------------------------------ */

/* A registry that cannot be read names no account. */
static void
warn_of_accounts(const struct exporting *self)
{
    const struct metafile file = { &self->primary, "/_system", "accounts.json" };
    json_t *registry = NULL;
    struct report report;
    size_t length;
    char *text;

    if (metafile_read(&file, ACCOUNTS_BYTES_MAX, &text, &length, &report) == DONE && text)
        registry = json_loadb(text, length, 0, NULL);
    for (size_t i = 0; i < self->account_count; i++) {
        if (json_object_get(json_object_get(registry, "accounts"), self->accounts[i]))
            continue;
        fprintf(stderr, "warning: /_system/accounts.json does not name the account '");
        text_print(stderr, self->accounts[i]);
        fprintf(stderr,
            "'. OpenViking 0.5.1 or later can delete the account's files on all backups. Create "
            "the account in OpenViking before you configure backups there.\n");
    }
    json_decref(registry);
    free(text);
}

static void
warn_of_backup(struct catalog *catalog, const struct conf_backend *backup)
{
    uint64_t pending = 0, bytes, held = 0, missing = 0;
    struct catalog_backup row;

    if (!place_is_kept(backup))
        return;
    if (catalog_backup_find(catalog, backup->name, &row)) {
        catalog_pending_sum(catalog, row.id, &pending, &bytes);
        catalog_held_count(catalog, row.id, &held, &missing);
    }
    if (pending > 0)
        fprintf(stderr,
            "warning: '%s' has %" PRIu64 " pending paths. To complete the backup first: start "
            "knarr, run `knarr sync wait`, stop knarr, and export again.\n",
            backup->name, pending);
    if (held + missing > 0)
        fprintf(stderr,
            "warning: '%s' has %" PRIu64 " files that the primary does not have. OpenViking 0.5.1 "
            "or later can delete these files. `knarr prune %s` lists them.\n",
            backup->name, held + missing, backup->name);
    if (!backup->receives)
        fprintf(stderr,
            "warning: knarr does not write to '%s'. OpenViking 0.5.1 or later writes to every "
            "backup, and can delete other files there.\n",
            backup->name);
}

static void
print_result(const struct exporting *self)
{
    const struct conf *conf = self->places.conf;

    if (conf->backup_count > 0)
        warn_of_accounts(self);
    for (size_t b = 0; b < conf->backup_count; b++)
        warn_of_backup(self->places.catalog, &conf->backups[b]);
    printf("The workspace is exported: the primary has every file.\n");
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

static enum outcome
run(struct exporting *self, struct report *report)
{
    enum outcome outcome = restore_become_owner(&self->places, false, report);

    if (outcome == DONE)
        outcome = restore_open_workspace(&self->places, report);
    if (outcome == DONE)
        outcome = restore_check_ended(self->places.workspace.directory, report);
    if (outcome == DONE)
        outcome = restore_open_catalog(&self->places, report);
    if (outcome == DONE)
        outcome = open_primary(self, report);
    if (outcome == DONE)
        outcome = check_stop(self, report);
    if (outcome == DONE)
        outcome = check_redirects(self, report);
    if (outcome == DONE)
        outcome = remove_old_state(self, report);
    if (outcome == DONE)
        print_result(self);
    return outcome;
}

enum outcome
export_workspace(const struct conf *conf, struct report *report)
{
    const struct restore_options options = { .is_missing = true }; /* keeps the catalog */
    struct exporting self = {
        .places = { .conf = conf, .options = &options, .workspace = { .lock = -1, .primary = -1 } },
    };
    enum outcome outcome;

    if (!place_is_kept(&conf->primary))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary is in the memory of the server, so there are no files to export");
    outcome = run(&self, report);
    for (size_t i = 0; i < self.account_count; i++)
        free(self.accounts[i]);
    free(self.accounts);
    restore_close(&self.out);
    metafile_close(&self.primary);
    restore_leave(&self.places);
    return outcome;
}

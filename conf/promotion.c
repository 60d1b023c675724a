#include "conf/promotion.h"

#include "base/bucket/lifecycle.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "conf/changes.h"
#include "conf/retention.h"
#include "conf/text/edit.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define AGFS "storage.agfs"
#define REFUSE(...) report_set(report, REFUSED, CAUSE_CONFIG, __VA_ARGS__)
#define UNSUITED(...) report_set(report, REFUSED, CAUSE_UNSUPPORTED, __VA_ARGS__)

/* ---- refusals -------------------------------------------------------------------------------- */

static enum outcome
check_bucket(const struct conf_backend *backup, struct report *report)
{
    const struct bucket *bucket = backup->bucket;

    if (bucket->marker == MARKER_NONE || bucket->loses_metadata)
        return UNSUITED("its bucket keeps no %s, which a primary needs",
            bucket->loses_metadata ? "metadata" : "directory markers");
    if (bucket->storage_class && storage_class_may_archive(bucket->storage_class))
        return UNSUITED("it has the storage class %s, whose files may not be readable at once",
            bucket->storage_class);
    return DONE;
}

static enum outcome
check_backup(const struct conf *conf, const struct conf_backend *backup, bool is_planned,
    struct report *report)
{
    const char *name = backup->name;

    if (backup->is_narrow)
        return UNSUITED("it has only the buckets that it serves");
    if (backup_has_worker(backup))
        return REFUSE("a worker keeps '%s', so promote it on that machine: %sgive the worker's "
                      "directory with --location; " ADVICE "see " CMD
                      "knarr promote --help" CMD_END,
            name, is_planned ? "let it catch up with 'knarr wait', stop this server, and " : "");
    if (!backup->receives || backup->is_volatile)
        return UNSUITED("it keeps no lasting copy of the files");
    if (backup->is_encrypted != conf->primary.is_encrypted)
        return UNSUITED("the primary is encrypted, and '%s' is not", name);
    for (size_t rule = 0; rule < conf->redirect_count; rule++)
        if (conf->redirect_targets[rule].set >> (backup - conf->backups) & 1)
            return UNSUITED("a rule redirects files to '%s', which keeps them under other names",
                name);
    return backup->bucket ? check_bucket(backup, report) : DONE;
}

static enum outcome
refuse_setting(const struct conf_backend *backup, const char *problem, const char *key,
    struct report *report)
{
    char *setting = memory_print("backup.%s.%s", backup->name, key);

    REFUSE("'%s' %s. " ADVICE "First run: " CMD "knarr config unset %s" CMD_END, backup->name,
        problem, shell_word(setting).text);
    free(setting);
    return REFUSED;
}

static enum outcome
check_planned(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    if (strcmp(conf->primary.kind, "memory") == 0)
        return REFUSE("the primary is in memory. " ADVICE
                      "Let '%s' catch up with 'knarr wait', stop the server" HOW_TO_STOP
                      ", and repeat this command",
            backup->name);
    if (backup->excludes)
        return refuse_setting(backup, "excludes some files", "excludes", report);
    if (!backup->has_history)
        return refuse_setting(backup, "lacks the files from before it was added", "history",
            report);
    return DONE;
}

/* After a loss there are fewer backups, and writes must not fail or weaken without a word. */
static enum outcome
check_quorum(const struct conf *conf, uint64_t leaving, struct report *report)
{
    const uint64_t left = (uint64_t) __builtin_popcountll(conf_receivers(conf) & ~leaving);

    if (conf->write_ack_count != UINT64_MAX && conf->write_ack_count > left)
        return REFUSE("write_ack_count is more than the %" PRIu64
                      " backups that would remain. " ADVICE "First run: " CMD
                      "knarr config unset " AGFS ".backups.write_ack_count" CMD_END,
            left);
    if (conf->sync_type == SYNC_SYNC && !(conf_durable_receivers(conf) & ~leaving))
        return REFUSE(
            "no backup would remain, so sync mode would acknowledge writes without a copy. " ADVICE
            "First run: " CMD "knarr config set " AGFS ".backups.sync_type async" CMD_END);
    return DONE;
}

enum outcome
conf_check_promotion(const struct conf *conf, const char *name, bool is_planned, uint64_t without,
    struct report *report)
{
    const struct conf_backend *backup = conf_find_backup(conf, name);

    if (conf->cluster.name)
        return REFUSE("each node of a cluster has its own primary. " ADVICE
                      "To change the leader: " CMD "knarr cluster switch" CMD_END
                      ". If all nodes are lost, remove the section cluster from %.200s",
            conf->file);
    if (!backup)
        return REFUSE("there is no backup '%.128s', and the primary is at %.200s. " ADVICE
                      "See " CMD "knarr backup list" CMD_END,
            name, conf->primary.place);
    if (check_backup(conf, backup, is_planned, report) != DONE)
        return REFUSED;
    if (backup->away_days > 0)
        return refuse_setting(backup, "is a disk that travels, and a primary must stay",
            "away_days", report);
    if (is_planned)
        return check_planned(conf, backup, report);
    return check_quorum(conf, without | UINT64_C(1) << (backup - conf->backups), report);
}

/* ---- the text -------------------------------------------------------------------------------- */

static enum outcome
set_value(char **text, const char *key, char *take_value, struct report *report)
{
    char *present = edit_get(*text, key);
    const enum outcome outcome =
        take_value || present ? edit_text(text, key, take_value, report) : DONE;

    free(present);
    free(take_value);
    return outcome;
}

static char *
print_literal(const char *text)
{
    return edit_literal(json_string(text), 0);
}

/* Return the item of the present primary as a backup, with the retention of the promoted one. */
static char *
print_item(const char *text, const struct conf *conf, const char *name,
    const struct conf_backend *promoted)
{
    const char *kind = conf->primary.kind;
    char *quoted = print_literal(name), *directory = print_literal(conf->primary.place);
    char *parameters = conf->primary.bucket ? edit_get(text, AGFS ".s3")
                                            : memory_print("{\"local_dir\": %s}", directory);
    char *retention = edit_literal(
        retention_json((struct keep_settings){ promoted->keep_days, promoted->keep_months }),
        JSON_EMBED);
    char *item = memory_print("{\"name\": %s, \"backend\": \"%s\", %s%s\"%s\": %s}",
        quoted ? quoted : "null", kind, retention, *retention ? ", " : "", kind, parameters);

    free(retention);
    free(quoted);
    free(directory);
    free(parameters);
    return item;
}

static enum outcome
set_primary(char **text, const struct conf *conf, const struct conf_backend *backup,
    const char *item_key, struct report *report)
{
    char *key = memory_print("%s.%s", item_key, backup->bucket ? backup->parameters_key : "");
    char *usual = places_default_primary(conf->workspace);
    const bool names_directory = !backup->bucket && strcmp(backup->place, usual) != 0;
    enum outcome outcome =
        set_value(text, AGFS ".s3", backup->bucket ? edit_get(*text, key) : NULL, report);

    if (outcome == DONE)
        outcome = set_value(text, AGFS ".knarr." PRIMARY_DIR,
            names_directory ? print_literal(backup->place) : NULL, report);
    if (outcome == DONE && strcmp(backup->kind, conf->primary.kind) != 0)
        outcome = set_value(text, AGFS ".backend", print_literal(backup->kind), report);
    free(usual);
    free(key);
    return outcome;
}

/* The backup has real files, and no other backup may remain to fill placeholders. */
static enum outcome
give_folders_copies(char **text, const struct conf *conf, struct report *report)
{
    enum outcome outcome = DONE;

    for (size_t i = 0; i < conf->folder_count && outcome == DONE; i++) {
        char *key = memory_print(AGFS ".knarr.folders[%zu].copy", i);

        if (!conf->folders[i].has_copy)
            outcome = edit_text(text, key, NULL, report);
        free(key);
    }
    return outcome;
}

enum outcome
conf_edit_promotion(char **text, const struct conf *conf, const char *name, const char *old_name,
    struct report *report)
{
    const struct conf_backend *backup = conf_find_backup(conf, name);
    char *item = old_name ? print_item(*text, conf, old_name, backup) : NULL;
    char *key = memory_print(AGFS ".backups.items[%td]", backup - conf->backups);
    enum outcome outcome = set_primary(text, conf, backup, key, report);

    if (outcome == DONE)
        outcome = edit_text(text, key, item, report);
    if (outcome == DONE)
        outcome = give_folders_copies(text, conf, report);
    free(item);
    free(key);
    return outcome;
}

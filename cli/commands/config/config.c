/* config - reads and changes single settings of ov.conf. */

#include "cli/commands/config/config.h"
#include "base/cleanup.h"
#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/retention.h"
#include "cli/setup/revision.h"
#include "conf/changes.h"
#include "conf/text/edit.h"
#include "conf/text/guess.h"
#include "conf/text/secrets.h"

#include <stdlib.h>

bool
config_is_rule(const char *key)
{
    return strstr(key, ".excludes") || strstr(key, ".redirects");
}

void
config_advise_apply(void)
{
    call_notice("existing files stay where they are until you run: " CMD
                "knarr config apply --wait" CMD_END);
}

/* Print the verdict's notes `same_disk` and `cloud_mount` as warnings. Needs no running server. */
static void
warn_of_disk(const struct conf_backend *primary, const struct conf_backend *backup)
{
    const struct backup_facts facts = { .name = backup->name,
        .shares_disk = resolved_path_shares_disk(&primary->resolved, &backup->resolved),
        .is_in_cloud_mount = backup->resolved.is_in_cloud_mount };
    struct health health =
        health_assess(&(struct health_facts){ .backups = &facts, .backup_count = 1 });

    for (size_t i = 0; i < health.count; i++)
        call_notice("warning: %s, at %s; %s", health.items[i].text, backup->place,
            health.items[i].remedy);
    health_fini(&health);
}

void
config_warn_of_disks(const char *name)
{
    struct conf *conf = call_conf(false);

    for (size_t b = 0; conf && b < conf->backup_count; b++)
        if (!name || strcmp(name, conf->backups[b].name) == 0)
            warn_of_disk(&conf->primary, &conf->backups[b]);
    conf_free(&conf);
}

/* Expand "knarr.KEY" and "backup.NAME.KEY".  A name may have dots, so the longest name counts. */
static char *
full_key(const struct conf *conf, const char *key)
{
    const char *name = strchrnul(key, '.') + 1;
    size_t length;

    if (view_begins(view_of(key), "knarr."))
        return memory_print(KEY_KNARR ".%s", name);
    if (!view_begins(view_of(key), "backup."))
        return memory_print("%s", key);
    length = strcspn(name, ".");
    for (size_t b = 0; b < conf->backup_count; b++) {
        const char *known = conf->backups[b].name;

        if (strlen(known) > length && view_begins(view_of(name), known) &&
            name[strlen(known)] == '.')
            length = strlen(known);
    }
    return memory_print(KEY_BACKUPS "['%.*s']%s", (int) length, name, name + length);
}

/* The opposite of full_key(). */
static char *
short_key(const char *key)
{
    const char *end = strstr(key, "']");

    if (view_begins(view_of(key), KEY_KNARR "."))
        return memory_print("knarr%s", key + strlen(KEY_KNARR));
    if (!end || !view_begins(view_of(key), KEY_BACKUPS "['"))
        return memory_print("%s", key);
    key += strlen(KEY_BACKUPS "['");
    return memory_print("backup.%.*s%s", (int) (end - key), key, end + strlen("']"));
}

/* Return the value of a setting that ov.conf does not mention, or NULL. */
static char *
default_of(const struct conf_changes *settings, const char *key)
{
    for (size_t i = 0; i < settings->count; i++)
        if (strcmp(settings->at[i].path, key) == 0 && *settings->at[i].to)
            return memory_print("%s", settings->at[i].to);
    return NULL;
}

/* Return the setting of which the key looks like a misspelling, or NULL. */
static char *
find_similar(const struct conf_changes *settings, const char *key)
{
    char *given = short_key(key), *best = NULL;
    struct guess guess = guess_begin(given);

    for (size_t i = 0; i < settings->count; i++) {
        char *known = short_key(settings->at[i].path);

        guess_try(&guess, known);
        free(guess.best == known ? best : known);
        best = (char *) (uintptr_t) guess.best;
    }
    if (guess.distance == 0 || !guess_is_close(&guess)) {
        free(best);
        best = NULL;
    }
    free(given);
    return best;
}

static enum exit_code
refuse_unset(const char *given, const char *file, char *take_similar)
{
    if (take_similar)
        call_failed("%s is not set in %s; did you mean '%s'?", given, file, take_similar);
    else
        call_failed("%s is not set in %s; ov.conf(5) lists the settings", given, file);
    free(take_similar);
    return EXIT_FAILED;
}

/* Print a value so that `config set` would take it back: a text as it is, anything else as JSON. */
static void
print_value(const char *text)
{
    json_t *parsed = json_loads(text, JSON_DECODE_ANY, NULL);
    json_t *value = parsed ? parsed : json_string_nocheck(text);

    if (json_is_string(value) && !options.json)
        text_listing("%s", json_string_value(value));
    else if (json_dumpf(value, stdout, JSON_ENCODE_ANY | (options.json ? 0 : JSON_INDENT(2))) == 0)
        putchar('\n');
    json_decref(value);
}

/* Return the worker's backup whose keep_days or keep_months the key names, or NULL. */
static const struct conf_backend *
find_worker_of(const struct conf *conf, const char *key)
{
    for (size_t b = 0; b < conf->backup_count; b++) {
        AUTO_FREE char *days = memory_print(KEY_BACKUPS "['%s'].keep_days", conf->backups[b].name);
        AUTO_FREE char *months =
            memory_print(KEY_BACKUPS "['%s'].keep_months", conf->backups[b].name);

        if (backup_has_worker(&conf->backups[b]) &&
            (strcmp(key, days) == 0 || strcmp(key, months) == 0))
            return &conf->backups[b];
    }
    return nullptr;
}

static enum exit_code
print_worker_retention(const struct conf *conf, const struct conf_backend *backup, const char *key)
{
    const ptrdiff_t b = backup - conf->backups;
    struct keep_settings found[BACKUPS_MAX];

    if (!(retention_find(conf, found) >> b & 1))
        return call_failed("this setting is in the configuration of the worker for '%s'. To see it "
                           "here, the server must run, and the worker must have connected",
            backup->name);
    printf("%" PRIu64 "\n",
        strcmp(strrchr(key, '.'), ".keep_days") == 0 ? found[b].days : found[b].months);
    return EXIT_DONE;
}

/* Variables stay as they are written, because the server may have other values than our shell. */
enum exit_code
run_config_get(struct call *call)
{
    struct conf *conf = call_conf(true);
    enum exit_code code = EXIT_DONE;
    struct conf_changes settings;
    char *key, *value;

    if (!conf)
        return EXIT_USAGE;
    key = full_key(conf, call->arguments[0]);
    conf_list_settings(conf, &settings);
    AUTO_FREE char *text = secrets_inline(conf->file, conf->text);
    const struct conf_backend *at_worker = find_worker_of(conf, key);

    value = edit_get(text, key);
    if (!value)
        value = default_of(&settings, key);
    if (at_worker)
        code = print_worker_retention(conf, at_worker, key);
    else if (value && strstr(value, "$" SECRETS_VARIABLE))
        code =
            call_failed("%s has a secret that only root can read. Run the command with sudo", key);
    else if (value)
        print_value(value);
    else
        code = refuse_unset(call->arguments[0], conf->file, find_similar(&settings, key));
    conf_changes_free(&settings);
    free(value);
    free(key);
    conf_free(&conf);
    return code;
}

/*
 * Set a value from the command line: JSON, a plain text, or "-" for standard input.  A '$' stays a
 * variable.
 */
static void
set_word(struct revision *revision, const char *key, const char *word)
{
    json_t *parsed = json_loads(word, JSON_DECODE_ANY, NULL), *text = json_string(word);
    char *quoted = json_dumps(text, JSON_ENCODE_ANY);

    if (strcmp(word, "-") == 0)
        revision_ask(revision, key, "Value (not shown): ");
    else
        revision_edit(revision, key, parsed || !quoted ? word : quoted);
    free(quoted);
    json_decref(text);
    json_decref(parsed);
}

static enum exit_code
change_settings(const struct call *call, bool has_values)
{
    struct revision revision;
    struct conf *old = revision_begin(&revision) ? conf_hold(revision.conf) : NULL;
    bool has_rule = false;

    for (int i = 0; old && i < call->count; i += 1 + has_values) {
        char *key = full_key(old, call->arguments[i]);

        has_rule |= config_is_rule(key);
        if (has_values)
            set_word(&revision, key, call->arguments[i + 1]);
        else
            revision_edit(&revision, key, NULL);
        free(key);
    }
    if (revision_check(&revision))
        revision.code = watch_check_new_folders(&revision, old);
    for (size_t b = 0; old && b < old->backup_count && revision.code == EXIT_DONE; b++)
        if (!revision.server.knarr && !conf_find_backup(revision.conf, old->backups[b].name))
            revision_check_backup(&revision, old->backups[b].name);
    if (watch_apply(&revision, old, NULL))
        text_line(stdout, "Changed %s.", revision.conf->file);
    if (revision.code == EXIT_DONE && revision.conf->ignored.length > old->ignored.length)
        call_notice("knarr leaves these settings to OpenViking: %s", revision.conf->ignored.at);
    if (revision.code == EXIT_DONE && has_rule)
        config_advise_apply();
    conf_free(&old);
    return revision_end(&revision);
}

enum exit_code
run_config_set(struct call *call)
{
    return call->count % 2 ? call_usage(call, "each setting needs a value")
                           : change_settings(call, true);
}

enum exit_code
run_config_unset(struct call *call)
{
    return change_settings(call, false);
}

const struct poptOption config_set_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm what the command has listed, such as newly excluded files that leave a folder's "
        "copy",
        NULL },
    POPT_TABLEEND,
};

enum exit_code
run_config_hide_secrets(struct call *call)
{
    struct revision revision;
    struct report report;

    (void) call;
    if (!revision_begin(&revision))
        return revision_end(&revision);
    AUTO_FREE char *keys = view_dup(bytes_view(&revision.conf->secrets));

    if (secrets_hide(&revision.text, revision.conf, "", &report) != DONE)
        revision.code = call_failed("%s", report.text);
    else if (!*keys)
        text_line(stdout, "%s has no secrets.", revision.conf->file);
    else if (revision_apply(&revision))
        text_line(stdout,
            "Moved to %s" SECRETS_SUFFIX ": %s. If somebody may have read them, replace them.",
            revision.conf->file, keys);
    return revision_end(&revision);
}

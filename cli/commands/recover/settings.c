/*
 * settings - the ov.conf of a recovery.
 *
 *     this machine has                     the new ov.conf is
 *     ----------------------------------   -----------------------------------------------------
 *     no ov.conf, or that of the package   the kit's text, with this backup at its present place;
 *                                          without a kit or with a suspect one, a minimal text
 *     that of an unfinished attempt        the same, unless that attempt had a newer kit
 *     an ov.conf with this backup          that file, unchanged
 *     one with it as a remote backup       that file, with the worker's directory as a local backup
 *     one for a surviving primary          see survivor.c
 *     another ov.conf                      refused
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "base/health/remedy.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/system/listener.h"
#include "cli/output/text.h"
#include "conf/changes.h"
#include "conf/invitation.h"
#include "conf/named_files.h"
#include "conf/text/edit.h"
#include "conf/text/secrets.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#define ITEMS_SETTING "storage.agfs.backups.items"
#define OPENVIKING_NAME "knarr.conf" /* beside the ov.conf of an OpenViking on knarr */

static const char package_conf[] = {
#embed "../../../packaging/ov.conf" suffix(, 0)
};

/* ---- the file ------------------------------------------------------------------------------ */

/* An OpenViking on knarr has two files. The other file comes back as a named file. */
static void
choose_openviking_file(struct recovery *self)
{
    char *given = places_absolute(
        install_named_file(self->config) ? install_named_file(self->config) : USER_CONF);

    if (given) {
        free(self->file);
        self->file =
            memory_print("%.*s/" OPENVIKING_NAME, (int) (strrchr(given, '/') - given), given);
    }
    free(given);
}

struct conf *
settings_load(const char *file)
{
    struct conf_problems problems;
    struct conf *conf = NULL;

    conf_load(&conf, file, &problems);
    conf_problems_free(&problems);
    return conf;
}

struct conf *
settings_parse_quietly(const char *text, const char *file)
{
    struct conf_problems problems;
    struct conf *conf = NULL;

    conf_parse(&conf, text, strlen(text), file, &problems);
    conf_problems_free(&problems);
    return conf;
}

static bool
was_ignored(const struct conf_problem *problem)
{
    const struct view path = view_of(problem->path);

    return (view_begins(path, "encryption.local") || view_begins(path, "encryption.vault")) &&
        (strstr(problem->text, "is not a key of") || view_is(path, "encryption.local.root_key") ||
            view_is(path, "encryption.vault.key_name"));
}

/*
 * Return the kit's settings, on the heap. Up to 1.2, a server ignored what it did not know in the
 * section of its key provider. We refuse such a setting, so it must not come back.
 */
static char *
text_of_kit(const struct recovery *self)
{
    char *text = memory_print("%s", self->kit.settings);
    struct conf_problems problems;
    struct conf *conf;

    conf_parse(&conf, text, strlen(text), self->kit.file, &problems);
    for (size_t i = 0; i < problems.count; i++)
        if (was_ignored(&problems.at[i]))
            edit_text(&text, problems.at[i].path, NULL, &(struct report){});
    conf_problems_free(&problems);
    conf_free(&conf);
    return text;
}

/* Return NULL without a kit, or if its settings are invalid on this machine. */
static struct conf *
settings_of_kit(const struct recovery *self)
{
    char *text = self->kit.settings ? text_of_kit(self) : NULL;
    struct conf *conf = text ? settings_parse_quietly(text, self->kit.file) : NULL;

    free(text);
    return conf;
}

bool
settings_lead_here(const struct recovery *self, const struct conf_backend *backend)
{
    const struct conf_backend *wanted = self->probe->backups;

    return strcmp(backend->kind, wanted->kind) == 0 &&
        (backend->bucket ? strcmp(backend->place, wanted->place) == 0
                         : resolved_path_compare(&backend->resolved, &wanted->resolved) == SAME);
}

/* Return the backup of a configuration that lies at the place; or NULL. */
static const struct conf_backend *
find_place(const struct recovery *self, const struct conf *conf)
{
    for (size_t b = 0; b < conf->backup_count; b++)
        if (settings_lead_here(self, &conf->backups[b]))
            return &conf->backups[b];
    return NULL;
}

const struct conf_backend *
settings_find_backup(const struct recovery *self, const struct conf *conf)
{
    const struct conf_backend *named = conf_find_backup(conf, self->place.marker.name);

    return named ? named : find_place(self, conf);
}

struct conf *
settings_of_old_server(const struct recovery *self)
{
    struct conf *present = settings_load(self->file);

    if (present && (!self->location || find_place(self, present)) && !self->kit.settings)
        return present;
    conf_free(&present);
    return settings_of_kit(self);
}

/* An attempt without the right key has left minimal settings, which would replace the kit. */
static bool
kit_has_more(const struct recovery *self, const struct conf *present)
{
    struct conf *old = settings_of_kit(self);
    const bool has_more = old &&
        (old->backup_count > present->backup_count ||
            old->redirect_count > present->redirect_count ||
            old->folder_count > present->folder_count);

    conf_free(&old);
    return has_more;
}

/* Return the backup that lies at the place, or that a worker has kept there; or NULL. */
static const struct conf_backend *
find_place_or_worker(const struct recovery *self, const struct conf *conf)
{
    const struct conf_backend *named = conf_find_backup(conf, self->place.marker.name);

    if (find_place(self, conf))
        return find_place(self, conf);
    return named && backup_has_worker(named) && !named->is_standby ? named : NULL;
}

/* Return the item of the settings that has the place in its present role; or NULL. */
static const struct conf_backend *
find_in_role(const struct recovery *self, const struct conf *conf)
{
    if (!recovery_has_primary(self))
        return find_place_or_worker(self, conf);
    return settings_lead_here(self, &conf->primary) ? &conf->primary : NULL;
}

static bool
contradicts_options(const struct recovery *self, const struct conf *present)
{
    char *directory = self->draft.directory ? places_absolute(self->draft.directory) : NULL;
    const bool differs = (directory && strcmp(directory, present->workspace) != 0) ||
        (self->draft.port >= 0 && (uint64_t) self->draft.port != present->http.port);

    free(directory);
    return differs;
}

static enum outcome
keep_file(struct recovery *self, const struct conf *present)
{
    const struct conf_backend *backup = find_in_role(self, present);

    if (contradicts_options(self, present))
        return recovery_refuse(self,
            "%.200s has this backup, but another directory or port. Leave out --dir and --port, or "
            "name a new file with --config",
            self->file);
    self->replaces_worker = backup_has_worker(backup);
    if (!self->replaces_worker && attempt_kit_ns(self) == 0 && kit_has_more(self, present))
        return recovery_refuse(self,
            "%.200s has fewer backups, redirects or folders than the settings in the backup. Move "
            "that file away, and repeat the command. To keep the file, run: " CMD
            "knarr %s %s%s" CMD_END,
            self->file, self->promotes ? "promote" : "recover --from", backup->name,
            self->promotes ? "" : " --fence");
    self->keeps_file = true;
    free(self->text);
    self->text = memory_print("%s", present->text);
    free(self->draft.name);
    self->draft.name = memory_print("%s", backup->name);
    return DONE;
}

/*
 * An earlier attempt may have had the key, or have reached a backup that does not answer now. But if
 * we suspect the kit, its settings must not survive in that attempt's file.
 * Test: at_drops_the_settings_that_an_attempt_took_from_the_kit, in recover_sweep_story.py.
 */
static bool
replaces_attempt(const struct recovery *self)
{
    const struct conf *earlier = self->attempt.conf;

    if (earlier && attempt_survivor(self) &&
        (self->promotes || (recovery_has_primary(self) && earlier->backup_count > 0)))
        return false;
    return earlier &&
        (self->newest.backup || recovery_suspects_kit(self) ||
            self->kit.read_ns >= attempt_kit_ns(self) || contradicts_options(self, earlier) ||
            !find_in_role(self, earlier));
}

/* Decide about the ov.conf that this machine has. */
static enum outcome
examine_file(struct recovery *self)
{
    struct conf *present = install_may_exist(self->file) ? settings_load(self->file) : NULL;
    struct conf *package = settings_parse_quietly(package_conf, self->file);
    enum outcome outcome = DONE;

    self->replaces_package = present && package && json_equal(present->json, package->json);
    if (present && self->probe && !self->attempt.is_foreign && find_in_role(self, present))
        outcome = keep_file(self, present);
    else if (present && survivor_awaits_backup(self, present))
        self->extended = conf_hold(present);
    else if (install_may_exist(self->file) && !self->replaces_package)
        outcome = recovery_refuse(self,
            "%.200s has other settings, and will not be replaced. Move it away, or name a new file "
            "with "
            "--config%s",
            self->file, recovery_hint(self));
    conf_free(&package);
    conf_free(&present);
    return outcome;
}

/* ---- the text ------------------------------------------------------------------------------ */

static enum outcome
set_json(struct recovery *self, const char *key, json_t *take_value)
{
    char *value = edit_literal(take_value, JSON_ENCODE_ANY);
    const enum outcome outcome = value ? edit_text(&self->text, key, value, &self->report)
                                       : recovery_refuse(self, "the value of %s is not UTF-8", key);

    free(value);
    return outcome;
}

/* A refused removal may leave new parents, and so works on a copy. */
static void
remove_if_present(struct recovery *self, const char *key)
{
    char *copy = memory_print("%s", self->text);
    struct report ignored;
    const bool is_removed = edit_text(&copy, key, NULL, &ignored) == DONE;

    free(is_removed ? self->text : copy);
    self->text = is_removed ? copy : self->text;
}

enum outcome
settings_set(struct recovery *self, const char *key, const char *text)
{
    if (text)
        return set_json(self, key, json_string(text));
    remove_if_present(self, key);
    return DONE;
}

enum outcome
settings_parse(struct recovery *self)
{
    struct conf_problems problems;
    enum outcome outcome;

    conf_free(&self->conf);
    outcome = conf_parse(&self->conf, self->text, strlen(self->text), self->file, &problems);
    if (outcome != DONE) {
        conf_problems_print(&problems);
        recovery_refuse(self,
            "the %s settings are not valid on this machine. Set their variables, and repeat the "
            "command%s",
            self->probe ? "old" : "leader's", recovery_hint(self));
    }
    conf_problems_free(&problems);
    return outcome;
}

static enum outcome
set_in_item(struct recovery *self, const struct conf_backend *backup, const char *member,
    json_t *take_value)
{
    char *key = conf_item_key(backup, member);
    enum outcome outcome = DONE;

    if (take_value)
        outcome = set_json(self, key, take_value);
    else
        remove_if_present(self, key);
    free(key);
    return outcome;
}

/* Give the bucket the address and the credentials that have just worked. Other parameters stay. */
static enum outcome
update_bucket(struct recovery *self, const struct conf_backend *backup)
{
    const struct bucket *bucket = self->probe->backups->bucket;
    const char *const pairs[][2] = { { "endpoint", bucket->server }, { "region", bucket->region },
        { "bucket", bucket->name }, { "prefix", bucket->prefix },
        { "access_key", self->draft.access_key }, { "secret_key", self->draft.secret_key },
        { "access_key_id", NULL }, { "secret_access_key", NULL }, { "session_token", NULL } };
    enum outcome outcome = DONE;

    for (size_t i = 0; i < sizeof pairs / sizeof *pairs && outcome == DONE; i++) {
        char *member = memory_print("%s.%s", backup->parameters_key, pairs[i][0]);

        outcome = set_in_item(self, backup, member, json_string(pairs[i][1]));
        free(member);
    }
    if (outcome == DONE &&
        (self->draft.is_host_style ||
            (!backup->bucket->is_path_style && bucket->found_style == STYLE_PATH))) {
        char *member = memory_print("%s.use_path_style", backup->parameters_key);

        outcome =
            set_in_item(self, backup, member, self->draft.is_host_style ? json_false() : NULL);
        free(member);
    }
    return outcome;
}

/* Return the item of the place, as in minimal settings. */
static json_t *
minimal_item(const struct recovery *self)
{
    json_t *json = self->probe->json;

    for (const char *const *key = (const char *[]){ "storage", "agfs", "backups", "items", NULL };
         *key; key++)
        json = json_object_get(json, *key);
    return json_array_get(json, 0);
}

/* The worker had these settings in its own file, so only the manifest knows them. */
static enum outcome
take_worker_retention(struct recovery *self, const struct conf_backend *backup)
{
    json_t *settings = retention_json(self->draft.retention);
    enum outcome outcome = DONE;

    for (const char *const *key = (const char *[]){ "keep_days", "keep_months", NULL };
         *key && outcome == DONE; key++)
        outcome = set_in_item(self, backup, *key, json_incref(json_object_get(settings, *key)));
    json_decref(settings);
    return outcome;
}

/* Give the backup the kind and the parameters of the place. Its rules stay. */
static enum outcome
replace_parameters(struct recovery *self, const struct conf_backend *backup)
{
    const char *kind = self->probe->backups->kind;
    enum outcome outcome = set_in_item(self, backup, backup->parameters_key, NULL);

    if (outcome == DONE)
        outcome = set_in_item(self, backup, "backend", json_string(kind));
    if (outcome == DONE)
        outcome =
            set_in_item(self, backup, kind, json_incref(json_object_get(minimal_item(self), kind)));
    if (outcome == DONE && backup_has_worker(backup))
        outcome = take_worker_retention(self, backup);
    return outcome;
}

static bool
is_reachable(const struct recovery *self, const struct conf_backend *backup)
{
    struct report ignored;
    struct place place;

    return !backup->bucket ||
        place_inspect_timed(self->conf, backup, PRIMARY_TIMEOUT_MS, &place, &ignored) == DONE;
}

/* Let the backup of the marker's name lie at the place. */
static enum outcome
move_backup(struct recovery *self)
{
    const struct conf_backend *backup = settings_find_backup(self, self->conf);

    if (!backup && self->own_item) { /* it was removed while its disk was away */
        if (edit_text(&self->text, ITEMS_SETTING "[]", self->own_item, &self->report) != DONE ||
            settings_parse(self) != DONE)
            return REFUSED;
        backup = settings_find_backup(self, self->conf);
    }
    if (!backup)
        return recovery_refuse(self, "the old settings have no backup '%s'%s", self->draft.name,
            recovery_hint(self));
    free(self->draft.name);
    self->draft.name = memory_print("%s", backup->name);
    if (!self->own_item) {
        char *key = memory_print(ITEMS_SETTING "['%s']", backup->name);

        self->own_item = edit_get(self->text, key);
        free(key);
    }
    if (backup == find_place(self, self->conf) && is_reachable(self, backup))
        return DONE;
    return backup->bucket && self->draft.bucket ? update_bucket(self, backup)
                                                : replace_parameters(self, backup);
}

/*
 * Return the workspace. The old path counts, unless the server changes to or from the service. Root
 * would give the directory to the service, so it creates none just because a kit names it.
 */
static char *
choose_workspace(const struct recovery *self)
{
    if (self->extended)
        return memory_print("%s", self->extended->workspace);
    if (self->draft.directory)
        return places_absolute(self->draft.directory);
    if (self->kit.settings && self->is_service == (strcmp(self->kit.file, SERVICE_CONF) == 0) &&
        (!self->is_service || places_exists(self->kit.workspace)))
        return memory_print("%s", self->kit.workspace);
    return places_absolute(self->is_service ? SERVICE_WORKSPACE : USER_WORKSPACE);
}

/* Take the usual key file, if this user cannot even look at the old file. */
static enum outcome
avoid_bad_key_file(struct recovery *self)
{
    char *usual = draft_key_file(self->file);
    enum outcome outcome = DONE;
    struct conf_problems problems;
    struct conf *conf;

    conf_parse(&conf, self->text, strlen(self->text), self->file, &problems);
    for (size_t i = 0; i < problems.count && outcome == DONE; i++)
        if (strcmp(problems.at[i].path, KEY_FILE_SETTING) == 0)
            outcome = settings_set(self, KEY_FILE_SETTING, usual);
    conf_problems_free(&problems);
    conf_free(&conf);
    free(usual);
    return outcome;
}

static enum outcome
adapt_kit(struct recovery *self, const char *workspace)
{
    enum outcome outcome;

    self->text = text_of_kit(self);
    remove_if_present(self,
        self->probe ? "storage.agfs.knarr.cluster" : "storage.agfs.knarr.openviking_config");
    if (!self->probe) /* a new node keeps its files in its own workspace */
        remove_if_present(self, "storage.agfs.knarr." PRIMARY_DIR);
    outcome = avoid_bad_key_file(self);
    if (outcome == DONE)
        outcome = settings_parse(self);
    if (outcome == DONE && self->probe)
        outcome = move_backup(self);
    if (outcome == DONE &&
        (self->conf->is_relative || strcmp(self->conf->workspace, workspace) != 0))
        outcome = settings_set(self, "storage.workspace", workspace);
    if (outcome == DONE && self->draft.port >= 0)
        outcome = set_json(self, "server.port", json_integer(self->draft.port));
    return outcome == DONE ? primary_dir_adapt(self, workspace) : outcome;
}

static enum outcome
write_minimal(struct recovery *self, const char *workspace)
{
    struct draft *draft = &self->draft;
    enum outcome outcome;

    free(draft->directory);
    draft->directory = memory_print("%s", workspace);
    draft->key_file = draft_key_file(self->file);
    if (draft->port < 0)
        draft->port = self->is_service ? HTTP_PORT : (int) listener_free_port(HTTP_PORT);
    outcome = draft_text(draft, &self->text, &self->report);
    if (outcome == DONE && draft->encrypts && self->place.encryption == ENCRYPTION_NONE)
        outcome = set_json(self, "storage.agfs.backups.items[0].encryption.enabled", json_false());
    if (outcome == DONE && self->is_unverified && self->place.encryption == ENCRYPTION_MIXED)
        outcome = set_json(self, "storage.agfs.knarr.legacy_plaintext", json_string("allow"));
    return outcome;
}

static enum outcome
make_text(struct recovery *self)
{
    char *workspace = choose_workspace(self);
    enum outcome outcome;

    free(self->text);
    self->text = NULL;
    if (!workspace)
        return recovery_refuse(self, "the home directory is unknown; name a directory with --dir");
    if (self->is_service && !self->draft.directory && !self->extended &&
        strcmp(workspace, SERVICE_WORKSPACE) != 0)
        outcome = recovery_refuse(self, /* root would give that directory to the service */
            "the old server had its files in %.150s. To use that directory, repeat the command "
            "with --dir %s",
            workspace, shell_word(workspace).text);
    else
        outcome = self->kit.settings ? adapt_kit(self, workspace) : write_minimal(self, workspace);
    free(workspace);
    if (outcome == DONE)
        outcome = survivor_adapt_settings(self);
    if (outcome == DONE)
        suspect_add_folders(self);
    return outcome;
}

enum outcome
settings_choose_file(struct recovery *self)
{
    const bool is_openviking = self->probe && self->kit.settings &&
        view_is(path_name(view_of(self->kit.file)), OPENVIKING_NAME);

    if (is_openviking && geteuid() == 0 && install_is_service(self->file) &&
        !install_named_file(self->config))
        return recovery_refuse(self,
            "the backup is from an OpenViking on knarr. Run the command as OpenViking's user, or "
            "name OpenViking's ov.conf with --config");
    if (is_openviking)
        choose_openviking_file(self);
    self->is_service = install_is_service(self->file);
    if (self->is_service && geteuid() != 0)
        return recovery_refuse(self,
            "this machine has the service knarr, so run the command with sudo. For a server of "
            "your own, add --config " USER_CONF "%s",
            recovery_hint(self));
    return DONE;
}

/* Return true if the command will replace this machine's ov.conf. A promotion does so at its end. */
static bool
replaces_file(const struct recovery *self)
{
    return self->replaces_package || self->extended || self->replaces_worker ||
        (self->keeps_file ? self->promotes : self->attempt.conf != NULL);
}

enum outcome
settings_prepare(struct recovery *self)
{
    enum outcome outcome = settings_choose_file(self);

    self->keeps_file = self->replaces_package = self->replaces_worker = false;
    conf_free(&self->extended);
    if (outcome == DONE)
        attempt_load(self);
    if (outcome == DONE && !replaces_attempt(self))
        outcome = examine_file(self);
    else if (outcome == DONE && attempt_survivor(self) && !recovery_has_primary(self))
        self->extended = settings_parse_quietly(attempt_survivor(self), self->file);
    if (outcome == DONE && !self->keeps_file)
        outcome = make_text(self);
    if (outcome == DONE)
        outcome = settings_parse(self);
    if (outcome == DONE && self->replaces_worker)
        outcome = move_backup(self) == DONE ? settings_parse(self) : REFUSED;
    if (outcome == DONE && !self->keeps_file && self->probe && !self->newest.backup)
        outcome = origin_check_kit(self, self->conf);
    if (outcome == DONE && replaces_file(self))
        outcome = conf_check_replaceable(self->file, self->text, &self->report);
    if (outcome != DONE)
        return outcome;
    self->owner = install_owner(self->conf);
    return DONE;
}

/* ---- the result ---------------------------------------------------------------------------- */

static void
show_backup(const struct recovery *self, const struct conf_backend *backup)
{
    const bool is_paused = !self->promotes && backup->receives && !backup->is_volatile &&
        strcmp(backup->name, self->draft.name) != 0;
    const struct keep_settings kept = { backup->keep_days, backup->keep_months };
    char days[48] = "", months[48] = "";

    if (backup->keep_days > 0)
        snprintf(days, sizeof days, ", versions for %" PRIu64 " days", kept.days);
    if (retention_reach_days(kept) > kept.days)
        snprintf(months, sizeof months, " and %" PRIu64 " month%s", kept.months,
            kept.months == 1 ? "" : "s");
    recovery_say(self, "    backup      %s: %s%s%s%s%s", backup->name,
        backup_has_worker(backup) ? "at a worker" : backup->place, days, months,
        backup->excludes ? ", with excludes" : "", is_paused ? "; paused" : "");
}

void
settings_show_warnings(const struct recovery *self)
{
    struct conf_problems problems;
    struct conf *conf;

    conf_parse(&conf, self->text, strlen(self->text), self->file, &problems);
    conf_problems_print(&problems);
    conf_problems_free(&problems);
    conf_free(&conf);
}

void
settings_show(const struct recovery *self)
{
    const struct conf *conf = self->conf;
    char time[TEXT_FIELD_BYTES];

    if (self->replaces_worker)
        recovery_say(self, "In %s, the worker's backup '%s' becomes a local one:", self->file,
            self->draft.name);
    else if (self->keeps_file)
        recovery_say(self, "%s has this %s%s:", self->file,
            recovery_has_primary(self) ? "primary" : "backup",
            self->promotes ? "" : ", and stays as it is");
    else if (self->newest.backup)
        recovery_say(self,
            "The backup '%s' is newer, and has the settings of %s:", self->newest.backup,
            text_time(self->kit.read_ns, time));
    else if (self->kit.settings)
        recovery_say(self,
            "The backup has the settings of %s:", text_time(self->kit.read_ns, time));
    else if (recovery_has_primary(self))
        recovery_say(self,
            "The primary stays where it is. It has no settings, so the new ones are:");
    else if (self->suspect_text)
        recovery_say(self,
            "An intruder may have written the settings in the backup, so --at takes them only with "
            "--trust-kit. The new settings are:");
    else
        recovery_say(self,
            "Other backups, rules and folders do not come back. The new settings are:");
    recovery_say(self, "    workspace   %s", conf->workspace);
    if (!self->promotes)
        recovery_say(self, "    primary     %s", conf->primary.place);
    recovery_say(self, "    encryption  %s%s", conf->encrypts ? "on" : "off",
        conf->allows_plain ? "; plain and encrypted files are both accepted" : "");
    for (size_t b = 0; b < conf->backup_count; b++)
        show_backup(self, &conf->backups[b]);
    if (conf->redirect_count > 0)
        recovery_say(self, "    redirects   %zu", conf->redirect_count);
    for (size_t i = 0; i < conf->folder_count; i++)
        recovery_say(self, "    folder      %s%s", conf->folders[i].path,
            conf->folders[i].excludes ? ", with excludes" : "");
    primary_dir_explain(self);
    fflush(recovery_out(self));
    settings_show_warnings(self);
}

/* The kit's text comes first, because a repeated command finds ov.conf, and saves nothing. */
static enum outcome
save_text(struct recovery *self, const char *text)
{
    if (suspect_save(self) != DONE || survivor_save_settings(self) != DONE ||
        (self->probe && attempt_save(self, text) != DONE))
        return REFUSED;
    if (replaces_file(self))
        return conf_replace(self->file, text, &self->report);
    return files_create(self, self->file, text, self->is_service ? 0640 : 0600,
        self->is_service ? OWNER_UNCHANGED : self->owner);
}

/* A failure must not stop the recovery. The status then names the secrets. */
static void
hide_secrets(const struct recovery *self, char **text)
{
    char *hidden = memory_print("%s", *text);
    struct report ignored;

    if (secrets_hide(&hidden, self->conf, "", &ignored) != DONE) {
        free(hidden);
        return;
    }
    free(*text);
    *text = hidden;
}

enum outcome
settings_save(struct recovery *self)
{
    char *text = memory_print("%s%s", self->text, strchr(self->text, '\0')[-1] == '\n' ? "" : "\n");
    enum outcome outcome = DONE;

    if (self->is_service && (self->replaces_worker || !self->keeps_file))
        hide_secrets(self, &text);
    if (self->replaces_worker)
        outcome = conf_replace(self->file, text, &self->report);
    else if (!self->keeps_file)
        outcome = save_text(self, text);
    if (outcome == DONE && (self->replaces_worker || !self->keeps_file))
        recovery_say(self, "Wrote %s.", self->file);
    free(text);
    return outcome;
}

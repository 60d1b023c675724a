/*
 * origin - the backup from which a recovery starts.
 *
 * The backup may be hostile. Only the kit is trusted, because the key opens it. So a key that the
 * operator gives must fit: otherwise a backup could pose as plain, and offer any files. The backup
 * can still offer an old kit, so a kit alone never turns the verification of rows off.
 *
 * An intruder on the server has had the key, too. So with --at, the kit only gives its retired keys.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/encryption/key_store.h"
#include "actors/encryption/root_keys.h"
#include "actors/manifest/manifest.h"
#include "actors/recovery/location.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/rewind.h"
#include "actors/server/places/timed_place.h"
#include "actors/verifier/proxy.h"
#include "backends/shorthand.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/url.h"
#include "base/names/utf8.h"
#include "cli/output/recovered.h"
#include "cli/setup/prompt.h"
#include "conf/invitation.h"

#include <jansson.h>
#include <unistd.h>

static const struct conf_backend *
backup_of(const struct recovery *self)
{
    return self->probe->backups;
}

/* ---- the place -------------------------------------------------------------------------- */

static enum outcome
take_place(struct recovery *self)
{
    struct draft *draft = &self->draft;

    if (url_has_login(self->location)) /* a bucket ignores it, and our advice would repeat it */
        url_drop_login(self->location);
    if (draft->endpoint)
        url_drop_login(draft->endpoint);
    if (draft->access_key)
        prompt_secret("Secret key (not shown)", &draft->secret_key);
    if (draft->access_key && !draft->secret_key)
        return recovery_refuse(self,
            "--access-key needs the secret key as a line on standard input");
    return location_find(draft, self->location, &self->report);
}

/*
 * A primary without a guard, as during `knarr key encrypt`, shows its encryption only by its files.
 */
static enum outcome
inspect(struct recovery *self)
{
    const enum outcome outcome = place_inspect_timed(self->probe, backup_of(self),
        PRIMARY_TIMEOUT_MS, &self->place, &self->report);
    struct backend_args args;

    if (outcome != DONE || !recovery_has_primary(self) ||
        self->place.encryption != ENCRYPTION_UNKNOWN)
        return outcome;
    backend_args_of(self->probe, backup_of(self), &args);
    args.is_reader = true;
    return place_read_encryption(place_kind(backup_of(self)->kind), &args, &self->place,
        &self->report);
}

/* Suggest the usual directory below the place, if that directory has a marker. */
static enum outcome
refuse_unmarked(struct recovery *self)
{
    static const char *const names[] = { "knarr", "_knarr", NULL };
    const char *where = backup_of(self)->place;

    for (const char *const *name = names; *name && self->draft.disk; name++) {
        char *marker = memory_print("%s/%s" PLACE_MARKER, where, *name);
        const bool exists = access(marker, F_OK) == 0;

        free(marker);
        if (exists)
            return recovery_refuse(self, "%.200s is not a knarr backup. Did you mean %.200s/%s?",
                where, where, *name);
    }
    return recovery_refuse(self, "%.200s is not a knarr backup. %s", where,
        self->draft.disk ? "Is the disk mounted?" : "Is the prefix right?");
}

void
origin_share_bucket(const struct recovery *self, struct conf *conf)
{
    if (!self->configured)
        return;
    bucket_free(&conf->backups->bucket);
    conf->backups->bucket = bucket_hold(self->configured);
}

static enum outcome
open_draft(struct recovery *self)
{
    enum outcome outcome = location_parse(&self->draft, &self->probe, &self->report);

    if (outcome == DONE)
        origin_share_bucket(self, self->probe);
    if (outcome == DONE && self->at_ns > 0 && self->draft.bucket) { /* the marker and kit of then */
        outcome = place_rewind(self->probe, backup_of(self), self->at_ns,
            self->to ? recovered_warn : NULL, &self->report); /* without --to, a later step warns */
    }
    if (outcome == DONE)
        outcome = inspect(self);
    if (outcome != DONE)
        return outcome;
    if (recovery_has_primary(self) && !self->promotes && survivor_open(self) != DONE)
        return REFUSED;
    if (!self->place.marker.id[0] && (self->place.is_empty || !(self->takes_unlisted || self->at)))
        return refuse_unmarked(self);
    self->draft.name = memory_print("%s",
        invitation_allows_name(self->place.marker.name) ? self->place.marker.name
            : self->draft.disk                          ? "disk"
                                                        : "bucket");
    return DONE;
}

enum outcome
origin_open(struct recovery *self)
{
    const enum outcome outcome = take_place(self);

    return outcome == DONE ? open_draft(self) : outcome;
}

/*
 * If the backup has no guard, let the settings of its server say whether it is encrypted. That
 * trusts them no more than a guard, which anybody can forge. `conf` may be NULL.
 */
static void
assume_encryption(struct recovery *self, const struct conf *conf)
{
    const struct conf_backend *backup = conf ? settings_find_backup(self, conf) : NULL;

    if (self->place.encryption != ENCRYPTION_UNKNOWN || !backup)
        return;
    if (conf->allows_plain)
        self->place.encryption = ENCRYPTION_MIXED;
    else
        self->place.encryption = backup->is_encrypted ? ENCRYPTION_ALL : ENCRYPTION_NONE;
}

/* Return the backup that --to reads from; or NULL, with the reason in the report. */
static const struct conf_backend *
choose_configured(struct recovery *self, const struct conf *conf, const struct conf_backend *named)
{
    const struct conf_backend *chosen = named;
    size_t count = 0;

    for (size_t b = 0; b < conf->backup_count && !named; b++)
        if ((conf_durable_receivers(conf) >> b & 1) && !backup_has_worker(&conf->backups[b]) &&
            count++ == 0)
            chosen = &conf->backups[b];
    if (count > 1)
        recovery_refuse(self, "--to reads only one backup. Choose it, for example with --from %s",
            shell_word(chosen->name).text);
    else if (!chosen || chosen->is_volatile || backup_has_worker(chosen))
        recovery_refuse(self,
            "--to needs a backup in a directory or a bucket. For a worker's backup, run the "
            "command on its machine, and give its directory with --location");
    else
        return chosen;
    return NULL;
}

enum outcome
origin_take_configured(struct recovery *self, const struct conf *conf,
    const struct conf_backend *named)
{
    const struct conf_backend *backup = choose_configured(self, conf, named);
    struct draft *draft = &self->draft;
    enum outcome outcome;

    if (!backup)
        return REFUSED;
    if (conf->encrypts && !conf->keys)
        return recovery_refuse(self,
            "the root key of %.200s is missing. Give your copy with --key, and the backup with "
            "--location",
            conf->file);
    if (backup->bucket) {
        self->configured = bucket_hold(backup->bucket);
        draft->bucket = memory_print("%s/%s", backup->bucket->name, backup->bucket->prefix);
        draft->endpoint = memory_print("%s", backup->bucket->server);
    } else {
        draft->disk = memory_print("%s", backup->place);
    }
    self->file = memory_print("%s", conf->file);
    self->keys = conf->encrypts || conf->allows_plain ? keys_hold(conf->keys) : NULL;
    self->is_unverified |= conf->allows_plain;
    draft->encrypts = conf->encrypts;
    outcome = open_draft(self);
    if (outcome == DONE)
        assume_encryption(self, conf);
    return outcome;
}

/* ---- the key ------------------------------------------------------------------------------- */

#define GIVE_KEY "Give your copy of the root key with --key FILE, or use --vault"

enum { KITS_MAX = 256 };

/* The ids of the keys for which the backup has a kit. */
struct kit_list {
    uint64_t ids[KITS_MAX];
    size_t count;
};

static bool
note_kit(void *context, const char *name, const struct entry *entry)
{
    struct kit_list *list = context;

    (void) entry;
    if (view_begins(view_of(name), KIT_PREFIX))
        list->ids[list->count++] = strtoull(name + strlen(KIT_PREFIX), NULL, 16);
    return list->count < KITS_MAX;
}

/* Count the kits that these keys open. */
static size_t
count_known(const struct kit_list *list, const struct keys *keys)
{
    size_t count = 0;

    for (size_t i = 0; keys && i < list->count; i++)
        count += root_keys_include(keys, list->ids[i]);
    return count;
}

static enum outcome
try_vault(struct recovery *self, const json_t *settings)
{
    struct conf *conf = NULL;
    enum outcome outcome;

    free(self->draft.vault);
    self->draft.vault = json_dumps(settings, 0);
    outcome = location_parse(&self->draft, &conf, &self->report);
    if (outcome == DONE)
        outcome = key_store_of(conf)->read(conf, &self->keys, &self->report);
    conf_free(&conf);
    return outcome;
}

/* Ask Vault for the key. Without a given version of the KV engine, try both. */
static enum outcome
fetch_from_vault(struct recovery *self)
{
    json_t *settings = json_loads(self->vault_settings ? self->vault_settings : "{}", 0, NULL);
    json_t *variables =
        json_pack("{s:s*, s:s*}", "address", getenv("VAULT_ADDR"), "token", getenv("VAULT_TOKEN"));
    enum outcome outcome;

    json_object_update_missing(settings, variables);
    if (!json_object_get(settings, "address") || !json_object_get(settings, "token"))
        outcome = recovery_refuse(self,
            "--vault needs $VAULT_ADDR and $VAULT_TOKEN; --vault-settings takes a JSON object");
    else
        outcome = try_vault(self, settings);
    if (outcome != DONE && self->draft.vault && !json_object_get(settings, "kv_version")) {
        json_object_set_new(settings, "kv_version", json_integer(2));
        outcome = try_vault(self, settings);
    }
    json_decref(settings);
    json_decref(variables);
    return outcome;
}

static enum outcome
ask_for_key(struct recovery *self, const char *question)
{
    char *answer = NULL;
    enum outcome outcome = DONE;

    prompt_secret(question, &answer);
    if (answer) {
        outcome = keys_parse(view_of(answer), "the input", &self->keys, &self->report);
        explicit_bzero(answer, strlen(answer));
    } else if (self->key) {
        outcome = recovery_refuse(self, "--key - needs the root key as a line on standard input");
    }
    free(answer);
    return outcome;
}

/* Take a key that lies on this machine, if the backup has its kit, or has no kit at all. */
static void
find_local_key(struct recovery *self, const struct conf *present, const struct kit_list *kits)
{
    char *beside = draft_key_file(self->file), *usual = places_absolute("~/.openviking/master.key");
    const char *const files[] = { present ? present->key_file : NULL, beside, usual };
    const bool is_encrypted = self->place.encryption == ENCRYPTION_ALL;
    struct report ignored;

    for (size_t i = 0; i < sizeof files / sizeof *files && !self->keys; i++)
        if (files[i] && keys_read_copy(files[i], &self->keys, &ignored) == DONE &&
            count_known(kits, self->keys) == 0 && (kits->count > 0 || !is_encrypted))
            keys_free(&self->keys);
    free(beside);
    free(usual);
}

static enum outcome
find_key(struct recovery *self, const struct conf *present, const struct kit_list *kits)
{
    const bool is_encrypted = self->place.encryption == ENCRYPTION_ALL;

    if (self->uses_vault || self->vault_settings)
        return fetch_from_vault(self);
    if (self->key && strcmp(self->key, "-") == 0)
        return ask_for_key(self, "Root key (not shown)");
    if (self->key)
        return keys_read_copy(self->key, &self->keys, &self->report);
    find_local_key(self, present, kits);
    if (self->keys || !isatty(STDIN_FILENO) || !(is_encrypted || (kits->count > 0 && !self->to)))
        return DONE;
    return ask_for_key(self,
        is_encrypted ? "Root key (not shown)"
                     : "Root key (not shown; Enter: recover the files without the settings)");
}

/* ---- the kit ------------------------------------------------------------------------------- */

/* Refuse a key that does not open the backup's guard. An earlier time may need an earlier key. */
static enum outcome
check_guard(struct recovery *self)
{
    enum outcome outcome;

    if (self->at_ns > 0)
        return DONE;
    self->probe->keys = keys_hold(self->keys);
    self->probe->encrypts = self->probe->backups->is_encrypted = true;
    outcome = inspect(self);
    if (outcome != DONE || !self->place.has_other_key)
        return outcome;
    if (recovery_has_primary(self))
        return recovery_refuse(self, "this is not the root key of the primary");
    return recovery_refuse(self, "%s",
        self->kit.settings
            ? "the server has changed its root key since. Give the newer key. If an intruder has "
              "changed the key, recover with --at and a time before the attack"
            : "this is not the root key of the backup. A backup that has missed a rotation needs "
              "the earlier key");
}

/* Say which settings the recovery cannot bring back. */
static void
warn_of_kit(const struct recovery *self, const struct kit_list *kits, const struct report *failure)
{
    if (self->to)
        return;
    if (self->kit.settings && count_known(kits, self->keys) < kits->count)
        fputs("warning: the backup also has the settings of another root key. If the server has "
              "changed its key, these settings are newer.\n",
            stderr);
    else if (!self->kit.settings && self->keys)
        fprintf(stderr, "warning: %s.\n", failure->text);
    else if (!self->kit.settings && kits->count > 0)
        fputs("warning: the backup has the old settings, but they need the root key: --key FILE.\n",
            stderr);
}

static enum outcome
unlock(struct recovery *self, const struct conf *present, struct blocking place)
{
    const bool is_encrypted = self->place.encryption == ENCRYPTION_ALL;
    const bool has_no_guard = self->place.encryption == ENCRYPTION_UNKNOWN;
    struct kit_list kits = { .count = 0 };
    struct report failure = { CAUSE_NONE, "" };
    enum outcome outcome =
        backend_each(place.kind, place.backend, "/", note_kit, &kits, &self->report);

    if (outcome == DONE)
        outcome = find_key(self, present, &kits);
    if (outcome != DONE)
        return outcome;
    if (!self->keys && is_encrypted)
        return recovery_refuse(self, "the backup is encrypted. " GIVE_KEY);
    if (self->keys && kit_read_with_keys(&self->kit, place, self->keys, &failure) != DONE &&
        !is_encrypted)
        return recovery_refuse(self, "%.200s. Check that you gave the right key%s", failure.text,
            has_no_guard ? ""
                         : ". The files are not encrypted, so you can also recover them without a "
                           "key, but then without the settings");
    if (!self->keys && has_no_guard && kits.count > 0)
        fputs("warning: the backup does not say whether it is encrypted. Without the root key "
              "(--key FILE), encrypted files will count as damaged.\n",
            stderr);
    if (is_encrypted && check_guard(self) != DONE)
        return REFUSED;
    if (has_no_guard && self->kit.settings) {
        struct conf *old = settings_of_old_server(self);

        assume_encryption(self, old);
        conf_free(&old);
    }
    utf8_make_printable(remedy_plain(failure.text));
    warn_of_kit(self, &kits, &failure);
    self->draft.encrypts = is_encrypted || self->kit.encrypts; /* a backup can hide its guard */
    self->draft.retention = manifest_read_retention(place);
    self->draft.has_retention = true;
    if (recovery_suspects_kit(self) && self->kit.settings) {
        self->suspect_text = memory_print("%s", self->kit.settings);
        kit_fini(&self->kit);
    }
    return DONE;
}

/* A primary has no current kit, so only its guard can check the key. */
static enum outcome
unlock_primary(struct recovery *self, const struct conf *present)
{
    const enum outcome outcome = find_key(self, present, &(struct kit_list){ .count = 0 });

    self->draft.encrypts =
        self->place.encryption == ENCRYPTION_ALL || self->place.encryption == ENCRYPTION_MIXED;
    self->is_unverified |= self->place.encryption == ENCRYPTION_MIXED;
    if (outcome != DONE || !self->draft.encrypts)
        return outcome;
    return self->keys ? check_guard(self)
                      : recovery_refuse(self, "the primary is encrypted. " GIVE_KEY);
}

enum outcome
origin_unlock(struct recovery *self, const struct conf *present)
{
    struct blocking place = { place_kind(backup_of(self)->kind), NULL, NULL };
    struct backend_args args;
    enum outcome outcome;

    if (recovery_has_primary(self))
        return unlock_primary(self, present);
    backend_args_of(self->probe, backup_of(self), &args);
    args.is_reader = true;
    outcome = place.kind->open(&place.backend, &args, &self->report);
    if (outcome != DONE)
        return outcome;
    outcome = unlock(self, present, place);
    place.kind->close(&place.backend);
    return outcome;
}

/* Return the name of another disk or bucket of the settings that is encrypted; or NULL. */
static const char *
find_encrypted_backup(const struct recovery *self, const struct conf *conf)
{
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *backup = &conf->backups[b];
        struct report ignored;
        struct place place;

        if (!backup_has_worker(backup) && !backup->is_volatile &&
            strcmp(backup->name, self->draft.name) != 0 &&
            place_inspect_timed(conf, backup, PRIMARY_TIMEOUT_MS, &place, &ignored) == DONE &&
            place.encryption == ENCRYPTION_ALL)
            return backup->name;
    }
    return NULL;
}

enum outcome
origin_check_kit(struct recovery *self, const struct conf *conf)
{
    const char *encrypted;

    if (!self->keys || self->is_unverified || recovery_has_primary(self))
        return DONE;
    if (self->kit.allows_plain)
        return recovery_refuse(self,
            "the backup's settings allow plain files, so no file can be verified. If knarr key "
            "encrypt "
            "had finished, this backup is outdated or forged: name another backup. Otherwise add "
            "--unverified");
    if (self->kit.settings ? self->kit.encrypts : self->draft.encrypts)
        return DONE;
    encrypted = conf && self->kit.settings ? find_encrypted_backup(self, conf) : NULL;
    if (encrypted)
        return recovery_refuse(self,
            "the backup's settings have no encryption, but the backup '%s' is encrypted. So these "
            "settings are outdated or forged. Recover from that backup, or add --unverified",
            encrypted);
    fputs("note: the backup has no encryption, so the key cannot verify the files.\n", stderr);
    return DONE;
}

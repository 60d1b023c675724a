/* encryption - whether files are encrypted, and where the root key is stored. */

#include "base/memory.h"
#include "conf/places.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

#include <unistd.h>

#define TRANSIT_KEY "openviking-root-key"
#define ONLY_A_FILE "knarr reads a local root key only from a file"
#define MOVE_THE_KEY "put this key into a file with mode 0600, and replace root_key with key_file"

static const char *const provider_words[] = { "local", "vault", "volcengine_kms", NULL };

/* Files also need the key after encryption was turned off with legacy_plaintext. */
static bool
is_key_needed(const struct conf *conf)
{
    return conf->encrypts || conf->allows_plain;
}

/* The table would show the value in its messages, so check_root_key() looks at it later. */
static void
skip_root_key(struct conf_reader *, json_t *, const struct json_path *, void *)
{
}

static const struct key local_keys[] = {
    { ROW_TEXT("key_file", conf, key_file, "~/.openviking/master.key"), .needs_restart = true,
        .may_be_null = true },
    { ROW_READ("root_key", skip_root_key), .may_be_null = true },
};
static const struct object *const around_provider[] = { &encryption_object, NULL };
static const struct object local = SHARED_OBJECT("encryption.local", local_keys, around_provider);

/* Read the token outside the table, which would show the token in messages about changes. */
static void
read_token(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct conf_vault *into = target;

    if (!json_is_string(json))
        complain(self, where, "the value is not a string");
    else
        into->token = expand_secret(self, where, json_string_value(json));
}

static const struct key vault_keys[] = {
    { ROW_TEXT("address", conf_vault, address, NULL), .may_be_null = true },
    { ROW_READ("token", read_token), .may_be_null = true },
    { ROW_TEXT("mount_point", conf_vault, mount_point, "transit") },
    { ROW_TEXT("root_key_name", conf_vault, root_key_name, TRANSIT_KEY) },
    { ROW_TEXT("kv_mount_point", conf_vault, kv_mount_point, "secret") },
    { ROW_NUMBER("kv_version", conf_vault, kv_version, 1, 1, 2, NULL) },
    { ROW_TEXT("encrypted_root_key_key", conf_vault, encrypted_root_key_key,
        "openviking-encrypted-root-key") },
    { ROW_ALLOWED("key_name", KEY_TEXT) },
};
static const struct object vault = SHARED_OBJECT("encryption.vault", vault_keys, around_provider);

static const struct key encryption_keys[] = {
    { ROW_FLAG("enabled", conf, encrypts, false), .needs_restart = true },
    { ROW_WORD("provider", conf, key_provider, provider_words), .needs_restart = true },
    { ROW_ALLOWED("local", KEY_OBJECT) },
    { ROW_ALLOWED("vault", KEY_OBJECT) },
};
static const struct object *const around_encryption[] = { &top_object, &local, &vault, NULL };
const struct object encryption_object =
    SHARED_OBJECT("encryption", encryption_keys, around_encryption);

/*
 * Return true if an unreadable key file is no mistake.  The first start creates the file.  A member
 * of the server's group needs no key.
 */
static bool
is_expected(const struct conf *conf, enum cause cause)
{
    return cause == CAUSE_NOT_FOUND ||
        (cause == CAUSE_PERMISSION_DENIED && conf->workspace &&
            places_has_other_owner(conf->workspace));
}

/* Read the key file now, to report its errors together with the errors in ov.conf. */
static void
read_key(struct conf_reader *self, const struct json_path *where)
{
    struct conf *conf = self->conf;
    struct report report;

    if (keys_read(conf->key_file, &conf->keys, &report) == DONE)
        conf->key_id = keys_id(conf->keys, 0);
    else if (!is_expected(conf, report.cause))
        complain(self, where, "%s", report.text);
}

/* Read a key that encrypts no file, but seals the recovery kit. A bad file stops no server. */
static void
read_unused_key(struct conf_reader *self, const struct json_path *where)
{
    struct conf *conf = self->conf;
    struct report report;

    if (keys_read(conf->key_file, &conf->unused_keys, &report) != DONE && conf->names_key_file &&
        !is_expected(conf, report.cause))
        warn_about(self, where, "%s. So the backups get no recovery kit", report.text);
}

/* The service keeps its key if an edit of ov.conf drops the setting. A key at the usual path counts. */
static char *
choose_key_file(const struct conf *conf, const char *given)
{
    char *path = *given ? places_given(conf->file, given) : NULL;

    if (conf->names_key_file || strcmp(conf->file, SERVICE_CONF) != 0 || access(path, F_OK) == 0)
        return path;
    free(path);
    return memory_print(SERVICE_KEY_FILE);
}

/*
 * OpenViking takes the key itself in this setting. We need a file, which a rotation can replace and
 * which clients cannot read. A key file that exists may be what the files are encrypted with.
 */
static void
check_root_key(struct conf_reader *self, const json_t *json, const struct json_path *above)
{
    const struct json_path where = { above, "root_key", 0 };
    const json_t *key = json_object_get(json, where.key);
    const struct conf *conf = self->conf;

    if (!key || json_is_null(key))
        return;
    if (conf->key_provider != KEY_LOCAL || !is_key_needed(conf))
        warn_about(self, &where, "has no effect: " ONLY_A_FILE);
    else if (conf->key_file && places_exists(conf->key_file))
        complain(self, &where,
            ONLY_A_FILE ". If your files are encrypted with the key in %s, save that key, and "
                        "remove this setting. Otherwise, " MOVE_THE_KEY,
            conf->key_file);
    else
        complain(self, &where, ONLY_A_FILE ", so " MOVE_THE_KEY);
}

/* Make the key file's path absolute, and read the key. `json` is the section, or NULL. */
void
resolve_key(struct conf_reader *self, const json_t *json)
{
    const struct json_path where = { NULL, "encryption", 0 }, at_local = { &where, "local", 0 };
    const struct json_path at_file = { &at_local, "key_file", 0 };
    struct conf *conf = self->conf;
    const bool is_needed = is_key_needed(conf);
    char *given = conf->key_file;
    struct shown shown;

    conf->key_file = choose_key_file(conf, given);
    check_root_key(self, json_object_get(json, "local"), &at_local);
    if (conf->key_provider == KEY_LOCAL && conf->key_file)
        (is_needed ? read_key : read_unused_key)(self, &at_file);
    else if (conf->key_provider == KEY_LOCAL && is_needed)
        complain(self, &at_file, "%s is not a path of a file", show_text(given, &shown));
    free(given);
}

/* Check only the settings. Clients also read this file, so only the server fetches the key. */
static void
check_vault(struct conf_reader *self, const struct json_path *above)
{
    const struct json_path where = { above, "vault", 0 };
    const struct conf_vault *given = &self->conf->vault;
    const struct json_path address = { &where, "address", 0 }, token = { &where, "token", 0 };

    if (!given->address)
        complain(self, &address,
            "missing: the address of Vault, such as \"https://vault.example.com:8200\"");
    else if (strncmp(given->address, "http://", 7) != 0 &&
        strncmp(given->address, "https://", 8) != 0)
        complain(self, &address, "begins with neither https:// nor http://");
    if (!given->token || !*given->token)
        complain(self, &token, "missing: a token for Vault, such as $VAULT_TOKEN");
}

/* OpenViking takes key_name instead of a root_key_name that has its default. */
static void
check_key_name(struct conf_reader *self, const json_t *json, const struct json_path *above)
{
    const char *name = json_string_value(json_object_get(json, "key_name"));

    if (name && strcmp(name, "openviking-root") != 0 && strcmp(name, TRANSIT_KEY) != 0 &&
        strcmp(self->conf->vault.root_key_name, TRANSIT_KEY) == 0)
        complain(self, &(struct json_path){ above, "key_name", 0 },
            "rename this setting to root_key_name. But if knarr has already created the root key, "
            "remove the setting, because it has used the transit key '" TRANSIT_KEY "'");
}

/*
 * Read the section of one provider. In the one that is in use, an unknown setting may say where the
 * key is. If we ignored it, we would encrypt with a key that the user has never saved.
 */
static json_t *
read_provider(struct conf_reader *self, json_t *json, const struct json_path *where,
    enum key_provider provider)
{
    struct conf *conf = self->conf;
    struct object object = provider == KEY_VAULT ? vault : local;
    json_t *section = json_object_get(json, where->key);

    if (conf->encrypts && conf->key_provider == provider)
        object.neighbours = NULL;
    if (json_is_object(section))
        read_object(self, section, where, &object,
            provider == KEY_VAULT ? (void *) &conf->vault : conf);
    return section;
}

void
read_encryption(struct conf_reader *self, json_t *json)
{
    const struct json_path where = { NULL, "encryption", 0 }, provider = { &where, "provider", 0 };
    const struct json_path at_local = { &where, "local", 0 }, at_vault = { &where, "vault", 0 };
    struct conf *conf = self->conf;
    const json_t *of_local, *of_vault;

    set_defaults(&encryption_object, conf);
    set_defaults(&local, conf);
    set_defaults(&vault, &conf->vault);
    if (json)
        read_object(self, json, &where, &encryption_object, conf);
    of_local = read_provider(self, json, &at_local, KEY_LOCAL);
    of_vault = read_provider(self, json, &at_vault, KEY_VAULT);
    conf->names_key_file = json_is_string(json_object_get(of_local, "key_file"));
    if (conf->encrypts && conf->key_provider == KEY_VAULT) {
        check_vault(self, &where);
        check_key_name(self, of_vault, &at_vault);
    }
    if (conf->encrypts && conf->key_provider == KEY_VOLCENGINE)
        complain(self, &provider,
            "volcengine_kms is not supported yet in this version; 'local' and 'vault' are");
}

/* Detects a new key in the same file. */
static const struct key id_keys[] = {
    { ROW_NUMBER("key", conf, key_id, 0, 0, UINT64_MAX, NULL), .needs_restart = true },
};
static const struct object id = OBJECT("encryption", id_keys);

void
compare_encryption(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "encryption", &encryption_object, was, is);
    compare_object(changes, "encryption.local", &local, was, is);
    compare_object(changes, "encryption.vault", &vault, &was->vault, &is->vault);
    compare_object(changes, "encryption", &id, was, is);
}

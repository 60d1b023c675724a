/* encryption - whether files are encrypted, and where the root key is stored. */

#include "base/memory.h"
#include "conf/places.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

#include <unistd.h>

static const char *const provider_words[] = { "local", "vault", "volcengine_kms", NULL };

static const struct key local_keys[] = {
    { ROW_TEXT("key_file", conf, key_file, "~/.openviking/master.key"), .needs_restart = true },
};
static const struct object *const around_provider[] = { &encryption_object, NULL };
static const struct object local = SHARED_OBJECT("encryption.local", local_keys, around_provider);

static void
read_local(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    read_object(self, json, where, &local, target);
    self->conf->names_key_file = json_object_get(json, "key_file") != NULL;
}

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
    { ROW_TEXT("root_key_name", conf_vault, root_key_name, "openviking-root-key") },
    { ROW_TEXT("kv_mount_point", conf_vault, kv_mount_point, "secret") },
    { ROW_NUMBER("kv_version", conf_vault, kv_version, 1, 1, 2, NULL) },
    { ROW_TEXT("encrypted_root_key_key", conf_vault, encrypted_root_key_key,
        "openviking-encrypted-root-key") },
    { ROW_UNUSED("key_name", "use root_key_name") },
};
static const struct object vault = SHARED_OBJECT("encryption.vault", vault_keys, around_provider);

static void
read_vault(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct conf *conf = target;

    read_object(self, json, where, &vault, &conf->vault);
}

static const struct key encryption_keys[] = {
    { ROW_FLAG("enabled", conf, encrypts, false), .needs_restart = true },
    { ROW_WORD("provider", conf, key_provider, provider_words), .needs_restart = true },
    { ROW_READ("local", read_local) },
    { ROW_READ("vault", read_vault) },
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
 * Make the key file's path absolute, and read the key.  Files also need the key after encryption
 * was turned off with legacy_plaintext: some files may still be encrypted.
 */
void
resolve_key(struct conf_reader *self)
{
    const struct json_path where = { NULL, "encryption", 0 }, at_local = { &where, "local", 0 };
    const struct json_path at_file = { &at_local, "key_file", 0 };
    struct conf *conf = self->conf;
    const bool is_needed = conf->encrypts || conf->allows_plain;
    char *given = conf->key_file;
    struct shown shown;

    conf->key_file = choose_key_file(conf, given);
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

void
read_encryption(struct conf_reader *self, json_t *json)
{
    const struct json_path where = { NULL, "encryption", 0 }, provider = { &where, "provider", 0 };
    struct conf *conf = self->conf;

    set_defaults(&encryption_object, conf);
    set_defaults(&local, conf);
    set_defaults(&vault, &conf->vault);
    if (json)
        read_object(self, json, &where, &encryption_object, conf);
    if (conf->encrypts && conf->key_provider == KEY_VAULT)
        check_vault(self, &where);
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

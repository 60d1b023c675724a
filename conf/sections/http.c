/*
 * http - the section server: the address of the HTTP API, and who may use the API. Settings for
 * other parts of OpenViking are checked but have no effect.
 */

#include "base/memory.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

/* Read the secret outside the table, which would show the secret in messages about changes. */
static void
read_root_key(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf *conf = target;

    if (!json_is_string(value))
        complain(self, where, "the value is not a text in quotes");
    else if (json_string_length(value) == 0)
        complain(self, where, "the key is empty; give one, or leave the setting out");
    else
        conf->http.root_key = expand_secret(self, json_string_value(value));
}

static void
read_origins(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf *conf = target;

    conf->http.origins = read_text_list(self, value, where);
}

static const char *const auth_words[] = { "dev", "api_key", "trusted", NULL };

static const struct key server_keys[] = {
    { ROW_TEXT("host", conf, http.host, "127.0.0.1") },
    { ROW_NUMBER("port", conf, http.port, 1933, 0, 65535, "") },
    { ROW_ALLOWED("workers", KEY_NUMBER), .least = 1, .most = 65535 },
    { ROW_ALLOWED("timeout_keep_alive", KEY_NUMBER), .most = 604800, .unit = "seconds" },
    { ROW_WORD("auth_mode", conf, http.auth, auth_words), .may_be_null = true },
    { ROW_READ("root_api_key", read_root_key), .may_be_null = true },
    { ROW_READ("cors_origins", read_origins) },
    { ROW_TEXT("public_base_url", conf, http.public_url, NULL), .may_be_null = true },
    { ROW_TEXT("tls_certificate_file", conf, http.listener.certificate_file, NULL) },
    { ROW_TEXT("tls_key_file", conf, http.listener.key_file, NULL) },
    { ROW_FLAG("access_log", conf, http.listener.has_access_log, false) },
    { ROW_FLAG("trust_role_header", conf, http.trusts_role_header, false) },
    { ROW_NUMBER("package_max_ratio", conf, http.package_max_ratio, 250, 1, UINT32_MAX, "") },
    { ROW_ALLOWED("observability", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("profile_enabled", KEY_FLAG) },
    { ROW_ALLOWED("temp_upload", KEY_ANY) },
    { ROW_ALLOWED("upload_signed_ttl_seconds", KEY_NUMBER), .most = UINT32_MAX, .unit = "seconds" },
    { ROW_ALLOWED("user_config_defaults", KEY_ANY) },
    { ROW_ALLOWED("with_bot", KEY_FLAG) },
    { ROW_ALLOWED("bot_api_url", KEY_TEXT), .may_be_null = true },
    { ROW_ALLOWED("account_store", KEY_ANY) },
    { ROW_ALLOWED("agent_evolution", KEY_ANY) },
    { ROW_ALLOWED("api_key_hashing_enabled", KEY_ANY) },
    { ROW_ALLOWED("api_key_watch_enabled", KEY_ANY) },
    { ROW_ALLOWED("api_key_watch_interval_seconds", KEY_ANY) },
    { ROW_ALLOWED("encryption_enabled", KEY_ANY) },
    { ROW_ALLOWED("executor_threads", KEY_ANY) },
    { ROW_ALLOWED("ldap", KEY_ANY) },
    { ROW_ALLOWED("oidc", KEY_ANY) },
    { ROW_ALLOWED("tool_output_externalization", KEY_ANY) },
    { ROW_ALLOWED("trusted_identity_flush_interval_seconds", KEY_ANY) },
    { ROW_ALLOWED("trusted_identity_pending_max_size", KEY_ANY) },
    { ROW_ALLOWED("usage_reporter", KEY_ANY) },
};
static const struct object server = { "server", server_keys,
    sizeof server_keys / sizeof *server_keys, .is_open = true };

static bool
admits_without_key(const struct conf_http *http)
{
    return http->auth == AUTH_DEV || (http->auth == AUTH_TRUSTED && !http->root_key);
}

/* Read and check the section.  For `json` NULL, all settings keep their defaults. */
void
read_server(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf_http *http = &self->conf->http;
    const json_t *mode = json_object_get(json, "auth_mode");
    struct shown shown;

    set_defaults(&server, self->conf);
    if (json)
        read_object(self, json, where, &server, self->conf);
    http->is_requested |= json != NULL;
    read_listener(self, &http->listener, where);
    if (!mode || json_is_null(mode))
        http->auth = http->root_key ? AUTH_KEY : AUTH_DEV;
    if (http->auth == AUTH_KEY && !http->root_key)
        complain(self, &(struct json_path){ where, "auth_mode", 0 },
            "'api_key' needs a key: set server.root_api_key");
    if (http->host && !host_is_loopback(http->host) && admits_without_key(http))
        complain(self, &(struct json_path){ where, "host", 0 },
            "%s can be reached by others: set server.root_api_key, or keep to 127.0.0.1",
            show_text(http->host, &shown));
}

json_t *
copy_server(const json_t *json)
{
    json_t *copy = json_object();

    for (const struct key *key = server.keys; key < server.keys + server.count; key++)
        if (key->into != NOT_STORED || key->read)
            json_object_set(copy, key->name, json_object_get(json, key->name));
    return copy;
}

void
compare_server(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "server", &server, was, is);
}

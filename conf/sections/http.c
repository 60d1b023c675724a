/* http - the section server: the address of the HTTP API, and who may use the API. */

#include "base/memory.h"
#include "base/names/host.h"
#include "base/names/url.h"
#include "conf/sections/sections.h"
#include "conf/text/expand.h"

/* Read the secret outside the table, which would show the secret in messages about changes. */
static void
read_root_key(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf *conf = target;

    if (!json_is_string(value))
        complain(self, where, "the value is not a string in quotes");
    else if (json_string_length(value) == 0)
        complain(self, where, "the key is empty; give one, or leave the setting out");
    else
        conf->http.root_key = expand_secret(self, where, json_string_value(value));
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
    { ROW_WORD("auth_mode", conf, http.auth, auth_words), .may_be_null = true },
    { ROW_READ("root_api_key", read_root_key), .may_be_null = true },
    { ROW_READ("cors_origins", read_origins) },
    { ROW_TEXT("public_base_url", conf, http.public_url, NULL), .may_be_null = true },
    { ROW_TEXT("tls_certificate_file", conf, http.listener.certificate_file, NULL) },
    { ROW_TEXT("tls_key_file", conf, http.listener.key_file, NULL) },
    { ROW_FLAG("access_log", conf, http.listener.has_access_log, false) },
    { ROW_FLAG("trust_role_header", conf, http.trusts_role_header, false) },
    { ROW_NUMBER("package_max_ratio", conf, http.package_max_ratio, 250, 1, UINT32_MAX, "") },
};
static const struct object *const around_server[] = { &top_object, NULL };
const struct object server_object = SHARED_OBJECT("server", server_keys, around_server);

static bool
admits_without_key(const struct conf_http *http)
{
    return http->auth == AUTH_DEV || (http->auth == AUTH_TRUSTED && !http->root_key);
}

/* A name such as 127.0.0.1.nip.io counts, too, because it has needed no key since 1.0. */
static bool
is_private_host(const char *host)
{
    return host_is_loopback(host) || view_begins(view_of(host), "127.");
}

struct view
conf_public_host(const struct conf_http *http)
{
    struct url url;

    url_parse(http->public_url, &url);
    return url.host;
}

bool
conf_is_public_without_keys(const struct conf_http *http)
{
    char *host = view_dup(conf_public_host(http));
    const bool is_public = *host && !host_is_loopback(host);

    free(host);
    return http->is_on && http->auth == AUTH_DEV && is_public;
}

/* Read and check the section.  For `json` NULL, all settings keep their defaults. */
void
read_server(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf_http *http = &self->conf->http;
    const json_t *mode = json_object_get(json, "auth_mode");
    struct shown shown;

    set_defaults(&server_object, self->conf);
    if (json)
        read_object(self, json, where, &server_object, self->conf);
    http->is_requested |= json != NULL;
    read_listener(self, &http->listener, where);
    if (http->public_url && *http->public_url && !strchr(http->public_url, '$') &&
        conf_public_host(http).length == 0)
        complain(self, &(struct json_path){ where, "public_base_url", 0 },
            "%s is not a URL such as 'https://files.example.com'",
            show_text(http->public_url, &shown));
    if (!mode || json_is_null(mode))
        http->auth = http->root_key ? AUTH_KEY : AUTH_DEV;
    if (http->auth == AUTH_KEY && !http->root_key)
        complain(self, &(struct json_path){ where, "auth_mode", 0 },
            "'api_key' needs a key: set server.root_api_key");
    if (http->host && !is_private_host(http->host) && admits_without_key(http))
        complain(self, &(struct json_path){ where, "host", 0 },
            "%s can be reached by others: set server.root_api_key, or keep to 127.0.0.1",
            show_text(http->host, &shown));
}

void
compare_server(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "server", &server_object, was, is);
}

/*
 * vault - the root key in HashiCorp Vault, in the same secret as OpenViking's key.
 *
 *     GET   /v1/{kv}/data/{secret}          {"encrypted_root_key": base64("vault:v1:...")}
 *     POST  /v1/{transit}/decrypt/{key}     {"ciphertext": "vault:v1:..."} ──▶ base64(root key)
 *
 * KV version 1 has no /data/ in the path.  Vault's own key never leaves Vault.  The root key stays
 * in the server's memory while the server runs.  Retired keys are in the same secret, in the field
 * `knarr_retired`, so a rotation is one write.  With KV version 2, the write fails if another
 * client has changed the secret in the meantime.
 *
 * $VAULT_CACERT and $VAULT_NAMESPACE mean the same as for Vault's own tools.  Source: Vault's HTTP
 * API documentation, of the transit engine and of both KV engines.
 */

#include "actors/encryption/key_store.h"

#include "backends/s3/request/http.h"
#include "base/bucket/credentials.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/base64.h"
#include "base/names/url.h"

#include <jansson.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>

#define FIELD "encrypted_root_key"
#define RETIRED "knarr_retired"

enum {
    CONNECT_MS = 5000,
    STALL_MS = 10000,
    ANSWER_MAX = 1 << 20,
    BASE64_KEY = (KEY_BYTES + 2) / 3 * 4,
    CIPHERTEXT_MAX = 4096, /* usually some hundred bytes */
};

struct vault {
    const struct conf_vault *conf;
    struct http *http;
    char *token, *namespace; /* headers */
};

static void
vault_init(struct vault *self, const struct conf *conf)
{
    const char *namespace = getenv("VAULT_NAMESPACE");

    self->conf = &conf->vault;
    self->http = http_new(&(struct http_settings){ .ca_file = getenv("VAULT_CACERT"),
        .connect_ms = CONNECT_MS,
        .stall_ms = STALL_MS });
    self->token = memory_print("X-Vault-Token: %s", self->conf->token);
    self->namespace = namespace ? memory_print("X-Vault-Namespace: %s", namespace) : NULL;
}

static void
vault_fini(struct vault *self)
{
    http_free(&self->http);
    OPENSSL_cleanse(self->token, strlen(self->token));
    free(self->token);
    free(self->namespace);
}

/* ---- asking ------------------------------------------------------------------------------ */

/* Return the text of an error: {"errors": ["permission denied"]}. */
static const char *
error_text(const json_t *answer)
{
    const char *text = json_string_value(json_array_get(json_object_get(answer, "errors"), 0));

    return text ? text : "it does not say why";
}

static enum outcome
report_status(const struct vault *self, int status, const json_t *answer, const char *path,
    struct report *report)
{
    static const struct {
        int status;
        enum outcome outcome;
        enum cause cause;
    } rows[] = {
        { 400, REFUSED, CAUSE_CONFIG },
        { 403, REFUSED, CAUSE_PERMISSION_DENIED },
        { 404, REFUSED, CAUSE_NOT_FOUND },
    };
    size_t i = 0;

    while (i < sizeof rows / sizeof *rows && rows[i].status != status)
        i++;
    return report_set(report, i < 3 ? rows[i].outcome : RETRY, i < 3 ? rows[i].cause : CAUSE_IO,
        "Vault at %.200s answers %d to /v1/%.200s: %.200s", url_public(self->conf->address).text,
        status, path, error_text(answer));
}

static enum outcome
send_call(const struct vault *self, struct http_call *call, struct report *report)
{
    if (secret_is_unset(self->conf->token))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "encryption.vault.token names a variable that is not set");
    return http_do(self->http, call, report);
}

/*
 * Send a request.  `data` is the answer's `data`, or NULL; json_decref() it.  Requests and answers
 * may contain keys, so the function wipes both.
 */
static enum outcome
request(const struct vault *self, const char *path, json_t *take_sent, json_t **data,
    struct report *report)
{
    const size_t slash = strlen(self->conf->address);
    const bool has_slash = slash > 0 && self->conf->address[slash - 1] == '/';
    char *url = memory_print("%s%sv1/%s", self->conf->address, has_slash ? "" : "/", path);
    char *body = take_sent ? json_dumps(take_sent, JSON_COMPACT) : NULL;
    const char *headers[] = { self->token, "X-Vault-Request: true",
        self->namespace ? self->namespace : "Accept: application/json", NULL };
    struct http_call call = { .method = take_sent ? HTTP_POST : HTTP_GET,
        .url = url,
        .headers = headers,
        .body = view_of(body ? body : ""),
        .answer_max = ANSWER_MAX };
    enum outcome outcome = send_call(self, &call, report);
    json_t *answer = json_loadb(call.answer.at ? call.answer.at : "", call.answer.length, 0, NULL);

    *data = json_incref(json_object_get(answer, "data"));
    if (outcome == DONE && call.status / 100 != 2)
        outcome = report_status(self, call.status, answer, path, report);
    json_decref(answer);
    json_decref(take_sent);
    if (body)
        OPENSSL_cleanse(body, strlen(body));
    if (call.answer.at)
        OPENSSL_cleanse(call.answer.at, call.answer.capacity);
    http_call_fini(&call);
    free(body);
    free(url);
    return outcome;
}

static void
wipe(json_t *text)
{
    if (json_is_string(text))
        OPENSSL_cleanse((char *) (uintptr_t) json_string_value(text), json_string_length(text));
}

/* ---- the transit engine -------------------------------------------------------------------- */

static enum outcome
report_bad_secret(const struct vault *self, const char *what, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED, "Vault at %.200s: %s in %.100s/%.100s",
        url_public(self->conf->address).text, what, self->conf->kv_mount_point,
        self->conf->encrypted_root_key_key);
}

/* Decrypt a stored root key: base64 of Vault's ciphertext. */
static enum outcome
decrypt(const struct vault *self, const json_t *encrypted, uint8_t root[KEY_BYTES],
    struct report *report)
{
    uint8_t ciphertext[CIPHERTEXT_MAX + 1] = { 0 }, key[KEY_BYTES + 1];
    const char *text = json_string_value(encrypted);
    const size_t length = json_string_length(encrypted);
    char *path = memory_print("%s/decrypt/%s", self->conf->mount_point, self->conf->root_key_name);
    json_t *data = NULL, *plain, *sent = NULL;
    enum outcome outcome;

    if (text && length > 0 && length <= CIPHERTEXT_MAX &&
        base64_decode(ciphertext, (struct view){ text, length }) > 0)
        sent = json_pack("{s:s}", "ciphertext", (const char *) ciphertext);
    outcome = sent ? request(self, path, sent, &data, report)
                   : report_bad_secret(self, "there is no encrypted root key", report);
    plain = json_object_get(data, "plaintext");
    if (outcome == DONE &&
        (json_string_length(plain) != BASE64_KEY ||
            base64_decode(key, view_of(json_string_value(plain))) != KEY_BYTES))
        outcome = report_bad_secret(self, "it is not a key of 32 bytes", report);
    if (outcome == DONE)
        memcpy(root, key, KEY_BYTES);
    OPENSSL_cleanse(key, sizeof key);
    wipe(plain);
    json_decref(data);
    free(path);
    return outcome;
}

/*
 * Create the engine and its key, if the token may do so.  If not, the next request reports the
 * error.
 */
static void
prepare_transit(const struct vault *self)
{
    char *mount = memory_print("sys/mounts/%s", self->conf->mount_point);
    char *key = memory_print("%s/keys/%s", self->conf->mount_point, self->conf->root_key_name);
    struct report report;
    json_t *data = NULL;

    for (int tries = 0; tries < 2; tries++) {
        enum outcome outcome =
            request(self, key, json_pack("{s:s}", "type", "aes256-gcm96"), &data, &report);

        json_decref(data);
        if (outcome == DONE || report.cause != CAUSE_NOT_FOUND)
            break;
        request(self, mount, json_pack("{s:s}", "type", "transit"), &data, &report);
        json_decref(data);
    }
    free(mount);
    free(key);
}

/* Create a root key, encrypted for the secret. */
static enum outcome
make_root(const struct vault *self, json_t **encrypted, struct report *report)
{
    char *path = memory_print("%s/encrypt/%s", self->conf->mount_point, self->conf->root_key_name);
    uint8_t root[KEY_BYTES];
    char text[BASE64_KEY + 1], encoded[CIPHERTEXT_MAX * 4 / 3 + 8];
    json_t *data = NULL;
    const json_t *ciphertext;
    enum outcome outcome;

    if (RAND_priv_bytes(root, KEY_BYTES) != 1)
        memory_exhausted();
    base64_encode(text, root, KEY_BYTES);
    outcome = request(self, path, json_pack("{s:s}", "plaintext", text), &data, report);
    ciphertext = json_object_get(data, "ciphertext");
    if (outcome == DONE &&
        (json_string_length(ciphertext) == 0 || json_string_length(ciphertext) > CIPHERTEXT_MAX))
        outcome = report_bad_secret(self, "Vault encrypted nothing for", report);
    if (outcome == DONE) {
        base64_encode(encoded, json_string_value(ciphertext), json_string_length(ciphertext));
        *encrypted = json_string(encoded);
    }
    OPENSSL_cleanse(root, sizeof root);
    OPENSSL_cleanse(text, sizeof text);
    json_decref(data);
    free(path);
    return outcome;
}

/* ---- the secret -------------------------------------------------------------------------- */

static char *
secret_path(const struct vault *self)
{
    return memory_print("%s/%s%s", self->conf->kv_mount_point,
        self->conf->kv_version == 2 ? "data/" : "", self->conf->encrypted_root_key_key);
}

/* Read the fields and the version of the secret; json_decref() the fields. */
static enum outcome
read_secret(const struct vault *self, json_t **fields, json_int_t *version, struct report *report)
{
    char *path = secret_path(self);
    json_t *data = NULL;
    enum outcome outcome = request(self, path, NULL, &data, report);

    free(path);
    *version = json_integer_value(
        json_object_get(json_object_get(data, "metadata"), "version")); /* 0 for KV version 1 */
    *fields = json_incref(self->conf->kv_version == 2 ? json_object_get(data, "data") : data);
    json_decref(data);
    return outcome;
}

static enum outcome
write_secret(const struct vault *self, json_t *take_fields, json_int_t version,
    struct report *report)
{
    char *path = secret_path(self);
    json_t *data = NULL,
           *sent = self->conf->kv_version == 2
        ? json_pack("{s:{s:I}, s:o}", "options", "cas", version, "data", take_fields)
        : take_fields;
    enum outcome outcome = request(self, path, sent, &data, report);

    json_decref(data);
    free(path);
    return outcome;
}

/* ---- the key store ----------------------------------------------------------------------- */

static enum outcome
decrypt_all(const struct vault *self, const json_t *fields, struct keys **keys,
    struct report *report)
{
    const json_t *retired = json_object_get(fields, RETIRED);
    uint8_t root[KEY_BYTES];
    enum outcome outcome = decrypt(self, json_object_get(fields, FIELD), root, report);

    if (outcome == DONE)
        *keys = keys_new(root, KEY_VAULT);
    for (size_t i = 0; outcome == DONE && i < json_array_size(retired) && i < ROOTS_MAX; i++) {
        outcome = decrypt(self, json_array_get(retired, i), root, report);
        if (outcome == DONE)
            keys_add_retired(*keys, root);
    }
    OPENSSL_cleanse(root, sizeof root);
    if (outcome != DONE)
        keys_free(keys);
    return outcome;
}

static enum outcome
vault_read(const struct conf *conf, struct keys **keys, struct report *report)
{
    struct vault self;
    json_t *fields = NULL;
    json_int_t version;
    enum outcome outcome;

    *keys = NULL;
    vault_init(&self, conf);
    outcome = read_secret(&self, &fields, &version, report);
    if (outcome == DONE)
        outcome = decrypt_all(&self, fields, keys, report);
    json_decref(fields);
    vault_fini(&self);
    return outcome;
}

static enum outcome
vault_make(const struct conf *conf, struct report *report)
{
    struct vault self;
    json_t *fields = NULL, *encrypted = NULL;
    json_int_t version;
    enum outcome outcome;

    vault_init(&self, conf);
    outcome = read_secret(&self, &fields, &version, report);
    if (outcome == DONE) {
        outcome = report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
            "Vault at %.200s has a root key already", url_public(self.conf->address).text);
    } else if (report->cause == CAUSE_NOT_FOUND) {
        prepare_transit(&self);
        outcome = make_root(&self, &encrypted, report);
        if (outcome == DONE)
            outcome = write_secret(&self, json_pack("{s:o}", FIELD, encrypted), version, report);
    }
    json_decref(fields);
    vault_fini(&self);
    return outcome;
}

/* Move the current key to the retired keys, and add a new key.  Fields of other programs stay. */
static enum outcome
retire(const struct vault *self, json_t *fields, struct report *report)
{
    json_t *retired = json_object_get(fields, RETIRED), *encrypted = NULL;
    enum outcome outcome;

    if (json_array_size(retired) >= ROOTS_MAX - 1)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "the secret has %zu retired keys already: run `" CMD "knarr key audit" CMD_END
            "`, and remove its field " RETIRED " if none is needed",
            json_array_size(retired));
    outcome = make_root(self, &encrypted, report);
    if (outcome != DONE)
        return outcome;
    if (!json_is_array(retired)) {
        json_object_set_new(fields, RETIRED, json_array());
        retired = json_object_get(fields, RETIRED);
    }
    json_array_insert(retired, 0, json_object_get(fields, FIELD));
    json_object_set_new(fields, FIELD, encrypted);
    return DONE;
}

static enum outcome
vault_rotate(const struct conf *conf, struct report *report)
{
    struct vault self;
    struct keys *keys = NULL;
    json_t *fields = NULL;
    json_int_t version;
    enum outcome outcome;

    vault_init(&self, conf);
    outcome = read_secret(&self, &fields, &version, report);
    if (outcome == DONE) /* the current key must be readable before it is retired */
        outcome = decrypt_all(&self, fields, &keys, report);
    if (outcome == DONE)
        outcome = retire(&self, fields, report);
    if (outcome == DONE)
        outcome = write_secret(&self, json_incref(fields), version, report);
    keys_free(&keys);
    json_decref(fields);
    vault_fini(&self);
    return outcome;
}

static char *
vault_name(const struct conf *conf)
{
    return memory_print("the secret %.100s/%.100s of Vault at %.200s", conf->vault.kv_mount_point,
        conf->vault.encrypted_root_key_key, url_public(conf->vault.address).text);
}

const struct key_store key_store_vault = {
    .read = vault_read,
    .make = vault_make,
    .rotate = vault_rotate,
    .name = vault_name,
};

#include "cli/commands/access.h"

#include "base/bucket/credentials.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/names/host.h"
#include "base/names/moment.h"
#include "base/names/object.h"
#include "base/system/listener.h"
#include "cli/commands/backup/regions.h"
#include "cli/commands/commands.h"
#include "cli/line/client_keys.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "conf/conf.h"
#include "conf/text/secrets.h"

#include <ctype.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

enum { NAME_LENGTH_MAX = 64, RANDOM_BYTES = 16, ATTEMPTS = 100 /* while other commands write */ };

static char **buckets, *duration, *until; /* the options */
static int is_admin, is_read_only, is_add_only;

struct access_command { /* one command */
    struct call *call;
    struct conf *conf;
    const char *name, *account, *user; /* `name` and `user` may be NULL */
    json_t *record;                    /* of a new key, or of a revoked one */
    uint64_t seq;                      /* of the change of the list */
    bool is_missing;                   /* the list has no key with the name */
};

/* ---- the list ------------------------------------------------------------------------------ */

json_t *
access_read(struct call *call, uint64_t *version)
{
    char *account = options.account, own[] = GATEWAY_ACCOUNT;
    struct bytes text = { NULL, 0, 0 };
    struct knarr_result result;
    struct report report;
    json_t *list;

    knarr_close(&call->knarr);
    options.account = own;
    call_connect(call);
    options.account = account;
    if (!call->knarr)
        return NULL;
    knarr_get(call->knarr, KEY_LIST_URI, 0, KEY_LIST_BYTES_MAX, key_list_collect, &text,
        &(struct knarr_read_options){ .consistency = KNARR_PRIMARY }, &result);
    *version = result.version;
    if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0)
        return json_object();
    list = result.outcome == KNARR_DONE ? key_list_parse(bytes_view(&text), &report) : NULL;
    if (call_end(&result) == EXIT_DONE && !list)
        call_failed("%s", report.text);
    bytes_free(&text);
    return list;
}

/*
 * Read, edit and write the list, again after a conflict.  Wait for no backup, because a backup that
 * is down must not prevent a revocation.
 */
static enum exit_code
change_list(struct access_command *self, enum exit_code (*edit)(struct access_command *, json_t *))
{
    struct knarr_result result = { .outcome = KNARR_DONE };

    for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
        struct knarr_write_options write_options = { .acks = KNARR_ACKS_NONE };
        json_t *list = access_read(self->call, &write_options.version);
        char *text = list && edit(self, list) == EXIT_DONE ? json_dumps(list, JSON_COMPACT) : NULL;

        json_decref(list);
        knarr_result_clear(&result);
        if (!text)
            return EXIT_FAILED;
        write_options.how = write_options.version ? KNARR_REPLACE : KNARR_CREATE;
        knarr_write(self->call->knarr, KEY_LIST_URI, text, strlen(text), &write_options, &result);
        free(text);
        if (strcmp(result.cause, cause_name(CAUSE_CONFLICT)) != 0 &&
            strcmp(result.cause, cause_name(CAUSE_ALREADY_EXISTS)) != 0)
            break;
    }
    self->seq = result.seq;
    usleep(KEY_LIST_LEASE_MS * 1000);
    return call_end(&result);
}

static enum exit_code
run_with_conf(struct call *call, enum exit_code (*run)(struct access_command *))
{
    struct access_command self = { .call = call,
        .conf = call_conf(true),
        .name = call->count > 0 ? call->arguments[0] : NULL,
        .account = options.account,
        .user = options.user };
    enum exit_code code;

    if (!self.conf)
        return EXIT_USAGE;
    if (!self.account)
        self.account = options.account = memory_print("%s", self.conf->default_account);
    code = run(&self);
    json_decref(self.record);
    conf_free(&self.conf);
    return code;
}

/* ---- the first key ------------------------------------------------------------------------- */

enum { S3_PORT = 9000 };

static json_t *
random_text(void)
{
    char text[2 * RANDOM_BYTES + 1];
    uint8_t random[RANDOM_BYTES];

    if (getrandom(random, sizeof random, 0) != sizeof random)
        abort();
    hex_write(text, random, sizeof random);
    return json_string(text);
}

/*
 * End the revision, and replace *conf even without a change: a second command may have been faster.
 */
static enum exit_code
end_setup(struct revision *revision, struct conf **conf)
{
    if (revision->code == EXIT_DONE) {
        conf_free(conf);
        *conf = conf_hold(revision->conf);
    }
    return revision_end(revision);
}

static enum exit_code
set_up_http(struct conf **conf)
{
    struct revision revision;

    if (!revision_begin(&revision) || revision.conf->http.auth == AUTH_KEY)
        return end_setup(&revision, conf);
    revision_set(&revision, "server.auth_mode", json_string("api_key"));
    if (!revision.conf->http.root_key)
        revision_set(&revision, "server.root_api_key", random_text());
    if (revision_apply(&revision))
        call_notice(
            "from now on, the page, HTTP and WebDAV ask everybody for a key. The key with "
            "all rights is printed by: " CMD "knarr config get server.root_api_key" CMD_END);
    return end_setup(&revision, conf);
}

static enum exit_code
explain_s3(const struct conf *conf, const char *account)
{
    return call_failed(
        "%s. Generate a secret with 'openssl rand -hex 20', and pass it%s to: " CMD
        "knarr config set 's3_api.keys[]' '{\"access_key\": \"root-%s\", \"account\": \"%s\", "
        "\"buckets\": [\"*\"]}' 's3_api.keys[%zu].secret_key' -" CMD_END,
        conf->s3.is_on ? "s3_api.keys has no key with these rights"
                       : "this command needs the S3 API, which is off",
        conf->cluster.name ? " on each node" : "", account, account, conf->s3.key_count);
}

enum exit_code
access_set_up_s3(struct conf **conf, const char *account, bool maps_resources)
{
    struct revision revision;

    if ((*conf)->cluster.name)
        return explain_s3(*conf, account);
    if (!revision_begin(&revision) || revision.conf->s3.is_on)
        return end_setup(&revision, conf);
    revision_set(&revision, "s3_api.listen",
        json_sprintf("127.0.0.1:%u", listener_free_port(S3_PORT)));
    revision_set(&revision, "s3_api.keys[]",
        json_pack("{s:s+, s:o, s:s, s:[s]}", "access_key", "root-", account, "secret_key",
            random_text(), "account", account, "buckets", "*"));
    if (maps_resources)
        revision_set(&revision, "s3_api.buckets.knarr-resources",
            json_string("viking://resources"));
    if (revision_apply(&revision))
        call_notice("the S3 API is now on at %s, with the key 'root-%s' in %s%s",
            revision.conf->s3.listen, account, revision.conf->file,
            maps_resources
                ? ". Keys for all buckets see viking://resources as the bucket 'knarr-resources'"
                : "");
    return end_setup(&revision, conf);
}

/* ---- add ----------------------------------------------------------------------------------- */

/* Add the new key.  Half of the list's capacity stays free for revoked users. */
static enum exit_code
insert_key(struct access_command *self, json_t *list)
{
    if (json_object_get(list, self->name) || conf_s3_key_find(&self->conf->s3, view_of(self->name)))
        return call_failed("the key '%s' exists; choose another name, or revoke that key",
            self->name);
    if (json_dumpb(list, NULL, 0, JSON_COMPACT) > KEY_LIST_BYTES_MAX / 2)
        return call_failed("the list of keys is full; revoke the keys that have expired");
    json_object_set(list, self->name, self->record);
    return EXIT_DONE;
}

/* `url` is the address of the S3 API, or NULL. */
static void
print_secret(const char *name, const char *secret, const char *url)
{
    struct json json = { stdout, false };

    if (options.json) {
        json_open(&json, NULL, '{');
        json_text(&json, "name", name);
        json_text(&json, "secret", secret);
        if (url)
            json_text(&json, "endpoint_url", url);
        json_close(&json, '}');
        json_end(&json);
    } else if (buckets) {
        printf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", name, secret);
        if (url)
            printf("AWS_ENDPOINT_URL=%s\n", url);
    } else {
        puts(secret);
    }
}

static enum exit_code
add_for_http(struct access_command *self, const struct listed_key *key)
{
    const struct conf_http *http = &self->conf->http;
    char *text;

    if (!http->is_on)
        return call_failed("HTTP is off; run: " CMD "knarr config set knarr.http true" CMD_END
                           ". For an S3 key, give --bucket");
    if (http->auth != AUTH_KEY)
        return call_failed(
            "HTTP does not ask for the keys of users. Generate a secret with 'openssl rand -hex "
            "20', and pass it%s to: " CMD
            "knarr config set server.auth_mode api_key server.root_api_key -" CMD_END,
            self->conf->cluster.name ? " on each node" : "");
    if (secret_is_unset(http->root_key))
        return call_failed(
            "server.root_api_key names a variable that is not set for this command" SECRETS_HINT);
    if (change_list(self, insert_key) != EXIT_DONE)
        return EXIT_FAILED;
    text = listed_key_for_http(key, http->root_key);
    print_secret(self->name, text, NULL);
    free(text);
    return EXIT_DONE;
}

/*
 * Print an S3 key with the address for its clients.  For a wildcard we can only guess: the name of
 * a container means nothing outside it, and a certificate may be for another name.
 */
static void
print_s3_key(const struct conf_s3 *s3, const char *name, const char *secret)
{
    char *url = conf_s3_url(s3);

    print_secret(name, secret, url);
    if (!url)
        call_notice("the key comes without AWS_ENDPOINT_URL, because s3_api.listen has the port 0");
    else if (!s3->public_url && host_is_any(s3->host))
        call_notice("if clients do not reach this machine as %s, correct AWS_ENDPOINT_URL, and set "
                    "s3_api.public_url for later keys",
            url);
    free(url);
}

static enum exit_code
add_for_s3(struct access_command *self, const struct listed_key *key)
{
    const struct conf_s3 *s3 = &self->conf->s3;
    char secret[KEY_SECRET_DIGITS + 1], *parent_secret = NULL;
    struct report report = { .text = "" };

    for (size_t i = 0; i < s3->key_count && !parent_secret; i++)
        if (conf_s3_key_covers(&s3->keys[i], &key->s3)) {
            json_object_set_new(self->record, "parent", json_string(s3->keys[i].access_key));
            parent_secret = conf_s3_secret(&s3->keys[i], &report);
        }
    if (!parent_secret)
        return *report.text ? call_failed("%s", report.text)
                            : explain_s3(self->conf, self->account);
    listed_key_secret(key, parent_secret, secret);
    free(parent_secret);
    if (change_list(self, insert_key) != EXIT_DONE)
        return EXIT_FAILED;
    print_s3_key(s3, self->name, secret);
    return EXIT_DONE;
}

static bool
is_name(const char *name)
{
    for (const char *at = name; *at; at++)
        if (!isalnum((unsigned char) *at) && (at == name || !strchr("._@-", *at)))
            return false;
    return *name && strlen(name) <= NAME_LENGTH_MAX;
}

static enum exit_code
check_options(const struct access_command *self)
{
    const char *const names[] = { self->name, self->account, self->user };

    for (size_t i = 0; i < 3; i++)
        if (names[i] && !is_name(names[i]))
            return call_usage(self->call,
                "'%s' is not a valid name: begin with a letter or digit, and use at most %d "
                "letters, digits and ._@-",
                names[i], NAME_LENGTH_MAX);
    if (buckets ? is_admin || self->user : is_add_only)
        return call_usage(self->call,
            "--admin and --user are for HTTP; --add-only is for S3, with --bucket");
    if (duration && until)
        return call_usage(self->call, "give either --for or --until");
    if (is_read_only && (is_add_only || is_admin))
        return call_usage(self->call, "give either --read-only or %s",
            is_admin ? "--admin" : "--add-only");
    for (size_t i = 0; buckets && buckets[i]; i++) {
        const char *flaw =
            strcmp(buckets[i], "*") == 0 ? NULL : bucket_name_flaw(view_of(buckets[i]));

        if (flaw)
            return call_usage(self->call, "--bucket '%s': a name %s", buckets[i], flaw);
        if (i == KEY_BUCKETS_MAX)
            return call_usage(self->call, "a key has at most %d buckets, or '*'", KEY_BUCKETS_MAX);
    }
    return EXIT_DONE;
}

static json_t *
new_record(const struct access_command *self, uint64_t end_ns)
{
    const char *role = is_admin ? "admin"
        : is_read_only          ? "read-only"
        : is_add_only           ? "add-only"
        : buckets               ? "read-write"
                                : "user";
    json_t *names = buckets ? json_array() : NULL;

    for (size_t i = 0; buckets && buckets[i]; i++)
        json_array_append_new(names, json_string(buckets[i]));
    return json_pack("{s:s, s:s, s:s*, s:o*, s:I, s:o}", "role", role, "account", self->account,
        "user",
        buckets          ? NULL
            : self->user ? self->user
                         : self->name,
        "buckets", names, "end", (json_int_t) (end_ns / 1000000000), "salt", random_text());
}

/*
 * Switch on the keys for HTTP, or the S3 API, if necessary.  Not in a cluster: all nodes need the
 * same secret, which the operator sets.
 */
static enum exit_code
set_up(struct access_command *self)
{
    const struct conf *conf = self->conf;

    if (conf->cluster.name ||
        (buckets ? conf->s3.is_on : !conf->http.is_on || conf->http.auth != AUTH_DEV))
        return EXIT_DONE;
    if (!call_connect(self->call))
        return self->call->status;
    return buckets ? access_set_up_s3(&self->conf, self->account, false) : set_up_http(&self->conf);
}

static enum exit_code
add(struct access_command *self)
{
    const uint64_t now_ns = clock_wall_ns();
    uint64_t end_ns = 0, ms;
    struct listed_key key;

    if (check_options(self) != EXIT_DONE || !option_seconds(self->call, "--for", duration, &ms))
        return EXIT_USAGE;
    if (until && (!moment_parse(until, now_ns, &end_ns) || end_ns <= now_ns))
        return call_usage(self->call,
            "--until: '%s' is not a time in the future, as YYYY-MM-DD [HH:MM[+ZONE]]", until);
    if (set_up(self) != EXIT_DONE)
        return EXIT_FAILED;
    self->record = new_record(self, duration ? now_ns + ms * 1000000 : end_ns);
    listed_key_read(&key, self->name, self->record);
    return (buckets ? add_for_s3 : add_for_http)(self, &key);
}

/* ---- revoke -------------------------------------------------------------------------------- */

static enum exit_code
remove_key(struct access_command *self, json_t *list)
{
    if (conf_s3_key_find(&self->conf->s3, view_of(self->name)))
        return call_failed("'%s' is a key of s3_api.keys. Remove the key from %s; then run: " CMD
                           "knarr config reload" CMD_END,
            self->name, self->conf->file);
    self->is_missing = !json_is_object(json_object_get(list, self->name));
    if (self->is_missing)
        return call_failed(
            "'knarr access list' has no key '%s'. For a key that OpenViking has issued, run: " CMD
            "knarr access revoke --user %s" CMD_END,
            self->name, self->name);
    json_decref(self->record);
    self->record = json_incref(json_object_get(list, self->name));
    json_object_del(list, self->name);
    return EXIT_DONE;
}

static enum exit_code
remove_user(struct access_command *self, json_t *list)
{
    char *entry = memory_print("%s/%s", self->account, self->user);
    const int failure = json_object_set_new(list, entry, json_string("revoked"));
    struct listed_key key;
    const char *name;
    json_t *record;
    void *next;

    free(entry);
    json_object_foreach_safe(list, next, name, record)
    {
        if (listed_key_read(&key, name, record) && key.user && strcmp(key.user, self->user) == 0 &&
            strcmp(key.account, self->account) == 0)
            json_object_del(list, name);
    }
    return failure ? call_failed("the name of a user must be UTF-8") : EXIT_DONE;
}

static bool
note_list_seq(void *seq, const struct knarr_path_status *status)
{
    *(uint64_t *) seq = status->latest_seq;
    return true;
}

/* The user may be repeating a revocation that a region had not confirmed. */
static void
warn_of_regions(struct access_command *self)
{
    struct knarr_result result;
    uint64_t seq = 0;

    knarr_status(self->call->knarr, KEY_LIST_URI, nullptr, nullptr, note_list_seq, &seq, &result);
    if (call_end(&result) == EXIT_DONE)
        regions_await_key(self->call->knarr, self->conf, seq, nullptr,
            "if you have revoked it before, note that");
}

/* Regions get no keys for HTTP, and see the end of a key by themselves. */
static enum exit_code
revoke_key(struct access_command *self)
{
    const enum exit_code code = change_list(self, remove_key);
    struct listed_key key;

    if (self->is_missing)
        warn_of_regions(self);
    if (code != EXIT_DONE || !listed_key_read(&key, self->name, self->record) || !key.parent ||
        listed_key_has_ended(&key))
        return code;
    return regions_await_key(self->call->knarr, self->conf, self->seq, &key.s3,
        "the key is revoked, but");
}

static enum exit_code
revoke_keys(struct access_command *self)
{
    if (!self->name == !self->user)
        return call_usage(self->call, "give either the name of a key, or --user USER");
    return self->name ? revoke_key(self) : change_list(self, remove_user);
}

/* ---- list ---------------------------------------------------------------------------------- */

#define COLUMNS "%-16s %-4s %-10s %-10s %-16s %-9s %s"

static void
print_key_json(struct json *json, const struct listed_key *key, const char *state)
{
    json_open(json, NULL, '{');
    json_text(json, "name", key->name);
    json_text(json, "api", key->user ? "http" : "s3");
    json_text(json, "role", key->role);
    json_text(json, "account", key->account);
    if (key->end_s)
        json_number(json, "expires", (uint64_t) key->end_s);
    json_text(json, "state", state);
    if (key->user) {
        json_text(json, "user", key->user);
    } else {
        json_texts(json, "buckets", key->s3.buckets);
    }
    json_close(json, '}');
}

static void
print_key_line(struct json *json, const struct listed_key *key, const char *state)
{
    struct bytes scope = { NULL, 0, 0 };
    char end[32] = "never";
    struct tm time;

    (void) json;
    if (key->end_s && clock_local(key->end_s, &time))
        strftime(end, sizeof end, "%FT%R", &time);
    bytes_add_text(&scope, key->user ? key->user : "");
    for (char *const *at = key->s3.buckets; !key->user && *at; at++) {
        bytes_add_text(&scope, scope.length > 0 ? "," : "");
        bytes_add_text(&scope, *at);
    }
    text_line(stdout, COLUMNS, key->name, key->user ? "http" : "s3", key->role, key->account, end,
        state, bytes_text(&scope));
    bytes_free(&scope);
}

static void
print_invalid_key(struct json *json, const struct listed_key *key)
{
    if (options.json) {
        print_key_json(json, key, "no-parent");
        return;
    }
    print_key_line(json, key, "invalid");
    call_notice("the key '%s' does not work: it is derived from '%s' in s3_api.keys, which is gone "
                "or has lost rights. Restore that entry, or revoke '%s' and add it again",
        key->name, key->parent, key->name);
}

/* The entry is "ACCOUNT/USER". */
static void
print_revoked_user(struct json *json, const char *entry)
{
    if (!options.json) {
        text_line(stdout, COLUMNS, "-", "http", "-", "-", "-", "revoked", entry);
        return;
    }
    json_open(json, NULL, '{');
    json_text(json, "name", entry);
    json_text(json, "api", "http");
    json_text(json, "state", "revoked");
    json_close(json, '}');
}

static enum exit_code
list_keys(struct access_command *self)
{
    void (*const print_key)(struct json *, const struct listed_key *, const char *) =
        options.json ? print_key_json : print_key_line;
    struct json json = { stdout, false };
    const struct conf_s3 *s3 = &self->conf->s3;
    json_t *list = access_read(self->call, &(uint64_t){ 0 }), *record;
    struct listed_key key;
    const char *name;

    if (!list)
        return EXIT_FAILED;
    if (options.json)
        json_open(&json, NULL, '[');
    else
        text_line(stdout, COLUMNS, "NAME", "API", "ROLE", "ACCOUNT", "ENDS", "STATE",
            "USER OR BUCKETS");
    for (size_t i = 0; i < s3->key_count; i++) {
        const struct conf_s3_key *own = &s3->keys[i];
        const char *role = own->is_read_only ? "read-only"
            : own->is_add_only               ? "add-only"
                                             : "read-write";

        print_key(&json, &(struct listed_key){ own->access_key, role, own->account, .s3 = *own },
            "ov.conf");
    }
    json_object_foreach(list, name, record)
    {
        if (!listed_key_read(&key, name, record))
            print_revoked_user(&json, name);
        else if (!listed_key_is_known(&key))
            print_key(&json, &key, "unknown");
        else if (key.parent && !listed_key_parent(&key, s3))
            print_invalid_key(&json, &key);
        else
            print_key(&json, &key, listed_key_has_ended(&key) ? "ended" : "active");
    }
    if (options.json)
        puts("]");
    json_decref(list);
    return EXIT_DONE;
}

/* ---- the commands -------------------------------------------------------------------------- */

enum exit_code
run_access_add(struct call *call)
{
    return run_with_conf(call, add);
}

enum exit_code
run_access_list(struct call *call)
{
    return run_with_conf(call, list_keys);
}

enum exit_code
run_access_revoke(struct call *call)
{
    if (call->count > 0 && options.account)
        return call_usage(call, "--account needs --user; a key is found by its name alone");
    return run_with_conf(call, revoke_keys);
}

const struct poptOption access_add_options[] = {
    { "admin", 0, POPT_ARG_NONE, &is_admin, 0,
        "for HTTP: the user may also manage the backups, and export or import the account", NULL },
    { "bucket", 0, POPT_ARG_ARGV, &buckets, 0,
        "create an S3 key for this bucket; repeat it for more, or give '*' for all", "BUCKET" },
    { "read-only", 0, POPT_ARG_NONE, &is_read_only, 0,
        "the key can read, but can't change anything", NULL },
    { "add-only", 0, POPT_ARG_NONE, &is_add_only, 0,
        "for S3: the key can read and add objects, but can't replace or delete them", NULL },
    { "for", 0, POPT_ARG_STRING, &duration, 0,
        "how long the key is valid, such as 12h or 90d (default: for ever)", "DURATION" },
    { "until", 0, POPT_ARG_STRING, &until, 0, "when the key expires, as YYYY-MM-DD [HH:MM]",
        "TIME" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

enum exit_code
run_access_keygen(struct call *call)
{
    return key_pair_create(call->arguments[0]);
}

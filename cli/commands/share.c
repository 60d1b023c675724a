/*
 * share - prints a presigned link to a file.
 *
 * The command signs the link itself, with a key of `knarr access list`. The server only confirms
 * that the file exists, and keeps no record of the link.
 */

#include "base/bucket/sigv4.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/host.h"
#include "base/names/object.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "base/names/url.h"
#include "cli/commands/access.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/watched_path.h"
#include "cli/output/json.h"
#include "client/confine.h"
#include "conf/conf.h"

#include <ctype.h>
#include <openssl/crypto.h>
#include <stdio.h>

static char *duration, *access_key; /* the options */

struct sharing {
    struct conf *conf;
    const char *account;
    char path[PATH_BYTES_MAX + 1];
    struct listed_key listed;        /* the key of --access-key, if the list has that key */
    char bucket[NAME_BYTES_MAX + 1]; /* one that has the file; or "" */
    const struct conf_s3_key *key;   /* the best key so far, or NULL */
    struct bytes object;             /* "/BUCKET/KEY", for that key */
};

static bool
find_path(const struct sharing *self, const char *uri, char path[PATH_BYTES_MAX + 1])
{
    struct report report;

    return uri_to_path(view_of(uri), view_of(self->account), view_of(""), path, &report) == DONE;
}

/*
 * Return true if --access-key permits signing with this key.  A key of the list stands for its
 * parent.
 */
static bool
is_chosen(const struct sharing *self, const struct conf_s3_key *key, const char *bucket)
{
    if (!self->listed.record)
        return !access_key || strcmp(key->access_key, access_key) == 0;
    return key == listed_key_parent(&self->listed, &self->conf->s3) &&
        conf_s3_key_allows(&self->listed.s3, bucket) && !listed_key_has_ended(&self->listed);
}

/*
 * Choose the best access key for the bucket.  A link shows the name of its access key, so a
 * read-only key is better.  `key` is the object's key, and begins with a slash.
 */
static void
try_bucket(struct sharing *self, const char *bucket, struct view key)
{
    const struct conf_s3 *s3 = &self->conf->s3;

    snprintf(self->bucket, sizeof self->bucket, "%s", bucket);
    for (const struct conf_s3_key *at = s3->keys; at < s3->keys + s3->key_count; at++) {
        const bool may_sign = strcmp(at->account, self->account) == 0 &&
            conf_s3_key_allows(at, bucket) && is_chosen(self, at, bucket);
        const bool is_better = !self->key || (at->is_read_only && !self->key->is_read_only);

        if (!may_sign || !is_better)
            continue;
        self->key = at;
        self->object.length = 0;
        bytes_add_text(&self->object, "/");
        bytes_add_text(&self->object, bucket);
        bytes_add(&self->object, key);
    }
}

static void
try_own_bucket(struct sharing *self)
{
    struct view rest = view_of(self->path), name;
    struct bytes key = { NULL, 0, 0 };
    bool has_key;
    char *bucket;

    for (int i = 0; i < 3; i++) /* account, scope, bucket */
        path_next(&rest, &name);
    bucket = view_dup(name);
    has_key = !bucket_name_flaw(name) && !conf_s3_mapping(&self->conf->s3, bucket);
    while (has_key && path_next(&rest, &name)) {
        bytes_add_text(&key, "/");
        has_key = object_add_part(&key, name);
    }
    if (has_key)
        try_bucket(self, bucket, bytes_view(&key));
    bytes_free(&key);
    free(bucket);
}

static void
try_mapped_buckets(struct sharing *self)
{
    const struct conf_s3 *s3 = &self->conf->s3;
    char directory[PATH_BYTES_MAX + 1];

    for (size_t i = 0; i < s3->bucket_count; i++)
        if (find_path(self, s3->buckets[i].uri, directory) &&
            path_is_under(view_of(self->path), view_of(directory)))
            try_bucket(self, s3->buckets[i].name, view_of(self->path + strlen(directory)));
}

/* Return the Host header that a browser sends for the URL: small letters, and no default port. */
static char *
host_of(const struct url *url)
{
    char *host = view_dup(url->authority), *port = strrchr(host, ':');

    if (port && strcmp(port, view_is(url->scheme, "https") ? ":443" : ":80") == 0)
        *port = '\0';
    for (char *at = host; *at; at++)
        *at = (char) tolower((unsigned char) *at);
    return host;
}

static void
print_json(const char *link, const char *signer, uint64_t expires_s)
{
    struct json json = { stdout, false };

    json_open(&json, NULL, '{');
    json_text(&json, "url", link);
    json_text(&json, "access_key", signer);
    json_number(&json, "expires", expires_s);
    json_close(&json, '}');
    json_end(&json);
}

static enum exit_code
print_link(const struct sharing *self, const struct url *url, uint64_t seconds)
{
    const char *signer = access_key ? access_key : self->key->access_key;
    const uint64_t now_s = clock_wall_ns() / 1000000000;
    struct report report;
    struct bytes link = { NULL, 0, 0 };
    char *secret = conf_s3_secret(self->key, &report), *host, *whole,
         derived[KEY_SECRET_DIGITS + 1];

    if (!secret)
        return call_failed("%s", report.text);
    if (self->listed.record)
        listed_key_secret(&self->listed, secret, derived);
    host = host_of(url);
    sigv4_add_link(&link,
        &(struct sigv4_link){ signer, self->listed.record ? derived : secret, view_of(host),
            bytes_view(&self->object), now_s, seconds });
    whole = memory_print("%.*s://%s%s%s", VIEW(url->scheme), host, url->rest, bytes_text(&link));
    if (options.json)
        print_json(whole, signer, now_s + seconds);
    else
        puts(whole);
    if (!self->conf->s3.public_url && host_is_loopback(self->conf->s3.host))
        call_failed("the link works only on this machine; see listen and public_url in s3_api");
    OPENSSL_cleanse(secret, strlen(secret));
    free(secret);
    free(whole);
    free(host);
    bytes_free(&link);
    return EXIT_DONE;
}

static enum exit_code
share_file(struct sharing *self, const char *uri, uint64_t seconds)
{
    const bool is_object = path_is_in_buckets(view_of(self->path));
    struct url parts;
    enum exit_code code;
    char *url;
    char directory[URI_BYTES_MAX + 1];

    if (!self->conf->s3.is_on &&
        access_set_up_s3(&self->conf, self->account,
            view_begins(view_of(uri), "viking://resources/")) != EXIT_DONE)
        return EXIT_FAILED;
    (is_object ? try_own_bucket : try_mapped_buckets)(self);
    snprintf(directory, sizeof directory, "%.*s", (int) (strrchr(uri, '/') - uri), uri);
    if (!*self->bucket && is_object)
        return call_failed("%s is not an object that S3 clients can read", uri);
    if (!*self->bucket)
        return call_failed("%s is in no bucket. Make its directory a bucket, which every key for "
                           "all buckets can use: " CMD
                           "knarr config set s3_api.buckets.shared-%zu %s" CMD_END,
            watched_path_name(uri).text, self->conf->s3.bucket_count + 1,
            shell_word(directory).text);
    if (!self->key)
        return call_failed("there is no key%s%s of the account '%s' for the bucket of %s; run: " CMD
                           "knarr access add %s --bucket %s --read-only" CMD_END,
            access_key ? " " : "", access_key ? access_key : "", self->account, uri,
            access_key ? shell_word(access_key).text : "links", self->bucket);
    url = conf_s3_url(&self->conf->s3);
    if (!url)
        return call_failed("s3_api.listen has the port 0; set a port, or s3_api.public_url");
    code = url_parse(url, &parts)
        ? print_link(self, &parts, seconds)
        : call_failed("%s is not an address for a link; see s3_api.public_url", url);
    free(url);
    return code;
}

static bool
copy_file_uri(void *uri, const struct knarr_entry *entry)
{
    *(char **) uri = entry->is_directory ? NULL : memory_print("%s", entry->uri);
    return false;
}

/* Look up --access-key in the list, unless ov.conf has that key.  False: the reason is printed. */
static bool
find_listed(struct sharing *self, struct call *call)
{
    json_t *list;

    if (!access_key || conf_s3_key_find(&self->conf->s3, view_of(access_key)))
        return true;
    list = access_read(call, &(uint64_t){ 0 });
    if (!list)
        return false;
    if (!listed_key_read(&self->listed, access_key, json_incref(json_object_get(list, access_key))))
        self->listed.parent = NULL;
    json_decref(list);
    return true;
}

/* Ask as the S3 gateway would. */
static bool
is_private(const struct call *call, const char *uri)
{
    struct knarr *stranger =
        session_duplicate_for(call->knarr, (struct visitor){ .kind = VISITOR_NOBODY });
    struct knarr_result result;
    char *found = nullptr;

    knarr_stat(stranger, uri, copy_file_uri, &found, &result);
    const bool is_refused = strcmp(result.cause, cause_name(CAUSE_PERMISSION_DENIED)) == 0;

    knarr_result_clear(&result);
    knarr_close(&stranger);
    free(found);
    return is_refused;
}

static enum exit_code
share(struct call *call, const struct conf *conf, uint64_t seconds)
{
    struct sharing self = { .conf = NULL };
    struct knarr_result result;
    enum exit_code code;
    char *uri = NULL; /* in the server's spelling */

    self.account = options.account ? options.account : conf->default_account;
    if (!call_connect(call))
        return call->status;
    self.conf = conf_hold(conf);
    if (knarr_stat(call->knarr, call->arguments[0], copy_file_uri, &uri, &result) != KNARR_DONE)
        code = call_refused(&result);
    else if (!uri || !find_path(&self, uri, self.path))
        code = call_failed("%s is a directory; a link leads to one file",
            watched_path_name(call->arguments[0]).text);
    else if (is_private(call, uri))
        code = call_failed("%s is in a private folder, which no link of S3 can reach. Use Share on "
                           "the server's page, or open the whole folder to all clients with 'knarr "
                           "folder add --shared'",
            watched_path_name(uri).text);
    else
        code = find_listed(&self, call) ? share_file(&self, uri, seconds) : EXIT_FAILED;
    conf_free(&self.conf);
    json_decref(self.listed.record);
    knarr_result_clear(&result);
    bytes_free(&self.object);
    free(uri);
    return code;
}

enum exit_code
run_share(struct call *call)
{
    enum exit_code code;
    struct conf *conf;
    uint64_t ms;

    if (!option_seconds(call, "--for", duration ? duration : "1d", &ms))
        return EXIT_USAGE;
    if (ms > UINT64_C(1000) * SIGV4_LINK_SECONDS_MAX)
        return call_usage(call, "--for: '%s' is too long; S3 allows at most 7d", duration);
    conf = call_conf(true);
    code = conf ? share(call, conf, (ms + 999) / 1000) : EXIT_USAGE;
    conf_free(&conf);
    return code;
}

const struct poptOption share_options[] = {
    { "for", 0, POPT_ARG_STRING, &duration, 0,
        "how long the link works, such as 30m or 12h, at most 7d (default: 1d)", "DURATION" },
    { "access-key", 0, POPT_ARG_STRING, &access_key, 0,
        "sign the link with this S3 key, so that you can revoke it (default: a key from ov.conf, a "
        "read-only one if possible)",
        "ID" },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

#include "cli/commands/backup/serve.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/url.h"
#include "cli/commands/access.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "conf/changes.h"
#include "conf/served.h"

#include <strings.h>

/* ---- the edit -------------------------------------------------------------------------------- */

json_t *
serve_new_settings(const struct conf *conf)
{
    return json_pack("{s:b, s:o*}", "only_served", true, "encryption",
        conf->encrypts ? json_pack("{s:b}", "enabled", false) : nullptr);
}

/* Return " --serve A --serve B", on the heap. */
static char *
repeat_option(const char *option, char *const *buckets)
{
    struct bytes words = {};

    for (; *buckets; buckets++) {
        AUTO_FREE char *word = memory_print(" %s %s", option, shell_word(*buckets).text);

        bytes_add_text(&words, word);
    }
    return bytes_text(&words);
}

static enum exit_code
check_server(const struct conf *conf, char *const *buckets)
{
    AUTO_FREE char *words = repeat_option("--bucket", buckets);

    if (!conf->s3.is_on)
        return call_failed("a region serves buckets of the S3 API, which is off. The first key "
                           "switches it on: " CMD "knarr access add NAME%s" CMD_END,
            words);
    if (!conf->s3.public_url)
        return call_failed("a region passes writes on to this server, so it needs the address at "
                           "which it reaches the S3 API. Set it first: " CMD
                           "knarr config set s3_api.public_url https://HOST:PORT" CMD_END);
    return EXIT_DONE;
}

static enum exit_code
check_backup(const struct conf_backend *backup, char *const *buckets)
{
    AUTO_FREE char *words = repeat_option("--serve", buckets);

    if (backup_has_worker(backup) && !backup->is_encrypted)
        return EXIT_DONE;
    return call_failed("the backup '%s' %s. To serve the buckets, add a second backup: " CMD
                       "knarr backup add NAME --worker%s" CMD_END,
        backup->name,
        backup_has_worker(backup) ? "is encrypted, and a region never gets the root key"
                                  : "has no worker",
        words);
}

static enum exit_code
check_confirmed(const struct conf *conf, bool is_new)
{
    const bool decrypts = is_new && conf->encrypts;
    const bool lacks_tls = strncasecmp(conf->s3.public_url, "https://", strlen("https://")) != 0;

    if (options.yes || (!decrypts && !lacks_tls))
        return EXIT_DONE;
    call_notice("with --yes, the region would:");
    if (decrypts)
        text_line(stderr, "    store its buckets unencrypted, because the root key stays here");
    if (lacks_tls)
        text_line(stderr,
            "    pass requests on to %s without TLS, so that others on the way can read them",
            url_public(conf->s3.public_url).text);
    return call_failed("nothing was changed");
}

/* Each check reads the new text, so a bucket that is named twice is added once. */
bool
serve_add_buckets(struct revision *revision, const char *name, char *const *buckets, bool is_new)
{
    if (revision->code == EXIT_DONE && !is_new)
        revision->code = check_backup(conf_find_backup(revision->conf, name), buckets);
    if (revision->code == EXIT_DONE)
        revision->code = check_server(revision->conf, buckets);
    if (revision->code != EXIT_DONE)
        return false;
    const struct conf *old = revision->conf;
    const size_t b =
        is_new ? old->backup_count : (size_t) (conf_find_backup(old, name) - old->backups);
    AUTO_FREE char *key = memory_print(KEY_BACKUPS "[%zu].serve[]", b);

    for (char *const *bucket = buckets; *bucket; bucket++) {
        const struct conf_backend *backup = conf_find_backup(revision->conf, name);

        if (!backup || !served_has_bucket(served_by(revision->conf, backup), view_of(*bucket)))
            revision_set(revision, key, json_string(*bucket));
        if (!revision_check(revision))
            return false;
    }
    revision->code = check_confirmed(revision->conf, is_new);
    return revision->code == EXIT_DONE;
}

/* ---- advice ---------------------------------------------------------------------------------- */

static void
add_name(struct bytes *names, const char *name)
{
    bytes_add_text(names, names->length > 0 ? ", " : "");
    bytes_add_text(names, name);
}

/* Only a running server has the list of keys. */
static void
explain_keys(struct call *call, const struct revision *revision, const char *name)
{
    const struct conf *conf = revision->conf;
    const struct served served = served_by(conf, conf_find_backup(conf, name));
    json_t *list = revision->server.knarr ? access_read(call, &(uint64_t){}) : nullptr, *record;
    AUTO_FREE char *words = repeat_option("--bucket", (char *const[]){ *served.buckets, nullptr });
    [[gnu::cleanup(bytes_free)]] struct bytes names = {};
    struct listed_key key;
    const char *listed;

    for (size_t i = 0; i < conf->s3.key_count; i++)
        add_name(&names, conf->s3.keys[i].access_key);
    json_object_foreach(list, listed, record)
    {
        if (listed_key_read(&key, listed, record) && key.parent && !listed_key_has_ended(&key) &&
            !served_confines(served, &key.s3))
            add_name(&names, listed);
    }
    text_line(stderr, "The region passes requests with these keys on to this server: %s%s.",
        bytes_text(&names), list ? "" : ", and any key that opens another bucket, too");
    text_advice(stderr,
        "It answers by itself for a key that opens only served buckets: " CMD
        "knarr access add NAME%s" CMD_END,
        words);
    json_decref(list);
}

void
serve_explain(struct call *call, struct revision *revision, const char *name, char *const *buckets)
{
    for (; *buckets && revision->server.knarr; buckets++) {
        AUTO_FREE char *uri = memory_print(URI_S3 "%s", *buckets);

        call_notice_if_missing(&revision->server, uri);
    }
    explain_keys(call, revision, name);
}

void
serve_explain_worker(const struct conf *conf)
{
    text_line(stdout,
        "Unless the worker's configuration has the section s3_api, add it there, with the address "
        "for the region's applications, and restart the worker:");
    text_line(stdout, "    \"s3_api\": {\"listen\": \"*:9000\", \"server_url\": \"%s\"}",
        conf->s3.public_url);
}

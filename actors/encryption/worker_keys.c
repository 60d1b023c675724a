#include "actors/encryption/worker_keys.h"

#include "actors/runtime/curve.h"
#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/log.h"
#include "conf/authorized_keys.h"
#include "conf/invitation.h"
#include "transport/message.h"

#include <fcntl.h>

#define OWNER "/.knarr-workers/keys" /* selects a key that no account has */
#define SERVER "server"

enum { SET_BYTES_MAX = 256 << 10, COPY_BYTES_MAX = 2 * SET_BYTES_MAX };

const char *
worker_keys_directory(const struct conf *conf)
{
    return conf->worker_endpoint ? conf->worker_curve_dir : NULL;
}

/* ---- the directory ------------------------------------------------------------------------- */

static const char *
name_of(const struct authorized_key *key)
{
    return strrchr(key->file, '/') + 1;
}

static struct message_shared_key
describe_server(zcert_t *pair)
{
    return (struct message_shared_key){ view_of(SERVER), view_of(zcert_public_txt(pair)),
        view_of(zcert_secret_txt(pair)), 0 };
}

static struct message_shared_key
describe(const struct authorized_key *key)
{
    return (struct message_shared_key){ view_of(name_of(key)), view_of(key->text), view_of(""),
        key->expires_s };
}

enum outcome
worker_keys_collect(const struct conf *conf, struct bytes *set, struct report *report)
{
    const char *directory = worker_keys_directory(conf);
    zcert_t *pair = curve_load(directory, report);
    struct authorized_keys authorized;
    enum outcome outcome;

    if (!pair)
        return REFUSED;
    message_append(&(struct message){ .tag = SHARED_KEY, .shared_key = describe_server(pair) },
        set);
    zcert_destroy(&pair);
    authorized_keys_read(&authorized, directory, NULL);
    for (size_t i = 0; i < authorized.count; i++)
        message_append(
            &(struct message){ .tag = SHARED_KEY, .shared_key = describe(&authorized.keys[i]) },
            set);
    outcome = authorized_keys_check(&authorized, directory,
        report); /* the standbys would delete the others */
    authorized_keys_clear(&authorized);
    if (outcome == DONE && set->length > SET_BYTES_MAX)
        return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s has too many keys for a cluster",
            directory);
    return outcome;
}

static bool
set_has(struct view set, struct message_shared_key wanted)
{
    for (struct message m; message_next(&set, &m) && m.tag == SHARED_KEY;)
        if (view_equal(m.shared_key.file, wanted.file) &&
            view_equal(m.shared_key.public_key, wanted.public_key) &&
            view_equal(m.shared_key.secret_key, wanted.secret_key) &&
            m.shared_key.expires_s == wanted.expires_s)
            return true;
    return false;
}

/* Remove each worker's key that the set lacks, and append the remaining keys to `kept`. */
static enum outcome
remove_others(const char *directory, struct view set, struct bytes *kept, struct report *report)
{
    enum outcome outcome;
    struct authorized_keys authorized;

    authorized_keys_read(&authorized, directory, NULL);
    outcome = authorized_keys_check(&authorized, directory, report);
    for (const struct authorized_key *key = authorized.keys;
         key < authorized.keys + authorized.count; key++)
        if (set_has(set, describe(key)))
            message_append(&(struct message){ .tag = SHARED_KEY, .shared_key = describe(key) },
                kept);
        else if (disk->unlinkat(AT_FDCWD, key->file, 0) != 0 && errno != ENOENT)
            outcome = report_errno_at(report, errno, key->file, "cannot remove %.200s", key->file);
    authorized_keys_clear(&authorized);
    return outcome;
}

static bool
is_key_text(const char *text)
{
    uint8_t bytes[CURVE_KEY_BYTES];

    return strlen(text) == CURVE_TEXT_BYTES - 1 && zmq_z85_decode(bytes, text);
}

/*
 * Write a key. The former secret of the server stays under another name, which nobody reads as a
 * key.
 */
static enum outcome
write_key(const char *directory, const struct message_shared_key *m, struct report *report)
{
    const bool is_server = view_is(m->file, SERVER);
    char *file = memory_print("%s/%.*s", directory, VIEW(m->file));
    char *secret_file = memory_print("%s_secret", file);
    char *former = memory_print("%s..former_secret", file);
    char *public_key = view_dup(m->public_key), *secret_key = view_dup(m->secret_key);
    enum outcome outcome;

    if (strchr(file + strlen(directory) + 1, '/') || !is_key_text(public_key) ||
        (is_server && !is_key_text(secret_key))) {
        outcome = report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "a shared key is invalid");
    } else {
        if (is_server)
            disk->renameat(AT_FDCWD, secret_file, AT_FDCWD, former);
        disk->unlinkat(AT_FDCWD, file, 0);
        outcome = invitation_save_key(file, public_key, is_server ? secret_key : NULL, m->expires_s,
            OWNER_UNCHANGED, report);
    }
    free(secret_key);
    free(public_key);
    free(former);
    free(secret_file);
    free(file);
    return outcome;
}

enum outcome
worker_keys_apply(const struct conf *conf, struct view set, struct report *report)
{
    const char *directory = worker_keys_directory(conf);
    enum outcome outcome = invitation_make_directory(view_of(directory), OWNER_UNCHANGED, report);
    struct bytes present = { NULL, 0, 0 };
    struct report ignored;
    zcert_t *pair;

    if (outcome != DONE || set.length == 0)
        return outcome;
    pair = curve_load(directory, &ignored);
    if (pair)
        message_append(&(struct message){ .tag = SHARED_KEY, .shared_key = describe_server(pair) },
            &present);
    zcert_destroy(&pair);
    outcome = remove_others(directory, set, &present, report);
    for (struct message m; outcome == DONE && message_next(&set, &m) && m.tag == SHARED_KEY;)
        if (!set_has(bytes_view(&present), m.shared_key))
            outcome = write_key(directory, &m.shared_key, report);
    bytes_free(&present);
    return outcome;
}

/* ---- the copy ------------------------------------------------------------------------------ */

/* Return the cluster key as a root key; or NULL with a report. */
static struct keys *
read_cluster_key(const struct conf *conf, struct report *report)
{
    uint8_t root[KEY_BYTES];
    struct cluster_key key;

    if (conf_read_cluster_key(&conf->cluster, &key, report) != DONE)
        return NULL;
    zmq_z85_decode(root, key.secret);
    return keys_new(root, KEY_LOCAL);
}

static enum outcome
remove_file(const char *file, struct report *report)
{
    struct stat found;

    if (disk->statat(AT_FDCWD, file, &found) != 0 ||
        (disk->unlinkat(AT_FDCWD, file, 0) == 0 && disk_sync_parent(file)))
        return DONE;
    return report_errno(report, errno, "cannot remove %.200s", file);
}

enum outcome
worker_keys_save(const struct conf *conf, struct view set, struct report *report)
{
    char *file = memory_print("%s" WORKER_KEYS_COPY, conf->workspace);
    struct keys *keys = set.length > 0 ? read_cluster_key(conf, report) : NULL;
    enum outcome outcome = set.length > 0 ? REFUSED : remove_file(file, report);
    struct bytes sealed = { NULL, 0, 0 };

    if (keys) {
        cipher_encrypt(keys, OWNER, set, &sealed);
        outcome = disk_replace_file(file, sealed.at, sealed.length)
            ? DONE
            : report_errno(report, errno, "cannot write %.200s", file);
    }
    bytes_free(&sealed);
    keys_free(&keys);
    free(file);
    return outcome;
}

enum outcome
worker_keys_load(const struct conf *conf, struct bytes *set, struct report *report)
{
    char *file = memory_print("%s" WORKER_KEYS_COPY, conf->workspace);
    struct keys *keys = read_cluster_key(conf, report);
    size_t length = 0;
    char *sealed = keys ? disk_read_file(file, COPY_BYTES_MAX, &length) : NULL;
    enum outcome outcome = keys ? DONE : REFUSED;

    if (keys && !sealed && errno != ENOENT)
        outcome = report_errno_at(report, errno, file, "cannot read %.200s", file);
    if (length > 0 &&
        cipher_decrypt(keys, OWNER, (struct view){ sealed, length }, set, report) != DONE)
        LOG(WARN, "worker_keys_ignored", "file=%s reason=%s", log_quote(file),
            log_quote("the file is damaged, or has another cluster key"));
    free(sealed);
    keys_free(&keys);
    free(file);
    return outcome;
}

/* ---- a start ------------------------------------------------------------------------------- */

/* Check the key of the server. A standby may lack the key until the leader sends it. */
static enum outcome
provide_server_key(const struct conf *conf, struct report *report)
{
    const char *directory = worker_keys_directory(conf);
    zcert_t *pair = curve_load(directory, report);
    enum outcome outcome = pair || report->cause == CAUSE_NOT_FOUND ? DONE : REFUSED;

    if (outcome == DONE && !pair && conf->cluster.role == AS_LEADER) {
        struct message_shared_key key;

        pair = zcert_new();
        key = describe_server(pair);
        outcome = write_key(directory, &key, report);
    }
    zcert_destroy(&pair);
    return outcome;
}

enum outcome
worker_keys_prepare(const struct conf *conf, struct report *report)
{
    struct bytes set = { NULL, 0, 0 };
    struct report failure;
    enum outcome outcome;

    if (conf->cluster.role == AS_SINGLE)
        return worker_keys_save(conf, view_of(""), report);
    if (!worker_keys_directory(conf))
        return DONE;
    outcome = worker_keys_load(conf, &set, report);
    if (outcome == DONE && worker_keys_apply(conf, bytes_view(&set), &failure) != DONE)
        outcome = report_set(report, REFUSED, failure.cause,
            "worker_curve_dir must get the keys of the cluster, so make the directory writable: "
            "%s",
            failure.text);
    bytes_free(&set);
    return outcome == DONE ? provide_server_key(conf, report) : outcome;
}

#include "conf/cluster.h"

#include "base/bucket/credentials.h"
#include "base/bytes.h"
#include "base/content_hash.h"
#include "base/crc32c.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "conf/authorized_keys.h"
#include "conf/conf.h"
#include "conf/policy.h"
#include "conf/served.h"
#include "conf/text/schema.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <strings.h>
#include <unistd.h>
#include <zmq.h>

enum { KEY_BYTES_MIN = 32, KEY_BYTES_MAX = 4096, HOST_BYTES = 256 };

unsigned
conf_find_node(const struct conf_cluster *self, const char *name)
{
    for (unsigned node = 0; node < self->node_count; node++)
        if (strcmp(self->nodes[node].name, name) == 0)
            return node;
    return NODES_MAX;
}

const char *
conf_node_listen_host(const struct conf_node *node)
{
    return host_is_loopback_address(node->host) ? node->host : HOST_ANY;
}

/* Find the node of this host. "db1" and "db1.example.com" are the same machine. */
static unsigned
find_host(const struct conf_cluster *cluster, const char *host)
{
    const size_t length = strcspn(host, ".");
    unsigned found = conf_find_node(cluster, host);

    for (unsigned node = 0; node < cluster->node_count && found == NODES_MAX; node++)
        if (strcspn(cluster->nodes[node].host, ".") == length &&
            strncasecmp(cluster->nodes[node].host, host, length) == 0)
            found = node;
    return found;
}

char *
conf_node_file(const char *file)
{
    return memory_print("%s.node", file);
}

/* Read the first line of the node file. False: there is no such file. */
static bool
read_node_file(const struct conf *conf, char name[HOST_BYTES])
{
    char *file = conf_node_file(conf->file);
    const int fd = disk->openat(AT_FDCWD, file, O_RDONLY | O_CLOEXEC, 0);

    free(file);
    if (fd < 0)
        return false;
    disk_read_all(fd, name, HOST_BYTES - 1, 0);
    disk->close(fd);
    name[strcspn(name, "\r\n")] = '\0';
    return true;
}

enum outcome
conf_find_own_node(const struct conf *conf, const char *name, unsigned *own, struct report *report)
{
    char found[HOST_BYTES] = "";

    if (name || read_node_file(conf, found)) {
        *own = conf_find_node(&conf->cluster, name ? name : found);
    } else {
        gethostname(found, sizeof found - 1);
        *own = find_host(&conf->cluster, found);
    }
    if (*own != NODES_MAX)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "'%.200s' is not among the nodes in %.200s; name this node with --node",
        name ? name : found, conf->file);
}

char *
conf_node_invitations(const struct conf *conf)
{
    return memory_print("%s/.knarr-invitations", conf->workspace);
}

enum outcome
conf_read_cluster_key(const struct conf_cluster *self, struct cluster_key *key,
    struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, self->key_file, O_RDONLY | O_CLOEXEC, 0);
    uint8_t secret[CONTENT_HASH_BYTES];
    char text[KEY_BYTES_MAX];
    ssize_t length = 0;

    if (fd < 0 && errno != ENOENT)
        return report_errno_at(report, errno, self->key_file,
            "cannot read the key of the cluster, %.200s", self->key_file);
    if (fd >= 0) {
        length = disk_read_all(fd, text, sizeof text, 0);
        disk->close(fd);
    }
    if (length < KEY_BYTES_MIN)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s needs at least %d secret bytes, the same on every node. Make the file once "
            "with 'openssl rand -hex 32', and copy the file",
            self->key_file, KEY_BYTES_MIN);
    content_hash_of((struct view){ text, (size_t) length - (text[length - 1] == '\n') }, secret);
    zmq_z85_encode(key->secret, secret, sizeof secret);
    zmq_curve_public(key->public, key->secret);
    key->id = crc32c(0, key->public, strlen(key->public)) | UINT64_C(1) << 32;
    return DONE;
}

void
conf_cluster_fini(struct conf_cluster *self)
{
    for (struct conf_node *node = self->nodes; node < self->nodes + self->node_count; node++) {
        free(node->name);
        free(node->host);
        free(node->endpoint);
    }
    text_list_free(self->etcd);
    free(self->name);
    free(self->key_file);
    free(self->etcd_ca_file);
    free(self->etcd_cert_file);
    free(self->etcd_key_file);
}

/* ---- common settings ----------------------------------------------------------------------- */

struct visitor {
    common_setting_visitor *each;
    void *context;
    const char *prefix, *suffix; /* of each name */
};

/* Return 63 bits, as the catalog stores them. Sums of digests do not depend on an order. */
static uint64_t
digest_of(const char *text)
{
    uint8_t hash[CONTENT_HASH_BYTES];
    uint64_t digest = 0;

    content_hash_of(view_of(text ? text : ""), hash);
    for (size_t i = 0; i < sizeof digest; i++)
        digest = digest << 8 | hash[i];
    return digest >> 1 | (SETTING_PRESENT + 1);
}

uint64_t
conf_digest_keys(const char *directory)
{
    struct authorized_keys authorized;
    uint64_t sum = 0;

    authorized_keys_read(&authorized, directory, NULL);
    for (const struct authorized_key *key = authorized.keys;
         key < authorized.keys + authorized.count; key++)
        sum += key->expires_s == 0 ? digest_of(key->text) : 0;
    authorized_keys_clear(&authorized);
    return sum >> 1 | 1;
}

static void
visit_text(const struct visitor *visitor, const char *name, const char *value)
{
    char *full_name = memory_print("%s%s%s", visitor->prefix, name, visitor->suffix);

    visitor->each(visitor->context, full_name, digest_of(value));
    free(full_name);
}

static void
visit_number(const struct visitor *visitor, const char *name, uint64_t value)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, value);
    visit_text(visitor, name, text);
}

static void
visit_entry(const struct visitor *visitor, const char *kind, const char *name)
{
    char *full_name = memory_print("the %s '%s'", kind, name);

    visitor->each(visitor->context, full_name, SETTING_PRESENT);
    free(full_name);
}

/* Return true if the keys of the bucket are in ov.conf, the environment or a credentials file. */
static bool
has_credentials(const struct bucket *bucket)
{
    struct credentials found;

    if (!bucket->keys_profile)
        return bucket->access_key && !secret_is_unset(bucket->secret_key);
    if (credentials_read(bucket, &found, &(struct report){}) != DONE || !found.access_key)
        return false;
    credentials_forget(&found);
    return true;
}

static void
visit_backup(struct visitor visitor, const struct conf *conf, const struct conf_backend *backup)
{
    char *prefix = memory_print("backup.%s.", backup->name);

    visit_entry(&visitor, "backup", backup->name);
    if (backup->bucket && has_credentials(backup->bucket))
        visit_entry(&visitor, "S3 credentials for", backup->name);
    visitor.prefix = prefix;
    visit_text(&visitor, "s3.bucket", backup->bucket ? backup->bucket->name : "");
    visit_text(&visitor, "s3.prefix", backup->bucket ? backup->bucket->prefix : "");
    visit_number(&visitor, "operations", backup->receives);
    visit_number(&visitor, "history", backup->has_history);
    visit_number(&visitor, "keep_days", backup->keep_days);
    visit_number(&visitor, "keep_months", backup->keep_months);
    visit_number(&visitor, "encryption", conf->encrypts && backup->is_encrypted);
    visit_number(&visitor, "excludes", policies_digest(backup->excludes));
    if (backup->is_narrow)
        visit_number(&visitor, "only_served", narrow_digest(conf, backup));
    free(prefix);
}

static void
visit_redirects(const struct visitor *visitor, const struct conf *conf)
{
    const json_t *agfs = json_object_get(json_object_get(conf->json, "storage"), "agfs");
    char *text = conf->redirect_count > 0
        ? json_dumps(json_object_get(agfs, "redirects"), JSON_SORT_KEYS)
        : NULL;

    visit_text(visitor, "redirects", text);
    free(text);
}

/* The root keys also count without encryption, because they seal the recovery kit. */
static void
visit_encryption(const struct visitor *visitor, const struct conf *conf)
{
    const struct keys *keys = conf->keys ? conf->keys : conf->unused_keys;
    uint64_t retired = 0;

    for (unsigned root = 1; keys && root < keys_count(keys); root++)
        retired ^= keys_id(keys, root);
    visit_number(visitor, "encryption.enabled", conf->encrypts);
    visit_number(visitor, "legacy_plaintext", conf->allows_plain);
    visit_number(visitor, "the root key", keys ? keys_id(keys, 0) : 0);
    visit_number(visitor, "the retired root keys", retired);
}

static void
visit_s3_key(struct visitor visitor, const struct conf_s3_key *key)
{
    char *suffix = memory_print(" of the S3 key '%s'", key->access_key);
    struct report ignored;
    char *secret = conf_s3_secret(key, &ignored);
    uint64_t rights = digest_of(key->account) + 2U * key->is_read_only + key->is_add_only;

    for (char **bucket = key->buckets; bucket && *bucket; bucket++)
        rights += digest_of(*bucket);
    visit_entry(&visitor, "S3 key", key->access_key);
    visitor.suffix = suffix;
    visit_text(&visitor, "the secret", secret);
    visit_number(&visitor, "the rights", rights);
    free(secret);
    free(suffix);
}

/* An invitation has the leader's port for all nodes. */
static void
visit_workers(const struct visitor *visitor, const struct conf *conf)
{
    const char *endpoint = conf->worker_endpoint ? conf->worker_endpoint : "";

    visit_text(visitor, "the port of worker_endpoint",
        view_begins(view_of(endpoint), "tcp://") ? strrchr(endpoint, ':') : "");
    visit_number(visitor, "worker_curve_dir", *endpoint && conf->worker_curve_dir);
}

void
conf_common_settings(const struct conf *conf, common_setting_visitor *each, void *context)
{
    const struct visitor visitor = { each, context, "", "" };

    for (size_t b = 0; b < conf_all_backups(conf); b++)
        if (!conf->backups[b].is_standby && !conf->backups[b].is_volatile)
            visit_backup(visitor, conf, &conf->backups[b]);
    for (size_t i = 0; i < conf->folder_count; i++)
        visit_entry(&visitor, "folder", conf->folders[i].uri);
    for (size_t i = 0; i < conf->s3.key_count; i++)
        visit_s3_key(visitor, &conf->s3.keys[i]);
    for (unsigned node = 0; node < conf->cluster.node_count; node++)
        visit_entry(&visitor, "node", conf->cluster.nodes[node].name);
    visit_redirects(&visitor, conf);
    visit_encryption(&visitor, conf);
    visit_workers(&visitor, conf);
    visit_number(&visitor, "the clients' keys in curve_dir",
        conf->curve_dir ? conf_digest_keys(conf->curve_dir) : 0);
    visit_number(&visitor, "sync_type", conf->sync_type);
    visit_number(&visitor, "write_ack_count", conf->write_ack_count);
    visit_text(&visitor, "root_api_key", conf->http.root_key);
    visit_number(&visitor, "notify_url", conf->notify_url != NULL);
}

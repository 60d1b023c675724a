/* cluster - reads storage.agfs.knarr.cluster; see conf/cluster.h. */
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/url.h"
#include "conf/places.h"
#include "conf/sections/sections.h"

#include <string.h>

#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-_"

static bool
is_name(const char *text)
{
    return *text && !text[strspn(text, NAME_LETTERS)] && strlen(text) < NODE_NAME_BYTES;
}

static void
read_etcd(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf_cluster *cluster = target;
    struct shown shown;

    cluster->etcd = read_text_list(self, value, where);
    for (char **url = cluster->etcd; url && *url; url++)
        if (!view_begins(view_of(*url), "http://") && !view_begins(view_of(*url), "https://"))
            complain(self, where, "%s is not a URL such as 'https://a:2379'",
                show_text(url_public(*url).text, &shown));
        else if ((*url)[strlen(*url) - 1] == '/')
            (*url)[strlen(*url) - 1] = '\0';
}

/*
 * Parse HOST, HOST:PORT or NAME=HOST:PORT. An IPv6 address is in brackets. Clients use the next
 * port.
 */
static bool
parse_node(const char *text, struct conf_node *node)
{
    const char *host = strchr(text, '=') ? strchr(text, '=') + 1 : text;
    const size_t length =
        *host == '[' && strchr(host, ']') ? strcspn(host, "]") + 1 : strspn(host, NAME_LETTERS);
    char *end = NULL;
    const unsigned long port =
        host[length] == ':' ? strtoul(host + length + 1, &end, 10) : NODE_PORT;
    const bool is_port = port > 0 && port < 65535;

    node->name = memory_copy(text, host > text ? (size_t) (host - text) - 1 : length);
    node->host = memory_copy(host, length);
    node->port = (unsigned) port;
    node->endpoint = memory_print("tcp://%s:%u", node->host, node->port);
    return is_name(node->name) && length > 0 && !*(end ? end : host + length) && is_port;
}

static void
read_node(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    struct conf_cluster *cluster = target;
    const unsigned index = cluster->node_count;
    struct conf_node *node = &cluster->nodes[index];
    const char *text = json_is_string(value) ? json_string_value(value) : "";
    const bool has_ipv6 = strchr(text, ':') != strrchr(text, ':');
    struct shown shown;

    if (index == NODES_MAX) {
        complain(self, where, "a cluster has at most %d nodes", NODES_MAX);
        return;
    }
    cluster->node_count++;
    if (!parse_node(text, node))
        complain(self, where, "%s is none of HOST, HOST:PORT and NAME=HOST:PORT%s",
            show_value(value, &shown),
            has_ipv6 ? "; an IPv6 address needs a name and brackets: a=[2001:db8::1]" : "");
    else if (conf_find_node(cluster, node->name) < index ||
        conf_find_backup(self->conf, node->name) || strcmp(node->name, "primary") == 0)
        complain(self, where, "the name '%s' is taken; write NAME=HOST:PORT with another name",
            node->name);
}

static void
read_nodes(struct conf_reader *self, json_t *value, const struct json_path *where, void *target)
{
    read_list(self, value, where, read_node, target);
}

static const struct key cluster_keys[] = {
    { ROW_TEXT("name", conf_cluster, name, "knarr"), .needs_restart = true },
    { ROW_READ("etcd", read_etcd) },
    { ROW_READ("nodes", read_nodes) },
    { ROW_TEXT("key_file", conf_cluster, key_file, NULL), .needs_restart = true },
    { ROW_TEXT("etcd_ca_file", conf_cluster, etcd_ca_file, NULL), .needs_restart = true },
    { ROW_TEXT("etcd_cert_file", conf_cluster, etcd_cert_file, NULL), .needs_restart = true },
    { ROW_TEXT("etcd_key_file", conf_cluster, etcd_key_file, NULL), .needs_restart = true },
};
const struct object cluster_object = OBJECT("a cluster", cluster_keys);

/* Refuse a redirect to a worker. The only copy would be on one machine again. */
static void
check_redirect_targets(struct conf_reader *self, const struct json_path *where)
{
    const struct conf *conf = self->conf;
    uint64_t targets = 0;

    for (size_t i = 0; i < conf->redirect_count; i++)
        targets |= conf->redirect_targets[i].set;
    for (size_t b = 0; b < conf->backup_count; b++)
        if ((targets >> b & 1) && conf->backups[b].kind && !conf->backups[b].bucket)
            complain(self, where,
                "in a cluster, each target of a redirect must be a bucket, and '%s' is not a "
                "bucket",
                conf->backups[b].name);
}

/* Refuse the settings that the next leader could not serve. */
static void
check_places(struct conf_reader *self, const struct json_path *where)
{
    const struct conf *conf = self->conf;

    if (strcmp(conf->primary.kind, "local") != 0)
        complain(self, where, "each node needs its own disk: set storage.agfs.backend to 'local'");
    check_redirect_targets(self, where);
    for (size_t i = 0; i < conf->folder_count; i++)
        if (!conf->folders[i].is_external)
            complain(self, where,
                "each node has other directories: give folders[%zu] \"external\": true", i);
    if (conf->openviking_workspace)
        complain(self, where, "only one node can reach openviking_workspace; remove that setting");
    if (conf->backup_count + conf->cluster.node_count > BACKUPS_MAX)
        complain(self, where, "backups and nodes together are at most %d", BACKUPS_MAX);
    for (const struct conf_backend *b = conf->backups; b < conf->backups + conf->backup_count; b++)
        if (b->kind && strcmp(b->kind, "local") == 0)
            complain(self, where,
                "only one node can reach the directory of the backup '%s'; " ADVICE
                "use a bucket or a worker, and run: " CMD "knarr backup remove %s" CMD_END,
                b->name, b->name);
}

static void
resolve_file(const struct conf *conf, char **path)
{
    char *absolute = *path ? places_given(conf->file, *path) : NULL;

    if (absolute) {
        free(*path);
        *path = absolute;
    }
}

void
read_cluster(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf_cluster *cluster = &self->conf->cluster;

    set_defaults(&cluster_object, cluster);
    read_object(self, json, where, &cluster_object, cluster);
    if (!is_name(cluster->name))
        complain(self, &(struct json_path){ where, "name", 0 },
            "a name has 1 to %d letters, digits or .-_", NODE_NAME_BYTES - 1);
    if (!cluster->etcd || !cluster->etcd[0])
        complain(self, &(struct json_path){ where, "etcd", 0 },
            "list the URLs of the etcd members");
    if (cluster->node_count < 2)
        complain(self, &(struct json_path){ where, "nodes", 0 },
            "list at least two nodes; three nodes survive the loss of a machine");
    if (!cluster->key_file)
        complain(self, &(struct json_path){ where, "key_file", 0 },
            "missing; name a secret file that is equal on all nodes");
    resolve_file(self->conf, &cluster->key_file);
    resolve_file(self->conf, &cluster->etcd_ca_file);
    resolve_file(self->conf, &cluster->etcd_cert_file);
    resolve_file(self->conf, &cluster->etcd_key_file);
    check_places(self, where);
}

#include "conf/cluster.h"

#include "base/content_hash.h"
#include "base/disk.h"
#include "conf/text/schema.h"

#include <errno.h>
#include <fcntl.h>
#include <zmq.h>

enum { KEY_BYTES_MIN = 32, KEY_BYTES_MAX = 4096 };

unsigned
conf_find_node(const struct conf_cluster *self, const char *name)
{
    for (unsigned node = 0; node < self->node_count; node++)
        if (strcmp(self->nodes[node].name, name) == 0)
            return node;
    return NODES_MAX;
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

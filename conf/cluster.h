#ifndef CONF_CLUSTER_H
#define CONF_CLUSTER_H
/*
 * cluster - the settings of a cluster: the section storage.agfs.knarr.cluster of ov.conf, which is
 * the same on every node. One node, the *leader*, serves clients. The others are *standbys*, which
 * follow it and can take over.
 *
 * A node is "HOST", "HOST:PORT" or "NAME=HOST:PORT". Standbys connect to the leader's port, and
 * commands to the next port.
 */
#include "base/outcome.h"
#include "conf/invitation.h"

#include <stdint.h>

enum { NODES_MAX = 7, NODE_NAME_BYTES = 64, NODE_PORT = 1936, COMMAND_PORT_OFFSET = 1 };

enum node_role { AS_SINGLE, AS_STANDBY, AS_LEADER };

enum { ETCD_WATCHED_MAX = 64 }; /* members of etcd whose failure the status shows */

struct conf_node {
    char *name, *host;
    unsigned port;
    char *endpoint; /* "tcp://HOST:PORT" */
};

/*
 * Return the host at which a node listens: all addresses, or only its loopback address. Any other
 * host may lead to a different address on the node's own machine.
 */
const char *conf_node_listen_host(const struct conf_node *);

struct conf_cluster {
    char *name;                                                     /* NULL: a single server */
    char **etcd;                                                    /* URLs; ends with NULL */
    char *key_file, *etcd_ca_file, *etcd_cert_file, *etcd_key_file; /* absolute; or NULL */
    struct conf_node nodes[NODES_MAX];
    unsigned node_count;

    /* Only in a running server: see conf_take_role(). */
    enum node_role role;
    unsigned own; /* the index of this node in `nodes` */
    /* On a standby: the number of conf.backups, because conf.backup_count is 0 there. */
    size_t idle_backups;
};

/* The CURVE keys of both ends of each connection between nodes, in Z85. */
struct cluster_key {
    char secret[CURVE_TEXT_BYTES], public[CURVE_TEXT_BYTES];
    uint64_t id; /* identifies the key without revealing it; never 0 */
};

struct conf;

unsigned conf_find_node(const struct conf_cluster *, const char *name); /* or NODES_MAX */
/*
 * Find the node of this machine: by `name` unless NULL, else by the node file, else by the host
 * name. The node file lies beside ov.conf, so that a copy of ov.conf is right for every node.
 */
enum outcome conf_find_own_node(const struct conf *, const char *name, unsigned *own,
    struct report *);
char *conf_node_file(const char *file); /* of this ov.conf; the caller frees the path */
/*
 * Return the directory with the invitations for nodes (conf/authorized_keys.h). The caller frees
 * the path.
 */
char *conf_node_invitations(const struct conf *);
/*
 * Adapt the backups to the node's role. A leader gets each other node as a further backup. A
 * standby uses no backup.
 */
void conf_take_role(struct conf *, enum node_role, unsigned own);
enum outcome conf_read_cluster_key(const struct conf_cluster *, struct cluster_key *,
    struct report *);
void conf_cluster_fini(struct conf_cluster *);

/*
 * Visit the settings that must be equal on all nodes. After a failover, the next leader's ov.conf
 * decides what the backups get, who has access, and whether a message is sent. Paths, addresses,
 * limits and the endpoint and credentials of a bucket may differ.
 *
 * Each setting has a name for people, and a digest of its value. So no secret leaves its node. An
 * entry that other nodes may lack, such as a backup, has the digest SETTING_PRESENT.
 */
enum { SETTING_PRESENT = 1 };
typedef void common_setting_visitor(void *context, const char *name, uint64_t digest);
void conf_common_settings(const struct conf *, common_setting_visitor *each, void *context);
/* Return a digest of the public keys in a directory, without invitations. Never 0. */
uint64_t conf_digest_keys(const char *directory);

#endif

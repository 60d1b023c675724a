#ifndef CLI_COMMANDS_CLUSTER_NODES_H
#define CLI_COMMANDS_CLUSTER_NODES_H
/*
 * nodes - sets a cluster up, with one command on each machine. The first machine prints an
 * invitation for each other node: one line of text, which the operator pastes there.
 *
 *     the first machine                        each other machine
 *     cluster init, cluster invite ──a line──▶ cluster join
 *     the leader ◀──────────────────the line's key, once──┤
 *                ───────ov.conf, keys, certificates──────▶ a standby
 *
 *     cluster.c            the options
 *     first_node.c         `cluster init`
 *     invite.c             the invitations
 *     ../recover/join.c    `cluster join`
 *     checks.c             steps that `init` and `join` share
 *
 * An invitation has no lasting secret (conf/invitation.h). No secret passes through etcd, because
 * etcd keeps removed values.
 */
#include "conf/conf.h"

#include <sys/types.h>

#define CLUSTER_SETTING "storage.agfs.knarr.cluster"

/* first_node.c */
struct first_node_options {
    const char **nodes; /* ends with NULL */
    char *config, *directory, *name, *node;
    char *etcd; /* URLs, separated by commas */
    char *etcd_ca, *etcd_cert, *etcd_key;
    int port; /* negative: the default */
};

enum outcome first_node_init(const struct first_node_options *, struct report *);

/* invite.c */
enum outcome invite_check(const struct conf *, struct report *); /* that the nodes can be invited */
/*
 * Print the invitation for the node `guest`, or with NODES_MAX for each other node. `own` is this
 * node. Both are indexes into the nodes of the configuration.
 */
enum outcome invite_print(const struct conf *, unsigned own, unsigned guest, struct report *);
enum outcome invite_command(const struct conf *, const char *name, struct report *);

/* checks.c */
struct cluster;

/*
 * Read the cluster's state from etcd. With `needs_all`, a member of etcd that does not answer
 * causes a refusal, and not only a warning.
 */
enum outcome nodes_check_etcd(const struct conf_cluster *, bool needs_all, struct cluster *,
    struct report *);
/* Check that this machine can listen on the node's ports. */
enum outcome nodes_check_ports(const struct conf_node *, struct report *);
bool nodes_is_local(const char *host); /* an address of this machine; IPv6 may be in brackets */
/* Write the file that tells the server which node it is. */
enum outcome nodes_save_name(const struct conf *, unsigned own, uid_t owner, struct report *);
void nodes_advise_group(const struct conf *);
void nodes_advise_start(const struct conf *);

#endif

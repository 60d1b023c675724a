#ifndef CLI_COMMANDS_CLUSTER_NODES_H
#define CLI_COMMANDS_CLUSTER_NODES_H
/*
 * nodes - the set-up of a cluster, with one command on each machine.
 *
 *     the first machine                        each other machine
 *     cluster init, cluster invite ──a line──▶ cluster join
 *     the leader ◀──────────────────the line's key, once──┤
 *                ───────ov.conf, keys, certificates──────▶ a standby
 *
 *     cluster.c            the options
 *     first_node.c         `cluster init`
 *     invite.c             the lines
 *     ../recover/join.c    `cluster join`
 *     checks.c             steps that `init` and `join` share
 *
 * A line has no lasting secret (conf/invitation.h). No secret passes through etcd, because etcd
 * keeps removed values.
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
/* Print a command for the node `guest`; with NODES_MAX, for each other node. */
enum outcome invite_print(const struct conf *, unsigned own, unsigned guest, struct report *);
enum outcome invite_command(const struct conf *, const char *name, struct report *);

/* checks.c */
struct cluster;

/* Read the keys in etcd. `needs_all`: a silent member is a refusal, and not only a warning. */
enum outcome nodes_check_etcd(const struct conf_cluster *, bool needs_all, struct cluster *,
    struct report *);
enum outcome nodes_check_ports(const struct conf_node *, struct report *);
bool nodes_is_local(const char *host); /* an address of this machine; IPv6 may be in brackets */
enum outcome nodes_save_name(const struct conf *, unsigned own, uid_t owner, struct report *);
void nodes_advise_group(const struct conf *);
void nodes_advise_start(const struct conf *);

#endif

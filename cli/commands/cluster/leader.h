#ifndef CLI_COMMANDS_CLUSTER_LEADER_H
#define CLI_COMMANDS_CLUSTER_LEADER_H
/*
 * leader - `cluster status` and `cluster switch`, which show and change the node that leads a
 * cluster. They ask only etcd, so they work without a leader.
 */
#include "conf/conf.h"

enum outcome cluster_print_status(const struct conf *, bool wants_json, struct report *);

/*
 * Make a node the leader, and print the status. If the cluster has no leader, `name` may be NULL
 * for the node that has every change.
 */
enum outcome cluster_switch(const struct conf *, const char *name, bool accepts_loss,
    bool wants_json, struct report *);

/*
 * Check for doctor that the key is there, and that etcd answers.  After DONE, the report names the
 * leader.
 */
enum outcome cluster_check(const struct conf_cluster *, struct report *);

#endif

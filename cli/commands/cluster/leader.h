#ifndef CLI_COMMANDS_CLUSTER_LEADER_H
#define CLI_COMMANDS_CLUSTER_LEADER_H
/*
 * cluster_command - the operator's commands. They ask only etcd, and so also work without a leader.
 */
#include "conf/conf.h"

/*
 * Run a command, and print the table of nodes.  `words` are none, "switch" NODE, or "promote" and
 * perhaps NODE.
 */
enum outcome cluster_command(const struct conf *, const char **words, bool accepts_loss,
    bool wants_json, struct report *);

/*
 * Check for doctor that the key is there, and that etcd answers.  After DONE, the report names the
 * leader.
 */
enum outcome cluster_check(const struct conf_cluster *, struct report *);

#endif

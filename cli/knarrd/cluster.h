#ifndef CLI_KNARRD_CLUSTER_H
#define CLI_KNARRD_CLUSTER_H
/*
 * cluster - the operator's commands. They ask only etcd, and so also work without a leader.
 */
#include "conf/conf.h"

/* `words` are none, "switch" NODE, or "promote" and perhaps NODE. Ends with the table of nodes. */
enum outcome cluster_command(const struct conf *, const char **words, bool accepts_loss,
    bool wants_json, struct report *);

/* For doctor: DONE if the key is there, and etcd answers. The report then tells of the leader. */
enum outcome cluster_check(const struct conf_cluster *, struct report *);

#endif

/*
 * node - the supervisor's part in a cluster (actors/cluster/cluster.h).
 *
 *     a start ──▶ standby ──elected──▶ stop, exec ──▶ leader ──resigns──▶ stop, exec ──▶ standby
 *
 * A process has one role, so no state of the last role survives. The pid stays. Every node starts
 * as a standby, so only a node that has recovered its journal can be elected.
 */
#include "actors/server/server.h"

#include "actors/cluster/cluster.h"
#include "actors/worker/worker.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/lease.h"
#include "base/system/thread.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#define ELECTED "KNARR_ELECTED" /* in the environment: the fields of the ROLE */

enum { HOST_BYTES = 256 };

/* Find the node of this host. "db1" and "db1.example.com" are the same machine. */
static unsigned
find_host(const struct conf_cluster *cluster, const char *host)
{
    const size_t length = strcspn(host, ".");
    unsigned found = conf_find_node(cluster, host);

    for (unsigned node = 0; node < cluster->node_count && found == NO_NODE; node++)
        if (strcspn(cluster->nodes[node].host, ".") == length &&
            strncasecmp(cluster->nodes[node].host, host, length) == 0)
            found = node;
    return found;
}

enum outcome
node_take_role(struct server *s, const char *name, struct report *report)
{
    const struct conf_cluster *cluster = &s->conf->cluster;
    char host[HOST_BYTES] = "", *elected = getenv(ELECTED);
    unsigned own;

    if (!cluster->name)
        return name ? report_set(report, REFUSED, CAUSE_CONFIG,
                          "--node needs the section storage.agfs.knarr.cluster")
                    : DONE;
    gethostname(host, sizeof host - 1);
    own = name ? conf_find_node(cluster, name) : find_host(cluster, host);
    if (own == NO_NODE)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "'%.200s' is not among the nodes in %.200s; name this node with --node",
            name ? name : host, s->conf->file);
    if (elected) {
        s->node.role.lease = strtoull(elected, &elected, 10);
        s->node.role.forced = strtoull(elected, NULL, 10);
    }
    lease_hold_until(0);
    conf_take_role(s->conf, s->node.role.lease ? AS_LEADER : AS_STANDBY, own);
    strcpy(s->node.name, cluster->nodes[own].name);
    return conf_read_cluster_key(cluster, &s->node.key, report);
}

static void
run_link(void *server)
{
    const struct server *s = server;
    struct report report;

    if (worker_run(&(struct worker_args){ "", s->node.name, s->primary_kind, s->primary,
                       .node_key = &s->node.key, .stop = wakeup_fd(s->node.stop) },
            &report) != DONE)
        LOG(ERROR, "no_link", "reason=%s", log_quote(report.text));
}

enum outcome
node_start(struct server *s, struct report *report)
{
    if (s->conf->cluster.role == AS_STANDBY) {
        s->node.stop = wakeup_new();
        s->node.link = s->node.stop ? thread_start(run_link, s) : NULL;
        if (!s->node.link)
            return report_errno(report, errno, "cannot start the link to the leader");
    }
    if (s->conf->cluster.role == AS_LEADER) {
        s->node.etcd_monitor = actor_start(&etcd_monitor_actor, "etcd_monitor", s->conf, report);
        if (!s->node.etcd_monitor)
            return REFUSED;
    }
    s->node.election = actor_start(&election_actor, "election",
        &(struct election_args){ s->conf, s->node.role.lease, s->node.key.id }, report);
    return s->node.election ? DONE : REFUSED;
}

void
node_stop_link(struct server *s)
{
    if (s->node.link) {
        wakeup_set(s->node.stop);
        thread_join(&s->node.link);
    }
    wakeup_free(&s->node.stop);
}

void
node_pass_role(const struct server *s)
{
    char role[48];

    snprintf(role, sizeof role, "%" PRIu64 " %d", s->node.role.lease, s->node.role.forced);
    setenv(ELECTED, role, 1);
}

/*
 * node - the supervisor's part in a cluster (actors/cluster/cluster.h).
 *
 *     a start ──▶ standby ──elected──▶ stop, exec ──▶ leader ──resigns──▶ stop, exec ──▶ standby
 *
 * A process has one role, so no state of the last role survives. The pid stays. Every node starts
 * as a standby, so only a node that has replayed its journal can be elected.
 */
#include "actors/server/server.h"

#include "actors/cluster/cluster.h"
#include "actors/cluster/etcd.h"
#include "actors/server/places/timed_place.h"
#include "actors/worker/worker.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/lease.h"
#include "base/system/thread.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#define ELECTED "KNARR_ELECTED" /* in the environment: the fields of the ROLE */

enum { ETCD_RETRY_MS = 200, LOG_MS = 60000 };

/*
 * Refuse an empty primary at a node that had files: the node would fill the disk below its mount
 * point. Only etcd remembers such a node. RETRY: etcd does not answer.
 */
static enum outcome
check_disk(const struct conf *conf, unsigned node, struct report *report)
{
    struct cluster cluster;
    enum outcome outcome;
    struct place place;
    struct etcd *etcd;

    if (place_inspect_timed(conf, &conf->primary, PRIMARY_TIMEOUT_MS, &place, report) != DONE ||
        place.marker.id[0] || !place.is_empty)
        return DONE;
    etcd = etcd_new(&conf->cluster);
    outcome = cluster_read(etcd, &conf->cluster, &cluster, report);
    etcd_free(&etcd);
    if (outcome != DONE || !cluster.had_files[node])
        return outcome;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "there is nothing at %.200s, where the node '%s' had files. " ADVICE
        "Is the disk mounted? If the disk is new, run " CMD "knarr backup accept primary" CMD_END
        "; the node then gets all files from the leader",
        conf->primary.place, conf->cluster.nodes[node].name);
}

enum outcome
node_check_disk(const struct conf *conf, struct report *report)
{
    unsigned node;

    return conf_find_own_node(conf, NULL, &node, report) == DONE &&
            check_disk(conf, node, report) == REFUSED
        ? REFUSED
        : DONE;
}

/* Check the disk. An empty node waits for etcd, or for its disk, and creates nothing meanwhile. */
static enum outcome
await_disk(struct server *s, unsigned node, struct report *report)
{
    enum outcome outcome = check_disk(s->conf, node, report);

    for (uint64_t log_ms = 0; outcome == RETRY && !s->is_stopping;) {
        struct envelope *envelope;
        struct report ignored;

        if (clock_ms() >= log_ms) {
            LOG(WARN, "empty_node_waits", "reason=%s", log_quote(report->text));
            log_ms = clock_ms() + LOG_MS;
        }
        server_receive(s, ETCD_RETRY_MS, &envelope, &ignored);
        envelope_close(&envelope);
        outcome = check_disk(s->conf, node, report);
    }
    return outcome;
}

enum outcome
node_take_role(struct server *s, const char *name, struct report *report)
{
    const struct conf_cluster *cluster = &s->conf->cluster;
    char *elected = getenv(ELECTED);
    unsigned own;

    if (!cluster->name)
        return name ? report_set(report, REFUSED, CAUSE_CONFIG,
                          "--node needs the section storage.agfs.knarr.cluster")
                    : DONE;
    if (conf_find_own_node(s->conf, name, &own, report) != DONE ||
        conf_read_cluster_key(cluster, &s->node.key, report) != DONE ||
        (!elected && await_disk(s, own, report) != DONE))
        return REFUSED;
    if (elected) {
        s->node.role.lease = strtoull(elected, &elected, 10);
        s->node.role.forced = strtoull(elected, NULL, 10);
    }
    lease_hold_until(0);
    conf_take_role(s->conf, s->node.role.lease ? AS_LEADER : AS_STANDBY, own);
    strcpy(s->node.name, cluster->nodes[own].name);
    return DONE;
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

char *
node_pass_role(const struct server *s)
{
    return s->node.has_next_role
        ? memory_print(ELECTED "=%" PRIu64 " %d", s->node.role.lease, s->node.role.forced)
        : NULL;
}

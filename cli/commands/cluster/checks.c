#include "cli/commands/cluster/nodes.h"

#include "actors/cluster/cluster.h"
#include "actors/cluster/etcd.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/url.h"
#include "base/system/listener.h"
#include "cli/output/text.h"
#include "cli/setup/install.h"
#include "conf/invitation.h"
#include "conf/service.h"

#include <poll.h>
#include <unistd.h>

enum { MEMBER_MS = 3000, POLL_MS = 100 }; /* outlasts an election among the members */

static bool
answers(struct etcd *etcd, size_t member, struct report *report)
{
    const uint64_t end_ms = clock_ms() + MEMBER_MS;

    while (!etcd_member_answers(etcd, member, report)) {
        if (clock_ms() >= end_ms)
            return false;
        poll(NULL, 0, POLL_MS);
    }
    return true;
}

enum outcome
nodes_check_etcd(const struct conf_cluster *conf, bool needs_all, struct cluster *cluster,
    struct report *report)
{
    struct etcd *etcd = etcd_new(conf);
    enum outcome outcome = REFUSED;

    for (size_t member = 0; conf->etcd[member]; member++) {
        if (answers(etcd, member, report)) {
            outcome = outcome == DONE ? DONE : cluster_read(etcd, conf, cluster, report);
        } else if (needs_all) {
            outcome = REFUSED;
            break;
        } else {
            text_line(stderr, "warning: the etcd member %s does not answer",
                url_public(conf->etcd[member]).text);
        }
    }
    etcd_free(&etcd);
    return outcome;
}

static bool
can_listen(const char *host, unsigned port, struct report *report)
{
    const int listener = listener_open(host, port, report);

    if (listener >= 0)
        close(listener);
    return listener >= 0;
}

bool
nodes_is_local(const char *host)
{
    struct report ignored;

    return can_listen(host, 0, &ignored);
}

/* A foreign address is only a warning, because a router may translate the address. */
enum outcome
nodes_check_ports(const struct conf_node *node, struct report *report)
{
    const char *host = conf_node_listen_host(node);

    if (!nodes_is_local(node->host))
        text_line(stderr,
            "warning: %s is not an address of this machine, but the other nodes will look for '%s' "
            "there",
            node->host, node->name);
    return can_listen(host, node->port, report) &&
            can_listen(host, node->port + COMMAND_PORT_OFFSET, report)
        ? DONE
        : REFUSED;
}

enum outcome
nodes_save_name(const struct conf *conf, unsigned own, uid_t owner, struct report *report)
{
    char *file = conf_node_file(conf->file);
    char *line = memory_print("%s\n", conf->cluster.nodes[own].name);
    enum outcome outcome;

    unlink(file); /* of an earlier attempt */
    outcome = invitation_save(file, line, 0644, owner, report);
    free(line);
    free(file);
    return outcome;
}

/* The members of the service's group have used the server without a key so far. */
void
nodes_advise_group(const struct conf *conf)
{
    if (install_is_service(conf->file))
        text_line(stderr,
            "Without sudo, commands work only while this node leads. To give the group knarr all "
            "rights on the cluster: sudo chmod g+r %s",
            shell_word(conf->cluster.key_file).text);
}

void
nodes_advise_start(const struct conf *conf)
{
    if (install_is_service(conf->file) && !service_is_packaged(conf->file))
        text_line(stderr, "Start the server: runuser -u knarr -- knarrd --config " SERVICE_CONF);
    else
        text_advice(stderr, "Start the server" HOW_TO_START);
}

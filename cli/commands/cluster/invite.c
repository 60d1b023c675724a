/*
 * invite - prints the commands for new machines. Standard output has only these commands, for
 * scripts.
 */
#include "cli/commands/cluster/nodes.h"

#include "actors/cluster/cluster.h"
#include "actors/runtime/curve.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/output/text.h"
#include "cli/setup/draft.h"
#include "cli/setup/install.h"
#include "conf/invitation.h"

enum { VALID_S = 15 * 60 };

#define REFUSE(...) report_set(report, REFUSED, CAUSE_CONFIG, __VA_ARGS__)

enum outcome
invite_check(const struct conf *conf, struct report *report)
{
    char *directory = conf_node_invitations(conf);
    const bool is_too_long = strlen(directory) > INVITATIONS_BYTES_MAX;

    free(directory);
    if (is_too_long)
        return REFUSE("the path of the workspace is too long for invitations; use a symbolic link");
    for (unsigned node = 0; node < conf->cluster.node_count; node++)
        if (!invitation_allows_name(conf->cluster.nodes[node].name))
            return REFUSE("'%s' cannot be invited; write NAME=HOST with another name",
                conf->cluster.nodes[node].name);
    return DONE;
}

/* Print the command. An unusual workspace is probably a large disk, which each node needs. */
static void
print_command(const struct conf *conf, const struct invitation *invitation)
{
    const bool is_service = install_is_service(conf->file);
    char *usual = places_absolute(is_service ? SERVICE_WORKSPACE : USER_WORKSPACE);
    char *line = invitation_print(invitation);
    const bool is_usual = usual && strcmp(usual, conf->workspace) == 0;

    printf("%sknarr cluster join %s%s%s\n", is_service ? "sudo " : "", shell_word(line).text,
        is_usual ? "" : " --dir ", is_usual ? "" : shell_word(conf->workspace).text);
    fflush(stdout);
    free(usual);
    free(line);
}

enum outcome
invite_print(const struct conf *conf, unsigned own, unsigned guest, struct report *report)
{
    const struct conf_node *nodes = conf->cluster.nodes;
    const uint64_t expires_s = clock_wall_ns() / 1000000000 + VALID_S;
    char *directory = conf_node_invitations(conf), until[TEXT_FIELD_BYTES];
    const uid_t owner = install_owner(conf);
    struct invitation invitation = {};
    struct cluster_key key;
    enum outcome outcome = conf_read_cluster_key(&conf->cluster, &key, report);

    if (outcome == DONE)
        outcome = invitation_make_directory(view_of(directory), owner, report);
    for (unsigned node = 0; node < conf->cluster.node_count && outcome == DONE; node++) {
        if (node == own || (guest != NODES_MAX && node != guest))
            continue;
        snprintf(invitation.backup, sizeof invitation.backup, "%s", nodes[node].name);
        snprintf(invitation.addresses, sizeof invitation.addresses, "%s:%u", nodes[own].host,
            nodes[own].port);
        zmq_z85_decode(invitation.server_key, key.public);
        outcome = invitation_issue(&invitation, directory, expires_s, owner, report);
        if (outcome == DONE) {
            text_line(stderr, "On %s:", nodes[node].host);
            print_command(conf, &invitation);
        }
    }
    if (outcome == DONE)
        text_line(stderr,
            "Keep each line secret: the first machine that uses it gets all keys. A line works "
            "once, until %s.",
            text_time(expires_s * 1000000000, until));
    free(directory);
    return outcome;
}

enum outcome
invite_command(const struct conf *conf, const char *name, struct report *report)
{
    const unsigned guest = conf_find_node(&conf->cluster, name);
    struct cluster cluster;
    unsigned own;

    if (!conf->cluster.name)
        return REFUSE("%.200s is for a single server; see " CMD "knarr cluster init --help" CMD_END,
            conf->file);
    if (places_has_other_owner(conf->workspace))
        return REFUSE("%.200s belongs to the server's user. Run the command with sudo",
            conf->workspace);
    if (guest == NO_NODE)
        return REFUSE("'%.100s' is not among the nodes in %.200s. First add the node on all nodes",
            name, conf->file);
    if (invite_check(conf, report) != DONE ||
        conf_find_own_node(conf, NULL, &own, report) != DONE ||
        nodes_check_etcd(&conf->cluster, false, &cluster, report) != DONE)
        return REFUSED;
    if (cluster.leader == NO_NODE)
        return REFUSE("only a leader can invite, and the cluster has no leader. See " CMD
                      "knarr cluster status" CMD_END);
    if (cluster.leader != own)
        return REFUSE("run this command on the leader, '%s'",
            conf->cluster.nodes[cluster.leader].name);
    if (cluster.nodes[guest].is_running)
        return REFUSE("'%s' is running. To replace its machine, stop that node first", name);
    return invite_print(conf, own, guest, report);
}

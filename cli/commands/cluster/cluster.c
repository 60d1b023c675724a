/* cluster - the arguments and options of the commands for a cluster. */

#include "base/health/remedy.h"
#include "base/log.h"
#include "cli/commands/cluster/leader.h"
#include "cli/commands/cluster/nodes.h"
#include "cli/commands/commands.h"
#include "cli/commands/recover/recover.h"
#include "cli/line/options.h"
#include "cli/setup/admin.h"
#include "cli/setup/draft.h"
#include "cli/setup/prompt.h"

#include <czmq.h>

static struct first_node_options given = { .port = -1 };
static int accepts_loss;

static void
prepare_process(void)
{
    log_setup(LEVEL_ERROR, false);
    zsys_handler_set(NULL); /* stop czmq from catching Ctrl-C */
    umask(022);             /* the service must pass through new directories */
}

static enum exit_code
end(enum outcome outcome, struct report *report)
{
    const enum exit_code code = admin_end(outcome, report);

    return code != EXIT_DONE && report->cause == CAUSE_INVALID_ARGUMENT ? EXIT_USAGE : code;
}

enum exit_code
run_cluster_init(struct call *call)
{
    struct report report;

    if (!given.etcd || call->count == 0)
        return call_usage(call,
            "name the nodes and etcd, as in: " CMD
            "knarr cluster init a b c --etcd http://a:2379,http://b:2379,http://c:2379" CMD_END);
    if (!given.etcd_cert != !given.etcd_key)
        return call_usage(call, "--etcd-cert and --etcd-key need each other");
    if ((given.etcd_ca || given.etcd_cert) && strstr(given.etcd, "http://"))
        return call_usage(call, "with files for TLS, the URLs of etcd begin with https://");
    given.nodes = call->arguments;
    given.config = options.config;
    prepare_process();
    return end(first_node_init(&given, &report), &report);
}

enum exit_code
run_cluster_join(struct call *call)
{
    struct invitation invitation;
    struct report report;
    char *answer = NULL;
    bool is_line;

    if (strcmp(call->arguments[0], "-") == 0)
        prompt_secret("The line (not shown)", &answer);
    is_line = invitation_parse(&invitation, answer ? answer : call->arguments[0]);
    free(answer);
    if (!is_line)
        return call_usage(call,
            "the line is damaged. Copy the whole word that begins with knarr1:");
    prepare_process();
    return end(recover_as_node(&invitation, options.config, given.directory, given.port, &report),
        &report);
}

enum exit_code
run_cluster_invite(struct call *call)
{
    struct conf *conf = call_conf(true);
    struct report report;
    enum exit_code code = EXIT_USAGE;

    prepare_process();
    if (conf)
        code = end(invite_command(conf, call->arguments[0], &report), &report);
    conf_free(&conf);
    return code;
}

static enum outcome
print_status(struct conf *conf, const struct call *call, struct report *report)
{
    (void) call;
    return cluster_print_status(conf, options.json, report);
}

enum exit_code
run_cluster_status(struct call *call)
{
    return admin_run(call, AS_ANYBODY, print_status);
}

static enum outcome
switch_leader(struct conf *conf, const struct call *call, struct report *report)
{
    return cluster_switch(conf, call->arguments[0], accepts_loss, options.json, report);
}

enum exit_code
run_cluster_switch(struct call *call)
{
    return admin_run(call, AS_ANYBODY, switch_leader);
}

const struct poptOption cluster_switch_options[] = {
    { "accept-loss", 0, POPT_ARG_NONE, &accepts_loss, 0,
        "let the node lead even if it lacks the latest changes, which are then lost", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

const struct poptOption cluster_join_options[] = {
    { "dir", 0, POPT_ARG_STRING, &given.directory, 0,
        "a new or empty directory for this node's files (default: " USER_WORKSPACE
        ", or that of the service)",
        "DIR" },
    { "port", 0, POPT_ARG_INT, &given.port, 0, "the HTTP port, if ov.conf is new", "PORT" },
    POPT_TABLEEND,
};

const struct poptOption cluster_init_options[] = {
    { "etcd", 0, POPT_ARG_STRING, &given.etcd, 0, "the members of etcd, separated by commas",
        "URLS" },
    { "etcd-ca", 0, POPT_ARG_STRING, &given.etcd_ca, 0,
        "the CA certificate of etcd; the other nodes get a copy", "FILE" },
    { "etcd-cert", 0, POPT_ARG_STRING, &given.etcd_cert, 0,
        "a client certificate for etcd; the other nodes get a copy", "FILE" },
    { "etcd-key", 0, POPT_ARG_STRING, &given.etcd_key, 0, "the key of that certificate", "FILE" },
    { "name", 0, POPT_ARG_STRING, &given.name, 0, "the cluster's name in etcd (default: knarr)",
        "CLUSTER" },
    { "node", 0, POPT_ARG_STRING, &given.node, 0,
        "which of the nodes this machine is (default: its host name)", "NODE" },
    INCLUDE_OPTIONS(cluster_join_options),
    POPT_TABLEEND,
};

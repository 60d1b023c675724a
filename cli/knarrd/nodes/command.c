#include "cli/knarrd/nodes/nodes.h"

#include "base/log.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/help.h"
#include "cli/knarrd/init/draft.h"
#include "cli/knarrd/prompt.h"
#include "cli/knarrd/recover/recover.h"
#include "conf/service.h"

#include <czmq.h>

static struct first_node_options given = { .port = -1 };

/* A mistake in the arguments, which ends with EXIT_USAGE. */
#define MISTAKE(...) report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, __VA_ARGS__)

static enum outcome
run_init(const char **words, struct report *report)
{
    if (!given.etcd || !words[0])
        return MISTAKE("name the nodes and etcd, as in: knarr cluster init a b c --etcd "
                       "http://a:2379,http://b:2379,http://c:2379");
    if (!given.etcd_cert != !given.etcd_key)
        return MISTAKE("--etcd-cert and --etcd-key need each other");
    if ((given.etcd_ca || given.etcd_cert) && strstr(given.etcd, "http://"))
        return MISTAKE("with files for TLS, the URLs of etcd begin with https://");
    given.nodes = words;
    return first_node_init(&given, report);
}

static enum outcome
run_join(const char **words, struct report *report)
{
    struct invitation invitation;
    char *answer = NULL;
    bool is_line;

    if (!words[0] || words[1])
        return MISTAKE("give the line that knarr cluster init or invite has printed; - asks for "
                       "the line");
    if (strcmp(words[0], "-") == 0)
        prompt_secret("The line (not shown)", &answer);
    is_line = invitation_parse(&invitation, answer ? answer : words[0]);
    free(answer);
    if (!is_line)
        return MISTAKE("the line is damaged. Copy the whole word that begins with knarr1:");
    return recover_as_node(&invitation, given.config, given.directory, given.port, report);
}

static enum outcome
run_invite(const char **words, struct report *report)
{
    struct conf_problems problems;
    struct conf *conf;
    enum outcome outcome;

    if (!words[0] || words[1])
        return MISTAKE("name one node");
    if (conf_load(&conf, given.config, &problems) == DONE) {
        service_set_reader(FOR_CALLER, conf->file, conf->workspace);
        outcome = invite_command(conf, words[0], report);
    } else {
        conf_problems_print(&problems);
        outcome = MISTAKE("the configuration cannot be used");
    }
    conf_problems_free(&problems);
    conf_free(&conf);
    return outcome;
}

/* Each command takes the options from a row to the end. */
enum { INIT_ROW = 0, JOIN_ROW = 6, INVITE_ROW = 8 };

static const struct poptOption table[] = {
    [INIT_ROW] = { "etcd", 0, POPT_ARG_STRING, &given.etcd, 0,
        "the members of etcd, separated by commas", "URLS" },
    { "etcd-ca", 0, POPT_ARG_STRING, &given.etcd_ca, 0,
        "the certificate of etcd's authority; the nodes get a copy", "FILE" },
    { "etcd-cert", 0, POPT_ARG_STRING, &given.etcd_cert, 0,
        "a client's certificate for etcd; the nodes get a copy", "FILE" },
    { "etcd-key", 0, POPT_ARG_STRING, &given.etcd_key, 0, "the key of that certificate", "FILE" },
    { "name", 0, POPT_ARG_STRING, &given.name, 0, "of the cluster in etcd; default: knarr",
        "NAME" },
    { "node", 0, POPT_ARG_STRING, &given.node, 0,
        "this machine among the nodes; default: the host name", "NAME" },
    [JOIN_ROW] = { "dir", 0, POPT_ARG_STRING, &given.directory, 0,
        "the new or empty workspace; default: " USER_WORKSPACE ", or that of the service", "DIR" },
    { "port", 0, POPT_ARG_INT, &given.port, 0, "of HTTP, in a new ov.conf", "PORT" },
    [INVITE_ROW] = { "config", 'c', POPT_ARG_STRING, &given.config, 0, "the configuration file",
        "FILE" },
    POPT_TABLEEND,
};

static const struct verb {
    const char *name;
    enum outcome (*run)(const char **words, struct report *);
    const struct poptOption *options;
} verbs[] = {
    { "init", run_init, table + INIT_ROW },
    { "join", run_join, table + JOIN_ROW },
    { "invite", run_invite, table + INVITE_ROW },
};

static const struct verb *
find_verb(int argc, const char **argv)
{
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs && argc > 1; i++)
        if (strcmp(argv[0], "cluster") == 0 && strcmp(argv[1], verbs[i].name) == 0)
            return &verbs[i];
    return NULL;
}

bool
nodes_has_command(int argc, const char **argv)
{
    return find_verb(argc, argv) != NULL;
}

static enum outcome
check_options(struct report *report)
{
    for (const struct poptOption *row = table; row->longName; row++)
        if (row->argInfo == POPT_ARG_STRING && *(char **) row->arg && !**(char **) row->arg)
            return MISTAKE("the value of --%s is empty", row->longName);
    return given.port > UINT16_MAX ? MISTAKE("--port is at most 65535") : DONE;
}

static int
run(void *arg, const char **words)
{
    const struct verb *verb = arg;
    struct report report;

    log_setup(LEVEL_ERROR, false);
    zsys_handler_set(NULL); /* stop czmq from catching Ctrl-C */
    umask(022);             /* the service must pass through new directories */
    if (check_options(&report) == DONE && verb->run(words, &report) == DONE)
        return EXIT_DONE;
    fflush(stdout);
    text_advice(stderr, "knarr cluster %s: %s", verb->name, report.text);
    return report.cause == CAUSE_INVALID_ARGUMENT ? EXIT_USAGE : EXIT_FAILED;
}

int
nodes_command(int argc, const char **argv)
{
    struct verb verb = *find_verb(argc, argv);
    const int status = help_run(verb.options, argc - 1, argv + 1, run, &verb);

    for (const struct poptOption *row = table; row->longName; row++)
        if (row->argInfo == POPT_ARG_STRING)
            free(*(char **) row->arg);
    return status;
}

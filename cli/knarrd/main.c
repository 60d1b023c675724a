/*
 * knarrd - the server, also called openviking-server.
 *
 *     knarrd [--config FILE] [--node NAME]    serve, in the foreground
 *     knarrd doctor                           `knarr doctor`, as OpenViking's guide types it
 *
 * Started under the name "knarr", this program is the command line: see cli/table.h.
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "actors/server/serve.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/system/heap.h"
#include "base/system/program.h"
#include "cli/commands/openviking/state.h"
#include "cli/knarrd/notify/notifier.h"
#include "cli/line/line.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "client/result.h"
#include "conf/service.h"
#include "conf/text/guess.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct {
    char *config, *node;
    int wants_help, wants_version;
    int private_for;            /* the pid of `knarr key encrypt`, whose private server this is */
    int notify_for, is_standby; /* the pid of the server whose notifier this is */
} given;

static const struct poptOption table[] = {
    { "config", 'c', POPT_ARG_STRING, &given.config, 0, "the configuration file", "FILE" },
    { "node", 0, POPT_ARG_STRING, &given.node, 0,
        "which node of a cluster this is (default: as set up, or the host name)", "NAME" },
    { "version", 0, POPT_ARG_NONE, &given.wants_version, 0, "print the version", NULL },
    { "help", 'h', POPT_ARG_NONE, &given.wants_help, 0, "print this help", NULL },
    { "private-for", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &given.private_for, 0, NULL, NULL },
    { "notify-for", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &given.notify_for, 0, NULL, NULL },
    { "standby", 0, POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &given.is_standby, 0, NULL, NULL },
    POPT_TABLEEND,
};

/* Serve only the command that started us, and end with it. */
static enum outcome
serve_privately(struct conf **conf, struct report *report)
{
    if (owner_become(*conf, true, report) != DONE)
        return REFUSED;
    if (!program_end_with(given.private_for, SIGTERM) || dup2(PROGRAM_SOCKET, STDOUT_FILENO) < 0)
        return report_set(report, REFUSED, CAUSE_CONFIG, "only knarr starts a private server");
    log_setup(LEVEL_WARN, (*conf)->log_json);
    return serve(conf, (struct serve_options){ given.config, .is_private = true }, report);
}

static enum outcome
run_configured(struct conf **conf, struct report *report)
{
    /* The messages of a notifier go to notify_url, and those of a service to a log. */
    const bool is_unattended = given.notify_for || (!given.private_for && !isatty(STDERR_FILENO));
    pid_t helper;

    heap_share();
    service_set_reader(is_unattended ? FOR_OPERATOR : FOR_CALLER, (*conf)->file,
        (*conf)->workspace);
    log_setup((enum log_level)(*conf)->log_level, (*conf)->log_json);
    if (given.notify_for)
        return notifier_run(*conf, given.notify_for, given.is_standby, report);
    if (given.private_for)
        return serve_privately(conf, report);
    helper = state_start_saving(*conf); /* forks, so before any thread */
    heap_trim_after_loads();
    return serve(conf, (struct serve_options){ given.config, given.node, .helper = helper },
        report);
}

static enum exit_code
run_server(void)
{
    enum exit_code code;
    struct conf *conf = admin_load(given.config, !given.notify_for, &code);
    struct report report;

    line_warn_of_server_alias(conf);
    if (conf)
        code = admin_end(run_configured(&conf, &report), &report);
    conf_free(&conf);
    return code;
}

static enum exit_code
refuse_option(poptContext context, int problem)
{
    const char *word = poptBadOption(context, 0);
    struct guess guess = guess_begin(word + strspn(word, "-"));

    for (const struct poptOption *row = table; row->descrip; row++)
        guess_try(&guess, row->longName);
    fprintf(stderr, "knarrd: %s: %s", word, poptStrerror(problem));
    if (guess.best && problem == POPT_ERROR_BADOPT)
        fprintf(stderr, "; did you mean '--%s'?", guess.best);
    fputc('\n', stderr);
    return EXIT_USAGE;
}

static enum exit_code
run(poptContext context, const struct command *command)
{
    const int problem = poptGetNextOpt(context);

    if (command || poptPeekArg(context)) {
        fprintf(stderr,
            "knarrd: this program only runs the server. For commands, see knarr %s%s--help\n",
            command ? command->name : "", command ? " " : "");
        return EXIT_USAGE;
    }
    if (problem < -1)
        return refuse_option(context, problem);
    if (given.wants_help) {
        puts("Run knarr's server in the foreground. For all commands, see knarr --help.\n");
        poptPrintHelp(context, stdout, 0);
    } else if (given.wants_version) {
        puts("knarrd " KNARR_VERSION);
    } else {
        return run_server();
    }
    return EXIT_DONE;
}

int
main(int argc, const char **argv)
{
    const struct command *command = line_find(argc, argv);
    poptContext context;
    enum exit_code code;

    session_program.is_own = result_keeps_marks = true;
    fault_install();
    program_raise_descriptor_limit();
    if (line_is_called(argv, "knarr") || line_is_called(argv, "openviking") ||
        (command && strcmp(command->name, "doctor") == 0))
        return line_run(argc, argv);
    admin_program = "knarrd";
    context = poptGetContext(NULL, argc, argv, table, 0);
    code = run(context, command);
    poptFreeContext(context);
    free(given.config);
    free(given.node);
    return (int) code;
}

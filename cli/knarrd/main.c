/*
 * knarrd - the server, also called openviking-server.
 *
 *     knarrd [--config FILE]                    serve, in the foreground
 *     knarrd init [OPTION...]                   write a first configuration
 *     knarrd doctor [--config FILE] [--json]    check the installation, change nothing
 *     knarrd plan NEW.conf [--json]             show the effect of another configuration
 *     knarrd restore [NAME] [--whole]           bring the files of all backups back
 *     knarrd restore --from PLACE            the same on a new machine, with the settings
 *     knarrd promote NAME [WORKER.conf]         the same, in place of a lost server
 *     knarrd drill [NAME] [--all]               verify that a restore would work
 *     knarrd cluster [switch|promote NODE]      show the nodes, or choose the leader
 *     knarrd cluster init | invite | join       set a cluster up
 *     knarrd export                             prepare the workspace for OpenViking
 *     knarrd notify test                        send a test message to notify_url
 *     knarrd key init | rotate                  create a root key
 *     knarrd accept NAME|primary [--force]      use the current content of a place
 *     knarrd backup rename OLD NEW              give a backup another name
 *     knarrd backup accept NAME [--force]       the same as accept
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "actors/server/keyring.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/workers.h"
#include "actors/server/places/workspace.h"
#include "actors/server/serve.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/names/moment.h"
#include "base/names/utf8.h"
#include "base/system/program.h"
#include "cli/knarr/output/restored.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/cluster_command.h"
#include "cli/knarrd/doctor/doctor.h"
#include "cli/knarrd/help.h"
#include "cli/knarrd/init/draft.h"
#include "cli/knarrd/init/init.h"
#include "cli/knarrd/nodes/nodes.h"
#include "cli/knarrd/notify/notifier.h"
#include "cli/knarrd/openviking/export.h"
#include "cli/knarrd/openviking/state.h"
#include "cli/knarrd/owner.h"
#include "cli/knarrd/plan_preview.h"
#include "cli/knarrd/promote.h"
#include "cli/knarrd/recover/recover.h"
#include "conf/key_copy.h"
#include "conf/places.h"
#include "conf/service.h"
#include "conf/text/guess.h"

#include <limits.h>
#include <popt.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

enum { SHOW_USAGE = -1 }; /* of a command: print the usage, and end with EXIT_USAGE */

struct options {
    char *config, *node;
    int wants_help;
    int wants_version, wants_json, is_forced, accepts_loss;
    int is_whole, takes_unlisted, reads_all; /* of `restore` and `drill` */
    char *at, *path;                         /* of `restore` */
    int overwrites, is_unverified, pauses_others;
    char *key; /* of `drill` */
};

/* One run of a command. */
struct run {
    const struct options *options;
    struct conf *conf;
    const char **arguments;              /* after the name of the command; ends with NULL */
    const struct conf_backend *promoted; /* by `promote` */
    uint64_t at_ns;                      /* of --at; or 0 */
    uint64_t key_copy;                   /* the id of --key; or 0 */
    struct report report;
};

static int
finish(enum outcome outcome, struct report *report)
{
    if (outcome == DONE)
        return EXIT_DONE;
    utf8_make_printable(report->text); /* may quote a backup's marker, manifest or kit */
    text_advice(stderr, "%sknarrd: %s", log_priority(LEVEL_ERROR), report->text);
    return EXIT_FAILED;
}

/* Load the configuration, and fetch its keys if needed.  Return an exit status. */
static int
load(const char *named, struct conf **conf, bool needs_keys)
{
    struct conf_problems problems = { 0 };
    enum outcome outcome = conf_load(conf, named, &problems);
    struct report report;

    conf_problems_print(&problems);
    conf_problems_free(&problems);
    if (outcome != DONE)
        return EXIT_USAGE;
    return needs_keys ? finish(keyring_fetch(*conf, &report), &report) : EXIT_DONE;
}

static int
do_serve(struct run *run)
{
    const struct serve_options options = { run->options->config, run->options->node,
        .helper = state_start_saving(run->conf) };

    return finish(serve(&run->conf, options, &run->report), &run->report);
}

/* Run `key serve PID`: the private server of `knarr encrypt`, which ends with that process. */
static int
do_key_serve(struct run *run)
{
    const struct serve_options options = { run->options->config, .is_private = true };

    if (owner_become(run->conf, true, &run->report) != DONE)
        return finish(REFUSED, &run->report);
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != strtol(run->arguments[0], NULL, 10) ||
        dup2(PROGRAM_SOCKET, STDOUT_FILENO) < 0)
        return SHOW_USAGE;
    log_setup(LEVEL_WARN, run->conf->log_json);
    return finish(serve(&run->conf, options, &run->report), &run->report);
}

/*
 * Accept the present content of a place.  Works only without a server; `knarr accept` asks a
 * running server.
 */
static int
do_accept(struct run *run)
{
    const char *name = run->arguments[0];
    const bool is_primary = strcmp(name, "primary") == 0;
    struct workspace workspace = { .lock = -1, .primary = -1 };
    struct workers workers = { NULL, NULL };
    struct bucket_lease *lease = NULL;
    enum outcome outcome = workspace_open(&workspace, run->conf, &run->report);

    if (outcome == DONE && is_primary)
        outcome = bucket_lease_force(&lease, run->conf, &run->report);
    if (outcome == DONE && is_primary)
        outcome = primary_accept(run->conf, &workspace, &run->report);
    if (outcome == DONE && !is_primary)
        outcome = workers_open_and_wait(&workers, run->conf, false, &run->report);
    if (outcome == DONE && !is_primary)
        outcome = identity_accept(run->conf, workspace.directory, name, run->options->is_forced,
            &run->report);
    bucket_lease_free(&lease);
    workers_close(&workers);
    workspace_close(&workspace);
    if (outcome == DONE)
        text_advice(stdout, "Accepted '%s'. Now start the server", name);
    return finish(outcome, &run->report);
}

static int
do_rename(struct run *run)
{
    struct workspace workspace = { .lock = -1, .primary = -1 };
    enum outcome outcome = workspace_open(&workspace, run->conf, &run->report);

    if (outcome == DONE)
        outcome = identity_rename(run->conf, workspace.directory, run->arguments[0],
            run->arguments[1], &run->report);
    workspace_close(&workspace);
    return finish(outcome, &run->report);
}

/* Run `backup check NAME [forced]`. */
static int
do_check(struct run *run)
{
    draft_check_backup(run->conf, run->arguments[0], run->arguments[1] != NULL);
}

static int
do_key_init(struct run *run)
{
    return finish(keyring_init(run->conf, &run->report), &run->report);
}

static int
do_key_rotate(struct run *run)
{
    return finish(keyring_rotate(run->conf, &run->report), &run->report);
}

static int
do_plan(struct run *run)
{
    struct conf *next = NULL;
    struct plan_preview preview;
    int status = load(run->arguments[0], &next, true);

    if (status == EXIT_DONE) {
        status = finish(plan_preview_make(&preview, run->conf, next, &run->report), &run->report);
        if (status == EXIT_DONE)
            (run->options->wants_json ? plan_preview_print_json : plan_preview_print)(&preview);
        plan_preview_fini(&preview);
    }
    conf_free(&next);
    return status;
}

/* Restore into the workspace; or drill, if `workspace` is NULL. */
static int
restore_or_drill(struct run *run, const char *workspace)
{
    struct restored restored = { workspace, .wants_json = run->options->wants_json };
    struct restore_options restore_options = { .backup = run->arguments[0] ? run->arguments[0] : "",
        .is_drill = !workspace,
        .reads_all = run->options->reads_all,
        .key_copy = run->key_copy,
        .is_recovery = run->options->pauses_others,
        .is_whole = run->options->is_whole,
        .takes_unlisted = run->options->takes_unlisted,
        .at_ns = run->at_ns,
        .path = run->options->path,
        .overwrites = run->options->overwrites,
        .promoted = run->promoted,
        .show = restored_show,
        .context = &restored };
    enum outcome outcome = owner_become(run->conf, workspace != NULL, &run->report);
    int status;

    log_setup(LEVEL_ERROR, run->conf->log_json);
    if (outcome == DONE)
        outcome = serve_restore(run->conf, &restore_options, &run->report);
    progress_end(&restored.progress);
    if (outcome == DONE && workspace && geteuid() == 0)
        fputs("The restored files belong to root. If the server has another user, give that user "
              "the workspace and the backups with chown -R.\n",
            stderr);
    if (outcome == DONE && !restored.is_ok)
        outcome = report_set(&run->report, REFUSED, CAUSE_NOT_FOUND, "%s",
            workspace ? "the server can start, but files may be missing or old"
                      : restored_failure(&restored));
    status = finish(outcome, &run->report);
    if (outcome != DONE && run->report.cause == CAUSE_PERMISSION_DENIED && geteuid() != 0)
        fputs("Run the command with sudo, or as the user of the server.\n", stderr);
    if (restore_options.has_hung) {
        fflush(NULL);
        _exit(status);
    }
    return status;
}

static void
on_interrupt(int number)
{
    static const char text[] = "\nInterrupted: the same command goes on from here.\n";

    _exit(write(STDERR_FILENO, text, sizeof text - 1) < 0 ? EXIT_FAILED : 128 + number);
}

/* Check the options of a restore, and read the time. */
static bool
take_restore_options(struct run *run)
{
    const struct options *options = run->options;
    const uint64_t now_ns = clock_wall_ns();

    if (options->takes_unlisted && (options->is_whole || options->at))
        return false;
    if (options->key || (options->pauses_others && !run->arguments[0]))
        return false;
    if (!options->at)
        return !options->path && !options->overwrites;
    if (options->path && path_flaw(view_of(options->path)))
        return false;
    return moment_parse_at(options->at, now_ns, &run->at_ns);
}

static int
do_restore(struct run *run)
{
    if (!take_restore_options(run))
        return SHOW_USAGE;
    run->conf->allows_plain |= run->options->is_unverified;
    signal(SIGINT, on_interrupt);
    signal(SIGTERM, on_interrupt);
    return restore_or_drill(run, run->conf->workspace);
}

static int
do_promote(struct run *run)
{
    if (!take_restore_options(run))
        return SHOW_USAGE;
    if (promote_prepare(&run->conf, run->arguments[0], run->arguments[1], &run->report) != DONE)
        return finish(REFUSED, &run->report);
    run->promoted = place_find_backup(run->conf, run->arguments[0], &run->report);
    return do_restore(run);
}

static int
do_drill(struct run *run)
{
    const struct options *options = run->options;

    if (options->is_whole || options->takes_unlisted || options->at || options->pauses_others ||
        options->is_unverified)
        return SHOW_USAGE;
    if (options->key &&
        key_copy_read(run->conf, options->key, &run->key_copy, &run->report) != DONE)
        return finish(REFUSED, &run->report);
    return restore_or_drill(run, NULL);
}

static int
do_cluster(struct run *run)
{
    const char **words = run->arguments;

    if (words[0] && strcmp(words[0], "promote") != 0 &&
        (strcmp(words[0], "switch") != 0 || !words[1]))
        return SHOW_USAGE;
    return finish(cluster_command(run->conf, words, run->options->accepts_loss,
                      run->options->wants_json, &run->report),
        &run->report);
}

static int
do_notify_test(struct run *run)
{
    return finish(notifier_test(run->conf, &run->report), &run->report);
}

/* Run `notify run PID [standby]`, which only the server uses. */
static int
do_notify_run(struct run *run)
{
    const pid_t server = (pid_t) strtol(run->arguments[0], NULL, 10);

    return finish(notifier_run(run->conf, server, run->arguments[1] != NULL, &run->report),
        &run->report);
}

static int
do_export(struct run *run)
{
    if (run->options->wants_json || run->options->is_forced)
        return SHOW_USAGE;
    return finish(export_workspace(run->conf, &run->report), &run->report);
}

/* Run doctor, which reads the configuration itself, to report the mistakes there. */
static int
do_doctor(struct run *run)
{
    if (run->arguments[0]) {
        fprintf(stderr, "knarrd: doctor takes no '%s'; see knarrd --help\n", run->arguments[0]);
        return EXIT_USAGE;
    }
    return doctor_run(run->options->config, run->options->wants_json) ? EXIT_DONE : EXIT_FAILED;
}

static const char backup_usage[] = "rename OLD NEW | backup accept NAME [--force]";
static const char key_usage[] = "init | rotate";

/* The user that a command needs. */
enum user {
    ANYBODY,
    OWNER_OR_ROOT,
    OWNER, /* root becomes the server's user, because the command makes files */
};

/* The rows of a word are neighbours. The first row is for no word. */
static const struct command {
    const char *word, *verb; /* `verb` NULL: the name has a single word */
    int least, most;         /* arguments */
    int (*run)(struct run *);
    enum user user;
    const char *usage; /* after `word` */
} commands[] = {
    { "", NULL, 0, 0, do_serve, ANYBODY, "" },
    { "accept", NULL, 1, 1, do_accept, OWNER, "NAME|primary [--force]" },
    { "backup", "accept", 1, 1, do_accept, OWNER, backup_usage },
    { "backup", "check", 1, 2, do_check, ANYBODY, backup_usage }, /* only for the program knarr */
    { "backup", "rename", 2, 2, do_rename, OWNER, backup_usage },
    { "key", "init", 0, 0, do_key_init, OWNER, key_usage },
    { "key", "rotate", 0, 0, do_key_rotate, OWNER, key_usage },
    { "key", "serve", 1, 1, do_key_serve, OWNER_OR_ROOT,
        key_usage }, /* only for the program knarr */
    { "plan", NULL, 1, 1, do_plan, OWNER_OR_ROOT, "NEW.conf [--json]" },
    { "restore", NULL, 0, 1, do_restore, OWNER_OR_ROOT,
        "[NAME] [--whole | --unlisted] [--at TIME [--path PATH] [--overwrite]] [--unverified] "
        "[--pause-others] [--json] | restore --from PLACE [--help]" },
    { "promote", NULL, 1, 2, do_promote, OWNER_OR_ROOT,
        "NAME [WORKER.conf] [--whole] [--at TIME] [--json]" },
    { "drill", NULL, 0, 1, do_drill, OWNER_OR_ROOT, "[NAME] [--all] [--key COPY] [--json]" },
    { "cluster", NULL, 0, 2, do_cluster, ANYBODY,
        "[switch NODE | promote [NODE] [--accept-loss]] [--json] | cluster init|invite|join "
        "[--help]" },
    { "notify", "test", 0, 0, do_notify_test, ANYBODY, "test" },
    { "notify", "run", 1, 2, do_notify_run, ANYBODY, "test" },
    { "export", NULL, 0, 0, do_export, OWNER, "" },
    { "doctor", NULL, 0, INT_MAX, do_doctor, ANYBODY, "" },
};

static int
run_as_user(const struct command *command, struct run *run)
{
    enum outcome outcome = DONE;

    if (command->user != ANYBODY && places_has_other_owner(run->conf->workspace))
        outcome = report_set(&run->report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%.200s belongs to the server's user. Run the command with sudo", run->conf->workspace);
    else if (command->user == OWNER)
        outcome = owner_become(run->conf, false, &run->report);
    return outcome == DONE ? command->run(run) : finish(outcome, &run->report);
}

/* Return true if nobody has typed the command: its messages go to a log, or to notify_url. */
static bool
is_unattended(const struct command *command)
{
    return command->run == do_notify_run || (command->run == do_serve && !isatty(STDERR_FILENO));
}

static int
run_command(const struct command *command, const struct options *options, const char **arguments)
{
    struct run run = { .options = options, .arguments = arguments };
    int status, count = 0;

    while (arguments[count])
        count++;
    if (command->run == do_doctor)
        return do_doctor(&run);
    status = load(options->config, &run.conf,
        command->run != do_notify_test && command->run != do_notify_run);
    if (status == EXIT_DONE) {
        service_set_reader(is_unattended(command) ? FOR_OPERATOR : FOR_CALLER, run.conf->file,
            run.conf->workspace);
        log_setup((enum log_level) run.conf->log_level, run.conf->log_json);
        status = count >= command->least && count <= command->most ? run_as_user(command, &run)
                                                                   : SHOW_USAGE;
    }
    conf_free(&run.conf);
    return status;
}

static int
run_words(const struct options *options, const char **words)
{
    const struct command *found = NULL;
    struct guess guess = guess_begin(words[0]);
    int status = SHOW_USAGE;

    for (size_t i = 1; i < sizeof commands / sizeof *commands; i++) {
        const struct command *command = &commands[i];

        guess_try(&guess, command->word);
        if (strcmp(words[0], command->word) != 0)
            continue;
        found = command;
        if (!command->verb || (words[1] && strcmp(words[1], command->verb) == 0))
            status = run_command(command, options, words + (command->verb ? 2 : 1));
    }
    if (!found)
        fprintf(stderr, "knarrd: there is no command '%s'%s\n", words[0],
            guess.best ? guess_phrase(&guess) : "; see knarrd --help");
    else if (status == SHOW_USAGE)
        fprintf(stderr, "usage: knarrd %s%s%s\n", found->word, *found->usage ? " " : "",
            found->usage);
    return status == SHOW_USAGE ? EXIT_USAGE : status;
}

/*
 * Raise the limit of open files to the hard limit.  Every backup needs a few dozen descriptors, and
 * the shell's usual limit is low.
 */
static void
raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit); /* doctor reports a limit that stays too low */
}

static struct options given;
static struct poptOption table[] = {
    { "config", 'c', POPT_ARG_STRING, &given.config, 0, "the configuration file", "FILE" },
    { "node", 0, POPT_ARG_STRING, &given.node, 0,
        "this node of a cluster; default: as set up, or the host name", "NAME" },
    { "json", 0, POPT_ARG_NONE, &given.wants_json, 0,
        "answer in JSON (cluster, doctor, drill, plan, promote, restore)", NULL },
    { "force", 0, POPT_ARG_NONE, &given.is_forced, 0,
        "give up redirected files that only the old place has (accept)", NULL },
    { "accept-loss", 0, POPT_ARG_NONE, &given.accepts_loss, 0,
        "give up changes that the node lacks (cluster promote)", NULL },
    { "whole", 0, POPT_ARG_NONE, &given.is_whole, 0,
        "give exactly the newest whole point (promote, restore)", NULL },
    { "unlisted", 0, POPT_ARG_NONE, &given.takes_unlisted, 0,
        "also take files that no manifest lists (restore)", NULL },
    { "at", 0, POPT_ARG_STRING, &given.at, 0,
        "give the files of an earlier time (promote, restore)", "TIME" },
    { "path", 0, POPT_ARG_STRING, &given.path, 0,
        "with --at: only this path goes back, such as /default/resources/a", "PATH" },
    { "overwrite", 0, POPT_ARG_NONE, &given.overwrites, 0,
        "with --at: set the primary's later files aside", NULL },
    { "unverified", 0, POPT_ARG_NONE, &given.is_unverified, 0,
        "also take rows without a right MAC, and plain copies (promote, restore)", NULL },
    { "pause-others", 0, POPT_ARG_NONE, &given.pauses_others, 0,
        "the backups beside NAME may be lost, and return paused (promote, restore)", NULL },
    { "key", 0, POPT_ARG_STRING, &given.key, 0, "test your copy of the root key (drill)", "COPY" },
    { "all", 0, POPT_ARG_NONE, &given.reads_all, 0, "read every file, not a sample (drill)", NULL },
    { "version", 0, POPT_ARG_NONE, &given.wants_version, 0, "print the version", NULL },
    { "help", '?', POPT_ARG_NONE, &given.wants_help, 0, "print this text", NULL },
    POPT_TABLEEND,
};

int
main(int argc, const char **argv)
{
    poptContext words = poptGetContext(NULL, argc, argv, table, 0);
    int problem, status;

    poptSetOtherOptionHelp(words,
        "[OPTION...] [init | doctor | key init | key rotate | plan NEW.conf | "
        "restore | promote NAME | drill | cluster | export | notify test | accept NAME|primary "
        "[--force] | "
        "backup rename OLD NEW | backup accept NAME [--force]]");
    problem = poptGetNextOpt(words);
    fault_install();
    raise_descriptor_limit();
    if (argc > 1 && strcmp(argv[1], "init") == 0) {
        status = init(argc - 1, argv + 1); /* has its own options */
    } else if (argc > 1 && strcmp(argv[1], "restore") == 0 && recover_is_asked(argc, argv)) {
        status = recover(argc - 1, argv + 1);
    } else if (nodes_has_command(argc - 1, argv + 1)) {
        status = nodes_command(argc - 1, argv + 1);
    } else if (problem < -1) {
        help_refuse(table, words, problem);
        status = EXIT_USAGE;
    } else if (given.wants_help) {
        help_print(table, words);
        status = EXIT_DONE;
    } else if (given.wants_version) {
        printf("knarrd %s\n", KNARR_VERSION);
        status = EXIT_DONE;
    } else if (poptPeekArg(words)) {
        status = run_words(&given, poptGetArgs(words));
    } else {
        status = run_command(&commands[0], &given, (const char *[]){ NULL });
    }
    poptFreeContext(words);
    free(given.config);
    free(given.node);
    free(given.at);
    free(given.path);
    free(given.key);
    return status;
}

/*
 * knarr-worker - runs one backup of a server, usually on another machine.
 *
 *     knarr-worker [--config FILE]     serve, in the foreground; see knarr-worker(8)
 *     knarr-worker join LINE           set up this machine, with a line of `knarr backup invite`
 *     knarr-worker status              show the newest change that the backup has
 *     knarr-worker replay              replay a former primary's journal, for `knarr backup accept`
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "actors/worker/worker.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/notify.h"
#include "base/system/program.h"
#include "cli/commands/backup/old_journal.h"
#include "cli/knarr-worker/join.h"
#include "cli/knarr-worker/prune.h"
#include "cli/knarr-worker/region.h"
#include "cli/knarr-worker/status.h"
#include "cli/line/options.h"
#include "cli/setup/retention.h"
#include "conf/conf.h"

#include <czmq.h>
#include <glob.h>
#include <popt.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <unistd.h>

static struct conf *
load(const char *named)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;

    conf_load_worker(&conf, named, &problems);
    conf_problems_print(&problems);
    conf_problems_free(&problems);
    return conf;
}

/*
 * Return a descriptor for SIGTERM and SIGINT.  Call before any thread starts, because threads
 * inherit the signal mask.
 */
static int
open_signals(void)
{
    sigset_t set;

    zsys_handler_set(NULL); /* stop czmq from catching signals */
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGIO, SIG_IGN); /* a region looks at its gateway often enough without it */
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static int
serve(struct conf *conf)
{
    const struct conf_backend *backup = &conf->backups[0];
    char file[PATH_MAX];
    struct worker_args args = {
        .server = conf->worker.server,
        .backup = backup->name,
        .kind = backend_kind_find(backup->kind),
        .backend = { .name = backup->name,
            .place = backup->place,
            .keep_days = backup->keep_days,
            .keep_months = backup->keep_months },
        .key = conf->worker.key,
        .server_key = conf->worker.server_key,
        .region = conf->s3.is_on ? conf : NULL,
        .config = realpath(conf->file, file),
        .rate = conf->worker.bandwidth_mbit * 1000000 / 8,
        .stop = open_signals(),
    };
    struct report report;

    program_raise_descriptor_limit();
    log_setup((enum log_level) conf->log_level, conf->log_json);
    printf("knarr-worker %s has %s (%s) for %s\n", KNARR_VERSION, backup->name, backup->place,
        conf->worker.server);
    fflush(stdout);
    notify_ready();
    if (worker_run(&args, &report) == DONE)
        return EXIT_DONE;
    fprintf(stderr, "%sknarr-worker: %s\n", log_priority(LEVEL_ERROR),
        remedy_plain(remedy_make_printable(report.text)));
    return EXIT_FAILED;
}

/*
 * Parse the invitation, and join.  The line "-" comes from standard input: other users can see the
 * arguments of a process.
 */
static int
run_join(const char *line, const char *config, const char *directory, json_t *retention,
    bool may_expose)
{
    struct invitation invitation;
    struct report report;
    char typed[1024];

    if (streq(line, "-"))
        line = scanf("%1023s", typed) == 1 ? typed : "";
    if (!invitation_parse(&invitation, line)) {
        fprintf(stderr, "knarr-worker: this is not a complete line of 'knarr backup invite'\n");
        return EXIT_USAGE;
    }
    if (join(&invitation, config, directory, retention, may_expose, &report) == DONE)
        return EXIT_DONE;
    fprintf(stderr, "%sknarr-worker: %s\n", log_priority(LEVEL_ERROR),
        remedy_plain(remedy_make_printable(report.text)));
    return EXIT_FAILED;
}

/* Without a name, load the only configuration that a join of this user has left. */
static struct conf *
load_usual(void)
{
    char *pattern = memory_print("%s/*.conf", join_config_directory());
    struct conf *conf = NULL;
    glob_t found = { .gl_pathc = 0 };

    if (glob(pattern, GLOB_TILDE, NULL, &found) == 0 && found.gl_pathc == 1)
        conf = load(found.gl_pathv[0]);
    else
        fprintf(stderr,
            "knarr-worker: %zu files match %s. Name the worker's configuration with --config%s\n",
            found.gl_pathc, pattern,
            geteuid() == 0 ? "" : ", or use sudo for the package's service");
    globfree(&found);
    free(pattern);
    return conf;
}

static int
run_status(const char *config, bool is_json)
{
    struct conf *conf = config ? load(config) : load_usual();
    struct report report;
    enum outcome outcome;

    if (!conf)
        return EXIT_USAGE;
    outcome = worker_print_status(conf, is_json, &report);
    if (outcome != DONE)
        fprintf(stderr, "knarr-worker: %s\n", remedy_plain(remedy_make_printable(report.text)));
    conf_free(&conf);
    return outcome == DONE ? EXIT_DONE : EXIT_FAILED;
}

static struct {
    char *config, *directory, *before;
    int yes, gives_up, json, wants_version;
} given;

static const struct poptOption table[] = {
    { "config", 'c', POPT_ARG_STRING, &given.config, 0,
        "the worker's configuration, which 'join' creates", "FILE" },
    { "dir", 0, POPT_ARG_STRING, &given.directory, 0,
        "with 'join': the directory in which the backup stores its files", "DIR" },
    { "versions-before", 0, POPT_ARG_STRING, &given.before, 0,
        "instead of serving, show what the versions from before this time would free", "TIME" },
    { "yes", 0, POPT_ARG_NONE, &given.yes, 0,
        "with --versions-before: delete these versions; with 'join': accept a directory that other "
        "users can read",
        NULL },
    { "give-up", 0, POPT_ARG_NONE, &given.gives_up, 0,
        "with --yes: also give up the versions that an alarm of the server holds", NULL },
    { "json", 0, POPT_ARG_NONE, &given.json, 0, "with 'status': print JSON", NULL },
    { "version", 0, POPT_ARG_NONE, &given.wants_version, 0, "print the version", NULL },
    OPTIONS_UNDER("With 'join':", retention_options),
    OPTIONS_UNDER("With 'join', for a region:", region_options),
    POPT_AUTOHELP POPT_TABLEEND,
};

#define USAGE                                                                                   \
    "--config FILE\n"                                                                           \
    "       knarr-worker --config FILE --versions-before TIME [PATH] [--yes [--give-up]]\n"     \
    "       knarr-worker status [--config FILE] [--json]\n"                                     \
    "       knarr-worker replay --config FILE\n"                                                \
    "       knarr-worker join LINE [--dir DIR] [--config FILE] [--yes]\n"                       \
    "                              [--keep-days DAYS] [--keep-months MONTHS]\n"                 \
    "                              [--listen HOST:PORT [--server-url URL] [--server-ca FILE]\n" \
    "                               [--tls-cert FILE --tls-key FILE]]"

static int
refuse_usage(void)
{
    fputs("usage: knarr-worker " USAGE "\n", stderr);
    return EXIT_USAGE;
}

static int
run(const char **words, json_t *retention)
{
    const bool joins = words && streq(words[0], "join") && words[1] && !words[2];
    const bool asks_status = words && streq(words[0], "status") && !words[1];
    const bool replays = words && streq(words[0], "replay") && !words[1] && !given.before;
    const bool has_stray_word = words && !replays && (!given.before || words[1]);
    struct conf *conf;
    int status;

    if ((given.gives_up && !given.yes) ||
        ((json_object_size(retention) > 0 || region_has_options()) && !joins))
        return refuse_usage();
    if (joins && !given.before && !given.gives_up && !given.json)
        return run_join(words[1], given.config, given.directory, retention, given.yes);
    if (asks_status && !given.before && !given.yes && !given.directory)
        return run_status(given.config, given.json);
    if (has_stray_word || !given.config || given.directory || given.json ||
        (given.yes && !given.before))
        return refuse_usage();
    conf = load(given.config);
    if (!conf)
        return EXIT_USAGE;
    if (given.before)
        status = worker_prune(conf,
            &(struct prune_request){ words ? words[0] : NULL, given.before, given.yes,
                given.gives_up });
    else
        status = replays ? (int) old_journal_replay_for_worker(conf) : serve(conf);
    conf_free(&conf);
    zsys_shutdown();
    return status;
}

int
main(int argc, char **argv)
{
    poptContext context = poptGetContext(NULL, argc, (const char **) argv, table, 0);
    int status = EXIT_USAGE, problem;
    struct report report;
    json_t *retention;

    poptSetOtherOptionHelp(context, USAGE);
    problem = poptGetNextOpt(context);
    retention = retention_from_options(&report);
    fault_install();
    if (problem < -1) {
        fprintf(stderr, "%s: %s\n", poptBadOption(context, 0), poptStrerror(problem));
    } else if (given.wants_version) {
        puts("knarr-worker " KNARR_VERSION);
        status = EXIT_DONE;
    } else if (!retention) {
        fprintf(stderr, "knarr-worker: %s\n", remedy_make_printable(report.text));
    } else {
        status = run(poptGetArgs(context), retention);
    }
    json_decref(retention);
    poptFreeContext(context);
    free(given.config);
    free(given.directory);
    free(given.before);
    return status;
}

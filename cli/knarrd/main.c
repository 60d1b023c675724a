/*
 * knarrd - the server, also called openviking-server.
 *
 *     knarrd [--config FILE]                    serve, in the foreground
 *     knarrd init [OPTION...]                   write a first configuration
 *     knarrd doctor [--config FILE] [--json]    check the installation, change nothing
 *     knarrd plan NEW.conf [--json]             show the effect of another configuration
 *     knarrd verify [--content] [--json]        compare every backup with the primary
 *     knarrd restore NAME [OPTION [URI]]        copy a backup to the primary
 *     knarrd prune NAME [--yes] [--json]        list or remove files that only the backup has
 *     knarrd export                             prepare the workspace for OpenViking
 *     knarrd key init | rotate                  create a root key
 *     knarrd key audit [--json]                 count the files by root key
 *     knarrd accept NAME|primary [--force]      use the current content of a place
 *     knarrd backup rename OLD NEW              give a backup another name
 *     knarrd backup accept NAME [--force]       the same as accept
 *
 * Exit status: 0 done, 1 refused or failed, 2 usage or configuration.
 */

#include "base/fault/fault.h"
#include "base/log.h"
#include "cli/knarrd/doctor/doctor.h"
#include "cli/knarrd/export.h"
#include "cli/knarrd/forecast.h"
#include "cli/knarrd/help.h"
#include "cli/knarrd/init/init.h"
#include "cli/knarrd/keys/keyring.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/places/primary.h"
#include "cli/knarrd/places/workers.h"
#include "cli/knarrd/places/workspace.h"
#include "cli/knarrd/prune.h"
#include "cli/knarrd/restore/restore.h"
#include "cli/knarrd/server/serve.h"
#include "cli/knarrd/verify.h"
#include "conf/text/guess.h"

#include <popt.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

enum { EXIT_DONE = 0, EXIT_FAILED = 1, EXIT_USAGE = 2 };

struct options {
    char *config;
    int wants_help;
    int wants_version, wants_json, is_forced, reads_content;
    int is_missing, is_newer, is_in_place; /* of `restore` */
    int removes;                           /* of `prune` */
};

static int
finish(enum outcome outcome, const struct report *report)
{
    if (outcome == DONE)
        return EXIT_DONE;
    fprintf(stderr, "knarrd: %s\n", report->text);
    return EXIT_FAILED;
}

/* EXIT_DONE: `conf` has the existing keys. */
static int
load(const char *named, struct conf **conf)
{
    struct conf_problems problems = { 0 };
    enum outcome outcome = conf_load(conf, named, &problems);
    struct report report;

    for (size_t i = 0; i < problems.count; i++) {
        char *line = conf_problem_line(&problems.at[i], problems.file);

        fprintf(stderr, "%s\n", line);
        free(line);
    }
    conf_problems_free(&problems);
    return outcome == DONE ? finish(keyring_fetch(*conf, &report), &report) : EXIT_USAGE;
}

static int
do_serve(struct conf **conf, const struct options *options, poptContext words)
{
    struct report report = { CAUSE_NONE, "" };

    (void) words;
    return finish(serve(conf, options->config, &report), &report);
}

static enum outcome
accept_place(const struct conf *conf, struct workspace *workspace, const char *name, bool is_forced,
    struct report *report)
{
    if (strcmp(name, "primary") == 0)
        return primary_accept(conf, workspace, report);
    return identity_accept(conf, workspace->directory, name, is_forced, report);
}

/* Works only without a server; `knarr accept` asks a running server. */
static int
do_accept(struct conf **read, const struct options *options, poptContext words)
{
    const char *name = poptGetArg(words);
    struct report report = { CAUSE_NONE, "" };
    struct workspace workspace = { .lock = -1, .primary = -1 };
    struct workers workers = { NULL, NULL };
    enum outcome outcome;

    if (!name || poptPeekArg(words)) {
        fprintf(stderr, "usage: knarrd accept NAME|primary [--force]\n");
        return EXIT_USAGE;
    }
    outcome = workspace_open(&workspace, *read, &report);
    if (outcome == DONE && strcmp(name, "primary") != 0)
        outcome = workers_visit(&workers, *read, false, &report);
    if (outcome == DONE)
        outcome = accept_place(*read, &workspace, name, options->is_forced, &report);
    workers_leave(&workers);
    workspace_close(&workspace);
    return finish(outcome, &report);
}

static int
do_rename(const struct conf *conf, const char *from, const char *to)
{
    struct report report = { CAUSE_NONE, "" };
    struct workspace workspace = { .lock = -1, .primary = -1 };
    enum outcome outcome = workspace_open(&workspace, conf, &report);

    if (outcome == DONE)
        outcome = identity_rename(conf, workspace.directory, from, to, &report);
    workspace_close(&workspace);
    return finish(outcome, &report);
}

static int
do_backup(struct conf **conf, const struct options *options, poptContext words)
{
    const char *verb = poptGetArg(words), *from, *to;

    if (verb && strcmp(verb, "accept") == 0 && poptPeekArg(words))
        return do_accept(conf, options, words);
    from = poptGetArg(words);
    to = poptGetArg(words);
    if (verb && strcmp(verb, "rename") == 0 && to && !poptPeekArg(words))
        return do_rename(*conf, from, to);
    fprintf(stderr, "usage: knarrd backup rename OLD NEW | backup accept NAME [--force]\n");
    return EXIT_USAGE;
}

static int
do_key(struct conf **conf, const struct options *options, poptContext words)
{
    const char *verb = poptGetArg(words);
    struct report report = { CAUSE_NONE, "" };
    enum outcome outcome;

    if (verb && strcmp(verb, "init") == 0 && !poptPeekArg(words)) {
        outcome = keyring_init(*conf, &report);
    } else if (verb && strcmp(verb, "rotate") == 0 && !poptPeekArg(words)) {
        outcome = keyring_rotate(*conf, &report);
    } else if (verb && strcmp(verb, "audit") == 0 && !poptPeekArg(words)) {
        outcome = keyring_audit(*conf, options->wants_json, &report);
    } else {
        fprintf(stderr, "usage: knarrd key init | rotate | audit [--json]\n");
        return EXIT_USAGE;
    }
    return finish(outcome, &report);
}

static int
do_plan(struct conf **conf, const struct options *options, poptContext words)
{
    const char *named = poptGetArg(words);
    struct report report = { CAUSE_NONE, "" };
    struct conf *next = NULL;
    struct forecast forecast;
    enum outcome outcome;
    int status;

    if (!named || poptPeekArg(words)) {
        fprintf(stderr, "usage: knarrd plan NEW.conf [--json]\n");
        return EXIT_USAGE;
    }
    status = load(named, &next);
    if (status != EXIT_DONE) {
        conf_free(&next);
        return status;
    }
    outcome = forecast_make(&forecast, *conf, next, &report);
    if (outcome == DONE && options->wants_json)
        forecast_print_json(&forecast);
    else if (outcome == DONE)
        forecast_print(&forecast);
    forecast_fini(&forecast);
    conf_free(&next);
    return finish(outcome, &report);
}

/* With an empty report, the differences are already printed. */
static int
do_verify(struct conf **conf, const struct options *options, poptContext words)
{
    const struct verify_options how = { .reads_content = options->reads_content,
        .wants_json = options->wants_json };
    struct report report = { CAUSE_NONE, "" };
    enum outcome outcome;

    if (poptPeekArg(words)) {
        fprintf(stderr,
            "unexpected argument '%s': verify compares all files of all backups\n"
            "usage: knarrd verify [--content] [--json]\n",
            poptPeekArg(words));
        return EXIT_USAGE;
    }
    outcome = verify(*conf, &how, &report);
    return outcome != DONE && !*report.text ? EXIT_FAILED : finish(outcome, &report);
}

static int
do_restore(struct conf **conf, const struct options *options, poptContext words)
{
    const char *name = poptGetArg(words), *uri = poptGetArg(words);
    const struct restore_options how = { .name = name,
        .uri = uri,
        .is_missing = options->is_missing,
        .is_newer = options->is_newer,
        .is_in_place = options->is_in_place,
        .is_forced = options->is_forced };
    struct report report = { CAUSE_NONE, "" };

    if (how.uri && !how.is_missing && !how.is_newer) {
        fprintf(stderr, "knarrd: a URI needs --missing or --newer: knarr restore %s --missing %s\n",
            name, uri);
        return EXIT_USAGE;
    }
    if (!how.name || poptPeekArg(words) || how.is_missing + how.is_newer + how.is_in_place > 1) {
        fprintf(stderr,
            "usage: knarrd restore NAME [--in-place | --missing [URI] | --newer [URI]] "
            "[--force]\n");
        return EXIT_USAGE;
    }
    return finish(restore(*conf, &how, &report), &report);
}

static int
do_prune(struct conf **conf, const struct options *options, poptContext words)
{
    const struct prune_options how = { .name = poptGetArg(words),
        .removes = options->removes,
        .wants_json = options->wants_json };
    struct report report = { CAUSE_NONE, "" };

    if (!how.name || poptPeekArg(words)) {
        fprintf(stderr, "usage: knarrd prune NAME [--yes] [--json]\n");
        return EXIT_USAGE;
    }
    return finish(prune(*conf, &how, &report), &report);
}

static int
do_export(struct conf **conf, const struct options *options, poptContext words)
{
    struct report report = { CAUSE_NONE, "" };

    if (poptPeekArg(words) || options->wants_json || options->is_forced) {
        fprintf(stderr, "usage: knarrd export\n");
        return EXIT_USAGE;
    }
    return finish(export_workspace(*conf, &report), &report);
}

/* Reads the configuration itself, because a mistake there is a result of doctor. */
static int
do_doctor(const struct options *options, poptContext words)
{
    const char *word = poptGetArg(words);

    if (word) {
        fprintf(stderr, "knarrd: doctor takes no '%s'; see knarrd --help\n", word);
        return EXIT_USAGE;
    }
    return doctor(options->config, options->wants_json) ? EXIT_DONE : EXIT_FAILED;
}

static const struct {
    const char *word; /* NULL: no command */
    int (*run)(struct conf **, const struct options *, poptContext);
    int (*run_unread)(const struct options *, poptContext); /* reads the configuration itself */
} commands[] = {
    { NULL, do_serve, NULL },
    { "accept", do_accept, NULL },
    { "backup", do_backup, NULL },
    { "key", do_key, NULL },
    { "plan", do_plan, NULL },
    { "verify", do_verify, NULL },
    { "restore", do_restore, NULL },
    { "prune", do_prune, NULL },
    { "export", do_export, NULL },
    { "doctor", NULL, do_doctor },
};

static int
run_command(const struct options *options, const char *word, poptContext words)
{
    struct guess guess = guess_begin(word);
    struct conf *conf = NULL;
    int status = EXIT_USAGE;

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (word && commands[i].word)
            guess_try(&guess, commands[i].word);
        if ((word == NULL) != (commands[i].word == NULL) ||
            (word && strcmp(word, commands[i].word) != 0))
            continue;
        if (commands[i].run_unread)
            return commands[i].run_unread(options, words);
        status = load(options->config, &conf);
        if (status == EXIT_DONE) {
            log_setup((enum log_level) conf->log_level, conf->log_json);
            status = commands[i].run(&conf, options, words);
        }
        conf_free(&conf);
        return status;
    }
    fprintf(stderr, "knarrd: there is no command '%s'%s\n", word,
        guess.best ? guess_phrase(&guess) : "; see knarrd --help");
    return status;
}

/* Every backup needs a few dozen descriptors, and the shell's usual limit is low. */
static void
raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit); /* doctor reports a limit that stays too low */
}

int
main(int argc, const char **argv)
{
    struct options options = { 0 };
    struct poptOption table[] = {
        { "config", 'c', POPT_ARG_STRING, &options.config, 0, "the configuration file", "FILE" },
        { "json", 0, POPT_ARG_NONE, &options.wants_json, 0,
            "answer in JSON (doctor, plan, verify, prune, key audit)", NULL },
        { "content", 0, POPT_ARG_NONE, &options.reads_content, 0,
            "compare every byte and the attributes, too (verify)", NULL },
        { "force", 0, POPT_ARG_NONE, &options.is_forced, 0,
            "give up redirected files that the old place alone has (accept); also copy files of no "
            "account (restore)",
            NULL },
        { "missing", 0, POPT_ARG_NONE, &options.is_missing, 0,
            "copy only files that the primary has not (restore)", NULL },
        { "newer", 0, POPT_ARG_NONE, &options.is_newer, 0,
            "copy also files that are newer on the backup (restore)", NULL },
        { "in-place", 0, POPT_ARG_NONE, &options.is_in_place, 0,
            "make the backup's own place the primary (restore)", NULL },
        { "yes", 0, POPT_ARG_NONE, &options.removes, 0, "remove the held files (prune)", NULL },
        { "version", 0, POPT_ARG_NONE, &options.wants_version, 0, "print the version", NULL },
        { "help", '?', POPT_ARG_NONE, &options.wants_help, 0, "print this text", NULL },
        POPT_TABLEEND,
    };
    poptContext words = poptGetContext(NULL, argc, argv, table, 0);
    int problem, status;

    poptSetOtherOptionHelp(words,
        "[OPTION...] [init | doctor | key init | key rotate | key audit | plan NEW.conf | verify | "
        "restore NAME | prune NAME | export | accept NAME|primary [--force] | "
        "backup rename OLD NEW | backup accept NAME [--force]]");
    problem = poptGetNextOpt(words);
    fault_install();
    raise_descriptor_limit();
    if (argc > 1 && strcmp(argv[1], "init") == 0) {
        status = init(argc - 1, argv + 1); /* has its own options */
    } else if (problem < -1) {
        help_refuse(table, words, problem);
        status = EXIT_USAGE;
    } else if (options.wants_help) {
        help_print(table, words);
        status = EXIT_DONE;
    } else if (options.wants_version) {
        printf("knarrd %s\n", KNARR_VERSION);
        status = EXIT_DONE;
    } else {
        status = run_command(&options, poptGetArg(words), words);
    }
    poptFreeContext(words);
    free(options.config);
    return status;
}

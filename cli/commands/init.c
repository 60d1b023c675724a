/* init - writes a first configuration, runs doctor, and prints the next three commands. */

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "base/system/listener.h"
#include "cli/commands/commands.h"
#include "cli/commands/config/config.h"
#include "cli/commands/doctor/doctor.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/draft.h"
#include "cli/setup/install.h"
#include "cli/setup/prompt.h"
#include "cli/setup/risks.h"
#include "conf/places.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 10 }; /* for each question */

struct setup {
    struct draft draft;
    char *file; /* the absolute path of the new configuration */
    bool asks;  /* the answers come from the terminal */
    struct report report;
};

static enum outcome
refuse(struct setup *self, const char *sentence)
{
    return report_set(&self->report, REFUSED, CAUSE_CONFIG, "%s", sentence);
}

/* ---- the file ------------------------------------------------------------------------------ */

/*
 * Refuse if the service has a configuration, unless the user confirms.  The user's own file comes
 * first in the search, so the user's commands would leave the service.
 */
static enum outcome
check_service(struct setup *self)
{
    char *answer = NULL;
    bool is_wanted;

    if (!places_exists(SERVICE_CONF) && errno != EACCES) /* only the group may look */
        return DONE;
    if (self->asks) {
        puts("The service knarr has the configuration " SERVICE_CONF ".\n"
             "With a server of your own, your commands no longer reach the service.");
        prompt_line("Set up a server of your own? (yes or no)", &answer);
    }
    is_wanted = answer && (*answer == 'y' || *answer == 'Y');
    free(answer);
    return is_wanted
        ? DONE
        : refuse(self,
              "the service has the configuration " SERVICE_CONF
              ". To use the service, join its group (sudo usermod -aG knarr $USER), and see " CMD
              "knarr backup --help" CMD_END ". For a server of your own: " CMD
              "knarr init --config " USER_CONF CMD_END);
}

/* Choose the file that all other commands will find. */
static enum outcome
choose_file(struct setup *self)
{
    const char *named = install_named_file(options.config);

    self->file = places_absolute(named ? named : USER_CONF);
    if (!self->file)
        return refuse(self, "the home directory is unknown; name a file with --config");
    if (places_exists(self->file))
        return report_set(&self->report, REFUSED, CAUSE_ALREADY_EXISTS,
            "%.300s exists, and init never overwrites a configuration. Edit the file, or name a "
            "new file with --config",
            self->file);
    service_set_reader(FOR_CALLER, self->file, NULL);
    return named ? DONE : check_service(self);
}

/* ---- questions ----------------------------------------------------------------------------- */

static void
forget(char **answer)
{
    free(*answer);
    *answer = NULL;
}

static bool
ask_directory(struct draft *draft)
{
    forget(&draft->directory);
    draft->directory = memory_print(USER_WORKSPACE);
    return prompt_line("Directory for your files, new or empty", &draft->directory);
}

static bool
ask_disk(struct draft *draft)
{
    forget(&draft->disk);
    return prompt_line("Backup in a directory on a second disk (Enter: no such backup)",
        &draft->disk);
}

/*
 * Ask for a bucket and its keys.  After a failure, the address and the region keep their values as
 * defaults.
 */
static bool
ask_bucket(struct draft *draft)
{
    forget(&draft->bucket);
    forget(&draft->access_key);
    forget(&draft->secret_key);
    if (!prompt_line("Backup in an S3 bucket, as NAME or NAME/PREFIX (Enter: no such backup)",
            &draft->bucket))
        return false;
    if (!draft->bucket)
        return true;
    if (!draft->region)
        draft->region = memory_print("us-east-1");
    return prompt_line(draft->endpoint ? "  Address" : "  Address, as https://HOST (Enter: AWS)",
               &draft->endpoint) &&
        prompt_line("  Region", &draft->region) &&
        prompt_line("  Access key (Enter: the keys of the AWS tools)", &draft->access_key) &&
        (!draft->access_key || prompt_secret("  Secret key (not shown)", &draft->secret_key));
}

static enum outcome
check_answers(struct setup *self)
{
    [[gnu::cleanup(conf_free)]] struct conf *conf = nullptr;
    const struct draft *draft = &self->draft;

    if (address_require_local(draft->directory, &self->report) != DONE ||
        (draft->disk && address_require_local(draft->disk, &self->report) != DONE) ||
        draft_check(draft, &self->report) != DONE ||
        draft_parse(draft, &conf, &self->report) != DONE)
        return REFUSED;
    return options.yes || !risks_refuse(nullptr, conf)
        ? DONE
        : refuse(self, "nothing was written. Mount the disk, or choose another directory");
}

/* Repeat the question until the answer passes the check. */
static enum outcome
ask(struct setup *self, bool (*question)(struct draft *))
{
    for (int i = 0; i < ATTEMPTS_MAX && question(&self->draft); i++) {
        if (check_answers(self) == DONE)
            return DONE;
        text_advice(stdout, "  %s", self->report.text);
    }
    putchar('\n');
    return refuse(self, "no usable answer; nothing was written");
}

static enum outcome
ask_all(struct setup *self)
{
    enum outcome outcome = ask(self, ask_directory);

    if (outcome == DONE)
        outcome = ask(self, ask_disk);
    return outcome == DONE ? ask(self, ask_bucket) : outcome;
}

/*
 * Complete and check the answers from the options.  Every user can read the arguments of a process,
 * so the secret key has no option.
 */
static enum outcome
take_options(struct setup *self)
{
    struct draft *draft = &self->draft;

    if (!draft->directory)
        draft->directory = memory_print(USER_WORKSPACE);
    if (draft->access_key)
        prompt_secret("Secret key (not shown)", &draft->secret_key);
    if (draft->access_key && !draft->secret_key)
        return refuse(self, "--access-key needs the secret key as a line on standard input");
    return check_answers(self);
}

/* ---- the end ------------------------------------------------------------------------------- */

static enum exit_code
finish(const struct setup *self)
{
    printf("Wrote %s.\n", self->file);
    if (!doctor_run(self->file, false)) {
        printf("\nCorrect these problems or %s, and check again:\n\n", self->file);
        text_advice(stdout, "    " CMD "knarr doctor" CMD_END);
        return EXIT_FAILED;
    }
    if (!self->draft.disk && !self->draft.bucket)
        puts("\nThere is no backup yet, so each file has only a single copy. See knarr backup "
             "--help");
    if (self->draft.bucket) {
        putchar('\n');
        text_advice(stdout, PLAIN_BUCKET_NOTICE PLAIN_BUCKET_REMEDY);
    }
    printf("\nKeep a copy of the root key %s on another machine.\nWith that key, a new machine "
           "gets all settings back from a backup.\n",
        self->draft.key_file);
    puts("\nNext, start the server, write a file, and look at the backups:\n");
    text_advice(stdout, "    " CMD "knarrd" CMD_END " &");
    text_advice(stdout, "    " CMD "knarr write hello.txt --content hello --wait" CMD_END);
    text_advice(stdout, "    " CMD "knarr status" CMD_END);
    return EXIT_DONE;
}

static enum exit_code
set_up(struct setup *self)
{
    enum outcome outcome = choose_file(self);

    if (self->draft.port < 0)
        self->draft.port = (int) listener_free_port(HTTP_PORT);
    if (outcome == DONE)
        outcome = self->asks ? ask_all(self) : take_options(self);
    if (outcome == DONE) {
        self->draft.key_file = draft_key_file(self->file);
        outcome = install_provide_root_key(self->draft.key_file, &self->report);
    }
    if (outcome == DONE)
        outcome = draft_save(&self->draft, self->file, &self->report);
    return outcome == DONE ? finish(self) : admin_end(outcome, &self->report);
}

static struct setup given = { .draft = { .port = -1 } };

static const struct poptOption bucket_options[] = {
    { "s3-endpoint", 0, POPT_ARG_STRING, &given.draft.endpoint, 0, HELP_S3_ENDPOINT, "URL" },
    { "region", 0, POPT_ARG_STRING, &given.draft.region, 0, HELP_REGION, "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &given.draft.access_key, 0, HELP_ACCESS_KEY, "ID" },
    POPT_TABLEEND,
};

const struct poptOption init_options[] = {
    { "dir", 0, POPT_ARG_STRING, &given.draft.directory, 0,
        "a new or empty directory in which knarr stores your files (default: " USER_WORKSPACE ")",
        "DIR" },
    { "disk", 0, POPT_ARG_STRING, &given.draft.disk, 0,
        "add a backup in this new or empty directory on another disk", "DIR" },
    { "bucket", 0, POPT_ARG_STRING, &given.draft.bucket, 0, "add a backup in this S3 bucket",
        "BUCKET/PREFIX" },
    { "port", 0, POPT_ARG_INT, &given.draft.port, 0,
        "the HTTP port (default: 1933, or the next free one)", "PORT" },
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm a backup that is on the primary's disk, or that other users can read", nullptr },
    OPTIONS_UNDER("With --bucket:", bucket_options),
    POPT_TABLEEND,
};

enum exit_code
run_init(struct call *call)
{
    enum exit_code code;

    given.asks = !given.draft.directory && !given.draft.disk && !given.draft.bucket;
    if (!given.draft.bucket && !options_refuse(call, bucket_options, "needs --bucket"))
        return EXIT_USAGE;
    if (given.asks && !isatty(STDIN_FILENO))
        return call_usage(call,
            "questions need a terminal; give the answers with --dir, --disk or --bucket");
    code = set_up(&given);
    draft_fini(&given.draft);
    free(given.file);
    return code;
}

#include "cli/knarrd/init/init.h"

#include "base/memory.h"
#include "base/system/listener.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/doctor/doctor.h"
#include "cli/knarrd/help.h"
#include "cli/knarrd/init/draft.h"
#include "cli/knarrd/install.h"
#include "cli/knarrd/openviking/move.h"
#include "cli/knarrd/prompt.h"
#include "conf/places.h"

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 10 }; /* for each question */

struct setup {
    struct draft draft;
    char *openviking; /* the value of --openviking, or NULL */
    int undoes, allows_new_index;
    char *config; /* the value of --config, or NULL */
    char *file;   /* the absolute path of the new configuration */
    bool asks;    /* the answers come from the terminal */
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
              ". To use the service, join its group (sudo usermod -aG knarr $USER), and see knarr "
              "backup --help. For a server of your own: knarr init --config " USER_CONF);
}

/* Choose the file that all other commands will find. */
static enum outcome
choose_file(struct setup *self)
{
    const char *named = install_named_file(self->config);

    self->file = places_absolute(named ? named : USER_CONF);
    if (!self->file)
        return refuse(self, "the home directory is unknown; name a file with --config");
    if (places_exists(self->file))
        return report_set(&self->report, REFUSED, CAUSE_ALREADY_EXISTS,
            "%.300s exists, and init replaces no configuration. Edit the file, or name a new file "
            "with --config",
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

/* Repeat the question until the answer passes the check. */
static enum outcome
ask(struct setup *self, bool (*question)(struct draft *))
{
    for (int i = 0; i < ATTEMPTS_MAX && question(&self->draft); i++) {
        if (draft_check(&self->draft, &self->report) == DONE)
            return DONE;
        printf("  %s\n", self->report.text);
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
    return draft_check(draft, &self->report);
}

/* ---- the end ------------------------------------------------------------------------------- */

static int
finish(const struct setup *self)
{
    printf("Wrote %s.\n", self->file);
    if (!doctor_run(self->file, false)) {
        printf("\nCorrect these problems or %s, and check again:\n\n", self->file);
        text_advice(stdout, "    knarr doctor");
        return EXIT_FAILED;
    }
    if (!self->draft.disk && !self->draft.bucket)
        puts("\nThere is no backup yet, so each file has only a single copy. See knarr backup "
             "--help");
    printf("\nKeep a copy of the root key %s on another machine.\nWith that key, a new machine "
           "gets all settings back from a backup.\n",
        self->draft.key_file);
    puts("\nNext, start the server, write a file, and look at the backups:\n");
    text_advice(stdout, "    knarrd &");
    text_advice(stdout, "    knarr write hello.txt --content hello --wait");
    text_advice(stdout, "    knarr sync status");
    return EXIT_DONE;
}

static const char *
usage_mistake(const struct setup *self)
{
    const struct draft *draft = &self->draft;
    const char *texts[] = { self->config, self->openviking, draft->directory, draft->disk,
        draft->bucket };
    const bool has_settings = draft->disk || draft->bucket || draft->port >= 0;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (texts[i] && !*texts[i])
            return "the value of an option is empty";
    if (!draft->bucket && (draft->endpoint || draft->region || draft->access_key))
        return "--s3-endpoint, --region and --access-key need --bucket";
    if ((self->undoes || self->allows_new_index) && !self->openviking)
        return "--undo and --new-index need --openviking";
    if (self->openviking && (self->config || has_settings))
        return "--openviking takes the settings from its file, and allows only --dir, --undo and "
               "--new-index";
    if (draft->port > UINT16_MAX)
        return "--port is at most 65535";
    if (self->asks && !isatty(STDIN_FILENO))
        return "questions need a terminal; give the answers with --dir, --disk or --bucket";
    return NULL;
}

static int
run(void *command, const char **words)
{
    struct setup *self = command;
    const char *surplus = words[0];
    enum outcome outcome;

    self->asks =
        !self->openviking && !self->draft.directory && !self->draft.disk && !self->draft.bucket;
    if (surplus) {
        fprintf(stderr, "knarr init: unexpected argument '%s'; see knarr init --help\n", surplus);
        return EXIT_USAGE;
    }
    if (usage_mistake(self)) {
        fprintf(stderr, "knarr init: %s\n", usage_mistake(self));
        return EXIT_USAGE;
    }
    if (self->openviking)
        return move_openviking(&(struct move_options){ self->openviking, self->draft.directory,
                   self->undoes, self->allows_new_index })
            ? EXIT_DONE
            : EXIT_FAILED;
    if (self->draft.port < 0)
        self->draft.port = (int) listener_free_port(HTTP_PORT);
    outcome = choose_file(self);
    if (outcome == DONE)
        outcome = self->asks ? ask_all(self) : take_options(self);
    if (outcome == DONE) {
        self->draft.key_file = draft_key_file(self->file);
        outcome = install_provide_root_key(self->draft.key_file, &self->report);
    }
    if (outcome == DONE)
        outcome = draft_save(&self->draft, self->file, &self->report);
    if (outcome == DONE)
        return finish(self);
    fflush(stdout);
    text_advice(stderr, "knarr init: %s", self->report.text);
    return EXIT_FAILED;
}

int
init(int argc, const char **argv)
{
    struct setup self = { .draft = { .port = -1, .keep_days = KEEP_DAYS } };
    struct draft *draft = &self.draft;
    const struct poptOption table[] = {
        { "dir", 0, POPT_ARG_STRING, &draft->directory, 0,
            "the new or empty directory for the files; default: " USER_WORKSPACE, "DIR" },
        { "disk", 0, POPT_ARG_STRING, &draft->disk, 0,
            "a backup in a new or empty directory on a second disk", "DIR" },
        { "bucket", 0, POPT_ARG_STRING, &draft->bucket, 0,
            "a backup in an S3 bucket: NAME or NAME/PREFIX", "S3PATH" },
        { "s3-endpoint", 0, POPT_ARG_STRING, &draft->endpoint, 0,
            "the address of the S3 service; default: AWS", "URL" },
        { "region", 0, POPT_ARG_STRING, &draft->region, 0, "default: us-east-1", "REGION" },
        { "access-key", 0, POPT_ARG_STRING, &draft->access_key, 0,
            "the secret key follows on standard input; default: the keys of the AWS tools", "ID" },
        { "port", 0, POPT_ARG_INT, &draft->port, 0, "of HTTP; default: 1933, or a free port above",
            "PORT" },
        { "openviking", 0, POPT_ARG_STRING, &self.openviking, 0,
            "put the OpenViking with this ov.conf on knarr", "FILE" },
        { "undo", 0, POPT_ARG_NONE, &self.undoes, 0, "give OpenViking its files back", NULL },
        { "new-index", 0, POPT_ARG_NONE, &self.allows_new_index, 0,
            "go on if OpenViking's search index cannot come back", NULL },
        { "config", 'c', POPT_ARG_STRING, &self.config, 0,
            "the new file; default: $OPENVIKING_CONFIG_FILE, or " USER_CONF, "FILE" },
        POPT_TABLEEND,
    };
    const int status = help_run(table, argc, argv, run, &self);

    draft_fini(draft);
    free(self.config);
    free(self.openviking);
    free(self.file);
    return status;
}

#include "cli/setup/admin.h"

#include "actors/server/keyring.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/system/program.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/owner.h"
#include "conf/places.h"
#include "conf/service.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

const char *admin_program = "knarr";

enum exit_code
admin_end(enum outcome outcome, struct report *report)
{
    if (outcome == DONE)
        return EXIT_DONE;
    remedy_make_printable(report->text); /* may quote a backup's marker, manifest or kit */
    fflush(stdout);
    text_advice(stderr, "%s%s: %s", log_priority(LEVEL_ERROR), admin_program, report->text);
    return EXIT_FAILED;
}

struct conf *
admin_load(const char *file, bool needs_keys, enum exit_code *code)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;
    struct report report;

    *code = conf_load(&conf, file, &problems) == DONE ? EXIT_DONE : EXIT_USAGE;
    conf_problems_print(&problems);
    conf_problems_free(&problems);
    if (*code == EXIT_DONE && needs_keys)
        *code = admin_end(keyring_fetch(conf, &report), &report);
    if (*code != EXIT_DONE)
        conf_free(&conf);
    return conf;
}

static enum outcome
check_user(const struct conf *conf, enum admin_user user, struct report *report)
{
    if (user != AS_ANYBODY && places_has_other_owner(conf->workspace))
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%.200s belongs to the server's user. Run the command with sudo", conf->workspace);
    return user == AS_SERVER_USER ? owner_become(conf, false, report) : DONE;
}

struct conf *
admin_conf(struct call *call, enum admin_user user)
{
    struct conf *conf = admin_load(options.config, true, &call->status);
    struct report report;

    if (!conf)
        return NULL;
    service_set_reader(FOR_CALLER, conf->file, conf->workspace);
    log_setup((enum log_level) conf->log_level, conf->log_json);
    call->status = admin_end(check_user(conf, user, &report), &report);
    if (call->status != EXIT_DONE)
        conf_free(&conf);
    return conf;
}

enum exit_code
admin_run(struct call *call, enum admin_user user,
    enum outcome (*work)(struct conf *, const struct call *, struct report *))
{
    struct conf *conf = admin_conf(call, user);
    struct report report;
    const enum exit_code code = conf ? admin_end(work(conf, call, &report), &report) : call->status;

    conf_free(&conf);
    return code;
}

enum exit_code
admin_in_child(enum exit_code (*work)(void *context), void *context)
{
    const pid_t parent = getpid();
    pid_t child;
    int status;

    fflush(NULL);
    child = fork();
    if (child == 0) {
        /* If the command is killed, we must not go on unseen, and lock out its repetition. */
        if (!program_end_with(parent, SIGKILL))
            _exit(EXIT_FAILED);
        status = (int) work(context);
        fflush(NULL);
        _exit(status);
    }
    if (child < 0 || waitpid(child, &status, 0) != child)
        return call_failed("cannot start a process: %s", strerror(errno));
    return status == 0 ? EXIT_DONE : EXIT_FAILED;
}

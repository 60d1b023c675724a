#include "cli/commands/recover/run.h"

#include "base/log.h"
#include "cli/line/options.h"
#include "cli/output/recovered.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"

#include <signal.h>
#include <unistd.h>

static void
on_interrupt(int number)
{
    static const char text[] = "\nInterrupted. Run the same command again to continue.\n";

    _exit(write(STDERR_FILENO, text, sizeof text - 1) < 0 ? EXIT_FAILED : 128 + number);
}

enum exit_code
recover_or_drill(struct conf *conf, struct recovery_options *how, void (*conclude)(void *context),
    void *context)
{
    struct recovered recovered = { how->is_drill ? NULL : conf->workspace,
        .wants_json = options.json, .is_in_place = how->promoted != NULL };
    struct report report;
    enum outcome outcome =
        owner_become(how->promoted ? how->promoted : conf, !how->is_drill, &report);
    enum exit_code code;
    bool has_ended;

    how->show = recovered_show;
    how->warn = recovered_warn;
    how->context = &recovered;
    if (!how->is_drill) {
        signal(SIGINT, on_interrupt);
        signal(SIGTERM, on_interrupt);
    }
    log_setup(LEVEL_ERROR, conf->log_json);
    if (outcome == DONE)
        outcome = serve_recovery(conf, how, &report);
    has_ended = outcome == DONE;
    progress_end(&recovered.progress);
    if (outcome == DONE && !how->is_drill && geteuid() == 0)
        fputs("The recovered files belong to root. If the server has another user, give that user "
              "the workspace and the backups with chown -R.\n",
            stderr);
    if (outcome == DONE && how->fence_failure.text[0])
        outcome = report_set(&report, REFUSED, CAUSE_CONFLICT,
            "the old server is not fenced: %.250s. If you can remove that cause, repeat the "
            "command. Otherwise make sure that the old server stays off, and start this one",
            how->fence_failure.text);
    else if (outcome == DONE && !recovered.is_ok)
        outcome = report_set(&report, REFUSED, CAUSE_NOT_FOUND, "%s",
            how->is_drill ? recovered_failure(&recovered)
                          : "the server can start, but files may be missing or old");
    code = admin_end(outcome, &report);
    if (outcome != DONE && report.cause == CAUSE_PERMISSION_DENIED && geteuid() != 0)
        fputs("Run the command with sudo, or as the user of the server.\n", stderr);
    if (has_ended && conclude)
        conclude(context);
    if (how->has_hung) {
        fflush(NULL);
        _exit((int) code);
    }
    return code;
}

#include "cli/commands/recover/run.h"

#include "base/log.h"
#include "cli/line/options.h"
#include "cli/output/restored.h"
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
recovery_run(struct conf *conf, struct restore_options *how)
{
    struct restored restored = { how->is_drill ? NULL : conf->workspace,
        .wants_json = options.json };
    struct report report;
    enum outcome outcome = owner_become(conf, !how->is_drill, &report);
    enum exit_code code;

    how->show = restored_show;
    how->context = &restored;
    if (!how->is_drill) {
        signal(SIGINT, on_interrupt);
        signal(SIGTERM, on_interrupt);
    }
    log_setup(LEVEL_ERROR, conf->log_json);
    if (outcome == DONE)
        outcome = serve_restore(conf, how, &report);
    progress_end(&restored.progress);
    if (outcome == DONE && how->fence_failure.text[0])
        call_notice("warning: the old server is not fenced, so make sure that it stays off: %s",
            how->fence_failure.text);
    if (outcome == DONE && !how->is_drill && geteuid() == 0)
        fputs("The restored files belong to root. If the server has another user, give that user "
              "the workspace and the backups with chown -R.\n",
            stderr);
    if (outcome == DONE && !restored.is_ok)
        outcome = report_set(&report, REFUSED, CAUSE_NOT_FOUND, "%s",
            how->is_drill ? restored_failure(&restored)
                          : "the server can start, but files may be missing or old");
    code = admin_end(outcome, &report);
    if (outcome != DONE && report.cause == CAUSE_PERMISSION_DENIED && geteuid() != 0)
        fputs("Run the command with sudo, or as the user of the server.\n", stderr);
    if (how->has_hung) {
        fflush(NULL);
        _exit((int) code);
    }
    return code;
}

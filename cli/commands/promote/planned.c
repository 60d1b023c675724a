/* planned - the command's side of a promotion beside a running server. */

#include "cli/commands/promote/promote.h"

#include "actors/server/keyring.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/shell.h"
#include "cli/commands/verify.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/install.h"
#include "cli/setup/owner.h"
#include "client/pages.h"

#include <sys/stat.h>
#include <unistd.h>

enum { POLL_MS = 2, FILL_POLL_MS = 200, QUIET_MS = 1000 };
enum { EXEC_MS = 5000 }; /* a server that restarts has its workspace again after this time */

/* ---- while the server serves ----------------------------------------------------------------- */

/* Send a PROMOTE. False: the refusal is printed. */
static bool
ask(struct promote *self, const char *old_name, struct knarr_result *result)
{
    const struct message promote = { .tag = PROMOTE,
        .promote = { .backup = view_of(self->name), .old_name = view_of(old_name) } };

    pages_ask(self->call->knarr, &promote, result);
    return call_end(result) == EXIT_DONE;
}

static bool
await_filled(struct promote *self, struct knarr_result *result)
{
    uint64_t says_ms = clock_ms() + QUIET_MS;

    for (; ask(self, "", result); usleep(FILL_POLL_MS * 1000)) {
        if (!result->is_busy)
            return true;
        if (clock_ms() < says_ms)
            continue;
        says_ms = UINT64_MAX;
        text_advice(stdout,
            "Waiting until '%s' has all files. To watch: " CMD "knarr status" CMD_END, self->name);
        fflush(stdout);
    }
    return false;
}

static bool
check_and_preview(struct promote *self)
{
    struct knarr_result result;
    const bool goes_on = promote_draft(self) && ask(self, "", &result) &&
        (result.is_busy || promote_in_child(self, suited_check) == EXIT_DONE);

    if (goes_on)
        preview_print(self, result.count);
    promote_drop_draft(self); /* other commands may change ov.conf during a long wait */
    return goes_on && preview_confirm();
}

static bool
verify(struct promote *self)
{
    text_line(stdout, "Verifying every file of '%s'.", self->name);
    fflush(stdout);
    return verify_and_repair(self->call, self->name);
}

/* ---- while the server has stopped ------------------------------------------------------------ */

/* Every start writes its pid into the lock. */
static uint64_t
start_time_ns(const struct conf *conf)
{
    char *lock = memory_print("%s/" INTERNAL_PREFIX "/lock", conf->workspace);
    struct stat found;
    const uint64_t mtime_ns = stat(lock, &found) == 0 ? mtime_of(&found.st_mtim) : 0;

    free(lock);
    return mtime_ns;
}

/* Wait until the backup has caught up. False: the server has given up, or has died. */
static bool
await_record(const struct promote *self, uint64_t started_ns)
{
    struct promotion record;

    for (uint64_t seen_ms = clock_ms(); clock_ms() < seen_ms + EXEC_MS; usleep(POLL_MS * 1000)) {
        if (promotion_is_recorded(self->conf, &record))
            return true;
        if (start_time_ns(self->conf) != started_ns) {
            call_failed("the server has given up, and nothing was changed. Its log has the reason, "
                        "in the line 'not_promoted'. If '%s' could not catch up within 10 s, "
                        "repeat the command when clients write less",
                self->name);
            return false;
        }
        if (call_workspace_is_locked(self->conf))
            seen_ms = clock_ms();
    }
    call_failed("the server has stopped, and nothing was changed. Start the server" HOW_TO_START
                ", and repeat the command");
    return false;
}

static bool
save_settings(struct promote *self)
{
    struct report report;

    return admin_end(promotion_sync_record(self->conf, &report), &report) == EXIT_DONE &&
        revision_save(&self->revision);
}

static enum exit_code
finish_alone(struct promote *self)
{
    struct conf *next = self->revision.conf;
    const bool is_old_lost = promote_goes_without(self, self->old_name);
    struct report report;
    enum outcome outcome = keyring_fetch(next, &report);

    if (outcome == DONE)
        outcome = owner_become(next, false, &report);
    if (outcome == DONE)
        outcome = promotion_finish(next, is_old_lost, &report);
    if (admin_end(outcome, &report) == EXIT_DONE)
        return EXIT_DONE;
    return call_failed("the promotion is not finished. Remove the cause, and repeat the command. "
                       "If the old primary is lost, add --without %s",
        shell_word(self->old_name).text);
}

/* Wait for the server's next process. False: the server has ended instead. */
static bool
await_restart(const struct conf *conf, uint64_t started_ns)
{
    for (uint64_t seen_ms = clock_ms(); clock_ms() < seen_ms + EXEC_MS; usleep(POLL_MS * 1000)) {
        if (!call_workspace_is_locked(conf))
            continue;
        if (start_time_ns(conf) != started_ns)
            return true;
        seen_ms = clock_ms();
    }
    return false;
}

static bool
await_server(struct promote *self)
{
    struct knarr_result result;

    if (!call_connect(self->call))
        return false;
    knarr_status(self->call->knarr, NULL, NULL, NULL, NULL, NULL, &result);
    return call_end(&result) == EXIT_DONE;
}

static void
start_server(const struct conf *conf)
{
    if (install_control_service(conf->file, "start"))
        puts("The service is running.");
    else
        text_advice(stdout, "Start the server" HOW_TO_START);
}

/* Follow the server through its last steps, or take them in its place. ov.conf is saved. */
static enum exit_code
conclude(struct promote *self, uint64_t started_ns)
{
    const struct conf *next = self->revision.conf;
    struct promotion record;
    struct report report;
    bool is_alone = false;

    while (!is_alone && promotion_is_recorded(next, &record)) {
        usleep(POLL_MS * 1000);
        is_alone = !call_workspace_is_locked(next) && promotion_is_recorded(next, &record);
    }
    if (is_alone && promote_in_child(self, finish_alone) != EXIT_DONE)
        return EXIT_FAILED;
    if (!promote_has_happened(next, &report) && !report.text[0]) {
        revision_undo(&self->revision);
        return call_failed("the server has given up waiting for this command. If it is not "
                           "running, start it. Then repeat the command");
    }
    preview_print_result(self, next);
    if (is_alone || !await_restart(next, started_ns))
        start_server(next);
    else if (!await_server(self))
        return EXIT_FAILED;
    preview_note_reported(next);
    return EXIT_DONE;
}

static enum exit_code
switch_over(struct promote *self)
{
    const uint64_t started_ns = start_time_ns(self->conf);
    struct knarr_result result;

    fault_point("promotion_verified");
    if (!ask(self, self->old_name, &result))
        return EXIT_FAILED;
    if (result.is_busy)
        return call_failed("'%s' is being compared again. Repeat the command", self->name);
    if (!await_record(self, started_ns) || !save_settings(self))
        return EXIT_FAILED;
    return conclude(self, started_ns);
}

enum exit_code
planned_run(struct promote *self)
{
    struct knarr_result result;
    enum exit_code code = EXIT_FAILED;

    if (!check_and_preview(self) || !await_filled(self, &result) || !verify(self))
        return EXIT_FAILED;
    if (promote_draft(self) && promote_in_child(self, suited_check) == EXIT_DONE)
        code = switch_over(self);
    promote_drop_draft(self);
    return code;
}

enum exit_code
planned_resume(struct promote *self, const struct promotion *record)
{
    struct conf *conf = call_conf(false);
    const bool is_saved = conf && promotion_is_configured(record, conf)
        ? revision_open(&self->revision)
        : promote_draft(self) && save_settings(self);
    const enum exit_code code = is_saved ? conclude(self, 0) : EXIT_FAILED;

    conf_free(&conf);
    promote_drop_draft(self);
    return code;
}

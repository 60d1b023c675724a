#include "cli/commands/key/encrypt.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/system/program.h"
#include "client/backups/operate.h"
#include "conf/conf.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { POLL_MS = 50 };
enum { EXEC_MS = 15000 }; /* a server that restarts has its workspace again after this time */

/* Start a server that ends with this process. Returns the pid; 0: the failure is printed. */
static pid_t
spawn(const struct conversion *self, int socket)
{
    char *program = program_beside("knarrd"), parent[24];
    char *const words[] = { program, "--config", self->conf->file, "--private-for", parent, NULL };
    pid_t child = 0;
    int error;

    snprintf(parent, sizeof parent, "%d", (int) getpid());
    error =
        program_spawn(&child, program, words, (struct inheritance){ -1, socket, -1, environ, -1 });
    if (error != 0)
        call_failed("%s cannot be started: %s", program, strerror(error));
    free(program);
    return error == 0 ? child : 0;
}

/* ---- a stopped server ------------------------------------------------------------------------ */

void
conversion_stop_private_server(struct conversion *self)
{
    if (self->private_server == 0)
        return;
    knarr_close(&self->call->knarr);
    kill(self->private_server, SIGTERM);
    waitpid(self->private_server, NULL, 0);
    self->private_server = 0;
}

/* Start the server, and wait for its line "ready". The server prints the reason of a failure. */
static bool
start_private_server(struct conversion *self)
{
    char first;
    int output[2];
    bool is_ready;

    conversion_stop_private_server(self);
    if (pipe2(output, O_CLOEXEC) != 0) {
        call_failed("cannot create a pipe: %s", strerror(errno));
        return false;
    }
    self->private_server = spawn(self, output[1]);
    close(output[1]);
    is_ready = read(output[0], &first, 1) == 1;
    close(output[0]);
    return is_ready && call_connect(self->call);
}

/* ---- a running server ------------------------------------------------------------------------ */

struct answer {
    bool restarts, has_problem;
};

static bool
on_reload_item(void *context, const struct knarr_reload_item *item)
{
    struct answer *answer = context;

    answer->restarts |= strcmp(item->what, "restart") == 0;
    if (strcmp(item->what, "problem") == 0) {
        answer->has_problem = true;
        call_failed("%s", item->text);
    }
    return true;
}

/*
 * Repeat the request until a server answers that it needs no restart. A start may take long, so only a
 * free workspace ends the wait.
 */
static enum restart_result
request_restart(struct conversion *self, bool is_trial)
{
    uint64_t asked_ms = clock_ms();

    for (;; usleep(POLL_MS * 1000)) {
        struct answer answer = { false, false };
        struct knarr_result result;
        const enum knarr_outcome outcome =
            operate_reload(self->call->knarr, RELOAD_RESTARTS, on_reload_item, &answer, &result);
        const bool is_denied = strcmp(result.cause, cause_name(CAUSE_PERMISSION_DENIED)) == 0;

        if (outcome == KNARR_REFUSED && (!is_trial || is_denied))
            call_refused(&result);
        knarr_result_clear(&result);
        if (is_denied && is_trial)
            return RESTART_FAILED;
        if (outcome == KNARR_REFUSED || answer.has_problem)
            return RESTART_REFUSED;
        if (outcome == KNARR_DONE && !answer.restarts)
            return RESTART_DONE;
        if (outcome == KNARR_DONE)
            asked_ms = clock_ms();
        if (clock_ms() > asked_ms + EXEC_MS && !call_workspace_is_locked(self->conf)) {
            call_failed(
                "the server has stopped; see the server's log" HOW_TO_SEE_LOG
                ". Start the server" HOW_TO_START ", and run " CMD "knarr key encrypt" CMD_END);
            return RESTART_FAILED;
        }
    }
}

enum restart_result
conversion_restart(struct conversion *self, bool is_trial)
{
    if (self->is_stopped)
        return start_private_server(self) ? RESTART_DONE : RESTART_REFUSED;
    return call_connect(self->call) ? request_restart(self, is_trial) : RESTART_REFUSED;
}

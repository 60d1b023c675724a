#include "cli/knarrd/server/http.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/listener.h"
#include "base/system/program.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    GATEWAY_SOCKET = 3,
    SOON_MS = 1000,        /* after a shorter life, the next gateway will probably fail, too */
    DELAY_LEAST_MS = 200,  /* doubled after every gateway with a short life */
    DELAY_MOST_MS = 10000, /* also between two attempts to listen at a used port */
    LOOK_MS = 10,
};

void
http_init(struct http *self)
{
    *self = (struct http){ .listener = -1 };
}

static void
tell(struct http *self, const char *reason)
{
    if (!self->is_told)
        LOG(WARN, "http_off", "reason=%s", log_quote(reason));
    self->is_told = true;
}

/* ---- the socket ---------------------------------------------------------------------------- */

static void
close_listener(struct http *self)
{
    if (self->listener >= 0)
        close(self->listener);
    self->listener = -1;
    free(self->host);
    self->host = NULL;
}

/* Listens at the configured address, unless the listener already does. */
static bool
listen_as(struct http *self, const struct conf_http *conf)
{
    struct report report;

    if (self->listener >= 0 && self->port == conf->port && strcmp(self->host, conf->host) == 0)
        return true;
    close_listener(self);
    self->listener = listener_open(conf->host, (unsigned) conf->port, &report);
    if (self->listener < 0) {
        tell(self, report.text);
        return false;
    }
    self->host = memory_print("%s", conf->host);
    self->port = conf->port;
    return true;
}

/* ---- the process --------------------------------------------------------------------------- */

/* The server blocks signals, but the gateway needs them. */
static int
spawn(struct http *self, const char *program, char *const arguments[])
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t none;
    int error;

    sigemptyset(&none);
    posix_spawnattr_init(&how);
    posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK);
    posix_spawnattr_setsigmask(&how, &none);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&files, self->listener, GATEWAY_SOCKET);
    posix_spawn_file_actions_addclosefrom_np(&files, GATEWAY_SOCKET + 1);
    error = posix_spawn(&self->gateway, program, &files, &how, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&how);
    return error;
}

static void
start(struct http *self, const struct conf *conf)
{
    char *program = program_beside("knarr-gateway"),
         *socket = memory_print("--socket=%d", GATEWAY_SOCKET);
    char *server = memory_print("--server=%d", (int) getpid());
    char *const arguments[] = { "knarr-gateway", "--config", conf->file, socket, server, NULL };
    const int error = spawn(self, program, arguments);

    if (error != 0) {
        char *reason = memory_print("%s: %s", program, strerror(error));

        self->gateway = 0;
        tell(self, reason);
        free(reason);
    }
    free(server);
    free(socket);
    free(program);
}

/* Without the variable, the configuration keeps the text $NAME, and anybody can guess that key. */
static bool
is_unset_variable(const char *key)
{
    static const char signs[] = "{}_0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    return key && key[0] == '$' && key[1 + strspn(key + 1, signs)] == '\0';
}

int
http_keep(struct http *self, const struct conf *conf)
{
    const uint64_t now_ms = clock_ms();

    if (!conf->http.is_on) {
        close_listener(self);
        return -1;
    }
    if (is_unset_variable(conf->http.root_key)) {
        tell(self, "server.root_api_key names a variable that is not set for the server");
        close_listener(self);
        return -1;
    }
    if (self->gateway > 0)
        return -1;
    if (now_ms < self->again_ms)
        return (int) (self->again_ms - now_ms);
    self->began_ms = now_ms;
    if (listen_as(self, &conf->http))
        start(self, conf);
    if (self->gateway > 0)
        return -1;
    self->again_ms = now_ms + DELAY_MOST_MS;
    return DELAY_MOST_MS;
}

void
http_replace(struct http *self)
{
    if (self->gateway > 0)
        kill(self->gateway, SIGHUP);
    self->gateway = 0;
    self->again_ms = 0;
    self->is_told = false;
}

/* ---- the end ------------------------------------------------------------------------------- */

/* 0, unless the gateway had a short life. */
static uint64_t
next_delay(const struct http *self)
{
    if (clock_ms() - self->began_ms >= SOON_MS)
        return 0;
    if (self->delay_ms == 0)
        return DELAY_LEAST_MS;
    return self->delay_ms * 2 < DELAY_MOST_MS ? self->delay_ms * 2 : DELAY_MOST_MS;
}

static void
note_end(struct http *self, int status)
{
    self->gateway = 0;
    self->delay_ms = next_delay(self);
    self->again_ms = clock_ms() + self->delay_ms;
    if (self->delay_ms < DELAY_MOST_MS)
        LOG(WARN, "http_ended", "%s=%d again_ms=%d", WIFSIGNALED(status) ? "signal" : "status",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), (int) self->delay_ms);
}

void
http_reap(struct http *self, pid_t ended, int status)
{
    if (ended == self->gateway)
        note_end(self, status);
}

void
http_leave(struct http *self)
{
    if (self->gateway > 0)
        kill(self->gateway, SIGTERM);
}

void
http_stop(struct http *self, uint64_t by_ms)
{
    const struct timespec pause = { 0, LOOK_MS * 1000000 };

    while (self->gateway > 0 && waitpid(self->gateway, NULL, WNOHANG) == 0) {
        if (clock_ms() >= by_ms)
            kill(self->gateway, SIGKILL);
        nanosleep(&pause, NULL);
    }
    self->gateway = 0;
    close_listener(self);
}

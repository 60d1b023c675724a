#include "actors/server/schedule.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { LOOK_AGAIN_MS = 3600000 }; /* the wall clock may be set meanwhile */

#define OUTPUT "%s/.knarr/repair.log"
#define UNFINISHED OUTPUT ".new"

/* The client gets a process group, because the client has children, too. */
static int
spawn(struct schedule *self, const char *program, char *const arguments[], const char *output)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t none;
    int error;

    sigemptyset(&none);
    posix_spawnattr_init(&how);
    posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP);
    posix_spawnattr_setsigmask(&how, &none);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, output, O_WRONLY | O_CREAT | O_TRUNC,
        0600);
    posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    error = posix_spawn(&self->child, program, &files, &how, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&how);
    return error;
}

static void
start(struct schedule *self, const struct conf *conf)
{
    char *const arguments[] = { "knarr", "--config", conf->file, "verify", "--repair", NULL };
    char *program = program_beside("knarr"), *output = memory_print(UNFINISHED, conf->workspace);
    const int error = spawn(self, program, arguments, output);

    if (error != 0) {
        LOG(WARN, "repair_not_started", "reason=%s", log_quote(strerror(error)));
        *self = (struct schedule){ .ended_ms = clock_ms() };
    }
    free(program);
    free(output);
}

/* UINT64_MAX: no earlier run is known. */
static uint64_t
ms_since_last_run(const struct schedule *self, const struct conf *conf)
{
    const uint64_t now_s = clock_wall_ns() / 1000000000;
    struct stat found;
    char *output;
    bool is_known;

    if (self->ended_ms > 0)
        return clock_ms() - self->ended_ms;
    output = memory_print(OUTPUT, conf->workspace);
    is_known = disk->statat(AT_FDCWD, output, &found) == 0 && (uint64_t) found.st_mtime <= now_s;
    free(output);
    return is_known ? 1000 * (now_s - (uint64_t) found.st_mtime) : UINT64_MAX;
}

int
schedule_keep(struct schedule *self, const struct conf *conf, int timeout_ms)
{
    const uint64_t interval_ms = 1000 * conf->settings.repair_interval_s;
    uint64_t since_ms, wait_ms;

    if (interval_ms == 0 || self->child > 0)
        return timeout_ms;
    since_ms = ms_since_last_run(self, conf);
    if (since_ms >= interval_ms) {
        start(self, conf);
        since_ms = 0;
    }
    wait_ms = interval_ms - since_ms < LOOK_AGAIN_MS ? interval_ms - since_ms : LOOK_AGAIN_MS;
    return timeout_ms >= 0 && (uint64_t) timeout_ms < wait_ms ? timeout_ms : (int) wait_ms;
}

void
schedule_reap(struct schedule *self, const struct conf *conf, pid_t ended, int status)
{
    char *unfinished, *output;

    if (ended != self->child)
        return;
    *self = (struct schedule){ .ended_ms = clock_ms() };
    unfinished = memory_print(UNFINISHED, conf->workspace);
    output = memory_print(OUTPUT, conf->workspace);
    rename(unfinished, output); /* after a failure, the next start only repeats the run */
    if (status == 0)
        LOG(INFO, "repair_done", "output=%s", log_quote(output));
    else
        LOG(WARN, "repair_incomplete", "output=%s", log_quote(output));
    free(unfinished);
    free(output);
}

void
schedule_stop(struct schedule *self)
{
    if (self->child > 0)
        kill(-self->child, SIGKILL);
    self->child = 0;
}

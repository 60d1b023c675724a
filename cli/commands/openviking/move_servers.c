/*
 * move_servers - starts knarr; stops OpenViking, and starts OpenViking again in the same way.
 *
 * OpenViking holds a flock() on a file in its workspace. The lock leads to the process, and keeps a
 * new OpenViking out during the copy. $PATH is never used to find a server, because knarr also
 * installs a program with the name openviking-server.
 */

#include "cli/commands/openviking/move.h"

#include "base/health/remedy.h"
#include "base/system/listener.h"
#include "base/system/program.h"

#include <argz.h>
#include <envz.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define RECOVERY_HINT "After a lost disk, first run: " CMD "knarr recover --config %s" CMD_END

enum { POLL_US = 100000, POLLS_MAX = 3000, POLLS_AFTER_END = 100 };

static char **
words_of(const struct bytes *texts)
{
    char **words = memory_new((argz_count(texts->at, texts->length) + 1) * sizeof *words);

    argz_extract(texts->at, texts->length, words);
    return words;
}

/* Start a program that leaves the terminal. */
static bool
spawn(struct move *self, const struct launch *how, const void *arguments, char **environment,
    pid_t *child)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t session;

    posix_spawnattr_init(&session);
    posix_spawn_file_actions_init(&files);
    posix_spawnattr_setflags(&session, POSIX_SPAWN_SETSID);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, how->log, O_WRONLY | O_CREAT | O_APPEND,
        0600);
    posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addchdir_np(&files, how->directory);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    errno = posix_spawn(child, how->program, &files, &session, arguments, environment);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&session);
    return errno == 0 || move_errno(self, "start", how->program);
}

static bool
listens(const char *host, uint64_t port)
{
    const int fd = listener_dial(host, (unsigned) port);

    return fd >= 0 && close(fd) == 0;
}

/* Wait until the port listens.  False after a timeout, or when `child` ends; `child` may be 0. */
static bool
await_port(const char *host, uint64_t port, pid_t child)
{
    for (int i = 0; i < POLLS_MAX && !(child && waitpid(child, NULL, WNOHANG) != 0); i++) {
        if (listens(host, port))
            return true;
        usleep(POLL_US);
    }
    return false;
}

static const char *
link_of(struct move *self, pid_t process, const char *name)
{
    char target[PATH_MAX] = "";

    return readlink(move_text(self, "/proc/%d/%s", process, name), target, sizeof target - 1) > 0
        ? move_text(self, "%s", target)
        : "";
}

/* Return another process that has opened the file, or 0. */
static pid_t
find_process_with_file(const char *path)
{
    char file[PATH_MAX];
    pid_t holder = 0;
    glob_t links = { 0 };

    if (!realpath(path, file))
        return 0;
    glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &links);
    for (size_t i = 0; i < links.gl_pathc && !holder; i++) {
        const pid_t process = (pid_t) strtol(links.gl_pathv[i] + strlen("/proc/"), NULL, 10);
        char target[PATH_MAX] = "";

        if (process != getpid() && readlink(links.gl_pathv[i], target, sizeof target - 1) > 0 &&
            strcmp(target, file) == 0)
            holder = process;
    }
    globfree(&links);
    return holder;
}

static void
await_end(struct move *self, pid_t process)
{
    for (int i = 0; i < POLLS_MAX && *link_of(self, process, "exe"); i++)
        usleep(POLL_US);
}

/* ---- OpenViking ---------------------------------------------------------------------------- */

static const char *
lock_file(struct move *self)
{
    return move_text(self, "%s/.openviking.lock", self->openviking->workspace);
}

static bool
is_openviking(struct move *self, pid_t process)
{
    static const char name[] = "openviking-server";
    struct bytes arguments = { 0 };
    const bool has_name = move_read(move_text(self, "/proc/%d/cmdline", process), &arguments) &&
        memmem(arguments.at, arguments.length, name, sizeof name);

    bytes_free(&arguments);
    return has_name;
}

/*
 * Record the process's systemd unit. Terminals run in services, too. So the main process of the
 * service must be OpenViking, or a program that has started OpenViking by its name.
 */
static void
note_unit(struct move *self, pid_t process)
{
    struct launch *how = &self->launch;
    struct bytes variables = { 0 }, groups = { 0 };
    const char *leader = move_read(move_text(self, "/proc/%d/environ", process), &variables)
        ? envz_get(variables.at, variables.length, "SYSTEMD_EXEC_PID")
        : NULL;

    if (leader && is_openviking(self, (pid_t) strtol(leader, NULL, 10)) &&
        move_read(move_text(self, "/proc/%d/cgroup", process), &groups) &&
        strstr(basename(groups.at), ".service\n")) {
        const char *name = basename(groups.at);

        how->unit = move_text(self, "%.*s", (int) strcspn(name, "\n"), name);
        how->scope = strstr(groups.at, "/user@") ? "--user" : "--system";
    }
    bytes_free(&variables);
    bytes_free(&groups);
}

void
servers_find_units(struct move *self)
{
    note_unit(self, find_process_with_file(lock_file(self)));
    service_find(self);
}

static bool
stop_process(struct move *self, pid_t process)
{
    struct launch *how = &self->launch;
    struct stat log;

    if (!move_read(move_text(self, "/proc/%d/cmdline", process), &how->arguments) ||
        !move_read(move_text(self, "/proc/%d/environ", process), &how->environment) ||
        !is_openviking(self, process))
        return MOVE_FAIL(self,
            "another program uses %s. Stop that program, and repeat this command",
            self->openviking->workspace);
    how->program = link_of(self, process, "exe");
    how->directory = link_of(self, process, "cwd");
    how->log = link_of(self, process, "fd/2");
    if (stat(how->log, &log) != 0 || !S_ISREG(log.st_mode) || access(how->log, W_OK) != 0)
        how->log = move_text(self, "%s.log", self->file);
    note_unit(self, process);
    printf("Stopping OpenViking, process %d.\n", process);
    how->is_stopped = how->unit
        ? service_systemctl(self, how->scope, "stop", how->unit)
        : kill(process, SIGTERM) == 0 || move_errno(self, "stop", "OpenViking");
    if (how->is_stopped)
        await_end(self, process);
    return how->is_stopped;
}

bool
servers_stop_openviking(struct move *self)
{
    const struct conf *conf = self->openviking;
    const char *file = lock_file(self);

    if (self->lock >= 0)
        return true;
    mkdir(conf->workspace, 0700);
    self->lock = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (self->lock < 0)
        return move_errno(self, "open", file);
    if (flock(self->lock, LOCK_EX | LOCK_NB) != 0 &&
        !stop_process(self, find_process_with_file(file)))
        return false;
    for (int i = 0; i < POLLS_AFTER_END; i++) { /* an ending process closes its files last */
        if (flock(self->lock, LOCK_EX | LOCK_NB) == 0 && !listens(conf->http.host, conf->http.port))
            return true;
        usleep(POLL_US);
    }
    self->launch.is_stopped = false;
    return MOVE_FAIL(self,
        "OpenViking still runs, or port %u is in use. Stop that server, and repeat this command",
        (unsigned) conf->http.port);
}

bool
servers_resume_openviking(struct move *self)
{
    const struct conf_http *http = &self->openviking->http;
    const struct launch *how = &self->launch;
    char **arguments = words_of(&how->arguments), **environment = words_of(&how->environment);
    uint64_t port = http->port;
    pid_t child = 0;
    const bool is_started = !how->is_stopped ||
        (how->unit ? service_systemctl(self, how->scope, "start", how->unit)
                   : spawn(self, how, arguments, environment, &child));

    for (char **word = arguments; *word; word++)
        if (view_begins(view_of(*word), "--port") && (strchr(*word, '=') || word[1]))
            port = strtoul(strchr(*word, '=') ? strchr(*word, '=') + 1 : word[1], NULL, 10);
    free(arguments);
    free(environment);
    if (!is_started)
        return false;
    if (child)
        printf("Started OpenViking as process %d, with the log %s.\n", child, how->log);
    if (how->is_stopped && !await_port(http->host, port, child))
        return MOVE_FAIL(self, "OpenViking does not answer at port %u; see its log",
            (unsigned) port);
    puts(listens(http->host, port) ? "OpenViking is running." : "Now start OpenViking as usual.");
    return true;
}

/* ---- knarr --------------------------------------------------------------------------------- */

static bool
start_process(struct move *self)
{
    const struct conf_s3 *s3 = &self->own->s3;
    char *program = program_beside("knarrd");
    const struct launch how = { .program = move_text(self, "%s", program),
        .directory = ".",
        .log = move_text(self, "%s.log", self->knarr_file) };
    const char *words[] = { how.program, "--config", self->knarr_file, NULL };
    pid_t child;

    free(program);
    if (!spawn(self, &how, words, environ, &child))
        return false;
    if (!await_port(s3->host, s3->port, child))
        return MOVE_FAIL(self, "knarr does not start; the reason is in %s. " RECOVERY_HINT, how.log,
            self->knarr_file);
    printf("Started knarr as process %d, with the log %s.\n", (int) child, how.log);
    return true;
}

static bool
start_service(struct move *self, const char *verb)
{
    const struct service *service = &self->service;
    const struct conf_s3 *s3 = &self->own->s3;

    if (!service_systemctl(self, service->scope, verb, service->unit))
        return MOVE_FAIL(self, "%s. " RECOVERY_HINT, move_text(self, "%s", self->report.text),
            self->knarr_file);
    printf("Started knarr as the service %s.\n", service->unit);
    return await_port(s3->host, s3->port, 0) ||
        MOVE_FAIL(self, "knarr does not answer at %s", s3->listen);
}

/* Stop a knarr that runs without the new unit.  First stop an OpenViking that uses this knarr. */
static bool
stop_knarr(struct move *self)
{
    const pid_t process =
        find_process_with_file(move_text(self, "%s/.knarr/lock", self->own->workspace));

    if (!process)
        return true;
    if (settings_are_moved(self) && !servers_stop_openviking(self))
        return false;
    kill(process, SIGTERM);
    await_end(self, process);
    return true;
}

bool
servers_start_knarr(struct move *self)
{
    const struct conf_s3 *s3 = &self->own->s3;
    struct knarr_result result;
    bool has_new_unit = false;

    if (self->launch.unit &&
        !(service_install(self, &has_new_unit) && (!has_new_unit || stop_knarr(self))))
        return false;
    if ((has_new_unit || !listens(s3->host, s3->port)) &&
        !(self->service.unit ? start_service(self, has_new_unit ? "restart" : "start")
                             : start_process(self)))
        return false;
    self->knarr = knarr_open(self->own->endpoint, NULL, &result);
    return self->knarr ||
        MOVE_FAIL(self, "%s. Does another program listen at %s?", result.reason, s3->listen);
}

/*
 * move_service - gives knarr a unit of systemd, if OpenViking is a service.
 *
 * The unit knarr-for-NAME.service starts before OpenViking's unit, with its user and its variables.
 *
 * Under sudo, the move runs as OpenViking's user, and root is only the saved user id. Root returns
 * for systemctl and for the unit's file. A new program loses the saved id.
 */

#include "cli/commands/openviking/move.h"

#include "base/health/remedy.h"
#include "base/system/program.h"
#include "conf/service.h"

#include <ctype.h>
#include <errno.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PACKAGE_IS_ENABLED SYSTEM_UNITS "/multi-user.target.wants/knarr.service"

enum { PACKAGE_PORT = 1933 };

/* ---- rights -------------------------------------------------------------------------------- */

/* Return the owner of the workspace. After a lost disk, only the configuration has an owner. */
static uid_t
find_owner(const char *file)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;
    struct stat about;
    const bool is_found = (conf_load_openviking(&conf, file, &problems) == DONE &&
                              stat(conf->workspace, &about) == 0) ||
        stat(file, &about) == 0;

    conf_problems_free(&problems);
    conf_free(&conf);
    return is_found ? about.st_uid : 0;
}

bool
service_become_user(struct move *self)
{
    const struct passwd *user = geteuid() == 0 ? getpwuid(find_owner(self->file)) : NULL;

    if (!user || user->pw_uid == 0)
        return true;
    setenv("HOME", user->pw_dir, 1);
    setenv("XDG_RUNTIME_DIR", move_text(self, "/run/user/%u", (unsigned) user->pw_uid), 1);
    return (initgroups(user->pw_name, user->pw_gid) == 0 && setgid(user->pw_gid) == 0 &&
               setresuid(user->pw_uid, user->pw_uid, 0) == 0) ||
        move_errno(self, "become the user", user->pw_name);
}

static bool
is_system(const char *scope)
{
    return strcmp(scope, "--system") == 0;
}

/* Become root for a unit of the system, if possible. Return the user for leave_root(). */
static uid_t
enter_root(const char *scope)
{
    const uid_t user = geteuid();

    return is_system(scope) && setresuid(0, 0, (uid_t) -1) == 0 ? user : geteuid();
}

static void
leave_root(uid_t user)
{
    if (setresuid(user, user, (uid_t) -1) != 0)
        abort();
}

static bool
needs_sudo(const char *scope)
{
    uid_t real, effective, saved;

    return is_system(scope) && getresuid(&real, &effective, &saved) == 0 && saved != 0;
}

/* ---- systemctl ----------------------------------------------------------------------------- */

/* Run systemctl, and return true after a success. `unit` may be NULL. */
static bool
run_systemctl(const char *scope, const char *verb, const char *unit, int output)
{
    const char *words[] = { "systemctl", scope, "--quiet", verb, unit, NULL };
    posix_spawn_file_actions_t files;
    uid_t user;
    bool is_started;
    pid_t child;
    int status;

    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    user = enter_root(scope);
    is_started =
        posix_spawnp(&child, *words, &files, NULL, (char **) (uintptr_t) words, environ) == 0;
    leave_root(user);
    posix_spawn_file_actions_destroy(&files);
    return is_started && waitpid(child, &status, 0) > 0 && status == 0;
}

bool
service_systemctl(struct move *self, const char *scope, const char *verb, const char *unit)
{
    return run_systemctl(scope, verb, unit, STDOUT_FILENO) ||
        MOVE_FAIL(self, "`systemctl %s %s%s%s` has failed%s", scope, verb, unit ? " " : "",
            unit ? unit : "", needs_sudo(scope) ? ". Repeat this command with sudo" : "");
}

/* ---- the text of the unit ------------------------------------------------------------------ */

/* Return a path as one word of ExecStart. */
static const char *
escaped(struct move *self, const char *path)
{
    struct bytes word = { 0 };
    const char *text;

    for (const char *at = path; *at; at++)
        if (isalnum((unsigned char) *at) || strchr("/._-", *at))
            bytes_add(&word, (struct view){ at, 1 });
        else if (*at == '%' || *at == '$')
            bytes_add_text(&word, *at == '%' ? "%%" : "$$");
        else
            bytes_add_text(&word, move_text(self, "\\x%02x", (unsigned char) *at));
    text = move_text(self, "%s", bytes_text(&word));
    bytes_free(&word);
    return text;
}

/* Return the end of the unit's ExecStart, which shows the installation. */
static const char *
config_option(struct move *self)
{
    return move_text(self, " --config %s\n", escaped(self, self->knarr_file));
}

/* Append a line. `systemctl show` quotes a value as for a shell. */
static void
add_setting(struct bytes *text, const char *start, const char *value)
{
    bytes_add_text(text, start);
    for (const char *at = value; *at; at++) {
        if (at[0] == '\\' && (at[1] == '$' || at[1] == '`'))
            at++;
        else if (at[0] == '\\' && at[1] == '\\')
            bytes_add(text, (struct view){ at++, 1 });
        bytes_add(text, *at == '%' ? view_of("%%") : (struct view){ at, 1 });
    }
    bytes_add_text(text, "\n");
}

/* Append the setting for a line of `systemctl show`, if knarr needs that setting, too. */
static void
copy_property(struct bytes *text, char *name)
{
    char *value = strchr(name, '='), *suffix;

    if (!value || !value[1])
        return;
    *value++ = '\0';
    suffix = strstr(value, " (ignore_errors=");
    if (strcmp(name, "EnvironmentFiles") == 0 && suffix) {
        *suffix = '\0';
        add_setting(text, "EnvironmentFile=-", value);
    } else if (strcmp(name, "WorkingDirectory") == 0) {
        add_setting(text, "WorkingDirectory=-", value + (*value == '!'));
    } else if (strcmp(name, "Environment") == 0 || strcmp(name, "Group") == 0 ||
        strcmp(name, "SupplementaryGroups") == 0) {
        bytes_add_text(text, name);
        add_setting(text, "=", value);
    }
}

static bool
copy_properties(struct move *self, struct bytes *text)
{
    const int output = memfd_create("systemctl", MFD_CLOEXEC);
    const bool is_shown =
        output >= 0 && run_systemctl(self->launch.scope, "show", self->launch.unit, output);
    FILE *stream = is_shown ? fdopen(output, "r") : NULL;
    size_t capacity = 0;
    char *line = NULL;

    if (!stream) {
        if (output >= 0)
            close(output);
        return MOVE_FAIL(self, "`systemctl show %s` has failed", self->launch.unit);
    }
    rewind(stream);
    while (getline(&line, &capacity, stream) > 0) {
        line[strcspn(line, "\n")] = '\0';
        copy_property(text, line);
    }
    free(line);
    fclose(stream);
    return true;
}

/* The timeouts and restarts are as in packaging/knarr.service.in. */
static bool
make_unit(struct move *self, struct bytes *text)
{
    const struct launch *how = &self->launch;
    char *program = program_beside("knarrd");

    bytes_add_text(text,
        move_text(self,
            "# knarr openviking attach writes this file.\n"
            "[Unit]\nDescription=knarr, the storage of %s\nBefore=%s\nStartLimitIntervalSec=0\n\n"
            "[Install]\nWantedBy=%s %s\n\n"
            "[Service]\nType=notify\nExecStart=%s%s"
            "TimeoutStartSec=infinity\nRestart=on-failure\nRestartSec=2\nRestartPreventExitStatus="
            "2\n",
            how->unit, how->unit, is_system(how->scope) ? "multi-user.target" : "default.target",
            how->unit, escaped(self, program), config_option(self)));
    if (is_system(how->scope))
        bytes_add_text(text, move_text(self, "User=%u\n", (unsigned) geteuid()));
    free(program);
    return copy_properties(self, text);
}

/* ---- the file of the unit ------------------------------------------------------------------ */

static const char *
units_of(struct move *self, const char *scope)
{
    const char *home = getenv("HOME");

    return is_system(scope) ? SYSTEM_UNITS
                            : move_text(self, "%s/.config/systemd/user", home ? home : "");
}

static bool
file_has(const char *file, const char *text)
{
    struct bytes content = { 0 };
    const bool has_text = move_read(file, &content) && strstr(content.at, text);

    bytes_free(&content);
    return has_text;
}

static void
find_in(struct move *self, const char *scope)
{
    glob_t files = { 0 };

    glob(move_text(self, "%s/" OPENVIKING_UNIT_PREFIX "*.service", units_of(self, scope)), 0, NULL,
        &files);
    for (size_t i = 0; i < files.gl_pathc; i++)
        if (file_has(files.gl_pathv[i], config_option(self))) {
            const char *file = move_text(self, "%s", files.gl_pathv[i]);

            self->service = (struct service){ basename(file), scope, file };
        }
    globfree(&files);
}

void
service_find(struct move *self)
{
    find_in(self, "--user");
    find_in(self, "--system");
}

/* Refuse a move while the package's own server could take OpenViking's port after a stop or a boot. */
bool
service_has_free_port(struct move *self)
{
    struct conf_problems problems = { 0 };
    struct conf *package = NULL;
    uint64_t port = PACKAGE_PORT;

    if (!self->launch.unit || access(PACKAGE_IS_ENABLED, F_OK) != 0)
        return true;
    if (conf_load_openviking(&package, SERVICE_CONF, &problems) == DONE)
        port = package->http.is_on ? package->http.port : 0;
    conf_problems_free(&problems);
    conf_free(&package);
    return port != self->openviking->http.port ||
        MOVE_FAIL(self,
            "the package's service knarr competes with OpenViking for port %u, and OpenViking does "
            "not need that service. Run `" CMD "sudo systemctl disable --now knarr" CMD_END
            "`, and repeat this command",
            (unsigned) port);
}

static void
make_parents(const char *file)
{
    char *path = memory_print("%s", file);

    for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        mkdir(path, 0755);
        *slash = '/';
    }
    free(path);
}

static bool
write_unit(struct move *self, const char *text)
{
    const struct service *service = &self->service;
    const uid_t user = enter_root(service->scope);
    bool is_written;

    make_parents(service->file);
    is_written = settings_write_file(self, service->file, text, 0644);
    leave_root(user);
    if (!is_written && needs_sudo(service->scope))
        return MOVE_FAIL(self,
            "OpenViking is the service %s, so knarr needs a service, too. Repeat this command with "
            "sudo",
            self->launch.unit);
    return is_written && service_systemctl(self, service->scope, "daemon-reload", NULL) &&
        service_systemctl(self, service->scope, "enable", service->unit);
}

bool
service_install(struct move *self, bool *is_new)
{
    const struct launch *how = &self->launch;
    const char *directory = units_of(self, how->scope);
    char *name = memory_print(OPENVIKING_UNIT_PREFIX "%s", how->unit);
    struct bytes text = { 0 }, old = { 0 };
    bool is_ok = make_unit(self, &text);

    if (strchr(name, '@')) /* such a name needs a template */
        *strchr(name, '@') = '-';
    self->service = (struct service){ move_text(self, "%s", name), how->scope,
        move_text(self, "%s/%s", directory, name) };
    *is_new = is_ok &&
        !(move_read(move_text(self, "%s/%s.wants/%s", directory, how->unit, name), &old) &&
            strcmp(old.at, bytes_text(&text)) == 0);
    if (*is_new)
        is_ok = write_unit(self, bytes_text(&text));
    if (*is_new && is_ok)
        printf("Wrote and enabled %s.\n", self->service.file);
    bytes_free(&text);
    bytes_free(&old);
    free(name);
    return is_ok;
}

bool
service_remove(struct move *self)
{
    const struct service *service = &self->service;
    uid_t user;
    bool is_removed;

    if (!service_systemctl(self, service->scope, "stop", service->unit) ||
        !service_systemctl(self, service->scope, "disable", service->unit))
        return false;
    user = enter_root(service->scope);
    is_removed = unlink(service->file) == 0 || move_errno(self, "remove", service->file);
    leave_root(user);
    if (is_removed)
        printf("Stopped knarr, and removed %s.\n", service->file);
    return is_removed && service_systemctl(self, service->scope, "daemon-reload", NULL);
}

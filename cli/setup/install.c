#include "cli/setup/install.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/program.h"
#include "base/system/rights.h"
#include "cli/setup/draft.h"
#include "cli/setup/owner.h"
#include "conf/invitation.h"
#include "conf/service.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <sys/file.h>
#include <unistd.h>

bool
install_may_exist(const char *path)
{
    return places_exists(path) || errno != ENOENT;
}

const char *
install_named_file(const char *config)
{
    const char *variable = getenv("OPENVIKING_CONFIG_FILE");

    return config ? config : variable && *variable ? variable : NULL;
}

enum outcome
install_choose_file(const char *config, char **file, struct report *report)
{
    const char *named = install_named_file(config);

    *file = places_absolute(named ? named : USER_CONF);
    if (!*file)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the home directory is unknown; name a file with --config");
    if (!named && !install_may_exist(*file) && install_may_exist(SERVICE_CONF)) {
        free(*file);
        *file = memory_print(SERVICE_CONF);
    }
    service_set_reader(FOR_CALLER, *file, NULL);
    return DONE;
}

bool
install_is_service(const char *file)
{
    return strcmp(file, SERVICE_CONF) == 0;
}

uid_t
install_owner(const struct conf *conf)
{
    const struct passwd *user = install_is_service(conf->file) ? getpwnam(SERVICE_USER) : NULL;

    return user ? user->pw_uid : owner_after_recovery(conf);
}

enum outcome
install_provide_root_key(const char *file, struct report *report)
{
    struct keys *keys = NULL;
    const enum outcome outcome = keys_read(file, &keys, report);

    keys_free(&keys);
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? keys_make(file, report) : outcome;
}

bool
install_is_locked(const char *directory, const char *name)
{
    char *path = memory_print("%s%s", directory, name);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const bool is_taken = fd >= 0 && disk->lock(fd, LOCK_EX) != 0 && errno == EWOULDBLOCK;

    if (fd >= 0)
        close(fd);
    free(path);
    return is_taken;
}

bool
install_server_runs(const char *workspace)
{
    return install_is_locked(workspace, "/" INTERNAL_PREFIX "/lock");
}

bool
install_control_service(const char *file, const char *verb)
{
    return service_is_packaged(file) &&
        program_run((const char *[]){ "systemctl", verb, "knarr", NULL }) == 0;
}

/*
 * unit - the systemd unit that watches a folder with the rights of its owner.
 *
 * The packaged server cannot read a private home. So knarr-folder@.service runs the watcher, and a
 * drop-in names the user.
 */

#include "cli/commands/folder/folder.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/system/program.h"
#include "conf/conf.h"
#include "conf/service.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool
unit_is_available(const struct conf *conf)
{
    return geteuid() == 0 && service_is_packaged(conf->file);
}

/* Run systemctl with up to three words. */
static enum exit_code
systemctl(const char *verb, const char *unit, const char *option)
{
    if (program_run((const char *[]){ "systemctl", "--quiet", verb, unit, option, NULL }) != 0)
        return call_failed("`systemctl %s %s` has failed", verb, unit ? shell_word(unit).text : "");
    return EXIT_DONE;
}

/* The unit's group is knarr. So the user's own group becomes a supplementary one. */
static enum exit_code
write_drop_in(const char *directory, const char *file, uid_t user)
{
    const struct passwd *entry = getpwuid(user);
    FILE *stream = mkdir(directory, 0755) == 0 || errno == EEXIST ? fopen(file, "we") : NULL;

    if (stream)
        fprintf(stream, "[Service]\nUser=%u\n", (unsigned) user);
    if (stream && entry)
        fprintf(stream, "SupplementaryGroups=%u\n", (unsigned) entry->pw_gid);
    if (!stream || fclose(stream) != 0)
        return call_failed("%s cannot be written: %s", file, strerror(errno));
    return EXIT_DONE;
}

bool
unit_exists(const char *directory)
{
    char name[UNIT_NAME_BYTES];

    return *service_find_folder_unit(directory, name);
}

enum exit_code
unit_enable(const char *directory, uid_t user)
{
    char *name = service_folder_unit(directory),
         *drop_ins = memory_print(SYSTEM_UNITS "/%s.d", name);
    char *file = memory_print("%s/user.conf", drop_ins);
    enum exit_code code = write_drop_in(drop_ins, file, user);

    if (code == EXIT_DONE)
        code = systemctl("daemon-reload", NULL, NULL);
    if (code == EXIT_DONE)
        code = systemctl("enable", name, NULL);
    if (code == EXIT_DONE) /* a watcher may be running with another user, or with old settings */
        code = systemctl("restart", name, NULL);
    free(file);
    free(drop_ins);
    free(name);
    return code;
}

enum exit_code
unit_disable(const char *directory)
{
    char *name = service_folder_unit(directory),
         *drop_ins = memory_print(SYSTEM_UNITS "/%s.d", name);
    char *file = memory_print("%s/user.conf", drop_ins);
    const enum exit_code code =
        unit_exists(directory) ? systemctl("disable", name, "--now") : EXIT_DONE;

    if (code == EXIT_DONE && unlink(file) == 0)
        rmdir(drop_ins);
    free(file);
    free(drop_ins);
    free(name);
    return code;
}

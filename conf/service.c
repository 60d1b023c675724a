#include "conf/service.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/system/rights.h"
#include "conf/places.h"

#include <ctype.h>
#include <glob.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- units --------------------------------------------------------------------------------- */

static bool
is_same_file(const char *one, const char *other)
{
    struct stat first, second;

    if (strcmp(one, other) == 0) /* a new file may not exist yet */
        return true;
    return stat(one, &first) == 0 && stat(other, &second) == 0 && first.st_dev == second.st_dev &&
        first.st_ino == second.st_ino;
}

bool
service_is_packaged(const char *config)
{
    return strcmp(config, SERVICE_CONF) == 0 && access("/run/systemd/system", F_OK) == 0;
}

/* The directory is escaped as by `systemd-escape --path`. */
char *
service_folder_unit(const char *directory)
{
    char *escaped = memory_new(4 * strlen(directory) + 1), *end = escaped, *name;

    for (const char *at = directory + 1; *at; at++)
        if (*at == '/')
            *end++ = '-';
        else if (isalnum((unsigned char) *at) || strchr(end == escaped ? ":_" : ":_.", *at))
            *end++ = *at;
        else
            end += sprintf(end, "\\x%02x", (unsigned char) *at);
    name = memory_print("knarr-folder@%s.service", *escaped ? escaped : "-");
    free(escaped);
    return name;
}

const char *
service_find_folder_unit(const char *directory, char name[UNIT_NAME_BYTES])
{
    char *unit = service_folder_unit(directory);
    char *drop_in = memory_print(SYSTEM_UNITS "/%s.d/user.conf", unit);

    snprintf(name, UNIT_NAME_BYTES, "%s", access(drop_in, F_OK) == 0 ? unit : "");
    free(drop_in);
    free(unit);
    return name;
}

static bool
unit_has(const char *file, const char *text)
{
    FILE *stream = fopen(file, "re");
    char line[2 * PATH_MAX];
    bool has_text = false;

    while (stream && !has_text && fgets(line, sizeof line, stream))
        has_text = strstr(line, text);
    if (stream)
        fclose(stream);
    return has_text;
}

/* Find the unit that `openviking attach` has written for this ov.conf. NULL: there is none. */
static const char *
find_openviking_unit(const char *pattern, const char *config, struct shell_word *name)
{
    const char *found = NULL;
    glob_t units = { .gl_pathc = 0 };

    glob(pattern, GLOB_TILDE, NULL, &units);
    for (size_t i = 0; i < units.gl_pathc && !found; i++)
        if (unit_has(units.gl_pathv[i], config)) {
            *name = shell_word(strrchr(units.gl_pathv[i], '/') + 1);
            found = name->text;
        }
    globfree(&units);
    return found;
}

static void
find_unit(struct remedy_reader *reader, const char *config)
{
    static struct shell_word name;

    reader->unit = service_is_packaged(config)
        ? "knarr"
        : find_openviking_unit(SYSTEM_UNITS "/" OPENVIKING_UNIT_PREFIX "*.service", config, &name);
    reader->is_user_unit = !reader->unit;
    if (reader->is_user_unit)
        reader->unit = find_openviking_unit(
            "~/.config/systemd/user/" OPENVIKING_UNIT_PREFIX "*.service", config, &name);
}

/* ---- the reader ---------------------------------------------------------------------------- */

static bool
is_service_user(void)
{
    const struct passwd *user = getpwnam(SERVICE_USER);

    return user && user->pw_uid == geteuid();
}

/*
 * Whoever came with sudo may not even be in the group knarr, as on a new machine. The service's
 * user has no login: it runs a command for doctor or for the notifier, and they know their reader.
 */
static enum rights
rights_of(enum audience audience, const char *config, const char *workspace)
{
    if (audience == FOR_OPERATOR)
        return service_is_packaged(config) ? RIGHTS_NONE
            : geteuid() == 0               ? RIGHTS_ROOT
                                           : RIGHTS_OWNER;
    if (geteuid() == 0 || (strcmp(config, SERVICE_CONF) == 0 && is_service_user()))
        return getenv("SUDO_UID") ? RIGHTS_NONE : RIGHTS_ROOT;
    if (workspace ? places_has_other_owner(workspace) : service_is_packaged(config))
        return RIGHTS_CLIENT;
    return RIGHTS_OWNER;
}

/* Return true if a command without --config finds this file, with $OPENVIKING_CONFIG_FILE. */
static bool
is_default(const char *config, const char *variable)
{
    const bool has_variable = variable && *variable;
    char *first = places_absolute(has_variable ? variable : USER_CONF);
    const bool has_first =
        first && (has_variable || strcmp(first, config) == 0 || access(first, F_OK) == 0);
    const bool is_found = is_same_file(config, has_first ? first : SERVICE_CONF);

    free(first);
    return is_found;
}

void
service_set_reader(enum audience audience, const char *config, const char *workspace)
{
    static struct shell_word word;
    char *absolute = places_absolute(config);
    const char *file = absolute ? absolute : config;
    const char *variable = getenv("OPENVIKING_CONFIG_FILE");

    word = shell_word(file);
    remedy_reader.rights = rights_of(audience, file, workspace);
    find_unit(&remedy_reader, file);
    if (audience == FOR_OPERATOR && remedy_reader.unit) /* no shell has the unit's variables */
        variable = NULL;
    remedy_reader.config = is_default(file, variable) ? NULL : word.text;
    remedy_reader.sudo_config = strcmp(file, SERVICE_CONF) == 0 ? NULL : word.text;
    free(absolute);
}

const char *
service_sudo(void)
{
    return remedy_reader.rights < RIGHTS_OWNER ? "sudo " : "";
}

/* The reader may be on another machine, so only the place of the file tells us. */
char *
service_worker_command(const char *config)
{
    return memory_print("%sknarr-worker --config %s",
        view_begins(view_of(config), "/etc/knarr/") ? "sudo " : "", shell_word(config).text);
}

#include "conf/key_copy.h"

#include "base/names/path.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool
belongs_to_server(const struct conf *conf, const char *file)
{
    char copy[PATH_MAX], workspace[PATH_MAX];
    struct stat given, own;

    if (stat(file, &given) != 0)
        return false;
    if (conf->key_file && stat(conf->key_file, &own) == 0 && own.st_dev == given.st_dev &&
        own.st_ino == given.st_ino)
        return true;
    return realpath(file, copy) && realpath(conf->workspace, workspace) &&
        path_is_under(view_of(copy), view_of(workspace));
}

enum outcome
key_copy_read(const struct conf *conf, const char *file, uint64_t *id, struct report *report)
{
    struct keys *keys;

    if (conf && belongs_to_server(conf, file))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s is the server's own file, and would be lost with the server. Give the copy "
            "that you keep elsewhere; with --key -, you can paste the key",
            file);
    if (strcmp(file, "-") == 0 && isatty(STDIN_FILENO))
        fputs("Your copy of the root key: ", stderr);
    if (keys_read_copy(file, &keys, report) != DONE)
        return REFUSED;
    *id = keys_id(keys, 0);
    keys_free(&keys);
    return DONE;
}

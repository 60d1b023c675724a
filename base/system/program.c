#include "base/system/program.h"

#include "base/memory.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

char *
program_beside(const char *name)
{
    char own[PATH_MAX], *slash;
    const ssize_t length = readlink("/proc/self/exe", own, sizeof own - 1);

    own[length > 0 ? length : 0] = '\0';
    slash = strrchr(own, '/');
    return memory_print("%.*s/%s", slash ? (int) (slash - own) : 0, own, name);
}

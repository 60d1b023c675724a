#include "base/names/database.h"

#include "base/memory.h"

#include <string.h>

static const char *const suffixes[DATABASE_PARTS] = { "-wal", "-journal", "-shm", "" };

static bool
is_suffix(const char *text)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        if (strcmp(text, suffixes[part]) == 0)
            return true;
    return false;
}

bool
database_may_have_size(uint64_t bytes)
{
    return bytes > 0 && bytes % DATABASE_PAGE_BYTES_MIN == 0;
}

char *
database_path(const char *name, enum database_part part)
{
    return memory_print("%s%s", name, suffixes[part]);
}

char *
database_of_log(const char *path)
{
    const char *dash = strrchr(path, '-');

    return dash && dash > path && dash[-1] != '/' && is_suffix(dash)
        ? memory_copy(path, (size_t) (dash - path))
        : nullptr;
}

bool
database_has_path(const char *name, const char *path)
{
    return strncmp(path, name, strlen(name)) == 0 && is_suffix(path + strlen(name));
}

#include "base/names/address.h"

#include "base/cleanup.h"
#include "base/memory.h"

#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

/* A colon also occurs in titles, and in names with the time of day. */
static bool
has_host(const char *name)
{
    AUTO_FREE char *dated = memory_print("-%s", name);

    return strchr(name, ':') && !strchr(name, ' ') &&
        (strchr(name, '@') || fnmatch("*[-_T][0-2][0-9]:[0-5][0-9]*", dated, 0) != 0);
}

/* A script may double the first slash of a local path by accident, but then its top exists. */
static bool
is_share(const char *typed)
{
    if (strspn(typed, "/") != 2)
        return false;
    AUTO_FREE char *top = memory_copy(typed, 2 + strcspn(typed + 2, "/"));

    return access(top, F_OK) != 0;
}

enum outcome
address_require_local(const char *typed, struct report *report)
{
    AUTO_FREE char *first = memory_copy(typed, strcspn(typed, "/"));

    if (!has_host(first) && !strchr(first, '\\') && !is_share(typed))
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "'%.200s' looks like an address for another tool, but knarr would take it for a local "
        "directory. If you mean that, write '%s%.200s'",
        typed, *first ? "./" : "", *first ? typed : typed + 1);
}

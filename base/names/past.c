#include "base/names/past.h"

#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

#define PAST "/" INTERNAL_PREFIX "-at/"

enum { DIGITS_FROM = sizeof PAST - 1, DIGITS_TO = DIGITS_FROM + 19 };

char *
past_path(uint64_t at_ns, const char *path)
{
    return memory_print(PAST "%019" PRIu64 "%s", at_ns, path[1] ? path : "");
}

uint64_t
past_time(struct view path)
{
    uint64_t at_ns = 0;

    if (path.length < DIGITS_TO || memcmp(path.at, PAST, DIGITS_FROM) != 0 ||
        (path.length > DIGITS_TO && path.at[DIGITS_TO] != '/'))
        return 0;
    for (size_t i = DIGITS_FROM; i < DIGITS_TO; i++) {
        if (path.at[i] < '0' || path.at[i] > '9')
            return 0;
        at_ns = 10 * at_ns + (uint64_t) (path.at[i] - '0');
    }
    return at_ns;
}

struct view
past_plain(struct view path)
{
    if (past_time(path) == 0)
        return path;
    if (path.length == DIGITS_TO)
        return view_of("/");
    return (struct view){ path.at + DIGITS_TO, path.length - DIGITS_TO };
}

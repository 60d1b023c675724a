#include "gateway/wire/range.h"

#include <stdbool.h>
#include <string.h>

/*
 * Read the digits and move *at behind them.  A number that is too large becomes UINT64_MAX.  False:
 * no digits.
 */
static bool
read_number(const char **at, uint64_t *number)
{
    const char *begin = *at;

    *number = 0;
    for (; **at >= '0' && **at <= '9'; (*at)++) {
        const uint64_t digit = (uint64_t) (**at - '0');

        *number = *number > (UINT64_MAX - digit) / 10 ? UINT64_MAX : *number * 10 + digit;
    }
    return *at > begin;
}

enum range
range_parse(const char *header, uint64_t size, uint64_t *offset, uint64_t *length)
{
    const char *at;
    uint64_t first, last;
    bool has_first, has_last, is_reversed;

    *offset = 0;
    *length = size;
    if (!header || strncmp(header, "bytes=", strlen("bytes=")) != 0)
        return RANGE_WHOLE;
    at = header + strlen("bytes=");
    has_first = read_number(&at, &first);
    if (*at++ != '-')
        return RANGE_WHOLE;
    has_last = read_number(&at, &last);
    is_reversed = has_first && has_last && last < first;
    if (*at || (!has_first && !has_last) || is_reversed)
        return RANGE_WHOLE;
    if (!has_first) { /* the last bytes */
        first = last < size ? size - last : 0;
        has_last = false;
        if (last == 0)
            return RANGE_OUTSIDE;
    }
    if (first >= size)
        return RANGE_OUTSIDE;
    *offset = first;
    *length = has_last && last < size ? last - first + 1 : size - first;
    return RANGE_PART;
}

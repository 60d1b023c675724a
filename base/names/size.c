#include "base/names/size.h"

#include <stdio.h>

struct size_unit
size_unit_of(uint64_t bytes)
{
    static const char *const names[] = { "B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB" };
    unsigned power = 0;

    for (; bytes >= 1024; bytes /= 1024)
        power++;
    return (struct size_unit){ names[power], (double) (UINT64_C(1) << (10 * power)) };
}

const char *
size_text(uint64_t bytes, char into[SIZE_TEXT_BYTES])
{
    const struct size_unit unit = size_unit_of(bytes);
    const int decimals = bytes < 1024 ? 0 : 1;

    snprintf(into, SIZE_TEXT_BYTES, "%.*f %s", decimals, (double) bytes / unit.bytes, unit.name);
    return into;
}

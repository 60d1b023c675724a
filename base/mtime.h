#ifndef BASE_MTIME_H
#define BASE_MTIME_H

/*
 * mtime - the modification time of a file, in nanoseconds since 1970.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * A file system may round a time: FAT to 2 s, others to 1 s, 10 ms (exFAT), 1 µs or 100 ns (NTFS).
 * True if `stored_ns` may be `mtime_ns`, rounded in either direction.
 */
static inline bool
mtime_is_near(uint64_t stored_ns, uint64_t mtime_ns)
{
    static const uint64_t steps_ns[] = { 2000000000, 1000000000, 10000000, 1000, 100, 1 };
    size_t i = 0;

    while (stored_ns % steps_ns[i] != 0)
        i++;
    return (stored_ns > mtime_ns ? stored_ns - mtime_ns : mtime_ns - stored_ns) < steps_ns[i];
}

#endif

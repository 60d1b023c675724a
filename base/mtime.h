#ifndef BASE_MTIME_H
#define BASE_MTIME_H

/*
 * mtime - the modification time of a file, in nanoseconds since 1970.
 *
 * The type is uint64_t, and a time before 1970 is the two's complement. The range is from 1870 to
 * 2454, to include every time of ext4. So a cast to int64_t is wrong, as are <, > and a division:
 * use the functions below. ==, + and - work as usual. In a change, 0 means now.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#define MTIME_SECOND UINT64_C(1000000000)
#define MTIME_MIN (-UINT64_C(3155673600) * MTIME_SECOND) /* 1870-01-01 */
#define MTIME_MAX (UINT64_C(15273619200) * MTIME_SECOND) /* 2454-01-01 */
/* The first number for a time before 1970. Both limits are months away, so rounding cannot wrap. */
#define MTIME_WRAP (UINT64_C(15280000000) * MTIME_SECOND)

static inline bool
mtime_is_before(uint64_t one_ns, uint64_t other_ns)
{
    return one_ns - MTIME_WRAP < other_ns - MTIME_WRAP;
}

/* To print a time as a number: the sign, then the distance from 1970. */
static inline const char *
mtime_sign(uint64_t mtime_ns)
{
    return mtime_is_before(mtime_ns, 0) ? "-" : "";
}

static inline uint64_t
mtime_magnitude(uint64_t mtime_ns)
{
    return mtime_is_before(mtime_ns, 0) ? -mtime_ns : mtime_ns;
}

/* Rounds down. */
static inline time_t
mtime_seconds(uint64_t mtime_ns)
{
    return mtime_is_before(mtime_ns, 0) ? -(time_t) (~mtime_ns / MTIME_SECOND) - 1
                                        : (time_t) (mtime_ns / MTIME_SECOND);
}

static inline struct timespec
mtime_timespec(uint64_t mtime_ns)
{
    const time_t seconds = mtime_seconds(mtime_ns);

    return (struct timespec){ seconds, (long) (mtime_ns - (uint64_t) seconds * MTIME_SECOND) };
}

/* Convert a time. A time outside the range becomes the nearest limit. */
static inline uint64_t
mtime_of(const struct timespec *time)
{
    if (time->tv_sec < mtime_seconds(MTIME_MIN))
        return MTIME_MIN;
    if (time->tv_sec >= mtime_seconds(MTIME_MAX))
        return MTIME_MAX;
    return (uint64_t) time->tv_sec * MTIME_SECOND + (uint64_t) time->tv_nsec;
}

/*
 * A file system may round a time: FAT to 2 s, others to 1 s, 10 ms (exFAT), 1 µs or 100 ns (NTFS).
 * True if `stored_ns` may be `mtime_ns`, rounded in either direction.
 */
static inline bool
mtime_is_near(uint64_t stored_ns, uint64_t mtime_ns)
{
    static const uint64_t steps_ns[] = { 2000000000, 1000000000, 10000000, 1000, 100, 1 };
    size_t i = 0;

    while (mtime_magnitude(stored_ns) % steps_ns[i] != 0)
        i++;
    return (mtime_is_before(mtime_ns, stored_ns) ? stored_ns - mtime_ns : mtime_ns - stored_ns) <
        steps_ns[i];
}

#endif

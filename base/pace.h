#ifndef BASE_PACE_H
#define BASE_PACE_H

/*
 * pace - a rate limit (base/rate.h) that the connections of several threads share, as for the
 * transfers of a backup in a bucket.
 *
 * A thread reserves a turn for its next piece, and moves the piece when that turn has come. Turns
 * come in the order of their reservations, so every connection keeps moving.
 */

#include <stddef.h>
#include <stdint.h>

struct pace *pace_new(void); /* without a limit */
void pace_free(struct pace **);
void pace_set(struct pace *, uint64_t bytes_per_s); /* 0: no limit */

/* These two take NULL for a pace without a limit. */
uint64_t pace_bytes_per_s(struct pace *);
/* Reserve a turn for so many bytes, and return its time as clock_ms(). */
uint64_t pace_reserve(struct pace *, size_t bytes);

#endif

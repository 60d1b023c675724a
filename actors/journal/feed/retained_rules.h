#ifndef ACTORS_JOURNAL_FEED_RETAINED_RULES_H
#define ACTORS_JOURNAL_FEED_RETAINED_RULES_H

/*
 * retained_rules - decides which of the primary's retained versions (retained.h) stay. All functions are
 * pure.
 *
 *     a version goes          unless
 *     ---------------------   ------------------------------------------------------------------
 *     at once                 it is its path's first or last of a day, or an undo may ask for it
 *     after RETAINED_DAYS     its folder has an alarm
 *     when space is short     older ones free enough; or newer ones, during an alarm
 */

#include "backends/backend.h"

constexpr uint64_t RETAINED_DAYS = 30;
constexpr uint64_t RETAINED_FREE_PARTS = 10; /* one of them stays free on the disk */

struct retained_version {
    uint64_t day; /* on which the path lost it */
    bool is_for_undo;
};

/* Return true if this one among a path's versions stays. They are in the order of their changes. */
bool retained_stays(const struct retained_version *, size_t count, size_t index);
bool retained_has_expired(uint64_t lost_ns, uint64_t now_ns, bool has_alarm);

/* An amount of the disk. */
struct retained_usage {
    uint64_t bytes, files;
};

/*
 * Return how much of `retained` must go so that a tenth of the disk is free after a write of
 * `wanted_bytes`. A write that would not fit anyway costs no version.
 */
struct retained_usage retained_excess(struct space, struct retained_usage retained,
    uint64_t wanted_bytes);

#endif

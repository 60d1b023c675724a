#ifndef GATEWAY_API_RUNS_H
#define GATEWAY_API_RUNS_H

/*
 * runs - groups the removals and overwrites of a tree into the events of its line of time.
 *
 * As for `knarr restore`, a *run* has no pause of more than a minute, and all the versions that it has
 * ended existed just before it. So one time gets them all. Runs may overlap: a log that is written every
 * second begins a new one each time, but must not cut an attack into pieces.
 */

#include <stddef.h>
#include <stdint.h>

/* A version of a file that has ended. */
struct ending {
    uint64_t written_ns, ended_ns;
    bool is_removal;
};

struct run {
    uint64_t before_ns, end_ns; /* the last moment before it, and its last change */
    uint64_t removed, replaced;
};

constexpr size_t RUNS_MAX = 200;

/* Sort the endings, and give the largest runs, the oldest first. Returns their number. */
size_t runs_find(struct ending *, size_t count, struct run runs[RUNS_MAX]);

#endif

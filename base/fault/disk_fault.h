#ifndef BASE_FAULT_DISK_FAULT_H
#define BASE_FAULT_DISK_FAULT_H

/*
 * disk_fault - the table of file calls (base/disk.h) that test builds use to count calls and inject
 * faults. fault.c installs it, and fault.h describes the rules that choose the faults.
 */

#include "base/fault/fault.h"

enum fault_kind {
#define KIND(NAME, name, changes) FAULT_##NAME,
#include "base/fault/fault_kinds.def"
    FAULT_KINDS
};

enum fault_act {
    FAULT_PASS,
    FAULT_COUNT_ONLY,
    FAULT_KILL,
    FAULT_FREEZE,
    FAULT_FAIL,
    FAULT_SHORT,
    FAULT_TORN,
    FAULT_SKIP,
};

/*
 * What to do at one call: the `do=` of a rule. `error` is the errno for FAULT_FAIL. With
 * `is_after`, the call takes effect before the failure or the kill.
 */
struct fault {
    enum fault_act act;
    int error;
    int is_after;
};

#ifdef KNARR_FAULT_POINTS

/* Install or remove the counting table. The previous table executes the calls. */
void disk_fault_put(void);
void disk_fault_remove(void);

/*
 * Count a call and return the fault for the call. A kill before the call happens here. `fd` is the
 * file, or the directory of `name`.
 */
struct fault fault_for_call(enum fault_kind, int fd, const char *name);
void fault_kill(void) __attribute__((noreturn));

#endif

#endif

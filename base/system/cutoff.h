#ifndef BASE_SYSTEM_CUTOFF_H
#define BASE_SYSTEM_CUTOFF_H

/*
 * cutoff - run a computation for a limited processor time.
 *
 * A signal (SIGVTALRM) ends the computation at any instruction.  So the computation must not
 * allocate, lock or wait, and the caller must discard an unfinished result.
 */

#include <stdbool.h>
#include <stdint.h>

#ifdef __SANITIZE_THREAD__ /* holds a signal back until the computation has ended */
#define CAN_CUT_OFF false
#else
#define CAN_CUT_OFF true
#endif

/* False: the computation was cut off, or did not begin because the system gave no timer. */
bool cutoff_run(uint64_t limit_ns, void (*compute)(void *), void *arg);

#endif

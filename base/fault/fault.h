#ifndef BASE_FAULT_FAULT_H
#define BASE_FAULT_FAULT_H

/*
 * fault - fault injection in test builds: fail or die at a chosen step.
 *
 *     KNARR_FAULT="when=137 do=kill"                   at step 137 that changes data
 *     KNARR_FAULT="call=datasync when=3 do=EIO"        at the third fdatasync
 *     KNARR_FAULT="call=rename,link when=5+ do=ENOSPC" from the fifth call on
 *     KNARR_FAULT="call=point:ack when=2 do=kill"      at a step that is no disk call
 *     KNARR_FAULT="call=malloc when=900 do=ENOMEM"     no memory for base/memory.h
 *     KNARR_FAULT_COUNT=FILE                           write the counts at the end
 *
 * When a rule takes effect for the first time, the line "fault: DO at CALL N" goes to stderr.
 *
 * Semicolons separate rules. A rule consists of words:
 *
 *     call=KIND[,KIND...]  kinds of base/fault/fault_kinds.def, or point:NAME. Default: every kind
 *                          with `changes` in that file, and every point
 *     path=TEXT            only if the path contains TEXT; for a rename, the new path. The link of
 *                          an unnamed file counts as a rename
 *     site=FUNCTION        only syncs by this function
 *     after=point:NAME     only the steps after that point
 *     when=N | N+          the N-th matching step, or all steps from N on. Default: every step
 *     do=kill              SIGKILL to the process instead of the step
 *     do=EIO, ENOSPC, ...  the step fails with this error, without any effect
 *     do=short             a read, write or copy handles half of its bytes
 *     do=torn              a write writes half of its bytes, then kill
 *     do=freeze            SIGSTOP to the process; the step follows after SIGCONT
 *     do=skip              a sync reports success without any effect
 *     do=X-after           the step takes effect, then kill or failure: a lost response
 *
 * The counts are lines "name number", appended to the file: "steps" (all steps that change data,
 * and all points), "matched" and "fired" of the first rule, then every kind and point. A sweep
 * increases `when` until "fired" is 0.
 *
 * A program calls fault_install() once at its start. Other builds contain no fault injection. An
 * unknown word ends the program with status 2.
 */

#include <stdbool.h>
#include <stdint.h>

#ifdef KNARR_FAULT_POINTS

/* Read the environment; without the two variables, nothing happens. */
void fault_install(void);

/*
 * For tests: reset all counts and use these rules; NULL removes the rules. No other thread may use
 * files during the call.
 */
void fault_plan(const char *rules);
uint64_t fault_count(const char *name); /* the current value of a line above */

void fault_reach(const char *name);
#define fault_point(name) fault_reach("point:" name)
/* Count an allocation. True: the allocation must fail. */
bool fault_fails_allocation(void);

#else

static inline void
fault_install(void)
{
}
#define fault_point(name) ((void) 0)
static inline bool
fault_fails_allocation(void)
{
    return false;
}

#endif
#endif

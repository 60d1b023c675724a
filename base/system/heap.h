#ifndef BASE_SYSTEM_HEAP_H
#define BASE_SYSTEM_HEAP_H

/*
 * heap - gives freed memory back to the system after a load.
 *
 *     asleep ──the process has worked──▶ waiting ──two quiet seconds──▶ trim; at rest, asleep again
 *
 * During a load, glibc keeps freed buffers, which saves page faults (memory_keep_freed()).  But it
 * would keep them for ever.  Our thread sleeps on the process's CPU clock, which stands still at
 * rest.  So an idle process needs no timer, and nobody has to report a load.
 */

/*
 * Let all threads share one heap.  Otherwise each heap would keep its own peak, and glibc trims the
 * end of only the first.  Call before any thread starts.
 */
void heap_share(void);
/*
 * The same for a process whose busiest threads would wait for each other at a single heap. There is
 * a further heap for each of them, and each heap keeps only a few MiB at its end.
 */
void heap_share_among(int threads);

/* Start the thread, which ends with the process. */
void heap_trim_after_loads(void);

#endif

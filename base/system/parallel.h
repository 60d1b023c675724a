#ifndef BASE_SYSTEM_PARALLEL_H
#define BASE_SYSTEM_PARALLEL_H

/*
 * parallel - makes many blocking calls at the same time, in short-lived threads. We use it for
 * syncs: those that wait together share the file system's commits and the disk's flushes.
 */

#include <stddef.h>

/*
 * Call `one` for each index below `count`, and wait for all of them. The caller's thread takes part,
 * so a single call needs no other thread, and a lack of threads only costs time.
 */
void parallel_for_each(size_t count, void (*one)(void *context, size_t index), void *context);

#endif

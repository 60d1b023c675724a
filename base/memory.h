#ifndef BASE_MEMORY_H
#define BASE_MEMORY_H

/*
 * memory - allocation that succeeds or ends the program with a message.
 *
 * After a crash, the journal restores a safe state; code that continues without memory could not
 * promise that. Check sizes from outside against a limit before an allocation.
 */

#include <stddef.h>
#include <stdint.h>
#include <stdnoreturn.h>

noreturn void memory_exhausted(void); /* for failed allocations in libraries */

void *memory_new(size_t bytes);            /* zeroed */
void *memory_resize(void *, size_t bytes); /* not zeroed */
/*
 * Memory that the caller fills completely; not zeroed. Large blocks use huge pages where the system
 * has them: a page fault for every 4 KiB can cost more than the data.
 */
void *memory_large(size_t bytes);
/*
 * Let the allocator cache freed memory. Call for each large buffer of a transfer, with its size.
 * After 32 MiB in all, the process keeps up to 16 MiB of freed memory in each heap, and the next
 * buffers cost no page faults.
 */
void memory_keep_freed(uint64_t buffer_bytes);
void *memory_copy(const void *, size_t bytes); /* adds a NUL */
char *memory_print(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif

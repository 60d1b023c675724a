#ifndef TESTS_SIM_RUNTIME_ARENA_H
#define TESTS_SIM_RUNTIME_ARENA_H

/*
 * arena - memory that outlives a simulated server.
 *
 * Each run of the server is a separate process (process.h), so only the arena survives a crash.
 * Allocations are zeroed, and have the same address in every process.
 */

#include <stddef.h>

void arena_open(void);  /* once */
void arena_clear(void); /* frees all allocations */
void *arena_new(size_t bytes);
char *arena_text(const char *);

#endif

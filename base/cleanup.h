#ifndef BASE_CLEANUP_H
#define BASE_CLEANUP_H

/*
 * cleanup - frees a local variable when its block ends, so that a function can return early.
 *
 *     AUTO_FREE char *path = memory_print("%s/lock", directory);
 *
 * Always initialise such a variable. A function that takes the address, as x_close() and x_free() do,
 * needs no macro: [[gnu::cleanup(catalog_close)]] struct catalog *catalog = nullptr;
 */

#include <stdlib.h>
#include <string.h>

#define AUTO_FREE [[gnu::cleanup(cleanup_free)]]

static inline void
cleanup_free(void *variable)
{
    void *pointer;

    memcpy(&pointer, variable, sizeof pointer); /* it may be a pointer of any type */
    free(pointer);
}

#endif

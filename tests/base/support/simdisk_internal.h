#ifndef TESTS_BASE_SUPPORT_SIMDISK_INTERNAL_H
#define TESTS_BASE_SUPPORT_SIMDISK_INTERNAL_H

/*
 * simdisk_internal - shared declarations of the two files of the simulated disk.
 *
 *     simdisk.c        the visible state, the durable state, and the pending changes
 *     simdisk_calls.c  the system calls that make the changes
 */

#include "tests/base/support/simdisk.h"

#include <fcntl.h>

enum {
    BLOCK = 512,
    BLOCKS = 32,
    NODES = 64,
    NAMES = 64,
    CHANGES = 64,
    FDS = 32,
    NAME_BYTES = 40,
    ARENA_BLOCKS = 4096,
    ROOT = 0,
    NONE = -1,
};

/* Bytes after `size` are zeros. A NULL block is also zeros. */
struct node {
    mode_t mode;
    size_t size;
    uint64_t changed; /* a counter that replaces the file times */
    const char *blocks[BLOCKS];
};

struct name {
    int dir; /* NONE: not used */
    int node;
    char text[NAME_BYTES];
};

struct world {
    struct node nodes[NODES];
    struct name names[NAMES];
};

/* The current or future position of a name. Empty text: no position. */
struct spot {
    int dir;
    char text[NAME_BYTES];
};

struct pending {
    enum { IS_BLOCK, IS_SIZE, IS_MODE, IS_NAME } kind;
    int node;
    size_t block, size;
    const char *bytes;
    mode_t mode;
    struct spot from, to;
    int replaced; /* the previous node at `to`, or NONE */
};

struct sim {
    struct world seen, sure;
    int node_count;
    struct pending pending[CHANGES];
    unsigned pending_count;
    int fds[FDS]; /* nodes */
    size_t arena_used;
    uint64_t clock;
};

extern struct sim sim;
extern char sim_arena[ARENA_BLOCKS][BLOCK]; /* blocks are written once; both worlds share them */

struct name *world_find(struct world *, int dir, const char *text);
bool world_is_directory(const struct world *, int node);

void sim_change(struct pending);
/* Make the pending changes of `node` durable; NONE means all nodes. Returns 0. */
int sim_make_sure(int node, bool has_mode);

#endif

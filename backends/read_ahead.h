#ifndef BACKENDS_READ_AHEAD_H
#define BACKENDS_READ_AHEAD_H

/*
 * read_ahead - overlapping requests for sequential reads from a bucket or a worker.
 *
 * Callers read a file piece by piece, and each piece would cost a round trip. So a handle notices
 * a sequential reader, and fetches the next chunks in background jobs:
 *
 *     ──── delivered ────┤ this read │ arrived │ requested │ requested ├──── the rest ────
 *                                    └──────────── the window ─────────┘
 *
 * The window doubles with each round trip, until the requests become slow: the line is full. The
 * window is also little more than the reads of the last half second, so a slow reader holds little.
 * All windows of a process share READ_AHEAD_BYTES. Without room, a read goes straight to the place.
 *
 * A chunk is older than the read that gets its bytes. So only reads with an `ahead_key` (backend.h)
 * take part, and a read of the first piece always asks the place.
 */

#include "backends/backend.h"

enum {
    READ_AHEAD_BYTES = 64 << 20,
    READ_AHEAD_CHUNK_MAX = 4 << 20,
    READ_AHEAD_IDLE_MS = 10000, /* then the chunks of a reader are dropped */
};

/* The sequential readers of one handle. Start with the first four fields, and zeros. */
struct read_ahead {
    enum outcome (*fetch)(struct backend *, struct fiber *, struct reading *, struct report *);
    struct backend *backend;
    struct pool *pool;
    size_t requests_max; /* in the background at once; 0: every read goes straight to `fetch` */

    struct read_window *windows; /* the most recently used first */
    size_t window_count, request_count;
    struct fibers expiry;
};

void read_ahead_fini(struct read_ahead *); /* after the end of all reads */

/* The `read` of a backend_kind. */
enum outcome read_ahead_read(struct read_ahead *, struct fiber *, struct reading *,
    struct report *);

#endif

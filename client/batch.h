#ifndef CLIENT_BATCH_H
#define CLIENT_BATCH_H

/*
 * batch - collects requests, and sends them together, so that they share one round trip and the
 * server's wait for its disk. Not part of the installed library, which has only knarr_write_batch()
 * and knarr_read_batch().
 *
 *     batch_add() batch_add() ... batch_run() ──▶ ended() ended() ...   in the order of the calls
 *
 * The server may apply the requests of a batch in any order, and each one succeeds or fails alone.
 * So call batch_settle() before any request that depends on an earlier one, be it a query or
 * another change. While requests are only collected, you may use the connection for other calls.
 *
 * There is one exception. The server locks the paths of a MAKE, a DELETE, a MOVE or a MODE as soon as
 * it arrives, so no later one of these overtakes it, and no later write or copy does either.
 * Test: several_names_keep_their_order, in shared_waits_story.py.
 */

#include "client/result.h"

#include <stdatomic.h>

enum {
    BATCH_REQUESTS = KNARR_BATCH_FILES,
    BATCH_FILE_BYTES = 1 << 20, /* of a WRITE or a READ: what fits into one message */
    BATCH_BYTES = 16 << 20,     /* of all of them */
};

struct batch_answer {
    const char *uri;
    const struct message *request;
    /* KNARR_RETRY without a seq if the connection was lost before the answer. */
    struct knarr_result result;
    struct view content; /* of a READ */
    struct body *body;   /* that content, or the one that was sent */
};

/* May use the connection, but not the batch. It must clear or keep the result. */
typedef void batch_ended(void *context, struct batch_answer *);

/* `waits`: as in the write options of the changes. */
struct batch *batch_new(struct knarr *, bool waits);
void batch_free(struct batch **); /* it must be empty */
/*
 * Let an empty batch count its bytes in a sum that other threads share. From `sum_max` on, the batch is
 * full at BATCH_FILE_BYTES.
 */
void batch_share_memory(struct batch *, atomic_size_t *sum, size_t sum_max);

/*
 * Add a READ, a WRITE with its whole content, a MAKE, a DELETE, a DELETE_EMPTY, a MOVE or a MODE
 * (client/change.h). A full batch runs first. We copy the URIs and the attributes. The body may be NULL.
 */
void batch_add(struct batch *, const struct message *request, struct body *take_body, batch_ended *,
    void *context);
/*
 * Add the copy of a file on the server, in the version that knarr_describe() has given. It is read when
 * the batch runs. False: it is too large. If it fails without a seq, copy it alone: the source may have
 * changed, or only a backup may have it.
 */
bool batch_add_copy(struct batch *, const struct knarr_entry *source, const char *to,
    const struct knarr_write_options *, batch_ended *, void *context);
/* Run the batch if it has a request for this URI, for one above it, or for one below it. */
void batch_settle(struct batch *, const char *uri);
void batch_run(struct batch *);
/* Empty the batch without sending anything. Each request ends with KNARR_RETRY. */
void batch_cancel(struct batch *);

/*
 * For the callback of batch_add(): send a change again, alone, if the server was too busy for it. The
 * rest of the batch may have used up its descriptors, or the patience of its bucket.
 */
void batch_repeat_if_busy(struct knarr *, bool waits, struct batch_answer *);

/* Like knarr_read_batch(), for files of up to BATCH_FILE_BYTES. */
void batch_read_files(struct knarr *, struct knarr_file *, size_t count,
    const struct knarr_read_options *);

#endif

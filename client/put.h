#ifndef CLIENT_PUT_H
#define CLIENT_PUT_H

/*
 * put - writes in steps, for an event loop.  Not part of the installed library.  A small write:
 *
 *     put_begin ──▶ put_poll ──PUT_ANSWERED──▶ put_end, which does not wait
 *                    ▲    │ └─PUT_INTERRUPTED─▶ put_end, which may wait
 *                    └────┘ PUT_SENT: wait until put_descriptor is readable
 *
 * Only put_end sends heartbeats, notices a lost server and repeats the request.  So call put_end
 * after a long silence, too.  Until then, the connection takes no other call.
 */

#include "base/view.h"
#include "client/knarr.h"

struct put;

enum put_state { PUT_SENT, PUT_ANSWERED, PUT_INTERRUPTED };

/*
 * Send a small write. Never waits. NULL: nothing was sent; use knarr_write. `uri` and the
 * attributes must be valid until put_end.
 */
struct put *put_begin(struct knarr *, const char *uri, struct view content,
    const struct knarr_write_options *);

/* Check for the answer. Never waits. Call before each wait for the descriptor. */
enum put_state put_poll(struct put *);
int put_descriptor(const struct put *);

/*
 * Finish the write. The result is the same as from knarr_write. Another thread may make this call.
 */
enum knarr_outcome put_end(struct put **, struct knarr_result *);

/*
 * Begin a large write in pieces, without a thread between the calls.  The URI and the options must
 * be valid until the end.  Only put_close commits, and reads the attributes.  `size` is as in
 * knarr_put, and the pieces must not exceed it.  The server drops a write after 60 s of silence.
 */
struct put *put_open(struct knarr *, const char *uri, uint64_t size,
    const struct knarr_write_options *);
/*
 * Send the next bytes. May wait for credit. False: the write has failed, and put_close has the
 * reason.
 */
bool put_add(struct put *, struct view bytes);
enum knarr_outcome put_close(struct put **, struct view last_bytes, struct knarr_result *);
/* Cancel the write. Never waits. False: the server was not told, so close the connection. */
bool put_cancel(struct put **);

#endif

#ifndef CLIENT_PUT_H
#define CLIENT_PUT_H

/*
 * put - the ways to write a file that knarr.h does not offer: from an open file, from other files
 * on the server, without blocking, or piece by piece. The gateway and the commands use them. Not
 * part of the installed library.
 *
 * A small write in steps, for an event loop:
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

struct body;
struct message;
struct put;

enum put_state { PUT_SENT, PUT_ANSWERED, PUT_INTERRUPTED };

/* What a watcher says about a file of a folder without a second copy; as in WRITE. */
struct put_terms {
    bool is_served, repeats;
};

/*
 * Like knarr_put, for the whole content of the open file `fd`. The primary may share the blocks of
 * that file (transport/handover.h).
 */
enum knarr_outcome put_file(struct knarr *, const char *uri, int fd, uint64_t size,
    struct put_terms, ssize_t (*more)(void *context, void *into, size_t capacity), void *context,
    const struct knarr_write_options *, struct knarr_result *);

/* The fields of a WRITE that let the primary save space. */
struct put_hints {
    uint64_t handover, holes;
};

/* Do what put_file() does with `fd`, for a caller that sends the WRITE itself. */
struct put_hints put_offer_file(const struct knarr *, int fd, uint64_t size);

/*
 * Return how many bytes the files may have that are uploaded at once, to share the server's waits
 * for its disk. This bounds the memory on both sides. Over a network, which may be slow, it is less.
 */
uint64_t put_bytes_at_once(const struct knarr *);

/*
 * Call right after knarr_put or put_file. True: the server has stopped before the upload had any
 * effect. If you can read the source again, repeat the call, which then waits for the next server.
 */
bool put_may_start_again(const struct knarr *, const struct knarr_result *);

/*
 * A source of put_assemble: the file in `from` whose name is `number` in five digits, or with 0
 * `from` itself. It must still have this version.
 */
struct put_part {
    uint64_t number, version;
};

/*
 * Write a file with the content of other files, which stay on the server. `from` is the directory
 * of an upload's parts. The cause "invalid_operation" means that a source is missing, changed,
 * damaged or redirected.
 */
enum knarr_outcome put_assemble(struct knarr *, const char *uri, const char *from,
    const struct put_part *, size_t count, const struct knarr_write_options *,
    struct knarr_result *);
/*
 * Have the server copy a large file by itself. If this returns false, there is no result, and you
 * must read and write the content: the file is small, or only a backup may have the right content.
 */
bool put_copy(struct knarr *, const char *uri, const struct knarr_entry *source,
    const struct knarr_write_options *, struct knarr_result *);
/* Build the request of put_copy(), for a batch. False: the file is small, and nothing is built. */
bool put_copy_message(const char *uri, const struct knarr_entry *source,
    const struct knarr_write_options *, struct message *, struct body *parts);

/*
 * Send a small write. Never waits. NULL: nothing was sent; use knarr_write. `uri` and the
 * attributes must be valid until put_end.
 */
struct put *put_begin(struct knarr *, const char *uri, struct view content,
    const struct knarr_write_options *);

/* Check for the answer. Never waits. Call before each wait for the descriptor. */
enum put_state put_poll(struct put *);
int put_descriptor(const struct knarr *);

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
 * Send the next bytes. May wait until the server has room for them. False: the write has failed,
 * and put_close has the reason.
 */
bool put_add(struct put *, struct view bytes);
/* Send the last bytes, commit the write, and free it. */
enum knarr_outcome put_close(struct put **, struct view last_bytes, struct knarr_result *);
/* Cancel the write. Never waits. False: the server was not told, so close the connection. */
bool put_cancel(struct put **);

#endif

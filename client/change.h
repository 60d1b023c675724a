#ifndef CLIENT_CHANGE_H
#define CLIENT_CHANGE_H

/*
 * change - helpers for the files of the library that send a change to the server. They turn the
 * caller's write options into fields of a message, and the server's ANSWER into a result.
 */

#include "client/result.h"

/* Return a copy of the options; for NULL, the defaults. */
struct knarr_write_options write_options_of(const struct knarr_write_options *);

/*
 * Return the number of backups to wait for, as a message encodes it: 0 means none, and UINT64_MAX
 * "as configured". In the options, it is the other way round.
 */
uint64_t acks_in_message(const struct knarr_write_options *);

/* Copy the ANSWER to the result. Any other message is a protocol error. */
enum outcome change_ended(struct knarr *, struct envelope *, struct ending *);

/* Build the request that begins a write. It borrows `uri` and the attributes. */
struct message write_message(uint64_t id, const char *uri, uint64_t size,
    const struct knarr_write_options *);
/* Build the requests of knarr_remove() and so on, still without an id. They borrow the URIs. */
struct message remove_message(const char *uri, bool recursive, const struct knarr_write_options *);
struct message remove_empty_message(const char *uri, const struct knarr_write_options *);
struct message mkdir_message(const char *uri, const struct knarr_write_options *);
struct message move_message(const char *uri, const char *to, const struct knarr_write_options *);
struct message chmod_message(const char *uri, uint32_t mode, const struct knarr_write_options *);

#endif

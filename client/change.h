#ifndef CLIENT_CHANGE_H
#define CLIENT_CHANGE_H

/*
 * change - shared by all changes: options and answers.
 */

#include "client/result.h"

/* Return a copy of the options; for NULL, the defaults. */
struct knarr_write_options write_options_of(const struct knarr_write_options *);

/* Return the field `acks` of a message, where 0 means none and UINT64_MAX "as configured". */
uint64_t acks_in_message(const struct knarr_write_options *);

/* Copy the ANSWER to the result. Any other message is a protocol error. */
enum outcome change_ended(struct knarr *, struct envelope *, struct ending *);

/* Build a WRITE. */
struct message write_message(uint64_t id, const char *uri, uint64_t size,
    const struct knarr_write_options *);

#endif

#ifndef TRANSPORT_SQUEEZE_H
#define TRANSPORT_SQUEEZE_H

/*
 * squeeze - compression of messages, with earlier messages as context.
 *
 * The receiver must decompress all messages in the same order. So many small, similar files cost
 * little more than their differences.
 */

#include "transport/body.h"

#include <stdbool.h>

struct squeeze;

struct squeeze *squeeze_new(void);
void squeeze_free(struct squeeze **);

void squeeze_pack(struct squeeze *, struct body *);
/* False: malformed, or longer than `limit`. All later messages are then unreadable. */
bool squeeze_unpack(struct squeeze *, struct body *, size_t limit);

#endif

#ifndef TESTS_SIM_PIECES_H
#define TESTS_SIM_PIECES_H

/*
 * pieces - writes and reads of clients, split into as many messages as necessary.
 */

#include "base/bytes.h"
#include "transport/message.h"

/* Send a WRITE with the first of `size` bytes, and DATA messages with the rest. */
void pieces_write(struct view peer, const struct message *write, uint64_t size);

/* Request the first bytes of a file. `path` is below viking://resources/. */
void pieces_read(struct view peer, uint64_t id, const char *path);
/* Append the received bytes to `got`. False: more bytes remain, and were requested. */
bool pieces_receive(struct view peer, const char *path, struct envelope *, struct bytes *got);

#endif

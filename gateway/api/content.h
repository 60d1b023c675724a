#ifndef GATEWAY_API_CONTENT_H
#define GATEWAY_API_CONTENT_H

/*
 * content - a file as lines of text.
 */

#include "gateway/request/answer.h"

enum { READ_BYTES_MAX = 16 << 20 };

/* Replace `text` with the file.  False: the error is answered. */
bool content_load(struct request *, const char *uri, struct bytes *text);
/* Remove up to `count` lines from the start of `text`, and return these lines with their ends. */
struct view content_take_lines(struct view *text, int64_t count);

#endif

#ifndef GATEWAY_API_CONTENT_H
#define GATEWAY_API_CONTENT_H

/*
 * content - loads a file and splits it into lines, for the handlers of OpenViking's API that work
 * on text.
 */

#include "gateway/request/answer.h"

enum { READ_BYTES_MAX = 16 << 20 };

/* Replace `text` with the file's content. False: the request has been answered with the error. */
bool content_load(struct request *, const char *uri, struct bytes *text);
/* Remove up to `count` lines from the start of `text`, and return these lines with their ends. */
struct view content_take_lines(struct view *text, int64_t count);

#endif

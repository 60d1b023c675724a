#ifndef GATEWAY_API_DECODE_H
#define GATEWAY_API_DECODE_H

/*
 * decode - the text of a file with an unknown encoding.  Tries UTF-8, GBK and Latin-1, in the order
 * of OpenViking.
 */

#include "base/view.h"

#include <jansson.h>

json_t *decode_text(struct view);

#endif

#ifndef GATEWAY_API_DECODE_H
#define GATEWAY_API_DECODE_H

/*
 * decode - turns a file of unknown encoding into a new JSON string, for the answers of OpenViking's
 * API. Like OpenViking, it tries UTF-8, then GBK, then Latin-1, which fits any bytes.
 */

#include "base/view.h"

#include <jansson.h>

json_t *decode_text(struct view);

#endif

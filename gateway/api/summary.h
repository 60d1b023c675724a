#ifndef GATEWAY_API_SUMMARY_H
#define GATEWAY_API_SUMMARY_H

/*
 * summary - OpenViking's texts about a directory, in the files .abstract.md and .overview.md.  The
 * file may begin with YAML between two lines `---`.
 */

#include "gateway/request/request.h"

/* Return the text of `file` in the directory, or a sentence about the missing text. */
json_t *summary_read(struct request *, const char *directory, const char *file, const char *what);

/* Return a summary for a list, cut to `max` characters. */
json_t *summary_cut(json_t *take_whole, int64_t max);

#endif

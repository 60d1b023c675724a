#ifndef GATEWAY_API_SUMMARY_H
#define GATEWAY_API_SUMMARY_H

/*
 * summary - reads the texts with which OpenViking describes a directory, for listings and for the
 * routes that return them. They are the files .abstract.md and .overview.md. We drop the YAML
 * between two lines `---` with which such a file may begin.
 */

#include "gateway/request/request.h"

/*
 * Return the text of `file` in the directory, as a new string. If it is missing, return a sentence
 * which says that `what`, "abstract" or "overview", is not ready.
 */
json_t *summary_read(struct request *, const char *directory, const char *file, const char *what);

/* Return a summary for a list, cut to `max` characters. */
json_t *summary_cut(json_t *take_whole, int64_t max);

#endif

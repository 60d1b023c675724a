#ifndef BACKENDS_OPENVIKING_REDIRECTMAP_H
#define BACKENDS_OPENVIKING_REDIRECTMAP_H

/*
 * redirectmap - parses and prints a directory's *map*: the file in which OpenViking lists the
 * redirected files of that directory, each with the backups that have its content. knarr reads the
 * maps when it takes over OpenViking's files, and writes them so that OpenViking can take them
 * back.
 *
 *     .redirect.json   {"version":1,"entries":{"big.pdf":{"targets":["one","two"]}}}
 *
 * In memory, the map is an object of arrays: {"big.pdf":["one","two"]}. The text is untrusted.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <jansson.h>

#define MAP_NAME ".redirect.json"
/* A second map, with the entries for which an import found no content. */
#define LOST_MAP_NAME INTERNAL_PREFIX "-lost" MAP_NAME

/*
 * Parse a map. The caller owns the result. NULL and a report: the text is not a map. An empty text
 * has no entries. Names that are not valid for a client's file in `directory` are skipped, and so
 * are targets that are not strings.
 */
json_t *redirectmap_read(struct view text, const char *directory, struct report *);

/* Print and free the entries. The caller frees the text. NULL: the map is empty. */
char *redirectmap_print(json_t *entries);

#endif

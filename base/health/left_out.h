#ifndef BASE_HEALTH_LEFT_OUT_H
#define BASE_HEALTH_LEFT_OUT_H

/*
 * left_out - writes the note about the mounts and snapshots that a folder's watcher does not copy.
 * It names the first three. The caller frees both texts. It also recognises an exclude that leaves
 * nothing out, because it is a path.
 */

#include "base/health/assess.h"

char *left_out_names(const struct folder_facts *); /* "/home/ann/Drive, ... and 7 more" */
char *left_out_remedy(const struct folder_facts *, size_t index); /* of the folder in ov.conf */

/* Return what follows the folder's path or "./" in a pattern; or NULL. Any parent may be the ~. */
const char *left_out_find_below_folder(const char *pattern, const char *directory);

#endif

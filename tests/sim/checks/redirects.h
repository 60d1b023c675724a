/*
 * redirects - the rules for redirected content, read from the places as an independent reader would.
 *
 *     at each release    a target has the primary's bytes under the file's content id
 *     at rest            each row has its content file, and each content file has one row;
 *                        a bucket has no second copy at the path
 */
#ifndef KNARR_TESTS_SIM_CHECKS_REDIRECTS_H
#define KNARR_TESTS_SIM_CHECKS_REDIRECTS_H

#include "base/view.h"
#include "tests/history/snapshot.h"

/* Return true if a content file whose path has this beginning has these bytes. */
bool redirects_has(unsigned backup, const char *beginning, struct view content);
void redirects_check_release(const char *path, uint64_t content_id);
/* Check a backup at rest. The snapshot of a bucket gets the redirected files at their paths. */
void redirects_check_at_rest(unsigned backup, struct snapshot *);

#endif

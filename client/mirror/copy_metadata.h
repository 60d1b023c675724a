#ifndef CLIENT_MIRROR_COPY_METADATA_H
#define CLIENT_MIRROR_COPY_METADATA_H

/*
 * copy_metadata - finds the mode and the metadata lines (metadata/metadata.h) that an upload sends.
 *
 * Every upload sends the narrowed mode. Only a watcher knows the usual owners of a folder, so only a
 * watcher sends lines. Metadata that we cannot read never holds an entry back: it counts as omitted,
 * and the mode is closed to the group and to others, because an ACL may have kept them out.
 */

#include "client/mirror/copy_plan.h"
#include "client/mirror/local_source.h"

#include <limits.h>

/* Return the mode with which to store an open file; 0 if it is not a regular one. */
uint32_t copy_narrow_mode(const struct local_source *);

/*
 * Set the options with which to write an item, from the descriptor that its content comes from. They
 * borrow the item's new `attributes`.
 */
void copy_prepare_file(const struct copy_plan *, struct copy_item *, const struct local_source *,
    struct knarr_write_options *);
/* The same for a link. Reads its target, and returns the length. -1: see errno. */
ssize_t copy_prepare_link(const struct copy_plan *, struct copy_item *, char target[PATH_MAX],
    struct knarr_write_options *);

/*
 * Give a local item the `mode` and the `attributes` for a MAKE or a MODE, and return true if the
 * server's entry has others. That entry has the same type and content, or is NULL.
 */
bool copy_compare_metadata(struct copy_plan *, struct copy_item *, const struct copy_item *stored);

#endif

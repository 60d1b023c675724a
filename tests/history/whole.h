/*
 * whole - reads the whole point of a backup as docs/reference/manifest.md specifies, without the backup's code.
 *
 * The rows become further entries of the backup's snapshot:
 *
 *     /.knarr-prior/whole        the size is the seq of the whole point
 *     /.knarr-prior/whole/PATH   a file of that point, with its size; mode 0: the content may lack
 */
#ifndef KNARR_TESTS_HISTORY_WHOLE_H
#define KNARR_TESTS_HISTORY_WHOLE_H

#include "base/bytes.h"
#include "tests/history/snapshot.h"
#include "transport/message.h"

#define WHOLE "/.knarr-prior/whole"
#define BUCKET_VERSIONS "/.knarr-prior/versions/" /* the caller reads the size and the hash */
#define SEGMENTS "/.knarr-manifest"

struct whole_place {
    bool (*read)(const void *context, const char *path, struct bytes *stored); /* false: no file */
    const void *context;
    uint64_t last_segment;
    bool is_ahead; /* of its manifest: it has an unread intake log, or no space for a segment */
    struct view logged; /* what a redo of the intake log would write to the file "redone" */
};

/* Add the rows of the place's whole point, if the place has such a point. */
void whole_add(struct snapshot *, const struct whole_place *);
/* The same for a real directory. $KNARR_SNAPSHOT_FULL says that the disk has been full. */
void whole_add_directory(struct snapshot *, const char *directory);

/* Visit the present rows that name the place as a holder of redirected content. */
typedef void row_visit(void *context, const struct message_item *);
void whole_redirected_rows(const struct whole_place *, row_visit *, void *context);

#endif

/*
 * recovery_point - reads the recovery point of a backup as docs/reference/manifest.md specifies,
 * without the backup's code.
 *
 * The rows become further entries of the backup's snapshot:
 *
 *     /.knarr-prior/point        the size is the seq of the recovery point
 *     /.knarr-prior/point/PATH   a file of that point, with its size; mode 0: the content may lack
 */
#ifndef KNARR_TESTS_HISTORY_RECOVERY_POINT_H
#define KNARR_TESTS_HISTORY_RECOVERY_POINT_H

#include "base/bytes.h"
#include "tests/history/snapshot.h"
#include "transport/message.h"

#define POINT_ROOT "/.knarr-prior/point"
#define BUCKET_VERSIONS "/.knarr-prior/versions/" /* the caller reads the size and the hash */
#define SEGMENTS "/.knarr-manifest"

struct point_source {
    bool (*read)(const void *context, const char *path, struct bytes *stored); /* false: no file */
    const void *context;
    uint64_t last_segment;
    bool is_ahead; /* of its manifest: it has an unread intake log, or no space for a segment */
    struct view logged; /* what a redo of the intake log would write to the file "redone" */
};

/* Add the rows of the place's recovery point, if the place has such a point. */
void point_add(struct snapshot *, const struct point_source *);
/* The same for a real directory. $KNARR_SNAPSHOT_FULL says that the disk has been full. */
void point_add_directory(struct snapshot *, const char *directory);

/* Visit the present rows that name the place as a holder of redirected content. */
typedef void row_visit(void *context, const struct message_item *);
void point_redirected_rows(const struct point_source *, row_visit *, void *context);

#endif

#ifndef GATEWAY_S3_OBJECTS_BUCKET_ID_H
#define GATEWAY_S3_OBJECTS_BUCKET_ID_H

/*
 * bucket_id - ties the lifecycle rules to a bucket's directory.
 *
 * Settings belong to a name, and `knarr rm -r` or WebDAV leaves them behind. Rules must not remove
 * what somebody stores under that name later. So the directory gets a random id (BUCKET_ID_LINE), the
 * settings repeat it, and the rules count only while both agree. The id is part of the directory's row,
 * which backups and standbys get, too.
 *
 * Test: rules_end_with_the_directory, in expiry_story.py.
 */

#include "gateway/s3/call/call.h"

/* Return the directory's id, on the heap, after giving it one if necessary. NULL: a refusal. */
char *bucket_id_assign(struct call *);

/* Return the rules among the call's settings if they count, or else "". NULL: a refusal. */
const char *lifecycle_in_force(struct call *);

#endif

#ifndef BACKENDS_S3_DIRECTORY_S3_PAST_H
#define BACKENDS_S3_DIRECTORY_S3_PAST_H

/*
 * s3_past - finds the objects of an earlier time among the bucket's own versions.
 *
 * The service keeps the versions, and a lifecycle rule removes them. knarr only reads versions, so
 * its keys need no right that could destroy a version. The object of a key at the time T is the
 * last version up to T, unless that version is a delete marker. Times are by the service's clock.
 *
 * Source: Amazon S3 API Reference, ListObjectVersions.
 */

#include "backends/s3/directory/s3_listed.h"

struct version {
    struct listed listed; /* mtime_ns: when the version began */
    char *id;
    bool is_removal;
    size_t number; /* position in the listing; of equal times, the first is the newest */
};

/* One version for each key that had an object. */
struct versions {
    struct version *at;
    size_t count;
};

/*
 * The key of a path, which may be a path of the past. `at_ns` is the path's time, or 0 for the
 * present. NULL, with the job's report, for an illegal path, or if the backup keeps no versions of
 * that time.
 */
char *past_key(struct job *, const char *path, bool is_directory, uint64_t *at_ns);

/*
 * Find the version of one key, or else of all keys and common prefixes of a directory. Call
 * versions_fini() also after a failure.
 */
enum outcome versions_find(struct job *, const char *prefix, bool is_one_key, uint64_t at_ns,
    struct versions *);
void versions_fini(struct versions *);

#endif

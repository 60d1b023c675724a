#ifndef BACKENDS_S3_DIRECTORY_S3_PAST_H
#define BACKENDS_S3_DIRECTORY_S3_PAST_H

/*
 * s3_past - finds the objects that a versioned bucket had at an earlier time. The S3 backend lists
 * and reads through it when a recovery has set bucket.as_of_ns (base/bucket/bucket.h).
 *
 * An intruder with knarr's keys can replace or delete every object, including the manifest, but can
 * neither destroy a version nor backdate one. The object of a key at a time is the last version up
 * to that time by the service's clock, unless that version is a delete marker.
 *
 * Google answers with a ListBucketResult, unless a header asks for Amazon's form. Even then, the
 * oldest version comes first, and it has a DeletedTime in place of a delete marker. Its id is a
 * *generation*.
 *
 * Sources: Amazon S3 API Reference, ListObjectVersions; Cloud Storage XML API, List objects.
 */

#include "backends/s3/directory/s3_listed.h"

struct version {
    struct listed listed; /* mtime_ns: when the service got the version */
    char *id;
    bool is_removal;
    uint64_t ended_ns, generation; /* at Google; or 0 */
    size_t number; /* position in the listing; of equal times, the first is the newest */
};

/* Sorted by key. */
struct versions {
    struct version *at;
    size_t count;
};

enum past_scope {
    ONE_KEY,
    ONE_DIRECTORY, /* also gives subdirectories that had no object at that time */
};

/*
 * Find the objects of that time. UNSUPPORTED: the service lists versions in an unknown form, or not
 * at all. Call versions_fini() also after a failure.
 */
enum outcome versions_find(struct job *, const char *key, enum past_scope, uint64_t at_ns,
    struct versions *);
void versions_fini(struct versions *);

#endif

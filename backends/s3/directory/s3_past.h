#ifndef BACKENDS_S3_DIRECTORY_S3_PAST_H
#define BACKENDS_S3_DIRECTORY_S3_PAST_H

/*
 * s3_past - finds the objects of an earlier time among the bucket's own versions.
 *
 * The service keeps the versions, and a lifecycle rule removes them. knarr only reads versions, so
 * its keys need no right that could destroy a version. The object of a key at the time T is the
 * last version up to T, unless that version is a delete marker.
 *
 * An object has the time of its change in the metadata. A delete marker has no metadata. So a
 * removal first writes and deletes the empty object /.knarr-removed/HASH-TIME, whose version
 * expires with the removed file. Without these, the time is the time of the request, by the
 * service's clock.
 *
 * Source: Amazon S3 API Reference, ListObjectVersions.
 */

#include "backends/s3/directory/s3_listed.h"

struct version {
    struct listed listed; /* mtime_ns: when the service got the version */
    char *id;
    bool is_removal, is_latest;
    size_t number; /* position in the listing; of equal times, the first is the newest */
};

/* By key, and the newest version first. */
struct versions {
    struct version *at;
    size_t count;
};

/*
 * The key of a path, which may be a path of the past. `at_ns` is the path's time, or 0 for the
 * present. NULL, with the job's report, for an illegal path, or if the backup keeps no versions.
 */
char *past_key(struct job *, const char *path, bool is_directory, uint64_t *at_ns);

/*
 * The id of the key's version, which the caller frees; NULL: no object. Sets since_ns and has_gap.
 */
enum outcome past_find(struct job *, const char *key, uint64_t at_ns, char **id, struct entry *);

/*
 * Find the keys and common prefixes of a directory that may have had an object. Call
 * versions_fini() also after a failure.
 */
enum outcome versions_find(struct job *, const char *prefix, uint64_t at_ns, struct versions *);
void versions_fini(struct versions *);

#define S3_CHANGED_LABEL "x-amz-meta-knarr-changed"

void past_add_label(struct s3_request *, const struct change *);
enum outcome past_record_removal(struct task *);
enum outcome s3_versions(struct backend *, struct fiber *, struct old_versions *, struct report *);

#endif

#ifndef BACKENDS_S3_S3_PAST_H
#define BACKENDS_S3_S3_PAST_H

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

/* The owner sets the fields from `at_ns` to `ended`, and calls past_end() in `ended` or earlier. */
struct past {
    struct ask ask; /* must be first */
    uint64_t at_ns;
    bool is_one_key; /* else all keys and common prefixes of a directory */
    void *owner;
    void (*ended)(struct past *, enum outcome, const struct report *);

    struct version *found; /* the result: one version for each key that had an object */
    size_t count;

    char *prefix;
    unsigned pages;
};

/* REFUSED if the backup keeps no versions of that time. DONE for the present, at_ns 0. */
enum outcome past_check(const struct backend *, uint64_t at_ns, struct report *);
void past_begin(struct backend *, struct past *, const char *prefix);
void past_end(struct past *);

#endif

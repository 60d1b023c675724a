#ifndef BASE_BUCKET_LIFECYCLE_H
#define BASE_BUCKET_LIFECYCLE_H

/*
 * lifecycle - finds out whether a bucket's lifecycle rules would delete or archive the objects of a
 * place, so that knarr can warn of them.
 *
 * The service applies these rules without a request from knarr. A rule counts if it is enabled and
 * may match any object of the place. So a rule with a limit on the size still counts, because files
 * have any size. A rule for a tag counts only if the configured header x-amz-tagging has that tag.
 *
 * A condition can only narrow a rule, so we ignore one that we do not know. But any other unknown
 * element may be an action that deletes, and makes the rules *unknown*.
 *
 * Sources: Amazon S3 API Reference, GetBucketLifecycleConfiguration; Cloud Storage XML API, Get
 * bucket lifecycle, whose rules consist of an Action and a Condition.
 */

#include "base/bucket/bucket.h"
#include "base/view.h"

enum { LIFECYCLE_TEXT_BYTES = 256 };

enum versioning { VERSIONING_UNKNOWN, VERSIONING_OFF, VERSIONING_ON };

/* Each text is a sentence about the first rule of its kind; or "". */
struct lifecycle {
    char expiry[LIFECYCLE_TEXT_BYTES];    /* removes present objects */
    char archiving[LIFECYCLE_TEXT_BYTES]; /* moves objects or old versions to an archive class */
    char unknown[LIFECYCLE_TEXT_BYTES];   /* may do either, for all we know */
    uint64_t version_days;                /* the shortest life of old versions; 0: no limit */
    enum versioning versioning;           /* from another request */
};

/*
 * Read the answer to GET ?lifecycle. False: the answer says nothing about the rules. A service
 * without lifecycle rules may ignore the query and send a listing, which means: no rules.
 */
bool lifecycle_parse(struct view document, const struct bucket *, struct lifecycle *);

/* False if the class is known to serve reads at once. A service may define any other class. */
bool storage_class_may_archive(const char *name);

#endif

#ifndef BACKENDS_S3_S3_H
#define BACKENDS_S3_S3_H

/*
 * s3 - questions about a bucket that backends/backend.h has no call for: which features its service
 * has, how it keeps versions, and which uploads are unfinished. Commands such as `knarr doctor` ask
 * them, and so does a recovery. The functions take the arguments of a place instead of a handle,
 * and block the thread. The backend itself is described in s3_internal.h.
 */

#include "backends/backend.h"

struct s3_traits {
    bool has_conditions; /* refuses a PUT whose condition fails */
    bool checks_content; /* refuses damaged content */
    int64_t skew_s;      /* seconds that the service's clock is ahead */
    struct report lack;  /* a feature that a backup can do without; or an empty text */
};

/*
 * Test the service. Not DONE: the service lacks a required feature, and the report names the
 * feature.
 */
enum outcome s3_examine(const struct backend_args *, struct s3_traits *, struct report *);

/* Return the name of the bucket that answers at BUCKET.HOST, which the caller frees; or NULL. */
char *s3_bucket_at_host(const struct backend_args *);

/* Read the lifecycle rules. Not DONE: the rules are unknown. */
enum outcome s3_examine_lifecycle(const struct backend_args *, struct lifecycle *, struct report *);

/* How the bucket keeps the versions below the prefix. */
struct s3_retention {
    bool is_versioned;    /* else the other fields are zero */
    uint64_t expiry_days; /* the shortest lifecycle rule for old versions; 0: none */
    uint64_t lock_days;   /* default retention of Object Lock; 0: none, or unknown */
    bool is_expiry_known; /* we may read the lifecycle rules, and understand them */
    bool is_lock_known;
};

/* Read the settings. Not DONE: the keys cannot read the versioning, or list versions. */
enum outcome s3_examine_retention(const struct backend_args *, struct s3_retention *,
    struct report *);

/* Return true if the service says that the bucket has never had versioning. */
bool s3_was_never_versioned(const struct backend_args *);

struct s3_witness {
    const char *path;
    bool is_directory; /* any of its files will do */
};

/*
 * Let all reads see the bucket as it was at `at_ns`, by setting bucket.as_of_ns. That happens only
 * if the bucket's versions reach back so far, which we judge by one file: `witness` must still have
 * its version of that time. Call before any handle on the bucket opens. Not DONE: the versions
 * cannot be listed. If no attempt could read the service's list, we only call `warn`, unless NULL.
 */
enum outcome s3_rewind(const struct backend_args *, struct s3_witness witness, uint64_t at_ns,
    void (*warn)(const char *text), struct report *);

/* Unfinished multipart uploads below the prefix. */
struct s3_uploads {
    size_t noted;   /* begun by knarr, which will resume or abort them */
    size_t unnoted; /* begun by other programs, or by knarr just before a crash */
};

enum outcome s3_count_uploads(const struct backend_args *, struct s3_uploads *, struct report *);

#endif

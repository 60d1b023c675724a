#ifndef BACKENDS_S3_S3_STALE_H
#define BACKENDS_S3_S3_STALE_H

/* s3_stale - uploads that may be abandoned (s3_stale.c). */

#include "backends/s3/s3_internal.h"

struct stale_upload {
    const char *key, *id, *note_key; /* note_key NULL: delete no note */
    bool is_given_up;                /* known to be abandoned, whatever the age */
};

/* Abort the upload, unless the upload is complete or still in use. */
void stale_add(struct backend *, const struct stale_upload *);
bool stale_is_old(const struct backend *, uint64_t time_ns);
void stales_free(struct backend *);

#endif

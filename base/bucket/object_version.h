#ifndef BASE_BUCKET_OBJECT_VERSION_H
#define BASE_BUCKET_OBJECT_VERSION_H

/*
 * object_version - a path for one version of an object in a versioned bucket.
 *
 *     /.knarr-prior/versions/3HL4kqtJlcpXroDTDmJ%2BrmSpXd3/default/resources/a.txt
 *                            └─ the id, percent-encoded ─┘└─ the object's path ──┘
 *
 * No object has such a key, and no listing shows such a path. A lookup or a read gets the version,
 * and a LINK copies it. So a reader treats a version like any other file, and messages need no field
 * for the id.
 */

#include "base/names/path.h"

#define OBJECT_VERSIONS "/" INTERNAL_PREFIX "-prior/versions"

enum { VERSION_ID_BYTES = 128 }; /* S3 allows more; an object with a longer id is copied instead */

struct version_id {
    char text[VERSION_ID_BYTES]; /* percent-encoded; "": none */
};

/*
 * Take the value of x-amz-version-id, or NULL. The id "null" is none: a PUT may replace its bytes.
 */
struct version_id version_id_encode(const char *header);
/* Take an encoded id. A text that cannot be a name in a path gives no id. */
struct version_id version_id_parse(struct view encoded);

/* The caller frees the result. NULL: no id, or the result would be too long. */
char *object_version_path(const struct version_id *, const char *path);
/* Return the object's path, which is a part of `path`. Any other path stays, and gives no id. */
const char *object_version_split(const char *path, struct version_id *);
bool path_is_object_version(const char *path);

#endif

#ifndef TESTS_SIM_BUCKET_OBJECTS_H
#define TESTS_SIM_BUCKET_OBJECTS_H

/*
 * objects - the content of simulated buckets. Each bucket belongs to one backup, and survives any
 * end of the server.
 *
 *     "copy/default/resources/a"    x-amz-meta-mode: 33188
 */

#include "base/bytes.h"
#include "tests/history/snapshot.h"

#include <stdint.h>

#define OBJECTS_PREFIX "copy" /* of a backup's keys */

enum { LABELS_MAX = 12, TAG_BYTES = 48 };

/* A header that is stored and returned with an object. */
struct label {
    const char *name, *value;
};

struct object {
    struct object *prev, *next; /* sorted by key */
    const char *key;
    struct view content; /* read-only */
    char tag[TAG_BYTES];
    struct label labels[LABELS_MAX];
    size_t label_count;
    uint64_t made_ns; /* since the epoch */
    uint64_t version_id;
    struct object *earlier; /* among all objects that the bucket ever had */
};

void objects_new(void);
struct object *objects_first(unsigned place);
struct object *objects_find(unsigned place, const char *key);                         /* or NULL */
struct object *objects_find_version(unsigned place, const char *key, const char *id); /* or NULL */
/* Create an empty object.  Replace any object with this key. */
struct object *objects_make(unsigned place, const char *key);
void objects_remove(unsigned place, const char *key);
void objects_remove_all(unsigned place);
void object_label(struct object *, const char *name, const char *value);
const char *object_value(const struct object *, const char *label); /* or NULL */

/* The unfinished multipart uploads (service_uploads.c). */
struct upload;
struct upload **objects_uploads(unsigned place);

/* Like sim_disk_snapshot() and sim_disk_read() for a backup on a disk. */
void objects_snapshot(struct snapshot *, unsigned place);
bool objects_read(unsigned place, const char *path, struct bytes *content);

#endif

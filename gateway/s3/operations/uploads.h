#ifndef GATEWAY_S3_OPERATIONS_UPLOADS_H
#define GATEWAY_S3_OPERATIONS_UPLOADS_H

/*
 * uploads - what the operations of S3's multipart upload share. An unfinished upload is a
 * directory:
 *
 *     s3://.uploads/BUCKET_ID/upload    content: the key; attributes: the object's headers
 *     s3://.uploads/BUCKET_ID/00001     a part; attributes: etag, checksum, began
 *
 * These are ordinary files, so they survive a restart and are encrypted like all others.  No backup
 * gets the files (actors/policy/rules.h).  The ID has 32 hexadecimal digits: the time of the start
 * in nanoseconds, and a random number.
 *
 * The finished object has two more attributes.  `upload` is the ID, so a repeated request succeeds
 * again.  `parts` has the sizes as COUNT*BYTES: "3*5242880 1*17".
 *
 * Another layout must raise the format in the primary's marker.
 */

#include "base/names/object.h"
#include "gateway/s3/objects/objects.h"

enum { PART_BYTES_MIN = 5 << 20 };

struct multipart {
    char *uri; /* of the directory */
    char *attributes;
    const struct checksum_kind *sum_kind; /* for every part; or NULL */
    bool is_composite; /* the object's checksum is a checksum of the checksums of the parts */
};

/* Find the upload of the call.  Call multipart_fini() in any case. */
bool multipart_find(struct call *, struct multipart *);
void multipart_fini(struct multipart *);
/* Return an upload's key, on the heap.  NULL: the upload does not exist, or the call has a refusal. */
char *multipart_read_key(struct call *, const char *directory);
/* Remove the upload with its parts. */
void multipart_remove(struct knarr *, const char *uri, struct knarr_result *);

bool part_number(struct call *, uint64_t *number);                 /* the parameter partNumber */
void part_note_start(const struct call *, struct object_source *); /* adds the attribute `began` */
/* Run the checks of UploadPart that need no body. */
bool part_destination(struct call *, struct destination *);
bool part_store(struct call *, const struct multipart *, struct object_source *);

/*
 * Return the number of parts of an object; 0: unknown.  Set the range if the part `number` exists.
 */
uint64_t parts_find(const char *attributes, uint64_t number, uint64_t *offset, uint64_t *length);

struct unfinished_upload {
    const char *uri; /* of the directory */
    struct view bucket;
    uint64_t stored_position;
    bool is_old; /* by the seven days that count without a lifecycle rule */
};
typedef bool upload_judge(void *context, const struct unfinished_upload *);

/*
 * Remove the uploads of a bucket, or with NULL of the whole account. With `is_over`, remove only those
 * that it chooses. Failures are ignored, because the next sweep comes within an hour.
 */
void uploads_remove(struct call *, const char *bucket, upload_judge *is_over, void *context);

#endif

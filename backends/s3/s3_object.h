#ifndef BACKENDS_S3_S3_OBJECT_H
#define BACKENDS_S3_S3_OBJECT_H

/*
 * s3_object - what the S3 backend (s3_internal.h) stores and remembers about single objects: their
 * metadata, their ETags, and the hashes by which it checks that stored or received bytes are the
 * uploaded ones. A parameter `head` or `response` is a request that has been answered.
 */

#include "backends/backend.h"

struct s3_request;
struct backend;
struct copy;
struct job;
struct task;

/* ---- s3_describe.c ---- */

enum { S3_HASH_TEXT_BYTES = 2 * CONTENT_HASH_BYTES + 1 };

/* Give a copy of one block the metadata that a PUT with this change, and its hash, would give it. */
void object_describe_copy(const struct change *, const char *key, struct s3_request *);
void object_hash(const struct change *, char text[S3_HASH_TEXT_BYTES]); /* "" if unknown */
/* Add the configured class, if the key is for content. A copy does not inherit its class. */
void object_add_storage_class(const struct backend *, struct s3_request *, const char *key);
/*
 * Add the metadata headers of a PUT, and return the time in them. `part_bytes` 0: the request's body
 * is the whole object.
 */
uint64_t object_describe(const struct task *, uint64_t part_bytes, struct s3_request *);
/*
 * Does the object match this PUT? Then an earlier attempt succeeded, but the response was lost or
 * the process was killed.
 */
bool object_matches(const struct task *, struct view body, const struct s3_request *head);
bool multipart_object_matches(const struct task *, const struct s3_request *head, bool is_ours);
/* False if the object's metadata has another mode or time than the change. */
bool object_has_mode_and_time(const struct change *, const struct s3_request *head);
/*
 * Was the object uploaded shortly before this handle was opened? Then the PUT repeats the work of a
 * killed process. An older object may be damaged by now, and a PUT must repair the damage.
 */
bool object_is_of_last_run(const struct s3_request *head);
void object_entry(const struct s3_request *, struct entry *); /* from the response headers */
/* Did the service encrypt the object with a key? Then the ETag is not based on MD5. */
bool object_is_encrypted(const struct s3_request *);
bool object_tag_is_md5(const struct s3_request *);
uint64_t version_of(const char *etag); /* 0 without an ETag */
struct version_id object_version_id(const struct s3_request *response);
uint32_t object_mode(const struct s3_request *, uint32_t usual);
/* The value of x-amz-meta-mtime. Half a second before 1970 is "-0.500000000", as for rclone. */
enum { OBJECT_TIME_BYTES = 32 };
void object_print_time(char text[OBJECT_TIME_BYTES], uint64_t mtime_ns);

/* ---- s3_attributes.c ---- */

/* Add the attributes, before other headers: an attribute replaces the usual content-type. */
void object_add_attributes(const struct backend *, struct s3_request *, const char *key,
    struct view);
void object_attributes(const struct s3_request *response,
    struct attributes *into); /* may be NULL */

/* ---- s3_tag.c: the ETag that we expect at each key, for conditional requests ---- */

enum { S3_TAG_BYTES = 72, MD5_BYTES = 16 };

char *tag_copy(const char *etag); /* without quotes; NULL for NULL */
/* Record the current ETag of the key. NULL: no object exists. */
void tag_remember(struct backend *, const char *key, const char *etag);
/* Record that an unknown object may exist. tag_may_exist: is an object known or suspected? */
void tag_suspect(struct backend *, const char *key);
bool tag_may_exist(const struct backend *, const char *key);
/* Add a condition: the request may only replace the expected object. */
void tag_add_condition(const struct backend *, const char *key, struct s3_request *);
const char *tag_expected(const struct backend *, const char *key); /* or NULL */
void tag_add_delete_condition(const struct backend *, const char *key,
    struct s3_request *); /* if ETag is known */
/* Did the request meet a different object than expected? The caller must then record its ETag. */
bool tag_condition_failed(struct backend *, const struct s3_request *, enum outcome,
    const struct report *);
void tags_free(struct backend *);

/* ---- s3_recent.c ---- */

/* Record that an object exists, even if listings omit the key; or that the object is gone. */
void recent_remember(struct backend *, const char *key, const char *etag, uint64_t size);
void recent_forget(struct backend *, const char *key);
void recents_free(struct backend *);

/* ---- s3_blocks.c: a hash for each block of an object, so that a part can be checked ---- */

#define S3_BLOCKS_LABEL "x-amz-meta-knarr-blocks"
#define S3_BLOCKS_IN_SIDECAR "beside"
enum {
    S3_BLOCK_BYTES = 256 << 10,
    S3_BLOCK_DIGITS = 8,
    S3_LABEL_MAX = 32 * S3_BLOCK_BYTES, /* largest object with hashes in the metadata */
    S3_BLOCKS_MAX = 1 << 18,            /* 64 GiB; a larger object has no block hashes */
};
enum piece_check { PIECE_UNCHECKED, PIECE_INTACT, PIECE_DAMAGED };

/* Computes the block hashes of a stream of bytes. Start with a NULL pointer. */
struct blocks;
void blocks_add(struct blocks **, struct view bytes);
struct view blocks_end(struct blocks *); /* "" for too many blocks */
void blocks_free(struct blocks **);

void blocks_describe(struct s3_request *); /* adds the body's block hashes, or "beside" */
/*
 * Verify bytes read from an object of `size` bytes. Only whole blocks can be verified. The job may
 * send a request for the hashes, so the response must come from s3_take_response().
 */
enum piece_check blocks_verify(struct job *, const struct s3_request *, uint64_t size,
    uint64_t offset, struct view bytes);

/* ---- s3_sidecar.c: a second object, for block hashes that exceed the metadata ---- */

/* Store the block hashes for the object version with this ETag. `take` NULL or empty: no hashes. */
void sidecar_write(struct backend *, const char *key, const char *tag, struct blocks **take);
/* The block hashes of an object version, or NULL. The result is valid until the job waits again. */
const char *sidecar_read(struct job *, const char *key, const char *tag, uint64_t size);
void sidecar_copy(struct job *, const struct copy *, const char *tag); /* `tag`: ETag of the copy */
void sidecars_free(struct backend *);
#define SIDECAR_SUFFIX "-blocks" /* suffix of the key, see record_key() */

/* ---- s3_whole.c: checks of all bytes of an object ---- */

#define S3_HASH_LABEL "x-amz-meta-sha256"

/* `shows_damage` is as in a reading. */
enum piece_check object_verify_whole(struct job *, const struct s3_request *response, struct view,
    bool shows_damage);
/* Note whether the service's ETags are MD5s. `md5` is that of the object's right bytes. */
void object_learn_tags(const struct s3_request *response, const char *md5);

/*
 * If all pieces of an object are read in order, the last one completes a check of the whole. Earlier
 * pieces of such a check count as intact.
 */
void running_check_begin(const struct s3_request *response, const struct reading *first);
enum piece_check running_check_add(struct backend *, const char *key, const struct reading *);
void running_checks_free(struct backend *);

/* ---- s3_etag.c ---- */

uint64_t s3_part_bytes(const struct bucket *, uint64_t size); /* a smaller file has no parts */

/* Compute an object's ETag from the ETags of the parts. False if these are not MD5 hashes. */
bool s3_whole_tag(char (*tags)[S3_TAG_BYTES], unsigned count, char tag[S3_TAG_BYTES]);

#endif

#ifndef BACKENDS_S3_S3_OBJECT_H
#define BACKENDS_S3_S3_OBJECT_H

/*
 * s3_object - object metadata, and checks that stored or received bytes match the uploaded bytes.
 */

#include "backends/backend.h"

struct ask;
struct backend;
struct copy;
struct job;
struct task;

/* ---- s3_describe.c ---- */

enum { S3_HASH_TEXT_BYTES = 2 * CONTENT_HASH_BYTES + 1 };

void object_hash(const struct change *, char text[S3_HASH_TEXT_BYTES]); /* "" if unknown */
/* Add the configured headers. Call after adding knarr's headers: see ask_header(). */
void ask_header_own(const struct backend *, struct ask *);
/* Add the metadata headers of a PUT. `part_bytes` 0: the request's body is the whole object. */
void object_describe(const struct task *, uint64_t part_bytes, struct ask *);
/*
 * Does the object match this PUT? Then an earlier attempt succeeded, but the response was lost or
 * the process was killed.
 */
bool object_is_made(const struct task *, struct view body, const struct ask *head);
bool object_in_parts_is_made(const struct task *, const struct ask *head, bool has_tag);
/* False if the object's metadata has another mode or time than the change. */
bool object_has_mode_and_time(const struct change *, const struct ask *head);
/*
 * Was the object uploaded shortly before this handle was opened? Then the PUT repeats the work of a
 * killed process. An older object may be damaged by now, and a PUT must repair the damage.
 */
bool object_is_of_last_life(const struct ask *head);
void object_entry(const struct ask *, struct entry *); /* from the response headers */
/* Did the service encrypt the object with a key? Then the ETag is not based on MD5. */
bool object_is_encrypted(const struct ask *);
bool object_tag_is_md5(const struct ask *);
uint64_t version_of(const char *etag); /* 0 without an ETag */
uint32_t object_mode(const struct ask *, uint32_t usual);
/* The value of x-amz-meta-mtime. Half a second before 1970 is "-0.500000000", as for rclone. */
enum { OBJECT_TIME_BYTES = 32 };
void object_print_time(char text[OBJECT_TIME_BYTES], uint64_t mtime_ns);

/* ---- s3_attributes.c ---- */

/* Add the attributes, before other headers: an attribute replaces the usual content-type. */
void object_add_attributes(const struct backend *, struct ask *, const char *key, struct view);
void object_attributes(const struct ask *response, struct attributes *into); /* may be NULL */

/* ---- s3_tag.c ---- */

enum { S3_TAG_BYTES = 72, MD5_BYTES = 16 };

char *tag_copy(const char *etag); /* without quotes; NULL for NULL */
/* Record the current ETag of the key. NULL: no object exists. */
void tag_note(struct backend *, const char *key, const char *etag);
/* Record that an unknown object may exist. tag_may_be: is an object known or suspected? */
void tag_doubt(struct backend *, const char *key);
bool tag_may_be(const struct backend *, const char *key);
/* Add a condition: the request may only replace the expected object. */
void tag_demand(const struct backend *, const char *key, struct ask *);
void tag_demand_same(const struct backend *, const char *key, struct ask *); /* if ETag is known */
/*
 * Did the request fail because of the condition? Either a different object exists, and the caller
 * must record the ETag. Or the service does not support conditions, and the handle stops sending
 * conditions.
 */
bool tag_was_other(struct backend *, const struct ask *, enum outcome, const struct report *);
void tags_free(struct backend *);

/* ---- s3_recent.c ---- */

/* Record that an object exists, even if listings omit the key; or that the object is gone. */
void recent_note(struct backend *, const char *key, const char *etag, uint64_t size);
void recent_forget(struct backend *, const char *key);
void recents_free(struct backend *);

/* ---- s3_blocks.c ---- */

#define S3_BLOCKS_LABEL "x-amz-meta-knarr-blocks"
#define S3_BLOCKS_BESIDE "beside"
enum {
    S3_BLOCK_BYTES = 256 << 10,
    S3_BLOCK_DIGITS = 8,
    S3_LABEL_MAX = 32 * S3_BLOCK_BYTES, /* largest object with hashes in the metadata */
    S3_BLOCKS_MAX = 1 << 18,            /* 64 GiB; a larger object has no block hashes */
};
enum proof { PROOF_NONE, PROOF_FOR, PROOF_AGAINST };

/* Compute the block hashes of a stream of bytes. Start with a NULL pointer. */
struct blocks;
void blocks_add(struct blocks **, struct view bytes);
struct view blocks_end(struct blocks *); /* "" for too many blocks */
void blocks_free(struct blocks **);

void blocks_describe(struct ask *); /* adds the body's block hashes, or "beside" */
/*
 * Verify bytes read from an object of `size` bytes. Only the whole object or whole blocks can be
 * verified. The job may send a request for the hashes, so the response must come from ask_take().
 */
enum proof object_prove(struct job *, const struct ask *, uint64_t size, uint64_t offset,
    struct view bytes);
bool object_is_intact(const struct ask *, struct view all);

/* ---- s3_beside.c ---- */

/* Store the block hashes for the object version with this ETag. `take` NULL or empty: no hashes. */
void beside_write(struct backend *, const char *key, const char *tag, struct blocks **take);
/* The block hashes of an object version, or NULL. The result is valid until the job waits again. */
const char *beside_read(struct job *, const char *key, const char *tag, uint64_t size);
void beside_copy(struct job *, const struct copy *, const char *tag); /* `tag`: ETag of the copy */
void besides_free(struct backend *);
#define BESIDE "-blocks" /* suffix of the key, see note_key() */

/* ---- s3_etag.c ---- */

/*
 * If all pieces of an object are read in order, the pieces are compared with the ETag. After a
 * mismatch, the last piece ends with CONFLICT, RETRY.
 */
void trail_begin(struct backend *, const char *key, const struct ask *, const struct entry *);
enum outcome trail_follow(struct backend *, const char *key, const struct reading *,
    struct report *);
void trails_free(struct backend *);

uint64_t s3_part_bytes(const struct bucket *, uint64_t size); /* a smaller file has no parts */
uint64_t object_part_bytes(const struct ask *);               /* of a multipart object; else 0 */

/* Compute an object's ETag from the ETags of the parts. False if these are not MD5 hashes. */
bool s3_whole_tag(char (*tags)[S3_TAG_BYTES], unsigned count, char tag[S3_TAG_BYTES]);

#endif

#ifndef BASE_NAMES_OBJECT_H
#define BASE_NAMES_OBJECT_H

/*
 * object - maps the buckets and keys of knarr's own S3 API to paths in a place, and back. For the
 * keys in a bucket that stores a primary or a backup, see base/bucket/escaping.h instead.
 *
 * A bucket is the directory /{account}/buckets/{bucket}. The parts of a key, between its slashes,
 * are the names of directories and of the file. A part that cannot be a name is escaped:
 *
 *     part of a key                             name
 *     ---------------------------------------   -----------------------------------------
 *     empty, as in "dir/" and "a//b"            %
 *     ".", "..", internal names, "%..."         %%HH for the first byte, then the rest
 *     any other part                            the part itself
 *     the last part of "a", if "a/b" exists     %= and then the name: the file is *shadowed*
 */

#include "base/bytes.h"

#define BUCKETS_SCOPE "buckets"
#define UPLOADS_BUCKET ".uploads" /* the parts of unfinished uploads; no bucket has this name */
#define OBJECT_SHADOWED "%="

/*
 * The snapshot of OpenViking's state (cli/commands/openviking/state.h). Its files are useful only
 * together, and change every few seconds. So a recovery takes these files from one recovery point,
 * and a backup keeps old files only for its hourly and daily points.
 */
#define SNAPSHOT_BUCKET "openviking-state"
#define SNAPSHOT_DIRECTORY "/default/" BUCKETS_SCOPE "/" SNAPSHOT_BUCKET
#define SNAPSHOT_LIST SNAPSHOT_DIRECTORY "/list"

enum { OBJECT_KEY_BYTES_MAX = 1024, PARTS_MAX = 10000 };

/* The reason why S3 forbids the name ("has fewer than 3 characters"), or NULL. */
const char *bucket_name_flaw(struct view name);

/* Append the name for a part of a key. */
void object_add_name(struct bytes *, struct view part);

/* Append the part of a key for a name, also for a shadowed file. False: no key has this name. */
bool object_add_part(struct bytes *, struct view name);

/* Append the key of the object at a path. False: no key leads to this path. */
bool object_add_key(struct bytes *, struct view path);

/* Return the other path that the same object can have, on the heap: "%=a" for "a", and back. */
char *object_other_path(struct view path);

/* True if both are paths of the same object. */
bool object_is_other_path(struct view path, struct view other);

/* True if the name begins with '%' and belongs to a key. */
bool object_is_escaped(struct view name);

/* True for the directory /{account}/buckets and for all paths below. */
bool path_is_in_buckets(struct view path);

/* True for /{account}/buckets/{bucket}. */
bool path_is_bucket(struct view path);

/*
 * The metadata line (base/attributes.h) that tells a bucket's directory from earlier and later ones
 * with the same name. A MODE makes it the directory's first line, which the directory loses when it is renamed.
 */
#define BUCKET_ID_LINE "knarr.bucket"
enum { BUCKET_ID_BYTES = sizeof BUCKET_ID_LINE ": 0123456789abcdef\n" - 1 }; /* of the whole line */
bool bucket_has_id(struct view attributes);

/* True for the directory /{account}/buckets/.uploads and for all paths below. */
bool path_is_in_uploads(struct view path);

/* Return the number of the part at this path; 0: the path is no part of an upload. */
unsigned part_number_of(struct view path);
/* Return the path or the URI of a part, on the heap. */
char *part_path(const char *directory, uint64_t number);

/*
 * Return a number that changes with everything that S3 tells about an object, and is equal at the
 * server and in a region. It is never 0, nor NO_OBJECT_STAMP.
 */
enum { NO_OBJECT_STAMP = 2 };
uint64_t object_stamp(uint64_t size, uint64_t mtime_ns, struct view attributes);

/* True for SNAPSHOT_DIRECTORY and for all paths below. */
bool path_is_in_snapshot(struct view path);

#endif

#ifndef BASE_BUCKET_BUCKET_H
#define BASE_BUCKET_BUCKET_H

/*
 * bucket - the settings of a bucket at an S3-compatible service: its address, its credentials, and
 * how paths become keys. The configuration creates the struct, and all handles of the S3 backend on
 * that bucket share it, with a count of references. After that, only the atomic fields change.
 *
 *     /default/a?b  ──▶  PREFIX/default/a!3Fb        the escaping of OpenViking
 */

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define STORAGE_CLASS_HEADER "x-amz-storage-class"

/* A directory has no object, an empty object "dir/", or an object "dir/" with a line end. */
enum bucket_marker { MARKER_NONE, MARKER_EMPTY, MARKER_NONEMPTY };

/* Where a request names the bucket: HOST/BUCKET/KEY, or BUCKET.HOST/KEY. */
enum bucket_style { STYLE_UNKNOWN, STYLE_PATH, STYLE_HOST };

/* What an ETag of 32 digits is at the service. One exception makes them all opaque. */
enum bucket_tags { TAGS_UNKNOWN, TAGS_MD5, TAGS_OPAQUE };

struct bucket {
    char *name, *region;
    char *server; /* "https://s3.example.com:9000" */
    char *prefix; /* without slashes at its ends; or "" */
    /* NULL: from the files of the AWS tools, or from the role of this container or machine */
    char *access_key, *secret_key, *session_token;
    char *keys_file, *config_file, *keys_profile; /* see credentials.h; or NULL */
    char *ca_file;                                /* certificates of trusted authorities; or NULL */
    /* The characters to escape in a new place; see bucket_escaped(). */
    char *escaped;
    enum bucket_marker marker;
    char **headers;      /* for each uploaded object: name, value, ..., NULL */
    char *storage_class; /* of the content of files; or NULL */
    bool is_path_style;  /* try STYLE_PATH first */
    bool deletes_singly;
    bool guesses_type;    /* Content-Type follows from the file name */
    bool loses_metadata;  /* an object without metadata may still be ours */
    uint64_t part_bytes;  /* larger files use multipart uploads with parts of this size */
    uint64_t copy_bytes;  /* larger objects are copied in parts */
    uint64_t connections; /* most at a time */
    uint64_t connect_ms;  /* time limit for a connection */
    uint64_t stall_ms;    /* time limit for a request without progress */
    /* budget for repeated requests, shared by all holders; see s3_request.c */
    atomic_uint retry_budget_spent;
    atomic_bool limits_metadata;           /* the service has answered MetadataTooLarge */
    _Atomic enum bucket_style found_style; /* that the service has accepted */
    _Atomic enum bucket_tags found_tags;
    atomic_bool has_generations; /* the service names and lists versions as Google does */
    /* The escaping that the place's ID file names; or NULL. */
    _Atomic(char *) found_escaped;
    _Atomic uint64_t received_ms; /* when the service last sent a byte, as clock_ms() */
    atomic_uint holders;
    _Atomic uint64_t
        as_of_ns; /* only for a recovery: all reads see the bucket of this time; 0: the present */
};

/*
 * Return an empty struct with one reference. Set the fields before another thread gets it.
 * bucket_hold() adds a reference, and bucket_free() drops one.
 */
struct bucket *bucket_new(void);
struct bucket *bucket_hold(struct bucket *);
void bucket_free(struct bucket **);
bool bucket_equal(const struct bucket *, const struct bucket *);    /* in all settings */
const char *bucket_header(const struct bucket *, const char *name); /* a value, or NULL */
const char *bucket_host(const struct bucket *); /* the server without its scheme */

/*
 * The characters that become !HH in a key (base/bucket/escaping.h). "": keys have the plain names.
 */
const char *bucket_escaped(const struct bucket *);
/*
 * Keep to the escaping that the objects already have, whatever the settings say. NULL is allowed.
 */
void bucket_adopt_escaping(struct bucket *, const char *escaped);

/*
 * Return the command that recovers a lost server from this place. `bucket` is NULL for a directory.
 * The caller frees the text.
 */
char *bucket_way_back(const struct bucket *, const char *place);

#endif

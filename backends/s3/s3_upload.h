#ifndef BACKENDS_S3_S3_UPLOAD_H
#define BACKENDS_S3_S3_UPLOAD_H

/*
 * s3_upload - the multipart uploads by which the S3 backend (s3_internal.h) stores or copies a
 * large file. For the upload of a PUT, a small object, its *record*, says which version of the file
 * the upload is for. So it can resume after a failure or a crash.
 *
 *     multipart_begin ──▶ multipart_send, in several jobs at once ──▶ multipart_complete
 *
 * A *job* sends one request at a time, and holds the report of a failure (s3_job.h). A *tag* is an
 * ETag, and an `id` is the name that the service has given to an upload.
 *
 * Another layout of the record must raise the format in the place's marker.
 */

#include "backends/s3/s3_internal.h"

enum { S3_PARTS_MAX = 10000, UPLOAD_ID_BYTES = 512 };

/* The parts of an upload that the service has. */
struct parts {
    char (*tags)[S3_TAG_BYTES]; /* by number - 1; "" for a missing part */
    unsigned count;
    uint64_t newest_ns; /* from a listing: upload time of the newest part; or 0 */
    bool is_uncertain;  /* from a listing: a response was no list of parts */
};

void parts_set(struct parts *, unsigned number, const char *tag);
enum outcome parts_list(struct job *, const char *key, const char *id, struct parts *);
/* Is `tag` the ETag of an object that consists of the first `count` parts? */
bool parts_match_tag(const struct parts *, unsigned count, const char *tag);

/* ---- single requests; the caller calls s3_next_request() first, and may add headers ---- */

enum outcome upload_create(struct job *, const char *key, char id[UPLOAD_ID_BYTES]);
/* Join the first `count` parts, which have `size` bytes. */
enum outcome upload_join(struct job *, const char *key, const char *id, const struct parts *,
    unsigned count, uint64_t size);
/* The ETag in the response to a copy or to upload_join(); "" if absent. */
void upload_tag(const struct s3_request *, char tag[S3_TAG_BYTES]);

/* ---- records, and uploads of all writers ---- */

#define UPLOAD_RECORDS ".knarr-uploads"
/*
 * The key of the record for an object's upload. The suffix `what` distinguishes the records of one
 * object.
 */
char *record_key(const struct backend *, const char *key, const char *what);
enum outcome upload_record_write(struct job *, const char *record, const char *version,
    const char *id, const char *key);
/* Parse a record: returns the upload id and the object's key, or NULL if invalid. Free both. */
char *upload_record_parse(struct view record, char **key);

/*
 * s3_cleanup.c: call `found` for each record, or for each unfinished upload. `found` may send
 * requests.
 */
struct listed;
struct unfinished {
    char key[KEY_MAX + 1], id[UPLOAD_ID_BYTES];
    uint64_t begun_ns;
};
enum outcome upload_records_each(struct job *, void (*found)(struct job *, const struct listed *));
enum outcome uploads_each(struct job *, void (*found)(struct job *, const struct unfinished *));

/*
 * Return true if no writer can need an upload with these parts. `is_given_up`: its writer has said
 * so. `now_s` is the time of the service's clock. The function is pure.
 */
bool upload_is_abandoned(const struct parts *, bool is_given_up, int64_t now_s);

/* ---- the upload of a PUT ---- */

struct multipart {
    /* From the caller. */
    struct task *task;
    uint64_t part_bytes;
    bool is_encrypted; /* the content is encrypted, even if the place has no keys */

    char id[UPLOAD_ID_BYTES]; /* "": none */
    uint64_t mtime_ns;        /* in the metadata */
    char *record_key;
    struct parts parts;
    unsigned part_count;          /* of multipart_add() */
    uint64_t size;                /* of these parts */
    unsigned verified_count;      /* parts whose checksum the service has confirmed */
    struct blocks *blocks;        /* the hashes of the content's blocks */
    bool exists;                  /* the whole object exists: send no parts */
    bool may_be_complete;         /* a completion was sent */
    char tag[S3_TAG_BYTES];       /* of the object */
    struct version_id version_id; /* likewise */
};

enum outcome multipart_begin(struct job *, struct multipart *); /* or resume */
/* Count the next part, and return the part's number. Does not block. */
unsigned multipart_add(struct multipart *, struct view bytes);
enum outcome multipart_send(struct job *, struct multipart *, unsigned number, struct view bytes);
enum outcome multipart_complete(struct job *, struct multipart *);
/* After the completion: does the object consist of verified parts? */
bool multipart_is_verified(const struct multipart *);
void multipart_abort(struct multipart *);   /* in the background */
void multipart_release(struct multipart *); /* frees only our memory */

#endif

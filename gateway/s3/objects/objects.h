#ifndef GATEWAY_S3_OBJECTS_OBJECTS_H
#define GATEWAY_S3_OBJECTS_OBJECTS_H

/*
 * objects - finds, stores and removes the file that holds an S3 object, for the operations.
 *
 * base/names/object.h says how a key becomes a path.  The objects "a" and "a/b" can both exist, but
 * a file and a directory cannot share a name.  So the file moves to its shadowed name "%=a", which
 * a lookup tries second.
 *
 * In a *mapped* bucket, which stands for a directory of OpenViking, a key is a path, and "dir/" is
 * a directory.
 *
 * A function that returns false has put an S3 error, a refusal, into the call
 * (gateway/s3/call/call.h).
 */

#include "gateway/s3/call/call.h"

enum { ETAG_BYTES = 48 };

struct object {
    bool exists;
    bool is_directory; /* only in a mapped bucket */
    char *uri;         /* of the file, or for a new file; NULL: the key is impossible here */
    uint64_t size, mtime_ns, version, stored_position;
    char *attributes;
    char etag[ETAG_BYTES]; /* without quotes */
};

/* Fill the object from an entry, without the URI. */
void object_from_entry(struct object *, const struct knarr_entry *);
/* Record for a region which state of the object the call shows. */
void object_note_shown(struct call *, const struct object *);
void object_fini(struct object *);

/*
 * Return the URI for a key, on the heap.  NULL with a refusal: the key is impossible in this
 * bucket.
 */
char *object_uri(const struct bucket_root *, struct view key, bool is_shadowed, struct refusal *);

/* Check only the key of the call. */
bool object_key_fits(struct call *);

/* Describe the file or the directory at a URI, if there is one.  Call object_fini() in any case. */
bool object_lookup(struct call *, char *take_uri, struct object *);
/*
 * Find the file of a key.  A missing object is no failure, but a missing bucket is.  Call
 * object_fini() in any case.
 */
bool object_find(struct call *, const struct bucket_root *, const char *key, struct object *);
/* The same, but a missing object is refused. */
bool object_require(struct call *, const struct bucket_root *, const char *key, struct object *);

/* Return true if a list such as `"a", W/"b"` or `*` names the ETag. */
bool etag_matches(const char *list, const char *etag);

/* Check If-Match and If-None-Match of a change. */
bool object_may_change(struct call *, const struct object *);

/*
 * Evaluate the conditions of a read, in the headers that begin with `prefix`.  Return 200, 304 or
 * 412, and refuse nothing.
 */
int object_read_status(const struct call *, const char *prefix, const struct object *);
/* Begin the reply to a read: the status 200 or 304 by its conditions, the ETag and the time. */
bool object_begin_reply(struct call *, const struct object *);

/* Content for a file.  `begin` comes before each attempt.  `more` may still add attributes. */
struct object_source {
    uint64_t size;
    void (*begin)(struct object_source *);
    ssize_t (*more)(void *source, void *into, size_t capacity); /* -1: the call has a refusal */
    /* Optional: write the file from files on the server.  False: use `more`. */
    bool (*put_on_server)(struct object_source *, const char *uri,
        const struct knarr_write_options *, struct knarr_result *);
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
    void *context;
};

/*
 * Write the content to `uri`.  The outcome is in the result, unless the source has failed with a
 * refusal.
 */
void source_put(struct call *, struct object_source *, const char *uri, struct knarr_write_options,
    struct knarr_result *);
/*
 * Make a source of the body of the call, with its ETag and its checksum.  Add more attributes
 * afterwards.
 */
void source_of_body(struct object_source *, struct call *);

/* Add the ETag and the checksum, as headers of the reply. */
void source_reply(struct call *, const struct object_source *);

/* Run the checks of PutObject that need no body. */
bool object_destination(struct call *, struct destination *);
/* Store the key of the call, if the conditions of the call hold. */
bool object_store(struct call *, struct object_source *);

/* Change one attribute of the key of the call, as metadata_set() does. */
bool object_set_attribute(struct call *, const char *name, struct view value);

struct removal {
    const char *key;
    const char *etag, *size, *time; /* conditions as the client wrote them, or NULL */
    const char *version;            /* that the client has named, or NULL */
    uint64_t stored_position; /* of an expiry: the one that the object must still have; else 0 */
};

/* Remove an object, if the conditions hold.  A missing object is no failure. */
bool object_remove(struct call *, const struct removal *);

/* Gets the outcome of one removal in the call, as after object_remove(). */
typedef void removal_ended(void *context, const struct removal *, bool is_done);
/*
 * Remove the first objects of a list, which share their waits, and return how many: at least one.  They
 * end in the order of the list.
 */
size_t objects_remove(struct call *, const struct removal *, size_t count, removal_ended *,
    void *context);

#endif

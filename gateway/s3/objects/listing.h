#ifndef GATEWAY_S3_OBJECTS_LISTING_H
#define GATEWAY_S3_OBJECTS_LISTING_H

/*
 * listing - builds one page of a listing of objects or uploads, with S3's rules for prefix,
 * delimiter, marker and limit.
 *
 * The caller offers keys in ascending order.  A page begins after a key, so the gateway keeps no
 * state between pages.
 */

#include "gateway/s3/objects/objects.h"

struct listing {
    struct call *call;
    const char *prefix, *delimiter;
    uint64_t max, count; /* keys and common prefixes */
    bool encodes;        /* encoding-type=url */
    bool repeats_keys;   /* the same key may come again */
    bool is_truncated;
    struct bytes last;   /* the last key or common prefix; at first the marker */
    bool last_is_common; /* all keys that begin with `last` are done */
    struct bytes keys;   /* XML; the caller adds an element for each key that the page takes */
    struct bytes commons;
};

/* Read the parameters.  Call listing_fini() in any case. */
bool listing_init(struct listing *, struct call *, const char *limit_name, const char *marker);
void listing_fini(struct listing *);

/*
 * Return true if the key itself belongs on the page.  Add a common prefix, if the key has a new
 * one.
 */
bool listing_takes(struct listing *, const char *key);

/* Add an element with a key, in the encoding that the client asked for. */
void listing_add_key(const struct listing *, struct bytes *, const char *name, const char *key);
/* Add the elements that all listings share, then the keys and the common prefixes. */
void listing_add_page(const struct listing *, struct bytes *, const char *limit_element);

/* Offer the objects of the call's bucket, and call `found` for each object on the page (walk.c). */
typedef void listing_found(struct listing *, const char *key, const struct object *);
bool listing_walk(struct listing *, listing_found *);

#endif

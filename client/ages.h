#ifndef CLIENT_AGES_H
#define CLIENT_AGES_H

/*
 * ages - the requests with which the gateway lets objects expire. Not part of the installed library.
 *
 * An entry's `stored_position` says when the file was stored, and session_ask_aged() turns a number of
 * days into such a position. The options must not be NULL.
 */

#include "client/knarr.h"

/* The files with a `stored_position` from 1 to the result's `count` are at least so old. */
enum knarr_outcome session_ask_aged(struct knarr *, uint64_t days, struct knarr_result *);

/* Like knarr_set_attributes(), but the file keeps its age. */
enum knarr_outcome session_relabel(struct knarr *, const char *uri, const char *attributes,
    const struct knarr_write_options *, struct knarr_result *);

/* Like knarr_chmod(), and give a bucket's directory this id, unless it has one (BUCKET_ID_LINE). */
enum knarr_outcome session_identify_bucket(struct knarr *, const char *uri, uint32_t mode,
    uint64_t id, const struct knarr_write_options *, struct knarr_result *);

#endif

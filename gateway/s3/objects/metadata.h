#ifndef GATEWAY_S3_OBJECTS_METADATA_H
#define GATEWAY_S3_OBJECTS_METADATA_H

/*
 * metadata - stores the headers of an S3 object as the attributes of its file (base/attributes.h),
 * and turns them back into headers. The attributes are:
 *
 *     content-type, cache-control, ..., x-amz-meta-*     the client's headers
 *     s3-tags, s3-acl                                    count as headers; see tags.h
 *     etag                                               without quotes
 *     x-amz-checksum-crc32, ...                          in base64; "-N" follows for N parts
 *     parts, upload                                      see gateway/s3/operations/uploads.h
 *
 * `attributes` is always a text with space for KNARR_ATTRIBUTES_BYTES.  The client's headers leave
 * enough space for the other lines.
 */

#include "gateway/s3/call/call.h"

#define TAGS_ATTRIBUTE "s3-tags"
#define ACL_ATTRIBUTE "s3-acl"
#define PUBLIC_ACL "public-read"

void metadata_add(char *attributes, const char *name, struct view value);
/* Replace a header; an empty value removes the header.  False: the headers are too large. */
bool metadata_set(struct call *, char *attributes, const char *name, struct view value);
/* Add the headers of the call, with its tags and its ACL.  False: a refusal. */
bool metadata_add_headers(struct call *, char *attributes);
/* Add only the tags, or only the ACL.  A public ACL also calls settings_claim_name(). */
bool metadata_add_tags(struct call *, char *attributes);
bool metadata_add_acl(struct call *, char *attributes);
bool acl_is_public(const struct call *); /* by the header x-amz-acl */
/* Add the client's headers from other attributes. */
void metadata_copy_headers(char *attributes, const char *from);
/* Add the ETag, and the checksum if `sum` has a kind.  Both must have ended. */
void metadata_add_sums(char *attributes, const struct checksum *md5, const struct checksum *sum);
/* Add the lines that describe the content from other attributes. */
void metadata_copy_sums(char *attributes, const char *from);

/* Return the kind of the checksum in the attributes, or NULL. */
const struct checksum_kind *metadata_checksum(const char *attributes, struct view *value);
const char *metadata_checksum_type(struct view value); /* "COMPOSITE" or "FULL_OBJECT" */

/* Set the type and the client's headers of the reply, with the parameters response-... */
void metadata_reply(struct call *, const char *attributes);
/* Add the checksum and its type, if there is one: as headers, or as elements. */
void metadata_reply_checksum(struct call *, const char *attributes);
void metadata_document_checksum(struct bytes *, const char *attributes, bool with_type);

#endif

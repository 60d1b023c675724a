#ifndef GATEWAY_S3_OBJECTS_TAGS_H
#define GATEWAY_S3_OBJECTS_TAGS_H

/*
 * tags - reads the tags of an S3 object from a request, in the form in which we store them
 * (metadata.h).
 *
 * One attribute has all tags, as a JSON object with sorted names.  The functions return its value
 * on the heap: "" without tags, or NULL if the tags are refused.
 */

#include "gateway/s3/call/call.h"

char *tags_of_headers(struct call *); /* from x-amz-tagging, or from the field of a form */
char *tags_of_body(struct call *);    /* a body that is not XML leaves a refusal, too */

/* Add the header x-amz-tagging-count for the value of the attribute. */
void tags_reply_count(struct call *, struct view tags);

#endif

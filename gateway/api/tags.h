#ifndef GATEWAY_API_TAGS_H
#define GATEWAY_API_TAGS_H

/*
 * tags - the tags that OpenViking's clients put on a file, and by which they filter listings. We
 * store each tag "key=value", in lower case, as an attribute `tag` of the file (client/knarr.h).
 */

#include "gateway/request/request.h"

/* Check `tags` and `tag_mode` in an object of the body.  False: the error is answered. */
bool tags_are_valid(struct request *, const json_t *object);
/* Return the attributes that tags_write() gives the file, on the heap. */
char *tags_attributes(struct request *, const json_t *object, const char *uri);
/* Like knarr_write().  The file keeps its tags, unless these two members say otherwise. */
void tags_write(struct request *, const json_t *object, const char *uri, struct view content,
    struct knarr_write_options, struct knarr_result *);

json_t *tags_of(struct request *, const char *uri); /* a new list */
/* Return true if the request has `tags` or `include_tags`. */
bool tags_are_wanted(struct request *);
/* Return true if the file has all `tags` of the request. */
bool tags_match(struct request *, const char *uri);

#endif

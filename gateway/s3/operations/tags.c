/*
 * tags - the operations that get, put and delete the tags of an object.
 */

#include "gateway/s3/objects/tags.h"
#include "base/attributes.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/s3/objects/objects.h"
#include "gateway/s3/operations/operations.h"
#include "gateway/wire/text.h"

bool
put_tags(struct call *call)
{
    char *tags = tags_of_body(call);

    if (!call->refusal.error)
        object_set_attribute(call, TAGS_ATTRIBUTE, view_of(tags));
    free(tags);
    return !call->refusal.error;
}

bool
delete_tags(struct call *call)
{
    call->reply.status = 204;
    return object_set_attribute(call, TAGS_ATTRIBUTE, view_of(""));
}

bool
get_tags(struct call *call)
{
    struct bytes *document = &call->reply.body;
    struct object object;
    const bool exists = object_require(call, &call->bucket, call->key, &object);
    const struct view text = attributes_get(object.attributes, TAGS_ATTRIBUTE);
    json_t *all = json_loadb(text.at, text.length, 0, NULL);

    if (exists)
        object_note_shown(call, &object);
    document_begin(document, "Tagging");
    document_open(document, "TagSet");
    for (void *at = json_object_iter(all); at; at = json_object_iter_next(all, at)) {
        document_open(document, "Tag");
        document_text(document, "Key", json_object_iter_key(at));
        document_text(document, "Value", text_in(json_object_iter_value(at)));
        document_close(document, "Tag");
    }
    bytes_add_text(document, "</TagSet></Tagging>");
    json_decref(all);
    object_fini(&object);
    return exists;
}

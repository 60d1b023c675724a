#include "gateway/s3/objects/tags.h"

#include "base/bucket/xml.h"
#include "gateway/wire/text.h"

#define TAG "Tagging/TagSet/Tag"

enum { TAGS_MAX = 10, KEY_CHARACTERS_MAX = 128, VALUE_CHARACTERS_MAX = 256 };

struct tags {
    json_t *all;
    struct bytes key, value; /* of the element that is being read */
    bool is_wrong;
};

static bool
fits(const char *text, size_t characters_max)
{
    size_t characters = 0;

    for (; (unsigned char) *text >= ' '; text++)
        characters += (*text & 0xc0) != 0x80;
    return !*text && characters <= characters_max;
}

/* Add a tag, or mark the tags as wrong. jansson refuses texts that are not UTF-8. */
static void
add_tag(struct tags *self, const char *key, const char *value)
{
    const bool is_valid =
        *key && fits(key, KEY_CHARACTERS_MAX) && fits(value, VALUE_CHARACTERS_MAX);
    const bool may_add =
        json_object_size(self->all) != TAGS_MAX && !json_object_get(self->all, key);

    self->is_wrong |=
        !is_valid || !may_add || json_object_set_new(self->all, key, json_string(value)) != 0;
}

static void
on_element(void *context, const char *path, char *text)
{
    struct tags *self = context;

    if (strcmp(path, TAG "/Key") == 0) {
        bytes_add_text(&self->key, text);
    } else if (strcmp(path, TAG "/Value") == 0) {
        bytes_add_text(&self->value, text);
    } else if (strcmp(path, TAG) == 0) {
        add_tag(self, bytes_text(&self->key), bytes_text(&self->value));
        self->key.length = self->value.length = 0;
    } else {
        self->is_wrong |= !is_among(path, "Tagging Tagging/TagSet");
    }
}

static void
read_query(struct tags *self, const char *query)
{
    char *text = memory_print("/?%s", query);
    struct target target;

    self->is_wrong |= target_parse(&target, text) != NULL;
    for (size_t i = 0; !self->is_wrong && i < target.count; i++)
        add_tag(self, target.parameters[i].name, target.parameters[i].value);
    target_fini(&target);
    free(text);
}

/* Return the tags as the value of their attribute, or refuse them.  Free the tags. */
static char *
finish(struct call *call, struct tags *self)
{
    char *text = NULL;

    if (self->is_wrong)
        refuse(&call->refusal, S3_INVALID_TAG,
            "An object may have %d tags with different keys. A key has 1 to %d characters, and a "
            "value at most %d.",
            TAGS_MAX, KEY_CHARACTERS_MAX, VALUE_CHARACTERS_MAX);
    else if (json_object_size(self->all) > 0)
        text = json_dumps(self->all, JSON_COMPACT | JSON_SORT_KEYS);
    else
        text = view_dup(view_of(""));
    json_decref(self->all);
    bytes_free(&self->key);
    bytes_free(&self->value);
    return text;
}

char *
tags_of_headers(struct call *call)
{
    const char *query = call_header(call, "x-amz-tagging");
    const char *xml = call->form ? call_header(call, "tagging") : NULL;
    struct tags tags = { .all = query || xml ? json_object() : NULL };

    if (query)
        read_query(&tags, query);
    if (xml && *xml && !xml_read(view_of(xml), on_element, &tags))
        tags.is_wrong = true;
    return finish(call, &tags);
}

char *
tags_of_body(struct call *call)
{
    struct tags tags = { .all = json_object() };

    call_read_xml(call, on_element, &tags);
    return finish(call, &tags);
}

void
tags_reply_count(struct call *call, struct view tags)
{
    json_t *all = json_loadb(tags.at, tags.length, 0, NULL);

    reply_number(call, "x-amz-tagging-count", json_object_size(all));
    json_decref(all);
}

#include "gateway/api/tags.h"

#include "base/attributes.h"
#include "gateway/request/answer.h"
#include "gateway/wire/text.h"

#include <ctype.h>
#include <string.h>

static bool
has_mode(const json_t *object, const char *name)
{
    const char *mode = json_string_value(json_object_get(object, "tag_mode"));

    return strcmp(mode ? mode : "replace", name) == 0;
}

bool
tags_are_valid(struct request *request, const json_t *object)
{
    const json_t *tags = json_object_get(object, "tags");
    const bool is_list = !tags || json_is_null(tags) || json_is_array(tags);
    const bool is_short_list =
        is_list && json_dumpb(tags, NULL, 0, 0) <= KNARR_ATTRIBUTES_BYTES / 2;
    const bool is_known_mode =
        has_mode(object, "replace") || has_mode(object, "append") || has_mode(object, "clear");
    bool is_valid = is_short_list && is_known_mode;

    for (size_t i = 0; i < json_array_size(tags); i++)
        is_valid &= json_is_string(json_array_get(tags, i));
    if (!is_valid)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "tags is a list of texts of at most %d bytes; tag_mode is replace, append or clear",
            KNARR_ATTRIBUTES_BYTES / 2);
    return is_valid;
}

static bool
take_tags(void *tags, const struct knarr_entry *entry)
{
    struct view name, value;

    for (const char *at = entry->attributes; attributes_next(&at, &name, &value);)
        if (view_is(name, "tag"))
            json_array_append_new(tags, text_json_of(value));
    return true;
}

json_t *
tags_of(struct request *request, const char *uri)
{
    json_t *tags = json_array();
    struct knarr_result result;

    knarr_describe(request->knarr, uri, take_tags, tags, &result);
    knarr_result_clear(&result);
    return tags;
}

static const char *
tag_at(const json_t *tags, size_t index)
{
    return json_string_value(json_array_get(tags, index));
}

/* Return true if a tag from the index `first` on begins with `length` bytes of `text`. */
static bool
has_tag(const json_t *tags, size_t first, const char *text, size_t length)
{
    while (tag_at(tags, first) && strncasecmp(tag_at(tags, first), text, length) != 0)
        first++;
    return tag_at(tags, first);
}

/*
 * Turn tags into attributes.  The last value of a key counts.  As in OpenViking, a text without '='
 * is no tag.
 */
static struct bytes
attributes_of(const json_t *tags)
{
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; tag_at(tags, i); i++) {
        const char *tag = tag_at(tags, i);
        const size_t key = strcspn(tag, "=");

        if (tag[key] && !strpbrk(tag, "\r\n") && !has_tag(tags, i + 1, tag, key + 1)) {
            bytes_add_text(&text, "tag: ");
            bytes_add_text(&text, tag);
            bytes_add_text(&text, "\n");
        }
    }
    bytes_add(&text, (struct view){ "", 1 });
    for (char *at = text.at; *at; at++)
        *at = (char) tolower((unsigned char) *at);
    return text;
}

char *
tags_attributes(struct request *request, const json_t *object, const char *uri)
{
    json_t *given = json_object_get(object, "tags");
    json_t *tags = json_array_size(given) == 0 || has_mode(object, "append") ? tags_of(request, uri)
                                                                             : json_array();
    struct bytes attributes;

    json_array_extend(tags, given);
    attributes = attributes_of(has_mode(object, "clear") ? NULL : tags);
    json_decref(tags);
    return attributes.at;
}

void
tags_write(struct request *request, const json_t *object, const char *uri, struct view content,
    struct knarr_write_options options, struct knarr_result *result)
{
    char *attributes = tags_attributes(request, object, uri);

    /* An append takes no attributes.  Too many tags must fail before the append. */
    if (options.how != KNARR_APPEND || strlen(attributes) > KNARR_ATTRIBUTES_BYTES)
        options.attributes = attributes;
    knarr_write(request->knarr, uri, content.at, content.length, &options, result);
    if (result->seq > 0 && !options.attributes && *attributes) {
        knarr_result_clear(result);
        knarr_set_attributes(request->knarr, uri, attributes, NULL, result);
    }
    free(attributes);
}

static const char *
next_wanted(const struct request *request, size_t *at)
{
    return request->json ? tag_at(json_object_get(request->json, "tags"), (*at)++)
                         : request_query_next(request, "tags", at);
}

bool
tags_are_wanted(struct request *request)
{
    return next_wanted(request, &(size_t){ 0 }) ||
        json_is_true(json_object_get(request->json, "include_tags"));
}

bool
tags_match(struct request *request, const char *uri)
{
    size_t at = 0;
    const char *wanted = next_wanted(request, &at);
    json_t *tags = wanted ? tags_of(request, uri) : NULL;

    while (wanted && has_tag(tags, 0, wanted, strlen(wanted) + 1))
        wanted = next_wanted(request, &at);
    json_decref(tags);
    return !wanted;
}

#include "gateway/wire/json_weight.h"

/* Estimates for jansson 2.14, with the overhead of malloc(). */
enum { OBJECT_BYTES = 256, ARRAY_BYTES = 192, MEMBER_BYTES = 80, VALUE_BYTES = 96 };

static unsigned
bytes_of(char character)
{
    switch (character) {
    case '{': return OBJECT_BYTES;
    case '[': return ARRAY_BYTES;
    case ':': return MEMBER_BYTES;
    case ',': return VALUE_BYTES;
    default: return 0;
    }
}

void
json_weight_add(struct json_weight *self, struct view piece)
{
    for (size_t i = 0; i < piece.length; i++) {
        const char character = piece.at[i];

        if (self->is_escaped)
            self->is_escaped = false;
        else if (character == '"')
            self->is_in_string = !self->is_in_string;
        else if (self->is_in_string)
            self->is_escaped = character == '\\';
        else
            self->bytes += bytes_of(character);
    }
}

size_t
json_weight_of(json_t *value)
{
    size_t bytes =
        json_is_object(value) ? OBJECT_BYTES : VALUE_BYTES + 2 * json_string_length(value);

    for (size_t i = 0; i < json_array_size(value); i++)
        bytes += json_weight_of(json_array_get(value, i));
    for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at))
        bytes += MEMBER_BYTES + json_weight_of(json_object_iter_value(at));
    return bytes;
}

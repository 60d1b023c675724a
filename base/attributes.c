#include "base/attributes.h"

void
attributes_fill(struct attributes *into, struct view text)
{
    if (!into)
        return;
    into->length = text.length <= sizeof into->bytes ? text.length : 0;
    if (into->length > 0)
        memcpy(into->bytes, text.at, text.length);
}

bool
attributes_next(const char **at, struct view *name, struct view *value)
{
    static const char name_signs[] = "abcdefghijklmnopqrstuvwxyz0123456789-_.!#$%&'*+^`|~";

    if (!*at)
        return false;
    *name = (struct view){ *at, strspn(*at, name_signs) };
    if (name->length == 0 || strncmp(name->at + name->length, ": ", 2) != 0)
        return false;
    value->at = name->at + name->length + 2;
    value->length = strcspn(value->at, "\r\n");
    if (value->at[value->length] != '\n')
        return false;
    *at = value->at + value->length + 1;
    return true;
}

struct view
attributes_get(const char *attributes, const char *name)
{
    struct view found, value;

    while (attributes_next(&attributes, &found, &value))
        if (view_is(found, name))
            return value;
    return (struct view){ NULL, 0 };
}

enum outcome
attributes_validate(struct view text, struct report *report)
{
    char copy[ATTRIBUTES_BYTES + 1];
    const char *at = copy;
    struct view name, value;
    unsigned line = 1;

    if (text.length == 0)
        return DONE;
    if (text.length > ATTRIBUTES_BYTES)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the attributes have %zu bytes, and the limit is %d", text.length, ATTRIBUTES_BYTES);
    memcpy(copy, text.at, text.length);
    copy[text.length] = '\0';
    while (attributes_next(&at, &name, &value))
        line++;
    if (at == copy + text.length)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "line %u of the attributes is not \"name: value\" and a newline, with a name in lower case "
        "and a value without NUL and CR",
        line);
}

struct view
attributes_if_valid(const struct attributes *attributes)
{
    const struct view text = attributes_view(attributes);
    struct report report;

    return attributes_validate(text, &report) == DONE ? text : view_of("");
}

/* ---- metadata lines -------------------------------------------------------------------------- */

/* Cut the first line off the text, and return it with its newline. */
static struct view
take_line(struct view *text)
{
    const char *end = memchr(text->at, '\n', text->length);
    const struct view line = { text->at, end ? (size_t) (end - text->at) + 1 : text->length };

    *text = view_after(*text, line.length);
    return line;
}

bool
attributes_have_metadata(struct view text)
{
    while (text.length > 0)
        if (view_begins(take_line(&text), METADATA_PREFIX))
            return true;
    return false;
}

struct view
attributes_ordinary(struct view text)
{
    struct view rest = text;
    size_t length = 0;

    while (rest.length > 0)
        if (!view_begins(take_line(&rest), METADATA_PREFIX))
            length = text.length - rest.length;
    return (struct view){ text.at, length };
}

/* Append the lines of one kind. False: they do not fit, and `into` is as before. */
static bool
add_lines(struct attributes *into, struct view text, bool is_metadata)
{
    size_t length = into->length;

    while (text.length > 0) {
        const struct view line = take_line(&text);

        if (view_begins(line, METADATA_PREFIX) != is_metadata)
            continue;
        if (length + line.length > ATTRIBUTES_BYTES)
            return false;
        memcpy(into->bytes + length, line.at, line.length);
        length += line.length;
    }
    into->length = length;
    return true;
}

void
attributes_combine(struct attributes *into, struct view ordinary, struct view metadata)
{
    struct attributes both;

    both.length = 0;
    add_lines(&both, ordinary, false);
    if (!add_lines(&both, metadata, true))
        add_lines(&both, view_of(METADATA_UNKNOWN), true);
    attributes_fill(into, attributes_view(&both));
}

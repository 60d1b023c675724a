/*
 * malformed - tells the author of a client which field of a request is wrong.
 */

#include "transport/flat.h"
#include "transport/message.h"

#include <string.h>

struct field {
    const char *name; /* NULL: the end of a message */
    bool is_optional;
    enum flat_type type;
    uint64_t most;
    const char *wanted;
};

#define AS_U64 FLAT_NUMBER, UINT64_MAX, "an unsigned integer"
#define AS_FLAG FLAT_NUMBER, 1, "the integer 0 or 1"
#define AS_OUTCOME FLAT_NUMBER, REFUSED, "an integer from 0 to 2"
#define AS_TEXT FLAT_TEXT, 0, "a str"
#define AS_CAUSE AS_TEXT
#define AS_BYTES FLAT_BYTES, 0, "a bin"

/* clang-format off */
static const struct field *const fields[] = {
#define MESSAGE(TAG, name, from, to, doc) [TAG] = (const struct field[]){
#define FIELD(TYPE, name, doc) { #name, false, AS_##TYPE },
#define OPTIONAL(TYPE, name, doc) { #name, true, AS_##TYPE },
#define END { .name = NULL } },
#include "transport/messages.def"
};
/* clang-format on */

static enum outcome
explain_fields(enum message_tag tag, struct view rest, size_t count, struct report *report)
{
    const struct field *field = fields[tag];

    for (; field->name && (count > 0 || !field->is_optional); field++, count--) {
        const struct flat_element found = flat_next(&rest);

        if (count == 0 || found.type != field->type || found.number > field->most)
            return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
                "%s: the field `%s` %smust be %s", message_name(tag), field->name,
                count == 0 ? "is missing, and " : "", field->wanted);
    }
    if (count > 0)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "%s: no field may follow `%s`",
            message_name(tag), field[-1].name);
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "%s: send a frame with only the array, of at most %d bytes, and at most a second frame "
        "with the body",
        message_name(tag), HEADER_BYTES_MAX);
}

bool
request_explain(struct view header, uint64_t *id, struct report *report)
{
    enum message_tag tag = 0;
    struct flat_element name, first;
    size_t elements;

    if (!flat_begin(&header, &elements) || elements < 2)
        return false;
    name = flat_next(&header);
    first = flat_next(&(struct view){ header.at, header.length });
    if (name.type != FLAT_TEXT || first.type != FLAT_NUMBER)
        return false;
    while (tag < MESSAGE_TAGS && !view_is(name.text, message_name(tag)))
        tag++;
    *id = tag == GREET ? 0 : first.number;
    if (strcmp(message_sender(tag), "CLIENT") == 0)
        explain_fields(tag, header, elements - 1, report);
    else
        report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the first element must name a request, such as WRITE");
    return true;
}
